//! Go's replacement syntax, `$1` and `${name}`, and the names of capture groups.

use crate::take_prefix;
use regex::{Captures, Regex};

/// The name for a group that the `regex` crate would refuse: Go allows a leading digit, and duplicates.
pub(crate) fn alias(name: &str, number: usize) -> String {
    format!("_.{number}.{name}")
}

/// A group's name as it was written, given an item of [`Regex::capture_names`].
pub fn group_name(compiled: &str) -> &str {
    compiled.strip_prefix("_.").and_then(|rest| rest.split_once('.')).map_or(compiled, |(_, name)| name)
}

/// Appends `template` to `out`, with each reference replaced by its group of `regex`. A reference to a group that is
/// missing or did not match is empty. A `$` that starts no reference stays, and `$$` is one `$`.
pub fn expand(regex: &Regex, captures: &Captures<'_>, template: &str, out: &mut String) {
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('$') {
        out.push_str(before);
        rest = after;
        match reference(rest) {
            Some((name, after)) => {
                out.push_str(group(regex, captures, name).unwrap_or_default());
                rest = after;
            }
            None => {
                take_prefix(&mut rest, "$");
                out.push('$');
            }
        }
    }
    out.push_str(rest);
}

/// The name after a `$`, and the rest. Without braces it is as long as possible, so `$1x` means `${1x}`.
fn reference(mut text: &str) -> Option<(&str, &str)> {
    let has_braces = take_prefix(&mut text, "{");
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
    let (name, mut after) = text.split_at(end);
    if name.is_empty() {
        return None;
    }

    let is_closed = if has_braces { take_prefix(&mut after, "}") } else { true };
    is_closed.then_some((name, after))
}

fn group<'t>(regex: &Regex, captures: &Captures<'t>, name: &str) -> Option<&'t str> {
    let found = match name.parse::<u32>() {
        Ok(number) if name == "0" || !name.starts_with('0') => captures.get(number as usize),
        _ => {
            let mut groups = regex.capture_names().zip(captures.iter());
            groups.find_map(|(own, found)| if own.map(group_name) == Some(name) { found } else { None })
        }
    };
    found.map(|found| found.as_str())
}
