//! Writes a list of values as a trie, so that matching one takes time in proportion to its length alone.
//!
//! ```text
//!   db-1\.eu|db-2\.eu|db-20\.eu   ─►   db-(?:1|2(?:|0))\.eu
//! ```
//!
//! The names in a Grafana variable share most of their text, so the trie also compiles much faster than the list.

use crate::escape::push_literal;

/// Stands for `.` in a value. Grafana's `pipe` format does not escape dots.
pub(crate) const ANY: char = char::MAX;
/// Below this depth values are listed without nesting, which the `regex` crate limits.
const DEPTH_MAX: usize = 16;

/// Appends a pattern that matches exactly `values`. `any` is the pattern for [`ANY`].
pub(crate) fn write(out: &mut String, values: &[String], any: &str) {
    branch(out, values.iter().map(String::as_str).collect(), any, 0);
}

fn branch(out: &mut String, mut values: Vec<&str>, any: &str, depth: usize) {
    values.sort_unstable();
    values.dedup();
    let [first, .., last] = values[..] else {
        if let Some(only) = values.first() {
            push(out, only, any);
        }
        return;
    };
    let (prefix, first) = first.split_at(shared(first.chars().zip(last.chars())));
    let tails = || values.iter().map(|value| &value[prefix.len()..]);
    let suffix_bytes = tails().map(|tail| shared(tail.chars().rev().zip(first.chars().rev()))).min();
    let suffix = &first[first.len() - suffix_bytes.unwrap_or(0)..];
    let mut middles: Vec<&str> = tails().map(|tail| &tail[..tail.len() - suffix.len()]).collect();
    middles.sort_unstable();
    push(out, prefix, any);

    let is_same_branch = |a: &&str, b: &&str| depth < DEPTH_MAX && a.chars().next() == b.chars().next();
    for (at, group) in middles.chunk_by(is_same_branch).enumerate() {
        out.push_str(if at == 0 { "(?:" } else { "|" });
        branch(out, group.to_vec(), any, depth + 1);
    }

    out.push(')');
    push(out, suffix, any);
}

/// The bytes before the first pair that differs.
fn shared(pairs: impl Iterator<Item = (char, char)>) -> usize {
    pairs.take_while(|(a, b)| a == b).map(|(a, _)| a.len_utf8()).sum()
}

fn push(out: &mut String, text: &str, any: &str) {
    for next in text.chars() {
        if next == ANY { out.push_str(any) } else { push_literal(out, next) }
    }
}
