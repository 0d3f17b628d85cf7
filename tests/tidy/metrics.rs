//! A metric is named in one place: `common/src/catalog.rs`.

use crate::source::{code, literals, shipped};
use crate::tree::{Tree, assert_none};
use std::collections::BTreeSet;

const CATALOG: &str = "common/src/catalog.rs";
/// Prefixes of host, process group, container and Quorate metrics.
const BEGINNINGS: &[&str] = &["node_", "namedprocess_", "container_", "quorate_"];
/// Metric suffixes, so that a word such as `node_name` does not match.
const ENDINGS: &[&str] =
    &["_total", "_bytes", "_seconds", "_ratio", "_percent", "_celsius", "_info", "_count"];

fn problems(tree: &Tree) -> Vec<String> {
    let is_catalog = |path: &str| path.starts_with(CATALOG.trim_end_matches(".rs"));
    let catalog: String =
        tree.sources("").filter(|(path, _)| is_catalog(path)).map(|(_, text)| code(shipped(text))).collect();
    let declared: BTreeSet<&str> = literals(&catalog).filter(|name| has_beginning(name)).collect();
    let elsewhere = tree.sources("").filter(|(path, _)| !is_catalog(path) && !tree.is_test(path));
    let mut problems = Vec::new();
    for (path, text) in elsewhere {
        let code = code(shipped(text));
        let metrics = literals(&code).filter(|name| declared.contains(name) || is_metric(name));
        problems.extend(metrics.map(|name| format!("{path}: metric `{name}` belongs in {CATALOG}")));
    }
    problems
}

fn is_metric(text: &str) -> bool {
    let plain = text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_');
    plain && has_beginning(text) && ENDINGS.iter().any(|ending| text.ends_with(ending))
}

fn has_beginning(text: &str) -> bool {
    BEGINNINGS.iter().any(|beginning| text.starts_with(beginning))
}

#[test]
fn repository_passes() {
    assert_none(problems(&Tree::ours()));
}

#[test]
fn detects_planted_violations() {
    let catalog = (CATALOG, "//! x\nconst LOAD: &str = \"node_load1\";");
    let check = |text: &str, wrong: bool| {
        let tree = Tree::planted(&[catalog, ("agent/src/sample/load.rs", text)]);
        assert_eq!(!problems(&tree).is_empty(), wrong, "{text}");
    };
    check("f(\"node_load1\")", true);
    check("f(\"node_cpu_seconds_total\")", true);
    check("f(\"quorate_samples_dropped_total\")", true);
    check("f(catalog::LOAD)", false);
    check("f(\"node_name\"); // \"node_load1\"", false);
    check("a\n#[cfg(test)]\nmod tests { f(\"node_load1\") }", false);
}
