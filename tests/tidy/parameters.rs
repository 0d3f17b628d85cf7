//! Tuples do not hide parameters from the limit that clippy enforces.

use crate::source::code;
use crate::tree::{Tree, assert_none};

const VALUES_MAX: usize = 5;
/// Released functions, whose signatures cannot change.
const RELEASED: &[(&str, &str)] = &[
    ("aggregator/alerting/src/log_eval.rs", "evaluate"),
    ("aggregator/api/src/logs.rs", "new"),
    ("aggregator/api/src/prometheus/api.rs", "new"),
    ("aggregator/api/src/shard.rs", "start"),
    ("aggregator/checks/src/history/outage.rs", "outages"),
    ("aggregator/health/src/compat/task.rs", "take_over"),
    ("aggregator/identity/src/registry/user.rs", "put_user"),
];

/// The comma-separated items of a list, given the text after its opening bracket.
fn items(list: &str) -> Vec<&str> {
    let (mut depth, mut begin, mut items) = (0, 0, Vec::new());
    for (at, c) in list.char_indices() {
        match c {
            '>' if list[..at].ends_with('-') => {}
            '(' | '[' | '{' | '<' => depth += 1,
            ')' | ']' | '}' | '>' if depth > 0 => depth -= 1,
            ',' | ')' if depth == 0 => {
                items.push(list[begin..at].trim());
                begin = at + 1;
                if c == ')' {
                    break;
                }
            }
            _ => {}
        }
    }
    items.retain(|item| !item.is_empty());
    items
}

/// How many values a parameter passes. A tuple of one type, such as a range, is one value.
fn values(parameter: &str) -> usize {
    match parameter.split_once("): (").filter(|_| parameter.starts_with('(')) {
        Some((_, types)) => {
            let types = items(types);
            if types.iter().all(|it| *it == types[0]) { 1 } else { types.len() }
        }
        None => usize::from(!parameter.ends_with("self")),
    }
}

fn problems(tree: &Tree) -> Vec<String> {
    let mut problems = Vec::new();
    for (path, text) in tree.sources("") {
        for rest in code(text).split("fn ").skip(1) {
            let name = rest.split(['(', '<']).next().unwrap_or_default();
            let list = items(rest.split_once('(').map_or("", |(_, list)| list));
            let count: usize = list.iter().map(|parameter| values(parameter)).sum();
            let has_tuple = list.iter().any(|parameter| values(parameter) > 1);
            if has_tuple && count > VALUES_MAX && !RELEASED.contains(&(path, name)) {
                problems.push(format!("{path}: `{name}` takes {count} values, some in tuples: use a struct"));
            }
        }
    }
    problems
}

#[test]
fn repository_passes() {
    assert_none(problems(&Tree::ours()));
}

#[test]
fn counts_the_values_of_mixed_tuples() {
    for (tuple, expect) in [("(A, Vec<(B, C)>)", 1), ("(i64, i64)", 0)] {
        let text = format!("fn f(&self, (a, b): {tuple}, c: impl Fn() -> C, d: D, e: E, f: F) {{}}");
        assert_eq!(problems(&Tree::planted(&[("agent/src/a.rs", &text)])).len(), expect, "{tuple}");
    }
}
