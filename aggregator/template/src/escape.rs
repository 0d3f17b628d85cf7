//! Go's escaping for HTML, JavaScript, URLs and string literals.

/// Escapes text for HTML.
pub(crate) fn html(text: &str) -> String {
    let escape = |c: char| match c {
        '\0' => char::REPLACEMENT_CHARACTER.to_string(),
        '"' => "&#34;".to_owned(),
        '\'' => "&#39;".to_owned(),
        '&' => "&amp;".to_owned(),
        '<' => "&lt;".to_owned(),
        '>' => "&gt;".to_owned(),
        _ => c.to_string(),
    };
    text.chars().map(escape).collect()
}

/// Escapes text for a JavaScript string.
pub(crate) fn js(text: &str) -> String {
    let escape = |c: char| match c {
        '\\' | '\'' | '"' => format!("\\{c}"),
        _ if "<>&=".contains(c) || !is_printable(c) && c != '\x7f' => format!("\\u{:04X}", u32::from(c)),
        _ => c.to_string(),
    };
    text.chars().map(escape).collect()
}

/// Escapes text for the query of a URL.
pub fn url_query(text: &str) -> String {
    let escape = |byte: u8| match byte {
        b' ' => "+".to_owned(),
        _ if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(escape).collect()
}

/// Writes text as a Go literal between two `mark`s.
pub(crate) fn quote(text: &str, mark: char) -> String {
    let escape = |c: char| match c {
        _ if c == mark || c == '\\' => format!("\\{c}"),
        _ if is_printable(c) => c.to_string(),
        '\x07'..='\r' => format!("\\{}", char::from(b"abtnvfr"[c as usize - 7])),
        ..='\x7f' => format!("\\x{:02x}", u32::from(c)),
        ..='\u{ffff}' => format!("\\u{:04x}", u32::from(c)),
        _ => format!("\\U{:08x}", u32::from(c)),
    };
    format!("{mark}{}{mark}", text.chars().map(escape).collect::<String>())
}

/// False for control characters, for white space other than a space, and for the common invisible characters.
fn is_printable(c: char) -> bool {
    let is_invisible = matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}');
    c == ' ' || !(c.is_control() || c.is_whitespace() || is_invisible)
}
