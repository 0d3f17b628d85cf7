//! Patterns such as `<ip> - <_> "<method> <path>"`, for the `pattern` parser and the `|>` filter.

use super::record::is_sanitized;
use memchr::memmem::Finder;

#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    /// The text before the first capture.
    prefix: String,
    /// Each capture's name, empty for `<_>`, and the text that follows it. Only the last text may be empty.
    captures: Vec<(String, Finder<'static>)>,
}

impl Pattern {
    pub(crate) fn parse(text: &str) -> Result<Pattern, String> {
        let mut names = Vec::new();
        let mut literals = Vec::new();
        let mut literal = String::new();
        let mut pieces = text.split('<');
        literal.extend(pieces.next());

        for piece in pieces {
            let Some((name, after)) = piece.split_once('>').filter(|(name, _)| is_name(name)) else {
                literal.extend(["<", piece]);
                continue;
            };
            if literal.is_empty() && !names.is_empty() {
                return Err(format!("<{name}> directly follows another capture; put text between them"));
            }
            if name != "_" && names.contains(&name) {
                return Err(format!("the capture <{name}> appears twice"));
            }
            names.push(if name == "_" { "" } else { name });
            literals.push(std::mem::replace(&mut literal, after.to_owned()));
        }

        let mut literals = literals.into_iter().chain([literal]);
        let prefix = literals.next().unwrap_or_default();
        let captures = names.into_iter().zip(literals);
        let captures = captures.map(|(name, text)| (name.to_owned(), Finder::new(&text).into_owned()));
        Ok(Pattern { prefix, captures: captures.collect() })
    }

    pub(crate) fn has_names(&self) -> bool {
        self.captures.iter().any(|(name, _)| !name.is_empty())
    }

    /// The texts that a line must contain to match.
    pub(crate) fn literals(&self) -> impl Iterator<Item = &str> {
        let after = self.captures.iter().filter_map(|(_, text)| str::from_utf8(text.needle()).ok());
        after.chain([self.prefix.as_str()])
    }

    /// Reports each capture. One whose following text is missing takes the rest of the line.
    pub(crate) fn captures(&self, line: &str, mut found: impl FnMut(&str, &str)) {
        let Some(mut rest) = line.strip_prefix(&self.prefix) else { return };
        if line.is_empty() {
            return;
        }

        for (name, text) in &self.captures {
            let Some(end) = text.find(rest.as_bytes()) else {
                return found(name, rest);
            };
            if text.needle().is_empty() {
                return found(name, rest);
            }

            found(name, &rest[..end]);
            rest = &rest[end + text.needle().len()..];
        }
    }

    /// Whether a line matches. As in Loki, captures cannot be empty, and the match must reach the end of the line.
    pub(crate) fn matches(&self, line: &str) -> bool {
        let Some((_, mut rest)) = line.split_once(&self.prefix) else { return false };
        for (_, text) in &self.captures {
            if text.needle().is_empty() {
                return !rest.is_empty();
            }
            let Some(end) = text.find(rest.as_bytes()).filter(|end| *end > 0) else { return false };
            rest = &rest[end + text.needle().len()..];
        }
        rest.is_empty()
    }
}

/// Whether a text is a valid label name.
pub(crate) fn is_name(text: &str) -> bool {
    !text.is_empty() && is_sanitized(text)
}
