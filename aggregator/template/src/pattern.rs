//! Regular expressions in templates. Compiling, searching and replacing are all charged to the budget.

use crate::budget::{Budget, STEP_COST, check_length};
use quorate_regexp::{Usage, cause, excerpt, expand};
use regex::Regex;
use std::sync::Arc;

/// Longest pattern. Parsing expands Unicode classes before any size limit applies.
const SOURCE_BYTES_MAX: usize = 8 << 10;
/// Size classes: the limit on the compiled size, which is also the price of compiling, and the price of searching
/// 16 bytes. Search time grows with the compiled size.
const CLASSES: [(usize, usize); 2] = [(8 << 10, 4), (512 << 10, 256)];
/// Patterns that are kept compiled.
const CACHED_MAX: usize = 8;
/// Most that one replacement could expand to. The estimate is pessimistic, hence more than a value may hold.
const EXPANSION_BYTES_MAX: usize = 1 << 20;

/// Recently compiled patterns: a rule uses the same few for each of its results.
#[derive(Default)]
pub(crate) struct Patterns(Vec<Arc<Pattern>>);

struct Pattern {
    source: String,
    regex: Regex,
    search_cost: usize,
}

impl Pattern {
    fn cost(&self, haystack_bytes: usize) -> usize {
        STEP_COST + haystack_bytes * self.search_cost / 16
    }
}

/// Whether `source` matches anywhere in `text`.
pub fn is_match(source: &str, text: &str, budget: &mut Budget) -> Result<bool, String> {
    let pattern = compile(source, budget)?;
    budget.spend(pattern.cost(text.len()))?;
    Ok(pattern.regex.is_match(text))
}

/// The number of matches of `source` in `text`.
pub fn count(source: &str, text: &str, budget: &mut Budget) -> Result<usize, String> {
    let pattern = compile(source, budget)?;
    let mut count = 0;
    budget.spend(pattern.cost(text.len()))?;
    for found in pattern.regex.find_iter(text) {
        budget.spend(pattern.cost(text.len() - found.end()))?;
        count += 1;
    }
    Ok(count)
}

/// Replaces every match of `source` in `text`.
pub fn replace_all(source: &str, (with, text): (&str, &str), budget: &mut Budget) -> Result<String, String> {
    let pattern = compile(source, budget)?;
    let references = with.matches('$').count();
    let mut out = String::new();
    let mut done = 0;
    let mut matches = pattern.regex.captures_iter(text);
    loop {
        // Each search may scan all of the remaining text.
        budget.spend(pattern.cost(text.len() - done))?;
        let Some(captures) = matches.next() else { break };
        let Some(whole) = captures.get(0) else { break };
        let expansion = with.len() + references * whole.len();
        check_length(expansion, EXPANSION_BYTES_MAX)?;
        budget.spend(expansion)?;
        out.push_str(text.get(done..whole.start()).unwrap_or_default());
        expand(&pattern.regex, &captures, with, &mut out);
        check_length(out.len(), budget.text_bytes_max())?;
        done = whole.end();
    }

    out.push_str(text.get(done..).unwrap_or_default());
    Ok(out)
}

fn compile(source: &str, budget: &mut Budget) -> Result<Arc<Pattern>, String> {
    if let Some(cached) = budget.patterns.0.iter().find(|pattern| pattern.source == source) {
        return Ok(cached.clone());
    }

    check_length(source.len(), SOURCE_BYTES_MAX).map_err(|error| format!("the pattern is {error}"))?;
    let invalid = |cause: &str| format!("{:?} is an invalid or too large regex: {cause}", excerpt(source));
    for (bytes_max, search_cost) in CLASSES {
        budget.spend(bytes_max + source.len() * STEP_COST)?;
        let parsed = quorate_regexp::Pattern::parse_lenient(source, Usage::Search);
        match parsed.map_err(|cause| invalid(&cause))?.compile(bytes_max) {
            Ok(regex) => {
                let pattern = Arc::new(Pattern { source: source.to_owned(), regex, search_cost });
                budget.patterns.0.truncate(CACHED_MAX - 1);
                budget.patterns.0.insert(0, pattern.clone());
                return Ok(pattern);
            }
            Err(regex::Error::CompiledTooBig(_)) => {}
            Err(error) => return Err(invalid(&cause(&error))),
        }
    }

    Err(invalid("use fewer or smaller repetitions"))
}
