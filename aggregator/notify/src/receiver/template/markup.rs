//! Joins the output of a template in a service's markup. The template's own text is kept, and data is escaped for the
//! place where it stands: in text, in code, or in the target of a link.

use crate::receiver::escape::{is_link, lines};
use quorate_template::{Origin, Part};

/// An invisible character that splits a mention or a directive.
const JOINER: char = '\u{2060}';
/// How far back the start of a URL is looked for.
const URL_CHARS_MAX: usize = 2000;

/// How a service interprets a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Markup {
    Plain,
    Slack,
    /// HTML.
    Telegram,
    Discord,
    /// Text styles, but no links, lists or mentions.
    DiscordTitle,
    /// A subset of CommonMark, without code.
    Teams,
}

/// A text that is being joined.
pub(super) struct Writer {
    markup: Markup,
    out: String,
    is_in_code: bool,
    /// Between `<` and `|` or `>` in Slack, or between `](` and `)` in Markdown.
    is_in_target: bool,
    /// Between the template's `[` and `]`.
    is_in_label: bool,
}

impl Writer {
    pub(super) fn new(markup: Markup, parts: &[Part]) -> Writer {
        let mut writer =
            Writer { markup, out: String::new(), is_in_code: false, is_in_target: false, is_in_label: false };
        for part in parts {
            match (part.origin, markup) {
                (Origin::Template, _) | (Origin::Html, Markup::Telegram) => {
                    for c in clean(&part.text).chars() {
                        writer.syntax(c);
                    }
                }
                _ => writer.data(&part.text),
            }
        }

        writer.out = writer.out.trim().to_owned();
        writer
    }

    pub(super) fn is_empty(&self) -> bool {
        self.out.is_empty()
    }

    /// Appends data.
    pub(super) fn data(&mut self, text: &str) {
        for word in clean(text).split_inclusive([' ', '\n']) {
            match self.markup {
                Markup::Plain => self.out.push_str(word),
                Markup::Telegram => self.html(word),
                _ if self.is_in_target => self.url(word),
                Markup::Slack | Markup::Discord | Markup::Teams if !self.is_in_code => self.word(word),
                _ => self.text(word),
            }
        }
    }

    pub(super) fn finish(self) -> String {
        self.out
    }

    fn syntax(&mut self, c: char) {
        match (self.markup, c) {
            (Markup::Slack | Markup::Discord | Markup::DiscordTitle, '`') => self.is_in_code ^= true,
            (_, '[' | ']') => self.is_in_label = c == '[',
            (Markup::Slack, '<') => self.is_in_target = true,
            (Markup::Discord | Markup::Teams, '(') if !self.is_in_code => {
                self.is_in_target |= self.out.ends_with(']');
            }
            (Markup::Slack, '|' | '>' | ' ' | '\n') | (Markup::Discord | Markup::Teams, ')' | '\n') => {
                self.is_in_target = false;
            }
            _ => {}
        }
        self.out.push(c);
    }

    /// Appends a word in which a URL stays intact: a backslash or a replaced character would break it.
    fn word(&mut self, word: &str) {
        let bare = word.trim_end_matches([' ', '\n']);
        let parts = if self.is_in_url() { Some(("", bare)) } else { find_url(bare) };
        let Some((before, url)) = parts else { return self.text(word) };
        self.text(before);
        self.url(url);
        let after = &word[before.len() + url.len()..];
        // A backslash would become part of the link. Closing punctuation is markup only at the end of a label.
        if self.markup == Markup::Slack || self.is_in_label && after.contains(']') {
            self.text(after);
        } else {
            self.out.push_str(after);
        }
    }

    fn text(&mut self, text: &str) {
        if self.markup == Markup::Slack { self.slack(text) } else { self.markdown(text) }
    }

    /// Whether the output ends in a URL, which the next value continues.
    fn is_in_url(&self) -> bool {
        let is_boundary = |(_, c): &(usize, char)| " \n<>()|*`\"".contains(*c);
        let boundary = self.out.char_indices().rev().take(URL_CHARS_MAX).find(is_boundary);
        let before = &self.out[boundary.map_or(0, |(at, _)| at + 1)..];
        before.len() < URL_CHARS_MAX && is_link(before)
    }

    fn url(&mut self, text: &str) {
        let has_ipv6_host = text.contains("://[");
        for c in text.chars() {
            let is_mention = self.out.ends_with('<') && "!@#".contains(c);
            match c {
                '&' if self.markup == Markup::Slack => self.out.push_str("&amp;"),
                _ if is_mention || " \n<>()|*`\\\"".contains(c) || "[]".contains(c) && !has_ipv6_host => {
                    self.out.push_str(&format!("%{:02X}", u32::from(c)));
                }
                _ => self.out.push(c),
            }
        }
    }

    fn html(&mut self, word: &str) {
        for c in word.chars() {
            match c {
                '&' => self.out.push_str("&amp;"),
                '<' => self.out.push_str("&lt;"),
                '>' => self.out.push_str("&gt;"),
                '"' => self.out.push_str("&quot;"),
                '\'' => self.out.push_str("&#39;"),
                // Telegram finds mentions in the text, but not in an email address or a URL.
                '@' if !self.out.ends_with(char::is_alphanumeric) && !word.contains("://") => {
                    self.out.extend([c, JOINER]);
                }
                _ => self.out.push(c),
            }
        }
    }

    /// Slack has no escape for its styles, so a character that could begin or end one is replaced by a similar one.
    fn slack(&mut self, word: &str) {
        let mut chars = word.chars().peekable();
        while let Some(c) = chars.next() {
            let sides = [self.out.chars().next_back(), chars.peek().copied()];
            let are_both = |is: fn(char) -> bool| sides.iter().all(|side| side.is_some_and(is));
            let is_inert =
                self.is_in_code || are_both(char::is_alphanumeric) || are_both(char::is_whitespace);
            match c {
                '&' => self.out.push_str("&amp;"),
                '<' => self.out.push_str("&lt;"),
                '>' => self.out.push_str("&gt;"),
                '`' => self.out.push('ˋ'),
                '*' if !is_inert => self.out.push('∗'),
                '_' if !is_inert => self.out.push('＿'),
                '~' if !is_inert => self.out.push('∼'),
                _ => self.out.push(c),
            }
        }
    }

    fn markdown(&mut self, word: &str) {
        let (anywhere, at_start) = match self.markup {
            Markup::DiscordTitle => ("\\*_~`|", ""),
            Markup::Teams => ("\\*_~`[]()<&", "-+#>"),
            _ => ("\\*_~`|[]()<@", "-#>"),
        };
        for c in word.chars() {
            let is_first = || matches!(self.out.trim_end_matches(' ').chars().next_back(), None | Some('\n'));
            match c {
                // A backslash escapes nothing in code.
                '`' if self.is_in_code => self.out.push('ˋ'),
                _ if self.is_in_code => self.out.push(c),
                _ if anywhere.contains(c) || at_start.contains(c) && is_first() => self.out.extend(['\\', c]),
                // Teams evaluates `{{DATE(…)}}` before Markdown.
                '{' if self.markup == Markup::Teams => self.out.extend([c, JOINER]),
                _ => self.out.push(c),
            }
        }
    }
}

/// What precedes the URL in a word, and the URL without the punctuation of the sentence around it.
fn find_url(word: &str) -> Option<(&str, &str)> {
    let lower = word.to_ascii_lowercase();
    let start = ["http://", "https://"].into_iter().filter_map(|scheme| lower.find(scheme)).min()?;
    let (before, mut url) = word.split_at(start);
    let mut unbalanced = [('(', ')'), ('[', ']'), ('{', '}'), ('<', '>')]
        .map(|(open, close)| (close, url.matches(close).count().saturating_sub(url.matches(open).count())));
    while let Some(last) = url.chars().next_back() {
        match unbalanced.iter_mut().find(|(close, count)| *close == last && *count > 0) {
            Some((_, count)) => *count -= 1,
            None if ".,:;!?'\"".contains(last) => {}
            None => break,
        }
        url = &url[..url.len() - 1];
    }

    (!before.ends_with(char::is_alphanumeric) && is_link(url)).then_some((before, url))
}

fn clean(text: &str) -> String {
    lines(&text.replace("\r\n", "\n").replace('\r', "\n"))
}
