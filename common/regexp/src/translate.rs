//! Checks a pattern against Go's syntax and rewrites it for the `regex` crate, in one pass without recursion.
//!
//! Flags are resolved here, because the two syntaxes differ in where they may appear. Only `i` is passed on, directly
//! before the first atom that it affects.

use crate::class::{self, NOTHING};
use crate::escape::{code_point, push_literal};
use crate::list::{self, ANY};
use crate::{Usage, consumed, expand, shown, take_char, take_prefix};
use std::collections::HashSet;

/// Go's limit on a repetition count, and on the product of nested ones.
const REPEAT_MAX: u32 = 1000;
/// Go's limit on nesting. That of the `regex` crate is lower.
const DEPTH_MAX: usize = 1000;
/// How often a pattern may repeat a repetition directly. Each time moves the output, so parsing stays linear.
const REWRAPS_MAX: usize = 16;
/// An alternation of at least this many values is a list.
const LIST_MIN: usize = 8;
const ASSERTIONS: [(&str, &str); 4] =
    [(r"\A", r"\A"), (r"\z", r"\z"), (r"\b", r"(?-u:\b)"), (r"\B", r"(?-u:\B)")];

/// The result of a translation.
#[derive(Default)]
pub(crate) struct Translation {
    pub text: String,
    /// The source bytes in lists.
    pub list_bytes: usize,
    /// The texts that it matches, if the whole pattern only lists them.
    pub values: Option<Vec<String>>,
}

#[derive(Clone, Copy, Default)]
struct Flags {
    ignores_case: bool,
    is_multiline: bool,
    dot_matches_newline: bool,
    is_ungreedy: bool,
}

/// An open group, or the whole pattern.
#[derive(Default)]
struct Group {
    /// The output offsets of its parenthesis and of its content.
    start: usize,
    content: usize,
    /// The source bytes that were left at its content.
    remaining: usize,
    flags: Flags,
    /// Whether the output ignores case at this point.
    output_ignores_case: bool,
    /// The most copies that nested repetitions make of one of its atoms.
    copies: u32,
    /// Its alternatives, while they consist of literals and dots.
    values: Option<Vec<String>>,
}

/// What a repetition operator would apply to.
struct Atom {
    start: usize,
    copies: u32,
    is_repeated: bool,
}

pub(crate) struct Translator<'a> {
    rest: &'a str,
    usage: Usage,
    /// Whether to write one letter for each class and list.
    is_outline: bool,
    out: Translation,
    group: Group,
    outer: Vec<Group>,
    atom: Option<Atom>,
    names: HashSet<&'a str>,
    unicode_tables: usize,
    rewraps: usize,
}

impl<'a> Translator<'a> {
    pub(crate) fn new(source: &'a str, usage: Usage, is_outline: bool) -> Translator<'a> {
        let group = Group {
            remaining: source.len(),
            flags: Flags { dot_matches_newline: usage != Usage::Search, ..Flags::default() },
            values: (usage == Usage::Match).then(|| vec![String::new()]),
            ..Group::default()
        };

        let (out, outer, atom, names, unicode_tables, rewraps) = Default::default();
        Translator {
            rest: source,
            usage,
            is_outline,
            out,
            group,
            outer,
            atom,
            names,
            unicode_tables,
            rewraps,
        }
    }

    pub(crate) fn run(mut self) -> Result<Translation, String> {
        let mut previous_operator = None;
        while !self.rest.is_empty() {
            let start = self.rest;
            let Some(counts) = repetition(&mut self.rest) else {
                previous_operator = None;
                self.step()?;
                continue;
            };
            let is_lazy = take_prefix(&mut self.rest, "?");
            if let Some(previous) = previous_operator.replace(start) {
                return Err(format!("nested repetition operator {}", shown(consumed(previous, self.rest))));
            }
            let repeated = self.repeat(counts.0, counts.1, is_lazy);
            repeated.map_err(|cause| format!("{} {cause}", shown(consumed(start, self.rest))))?;
        }

        if !self.outer.is_empty() {
            return Err("unclosed group".to_owned());
        }

        self.end_group(true);
        if self.usage != Usage::Search {
            self.out.text = format!("^(?:{})$", self.out.text);
        }
        Ok(self.out)
    }

    /// Translates anything but a repetition operator.
    fn step(&mut self) -> Result<(), String> {
        let flags = self.group.flags;
        if let Some(class) = class::read(&mut self.rest, self.unicode_tables)? {
            self.unicode_tables = class.tables;
            self.push_atom(if self.is_outline { "a" } else { &class.text }, None);
        } else if take_prefix(&mut self.rest, r"\Q") {
            let literal;
            (literal, self.rest) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
            for next in literal.chars() {
                self.push_literal(next);
            }
        } else if self.rest.starts_with('\\') {
            match ASSERTIONS.iter().find(|(escape, _)| take_prefix(&mut self.rest, escape)) {
                Some((_, text)) => self.push_atom(text, None),
                None => match char::from_u32(code_point(&mut self.rest)?) {
                    Some(literal) => self.push_literal(literal),
                    None => self.push_atom(NOTHING, None),
                },
            }
        } else {
            let start = self.rest;
            match take_char(&mut self.rest).unwrap_or_default() {
                '(' => self.open(start)?,
                ')' => self.close()?,
                '|' => {
                    self.end_atom();
                    self.out.text.push('|');
                    if let Some(values) = &mut self.group.values {
                        values.push(String::new());
                    }
                }
                '^' => self.push_atom(if flags.is_multiline { "(?m:^)" } else { "^" }, None),
                '$' => self.push_atom(if flags.is_multiline { "(?m:$)" } else { "$" }, None),
                '.' => self.push_atom(if self.is_outline { "a" } else { flags.dot() }, Some(ANY)),
                literal => self.push_literal(literal),
            }
        }
        Ok(())
    }

    fn push_literal(&mut self, literal: char) {
        self.push_atom("", Some(literal).filter(|literal| *literal != ANY));
        push_literal(&mut self.out.text, literal);
    }

    /// Starts an atom. `value` is its character if it can be part of a list.
    fn push_atom(&mut self, text: &str, value: Option<char>) {
        self.end_atom();
        let group = &mut self.group;
        match (group.values.as_mut().and_then(|values| values.last_mut()), value) {
            (Some(last), Some(value)) => last.push(value),
            _ => group.values = None,
        }
        if group.output_ignores_case != group.flags.ignores_case {
            group.output_ignores_case = group.flags.ignores_case;
            self.out.text.push_str(if group.flags.ignores_case { "(?i)" } else { "(?-i)" });
        }
        self.atom = Some(Atom { start: self.out.text.len(), copies: 1, is_repeated: false });
        self.out.text.push_str(text);
    }

    fn end_atom(&mut self) {
        self.group.copies = self.group.copies.max(self.atom.take().map_or(0, |atom| atom.copies));
    }

    fn repeat(&mut self, min: u32, max: Option<u32>, is_lazy: bool) -> Result<(), String> {
        let atom = self.atom.as_mut().ok_or("has nothing to repeat; to match it literally, escape it")?;
        if max.is_some_and(|max| max < min) {
            return Err("has a minimum above its maximum".to_owned());
        }

        atom.copies = if max == Some(0) { 1 } else { atom.copies.saturating_mul(max.unwrap_or(min).max(1)) };
        if atom.copies > REPEAT_MAX {
            return Err(format!("repeats more than {REPEAT_MAX} times, including nested repetitions"));
        }

        let text = &mut self.out.text;

        // Only flags or an empty `\Q\E` can separate two operators.
        if std::mem::replace(&mut atom.is_repeated, true) {
            self.rewraps += 1;
            if self.rewraps > REWRAPS_MAX {
                return Err("repeats a repetition; put that in parentheses".to_owned());
            }
            text.insert_str(atom.start, "(?:");
            text.push(')');
        }

        text.push_str(&match (min, max) {
            (0, None) => "*".to_owned(),
            (1, None) => "+".to_owned(),
            (0, Some(1)) => "?".to_owned(),
            (min, None) => format!("{{{min},}}"),
            (min, Some(max)) => format!("{{{min},{max}}}"),
        });

        if is_lazy != self.group.flags.is_ungreedy {
            text.push('?');
        }

        self.group.values = None;
        Ok(())
    }

    /// Translates what follows the `(` at `start`.
    fn open(&mut self, start: &'a str) -> Result<(), String> {
        let mut flags = self.group.flags;
        let mut opening = "(".to_owned();
        if ["?=", "?!", "?<=", "?<!"].iter().any(|kind| take_prefix(&mut self.rest, kind)) {
            return Err(format!(
                "look-around such as {} is not supported",
                shown(consumed(start, self.rest))
            ));
        } else if take_prefix(&mut self.rest, "?P<") || take_prefix(&mut self.rest, "?<") {
            opening = format!("(?P<{}>", self.name()?);
        } else if take_prefix(&mut self.rest, "?") {
            let end = flags.read(&mut self.rest);
            let unknown = || format!("unknown flag or group syntax {}", shown(consumed(start, self.rest)));
            if end.ok_or_else(unknown)? == ')' {
                self.group.flags = flags;
                self.group.values = None;
                return Ok(());
            }
            opening.push_str("?:");
        }

        if self.outer.len() == DEPTH_MAX {
            return Err(format!("groups nest deeper than {DEPTH_MAX}"));
        }

        let is_match = self.usage == Usage::Match;
        self.push_atom(if is_match { "(?:" } else { &opening }, None);

        let output_ignores_case = self.group.output_ignores_case;
        let group = Group {
            start: self.atom.take().map_or(0, |atom| atom.start),
            content: self.out.text.len(),
            remaining: self.rest.len(),
            flags,
            output_ignores_case,
            copies: 1,
            values: (is_match && flags.ignores_case == output_ignores_case).then(|| vec![String::new()]),
        };
        self.outer.push(std::mem::replace(&mut self.group, group));
        Ok(())
    }

    /// Reads the name of a group and its `>`.
    fn name(&mut self) -> Result<String, String> {
        let name;
        (name, self.rest) = self.rest.split_once('>').ok_or("a group name lacks its closing `>`")?;
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            return Err(format!("invalid group name {}; use letters, digits and `_`", shown(name)));
        }
        let is_usable = self.names.insert(name) && !name.starts_with(|c: char| c.is_ascii_digit());
        Ok(if is_usable { name.to_owned() } else { expand::alias(name, self.rest.len()) })
    }

    fn close(&mut self) -> Result<(), String> {
        let outer = self.outer.pop().ok_or("unopened group")?;
        self.end_group(self.group.start == 0 && self.outer.is_empty() && self.rest.is_empty());
        let closed = std::mem::replace(&mut self.group, outer);
        self.out.text.push(')');
        self.atom = Some(Atom { start: closed.start, copies: closed.copies, is_repeated: false });
        Ok(())
    }

    /// Replaces the content of the current group by a trie, if it is a list.
    fn end_group(&mut self, is_whole_pattern: bool) {
        self.end_atom();
        let Some(values) = self.group.values.take() else { return };
        if values.len() >= LIST_MIN {
            self.out.list_bytes += self.group.remaining - self.rest.len();
            self.out.text.truncate(self.group.content);
            match self.is_outline {
                true => self.out.text.push('a'),
                false => list::write(&mut self.out.text, &values, self.group.flags.dot()),
            }
        }

        if is_whole_pattern && !values.iter().any(|value| value.contains(ANY)) {
            self.out.values = Some(values);
        }
    }
}

impl Flags {
    /// Reads flags such as `i-s`, and returns the `:` or `)` that ends them.
    fn read(&mut self, rest: &mut &str) -> Option<char> {
        let mut is_set = true;
        loop {
            match take_char(rest)? {
                'i' => self.ignores_case = is_set,
                'm' => self.is_multiline = is_set,
                's' => self.dot_matches_newline = is_set,
                'U' => self.is_ungreedy = is_set,
                '-' if is_set && !rest.starts_with([':', ')']) => is_set = false,
                end @ (':' | ')') => return Some(end),
                _ => return None,
            }
        }
    }

    fn dot(self) -> &'static str {
        if self.dot_matches_newline { "(?s:.)" } else { "." }
    }
}

/// Reads a repetition operator as its minimum and maximum. A brace that starts none is a literal.
fn repetition(rest: &mut &str) -> Option<(u32, Option<u32>)> {
    let mut after = *rest;
    let counts = match take_char(&mut after)? {
        '*' => (0, None),
        '+' => (1, None),
        '?' => (0, Some(1)),
        '{' => {
            let min = count(&mut after)?;
            let max = match take_prefix(&mut after, ",") {
                true if after.starts_with('}') => None,
                true => Some(count(&mut after)?),
                false => Some(min),
            };
            take_prefix(&mut after, "}").then_some((min, max))?
        }
        _ => return None,
    };

    *rest = after;
    Some(counts)
}

/// Reads a number without leading zeros.
fn count(rest: &mut &str) -> Option<u32> {
    let digits;
    (digits, *rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    let is_valid = digits == "0" || digits.starts_with(|c| c != '0');
    is_valid.then(|| digits.parse().unwrap_or(u32::MAX))
}
