//! Character classes: `[a-z]`, `[[:alpha:]]`, `\d` and `\p{Greek}`.

use crate::escape::{code_point, push_literal};
use crate::{consumed, shown, take_char, take_prefix};

pub(crate) const UNKNOWN_POSIX: &str = "unknown POSIX class";
/// Matches no character. It stands for surrogates, which UTF-8 text cannot contain.
pub(crate) const NOTHING: &str = r"[^\x00-\x{10ffff}]";
/// Each expands to many KiB before any size limit applies.
const UNICODE_MAX: usize = 256;
/// How far `[:` looks for its `:]`, so that parsing stays linear.
const POSIX_BYTES_MAX: usize = 256;
const POSIX: [&str; 14] = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space",
    "upper", "word", "xdigit",
];
/// Go's Perl classes are ASCII, and `\s` lacks the vertical tab.
const PERL: [(&str, &str); 6] = [
    (r"\d", "[0-9]"),
    (r"\D", "[^0-9]"),
    (r"\w", "[0-9A-Za-z_]"),
    (r"\W", "[^0-9A-Za-z_]"),
    (r"\s", r"[\t\n\f\r ]"),
    (r"\S", r"[^\t\n\f\r ]"),
];

/// A translated class.
#[derive(Default)]
pub(crate) struct Class {
    pub text: String,
    /// The Unicode tables in the pattern so far.
    pub tables: usize,
}

/// Reads a class, if the text starts with one. `tables` Unicode tables precede it.
pub(crate) fn read(rest: &mut &str, tables: usize) -> Result<Option<Class>, String> {
    let mut class = Class { tables, ..Class::default() };
    if take_prefix(rest, "[") {
        class.bracketed(rest)?;
        return Ok(Some(class));
    }
    Ok(class.escaped(rest)?.then_some(class))
}

impl Class {
    /// Reads what follows `[`. Go has no nested classes or set operations, and a `-` that forms no range is a literal.
    fn bracketed(&mut self, rest: &mut &str) -> Result<(), String> {
        self.text.push_str(if take_prefix(rest, "^") { "[^" } else { "[" });
        // A `]` in the first position is a literal.
        loop {
            if !self.posix(rest)? && !self.escaped(rest)? {
                self.range(rest)?;
            }
            if take_prefix(rest, "]") {
                self.text.push(']');
                return Ok(());
            }
        }
    }

    fn range(&mut self, rest: &mut &str) -> Result<(), String> {
        let start = *rest;
        let low = code_point(rest)?;
        let is_range = rest.len() > 1 && !rest.starts_with("-]") && take_prefix(rest, "-");
        let high = if is_range { code_point(rest)? } else { low };
        if high < low {
            return Err(format!("invalid character class range {}", shown(consumed(start, rest))));
        }

        // Shrink the range to exclude surrogates.
        let low = char::from_u32(low).unwrap_or('\u{e000}');
        let high = char::from_u32(high).unwrap_or('\u{d7ff}');
        if high < low {
            self.text.push_str(NOTHING);
            return Ok(());
        }

        push_literal(&mut self.text, low);
        if low < high {
            self.text.push('-');
            push_literal(&mut self.text, high);
        }
        Ok(())
    }

    fn posix(&mut self, rest: &mut &str) -> Result<bool, String> {
        let Some(inside) = rest.strip_prefix("[:") else { return Ok(false) };
        let near = &inside[..inside.floor_char_boundary(POSIX_BYTES_MAX)];
        let Some((name, _)) = near.split_once(":]") else { return Ok(false) };
        let (whole, after) = rest.split_at("[::]".len() + name.len());
        if !POSIX.contains(&name.strip_prefix('^').unwrap_or(name)) {
            return Err(format!("{UNKNOWN_POSIX} {}", shown(whole)));
        }
        self.text.push_str(whole);
        *rest = after;
        Ok(true)
    }

    /// Reads a Perl or Unicode class.
    fn escaped(&mut self, rest: &mut &str) -> Result<bool, String> {
        if !rest.starts_with('\\') {
            return Ok(false);
        }

        if let Some((_, text)) = PERL.iter().find(|(escape, _)| take_prefix(rest, escape)) {
            self.text.push_str(text);
            return Ok(true);
        }

        let start = *rest;
        let is_negated = take_prefix(rest, r"\P");
        if !is_negated && !take_prefix(rest, r"\p") {
            return Ok(false);
        }

        let after_escape = *rest;
        let mut name = match rest.strip_prefix('{').and_then(|inside| inside.split_once('}')) {
            Some((name, after)) => {
                *rest = after;
                name
            }
            None => take_char(rest).map_or("", |_| consumed(after_escape, rest)),
        };
        let sign = if is_negated != take_prefix(&mut name, "^") { "^" } else { "" };

        let table =
            unicode(name).ok_or_else(|| format!("unknown Unicode class {}", shown(consumed(start, rest))))?;
        self.text.extend(["[", sign, &table, "]"]);
        self.tables += 1;

        if self.tables > UNICODE_MAX {
            Err(format!("more than {UNICODE_MAX} Unicode classes"))
        } else {
            Ok(true)
        }
    }
}

/// Go knows only general categories and scripts. Since version 1.25 it ignores case, spaces and underscores in them.
fn unicode(name: &str) -> Option<String> {
    let plain = name.replace(['_', '-', ' '], "").to_ascii_lowercase();
    if matches!(plain.as_str(), "cs" | "surrogate") {
        return Some(NOTHING.to_owned());
    }
    // The `regex` crate would ignore a leading `Is`.
    if plain.starts_with("is") || !plain.bytes().all(|byte| byte.is_ascii_lowercase()) {
        return None;
    }
    let mut tables = ["gc", "sc"].into_iter().map(|property| format!(r"\p{{{property}={plain}}}"));
    tables.find(|table| regex_syntax::parse(table).is_ok())
}
