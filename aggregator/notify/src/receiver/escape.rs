//! Escapes and truncates text for receivers. Alert names and messages are untrusted input.

use super::InvalidKey;
use crate::egress::Url;
use quorate_common::terminal::text::steers;

/// Appended to truncated text.
pub(crate) const CUT: &str = "…(truncated)";

/// Makes one line without control characters, for subjects, headers and short fields.
pub(crate) fn line(text: &str) -> String {
    text.chars().map(|c| if steers(c) { ' ' } else { c }).collect::<String>().trim().to_owned()
}

/// Like [`line`], but keeps line breaks.
pub(crate) fn lines(text: &str) -> String {
    text.chars().map(|c| if steers(c) && c != '\n' { ' ' } else { c }).collect()
}

/// Escapes for Slack, where `<!channel>` notifies everyone and `<url|text>` hides a link's target.
pub(crate) fn slack(text: &str) -> String {
    lines(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// [`slack`], in at most so many characters after escaping. An entity is never cut in half.
pub(crate) fn slack_within(text: &str, chars_max: usize) -> String {
    let text = cut(&slack(text), chars_max);
    match text.strip_suffix(CUT).and_then(|kept| kept.rsplit_once('&')) {
        Some((whole, entity)) if !entity.contains(';') => format!("{whole}{CUT}"),
        _ => text,
    }
}

/// Whether a text is an absolute HTTP or HTTPS address, which receivers can show as a link.
pub(crate) fn is_link(text: &str) -> bool {
    let Some((scheme, rest)) = text.split_once("://") else { return false };
    let (authority, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    // Alertmanager refuses a path with a broken escape.
    let mut escapes = tail.split('?').next().unwrap_or_default().split('%').skip(1);
    format!("{scheme}://{authority}/").parse::<Url>().is_ok()
        && !text.contains(|c: char| c.is_whitespace() || steers(c))
        && escapes.all(|escape| escape.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2)
}

/// Checks the `link` of a receiver.
pub(crate) fn check_link(link: &str) -> Result<(), InvalidKey> {
    if link.is_empty() || is_link(link) {
        return Ok(());
    }
    let problem = "is not an absolute URL, expected one such as `https://grafana.example.org/d/quorate`, without \
                   spaces or credentials";
    Err(InvalidKey::new("link", problem))
}

/// Truncates to `chars_max` characters, including the truncation marker.
pub(crate) fn cut(text: &str, chars_max: usize) -> String {
    if text.chars().count() <= chars_max {
        return text.to_owned();
    }
    let kept = chars_max.saturating_sub(CUT.chars().count());
    text.chars().take(kept).chain(CUT.chars()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_control_characters() {
        assert_eq!(line("a\r\nBcc: everybody\t\u{1b}[2J\u{202e}x\u{2028}"), "a  Bcc: everybody  [2J x");
        assert_eq!(lines("a\r\nb\0"), "a \nb ");
        assert_eq!(slack("<!channel> & <http://x|y> 🚨\n"), "&lt;!channel&gt; &amp; &lt;http://x|y&gt; 🚨\n");
    }

    #[test]
    fn slack_limits_count_escaped_characters() {
        assert_eq!(slack_within("a<b", 6), "a&lt;b");
        assert_eq!(slack_within(&"&".repeat(10), 20), "&amp;…(truncated)");
        assert_eq!(slack_within(&"&".repeat(10), 22), "&amp;&amp;…(truncated)");
    }

    #[test]
    fn links_are_absolute_http_urls() {
        for link in
            ["https://h", "http://h:3000/d/x%20y?left={\"q\":\"5%\"}#top", "http://[::1]/ü", "https://h?a=b"]
        {
            assert!(is_link(link), "{link}");
        }
        for link in
            ["", "h/d/x", "/d/x", "https://", "javascript://h/", "http://h/a b", "http://h/5%", "http://h:x/"]
        {
            assert!(!is_link(link), "{link}");
        }
    }

    #[test]
    fn marks_truncated_text() {
        let check = |text: &str, most: usize, expect: &str| {
            assert_eq!(cut(text, most), expect);
            assert!(cut(text, most).chars().count() <= most.max(CUT.chars().count()));
        };
        check("short", 5, "short");
        check("🚨🚨🚨🚨🚨🚨🚨🚨🚨🚨🚨🚨🚨🚨", 13, "🚨…(truncated)");
        check(&"x".repeat(100_000), 14, "xx…(truncated)");
        check("", 0, "");
    }
}
