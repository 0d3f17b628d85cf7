//! Finds the lists of matchers that may match an alert, without trying each.
//!
//! A list is filed under the prefixes of its most selective matcher. One that has no prefix, such as a list of negations,
//! is filed under the empty prefix, and so is a candidate for every alert.

use super::Matcher;
use quorate_promql::LabelSet;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The positions of lists of matchers, by label name and prefix.
pub(crate) struct MatcherIndex<'a> {
    labels: BTreeMap<&'a str, Prefixes<'a>>,
    /// The lists without matchers.
    unconditional: Vec<usize>,
}

#[derive(Default)]
struct Prefixes<'a> {
    positions: HashMap<&'a [u8], Vec<usize>>,
    lengths: BTreeSet<usize>,
}

impl<'a> MatcherIndex<'a> {
    pub(crate) fn new(lists: impl Iterator<Item = &'a [Matcher]> + Clone) -> MatcherIndex<'a> {
        let mut counts: HashMap<(&str, &[u8]), usize> = HashMap::new();
        for key in lists.clone().flatten().flat_map(keys) {
            *counts.entry(key).or_default() += 1;
        }
        let breadth = |matcher: &&'a Matcher| {
            let count = |key: (&str, &[u8])| if key.1.is_empty() { None } else { counts.get(&key).copied() };
            keys(matcher).map(|key| count(key).unwrap_or(usize::MAX)).max()
        };

        let mut index = MatcherIndex { labels: BTreeMap::new(), unconditional: Vec::new() };
        for (position, list) in lists.enumerate() {
            let Some(narrowest) = list.iter().min_by_key(breadth) else {
                index.unconditional.push(position);
                continue;
            };
            for (name, prefix) in keys(narrowest) {
                let prefixes = index.labels.entry(name).or_default();
                prefixes.positions.entry(prefix).or_default().push(position);
                prefixes.lengths.insert(prefix.len());
            }
        }
        index
    }

    /// The positions of the lists that may match, in ascending order.
    pub(crate) fn candidates(&self, labels: &LabelSet) -> Vec<usize> {
        let mut found = self.unconditional.clone();
        for (name, prefixes) in &self.labels {
            let value = labels.get(name).as_bytes();
            for prefix in prefixes.lengths.iter().map_while(|length| value.get(..*length)) {
                found.extend(prefixes.positions.get(prefix).into_iter().flatten());
            }
        }

        found.sort_unstable();
        found.dedup();
        found
    }
}

fn keys(matcher: &Matcher) -> impl Iterator<Item = (&str, &[u8])> {
    matcher.prefixes().iter().map(|prefix| (matcher.parts().0, prefix.as_slice()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::matcher::{Dialect, all_match, parse_list};
    use quorate_alerting::test_util::alert;

    fn parse(text: &str) -> Vec<Matcher> {
        parse_list(text, Dialect::Lenient).unwrap()
    }

    #[test]
    fn finds_every_list_that_matches() {
        let texts = [
            "{}",
            "node=db-1",
            "node=",
            "node!=db-1",
            "node!~db.*",
            "node=~db-.*",
            "node=~(?i)DB-1",
            "node=~.*-1",
            "node=~db-1|web-2|",
            "node=~(db|web)-[0-9]+",
            "node=~d?b*é?.*",
            "node=~[éè]+",
            r"node=~\bdb\b.*",
            "node=~(?x) w e b .*",
            "zone=,node=~web.*",
        ];
        let mut lists: Vec<Vec<Matcher>> = texts.into_iter().map(parse).collect();
        // Release 0.1.0 accepted this, and its second half is not anchored at the start.
        lists.push(vec![Matcher::from_stored(r#"node=~"x)|(-2""#).unwrap()]);
        let index = MatcherIndex::new(lists.iter().map(Vec::as_slice));

        for node in ["", "d", "db", "db-1", "db-10", "Db-1", "web-2", "éè", "x"] {
            let alert = alert(node);
            let is_match = |position: &usize| all_match(&lists[*position], &alert);
            let found: Vec<usize> = index.candidates(&alert.labels).into_iter().filter(is_match).collect();
            assert_eq!(found, (0..lists.len()).filter(is_match).collect::<Vec<_>>(), "{node}");
        }
    }

    #[test]
    fn tries_only_the_lists_with_a_prefix_of_the_value() {
        for matcher in ["node=n#.a", r"node=~n#\..*", r"node=~(n#|m#)\.[a-z]+"] {
            let list = |number: usize| {
                parse(&format!("alertname=Hot,zone!=a,{}", matcher.replace('#', &number.to_string())))
            };
            let lists: Vec<Vec<Matcher>> = (0..200).map(list).collect();
            let index = MatcherIndex::new(lists.iter().map(Vec::as_slice));
            assert_eq!(index.candidates(&alert("n17.a").labels), [17], "{matcher}");
        }
    }
}
