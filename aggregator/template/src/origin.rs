//! Tracks which output was written by the template's author and which came from data, so that only data is escaped.
//!
//! The author's text includes string literals, as in `{{ printf "*%s*" .Name }}`. Each literal therefore has a shadow: a
//! copy whose punctuation is replaced by private-use characters. A function that passes text through runs a second time
//! on the shadows, and the result shows where that punctuation went. A shadow that disagrees with the real result is
//! dropped, and the whole result then counts as data. Shadows never affect a value.

use crate::value::Value;
use std::collections::HashMap;
use std::sync::Arc;

/// A shadow has the ASCII character `c` as `SHADOW_BASE + c`.
const SHADOW_BASE: u32 = 0x10_ff00;
/// Functions whose result consists of the text of their arguments.
const TRANSPARENT: [&str; 9] =
    ["print", "println", "printf", "join", "reReplaceAll", "title", "toLower", "toUpper", "trimSpace"];

/// A piece of output.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Part {
    /// The text, not escaped.
    pub text: String,
    /// Where it came from.
    pub origin: Origin,
    /// How many `template` calls it is inside.
    pub depth: usize,
}

/// Where a piece of output came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Origin {
    /// The template's own text, or a string literal in it.
    Template,
    /// The data.
    Data,
    /// `toJson`.
    Json,
    /// `html` or `safeHtml`.
    Html,
}

/// The origins of strings by their address. Each entry holds its string, so that the address is not reused.
#[derive(Default)]
pub(crate) struct Origins(HashMap<*const u8, (Arc<str>, Source)>);

enum Source {
    Whole(Origin),
    Mixed(Arc<str>),
}

impl Origins {
    /// Records that a string has one origin.
    pub(crate) fn set(&mut self, value: &Value, origin: Origin) {
        self.insert(value, Source::Whole(origin));
    }

    /// Records the origin of a function's result. `rerun` calls the function with other arguments.
    pub(crate) fn trace(
        &mut self,
        function: &str,
        arguments: &[Value],
        result: &Value,
        rerun: impl FnOnce(&[Value]) -> Result<Value, String>,
    ) {
        match function {
            "toJson" => self.set(result, Origin::Json),
            "html" | "safeHtml" => self.set(result, Origin::Html),
            _ if TRANSPARENT.contains(&function) && arguments.iter().any(|it| self.get(it).is_some()) => {
                let shadow = |(at, value)| self.shadow(function, at, value).unwrap_or_else(|| value.clone());
                let shadows: Vec<Value> = arguments.iter().enumerate().map(shadow).collect();
                if let (Ok(Value::Text(shadow)), Value::Text(real)) = (rerun(&shadows), result)
                    && shadow.chars().map(reveal).eq(real.chars())
                {
                    self.insert(result, Source::Mixed(shadow));
                }
            }
            _ => {}
        }
    }

    /// A value as text, split by origin.
    pub(crate) fn split(&self, value: &Value) -> Vec<(String, Origin)> {
        let shadow = match self.get(value) {
            None => return vec![(value.to_string(), Origin::Data)],
            Some(Source::Whole(origin)) => return vec![(value.to_string(), *origin)],
            Some(Source::Mixed(shadow)) => shadow,
        };

        let mut parts: Vec<(String, Origin)> = Vec::new();
        for c in shadow.chars() {
            let origin = if reveal(c) == c { Origin::Data } else { Origin::Template };
            match parts.last_mut() {
                Some((text, last)) if *last == origin => text.push(reveal(c)),
                _ => parts.push((reveal(c).into(), origin)),
            }
        }
        parts
    }

    fn insert(&mut self, value: &Value, source: Source) {
        if let Value::Text(text) = value {
            self.0.insert(text.as_ptr(), (text.clone(), source));
        }
    }

    fn get(&self, value: &Value) -> Option<&Source> {
        let Value::Text(text) = value else { return None };
        self.0.get(&text.as_ptr()).map(|(_, source)| source)
    }

    /// The shadow of an argument. Characters that the function interprets stay as they are.
    fn shadow(&self, function: &str, position: usize, value: &Value) -> Option<Value> {
        let shadow: String = match self.get(value)? {
            Source::Whole(Origin::Template) => value.to_string().chars().map(hide).collect(),
            Source::Mixed(shadow) => shadow.to_string(),
            Source::Whole(_) => return None,
        };
        Some(Value::text(match (function, position) {
            ("reReplaceAll", 0) => return None,
            ("reReplaceAll", 1) => {
                reveal_directives(&shadow, '$', |c| c == '{' || c == '_' || c.is_alphanumeric())
            }
            ("printf", 0) => {
                reveal_directives(&shadow, '%', |c| "+-# .*[]".contains(c) || c.is_ascii_digit())
            }
            _ => shadow,
        }))
    }
}

fn hide(c: char) -> char {
    if !c.is_ascii_punctuation() {
        return c;
    }
    char::from_u32(SHADOW_BASE + u32::from(c)).unwrap_or(c)
}

fn reveal(c: char) -> char {
    let ascii = u32::from(c).checked_sub(SHADOW_BASE).and_then(char::from_u32);
    ascii.filter(char::is_ascii_punctuation).unwrap_or(c)
}

/// Reveals directives such as `%-5s`, `%%` and `${1}`: `start`, the characters that are `inside`, and their end.
fn reveal_directives(shadow: &str, start: char, is_inside: fn(char) -> bool) -> String {
    let mut is_open = false;
    let next = |hidden: char| {
        let c = reveal(hidden);
        let continues_directive = is_open && (is_inside(c) || c == '}');
        let is_syntax = c == start || continues_directive;
        is_open = if is_open && c != start { is_inside(c) } else { c == start && !is_open };
        if is_syntax { c } else { hidden }
    };
    shadow.chars().map(next).collect()
}
