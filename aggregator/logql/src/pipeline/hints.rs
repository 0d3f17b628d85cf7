//! What a pipeline proves about the entries that pass it, so that the store can skip the others.
//!
//! A label filter yields no needle: its label may come from structured metadata, and JSON may escape its value. See
//! `prefilter` for those.

use super::line_filter::{Condition, LineFilter};
use super::{LabelSource, Stage};
use quorate_logs::{LEVEL_LABEL, Level, LevelSet};
use regex_syntax::hir::{Class, Hir, HirKind};
use std::cmp::Reverse;

/// The most spellings of one needle, such as `disk`, `diſk` and `disK` for `(?i)disk`.
const SPELLINGS_MAX: usize = 16;
const ALTERNATIVES_MAX: usize = 256;
const CLAUSES_MAX: usize = 16;

/// A matching line contains at least one of these, ignoring ASCII case.
type Clause = Vec<String>;

/// The needles of the line filters that see the stored line.
pub(crate) fn needles(stages: &[Stage]) -> Vec<Clause> {
    let keeps_line =
        |stage: &&Stage| !matches!(stage, Stage::LineFormat(_) | Stage::Unpack | Stage::Decolorize);
    let clauses = stages.iter().take_while(keeps_line).flat_map(|stage| match stage {
        Stage::LineFilter(LineFilter { alternatives, is_negated: false }) => {
            any_of(alternatives.iter().map(required))
        }
        _ => Vec::new(),
    });
    let mut clauses: Vec<Clause> =
        clauses.filter(|clause| shortest(clause) > 0 && clause.len() <= ALTERNATIVES_MAX).collect();
    clauses.sort_by_key(|clause| Reverse(shortest(clause)));
    clauses.truncate(CLAUSES_MAX);
    clauses
}

/// The levels that can pass the label filters that see the stored level.
pub(crate) fn levels(stages: &[Stage]) -> LevelSet {
    let keeps_level = |stage: &&Stage| match stage {
        Stage::LabelFormat(assignments) => !assignments.iter().any(|(name, source)| {
            name == LEVEL_LABEL || matches!(source, LabelSource::Rename(old) if old == LEVEL_LABEL)
        }),
        Stage::Drop(choices) => choices.iter().all(|choice| choice.name() != LEVEL_LABEL),
        Stage::Keep(_) => false,
        _ => true,
    };

    let may_pass = |level: &Level| {
        stages.iter().take_while(keeps_level).all(|stage| match stage {
            Stage::LabelFilter(filter) => filter.may_pass(LEVEL_LABEL, level.name()),
            _ => true,
        })
    };
    Level::ALL.into_iter().filter(may_pass).collect()
}

fn required(condition: &Condition) -> Vec<Clause> {
    match condition {
        Condition::Contains(finder) => vec![vec![String::from_utf8_lossy(finder.needle()).into_owned()]],
        Condition::Pattern(pattern) => pattern.literals().map(|text| vec![text.to_owned()]).collect(),
        Condition::Regex(regex) => {
            let find = || regex_syntax::parse(&regex.text).map(|hir| of_regex(&hir)).unwrap_or_default();
            regex.needles.get_or_init(find).clone()
        }
        Condition::Ip(_) => Vec::new(),
    }
}

/// Combines alternatives: the most selective clause of each.
fn any_of(alternatives: impl ExactSizeIterator<Item = Vec<Clause>>) -> Vec<Clause> {
    if alternatives.len() == 1 {
        return alternatives.flatten().collect();
    }
    let best = alternatives.map(|clauses| clauses.into_iter().max_by_key(|clause| shortest(clause)));
    best.collect::<Option<Vec<Clause>>>().map(|clauses| clauses.concat()).into_iter().collect()
}

fn shortest(clause: &[String]) -> usize {
    clause.iter().map(String::len).min().unwrap_or(0)
}

/// The regex parser limits the depth of this recursion.
fn of_regex(hir: &Hir) -> Vec<Clause> {
    match hir.kind() {
        HirKind::Capture(capture) => of_regex(&capture.sub),
        HirKind::Repetition(repetition) if repetition.min > 0 => of_regex(&repetition.sub),
        HirKind::Alternation(branches) => any_of(branches.iter().map(of_regex)),
        HirKind::Concat(parts) => of_sequence(parts),
        _ => spellings(hir).into_iter().collect(),
    }
}

/// Joins adjacent parts that have few spellings into longer needles.
fn of_sequence(parts: &[Hir]) -> Vec<Clause> {
    let mut clauses = Vec::new();
    let mut run = vec![String::new()];
    for part in parts {
        match spellings(part) {
            Some(next) if next.len() == 1 => {
                for start in &mut run {
                    start.push_str(&next[0]);
                }
            }
            Some(next) if run.len() * next.len() <= SPELLINGS_MAX => {
                run = run
                    .iter()
                    .flat_map(|start| next.iter().map(move |end| format!("{start}{end}")))
                    .collect();
            }
            Some(next) => clauses.push(std::mem::replace(&mut run, next)),
            None => {
                clauses.push(std::mem::replace(&mut run, vec![String::new()]));
                clauses.extend(of_regex(part));
            }
        }
    }

    clauses.push(run);
    clauses
}

/// Every text that a literal or a small class matches, up to ASCII case.
fn spellings(hir: &Hir) -> Option<Clause> {
    match hir.kind() {
        HirKind::Literal(literal) => Some(vec![str::from_utf8(&literal.0).ok()?.to_owned()]),
        HirKind::Class(Class::Unicode(class)) => {
            let chars = class.iter().flat_map(|range| range.start()..=range.end());
            let mut all: Clause = chars.take(5).map(|c| c.to_ascii_lowercase().to_string()).collect();
            if !(1..=4).contains(&all.len()) {
                return None;
            }
            all.sort_unstable();
            all.dedup();
            Some(all)
        }
        _ => None,
    }
}
