//! Files are short, start with a header comment, and have meaningful names.

use crate::source::shipped;
use crate::tree::{Tree, assert_none};

/// Maximum lines before the unit tests, and half the maximum with them. A backstop: `statements` has the tighter limit.
const LINES_MAX: usize = 800;
/// Uninformative file and directory names.
const EMPTY: &[&str] = &["util", "utils", "helper", "helpers", "manager", "misc", "stuff"];

fn problems(tree: &Tree) -> Vec<String> {
    tree.sources("").flat_map(|(path, text)| in_file(tree, path, text)).collect()
}

fn in_file(tree: &Tree, path: &str, text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    let all = text.lines().count();
    if shipped(text).lines().count() > LINES_MAX || all > 2 * LINES_MAX {
        problems.push(format!("{path}: {all} lines, limit {LINES_MAX}, or twice that with tests"));
    }
    if !text.starts_with("//!") && !path.ends_with("/tests.rs") {
        problems.push(format!("{path}: does not begin with `//!`, add a header comment"));
    }
    // Match only at the start of a line, because the planted text in this file contains the attribute too.
    let mut ignored = text.lines().map(str::trim_start).filter(|line| line.starts_with("#[ignore"));
    if ignored.any(|line| !line.starts_with("#[ignore = \"needs ")) {
        problems.push(format!(
            "{path}: ignores a test without naming what it needs; see docs/development/testing.md"
        ));
    }
    for (before, line) in text.lines().zip(text.lines().skip(1)) {
        let name = line.trim_start_matches("async ").strip_prefix("fn ").unwrap_or_default();
        let has_lane =
            path.starts_with("tests/") && ["long_", "exclusive_"].iter().any(|lane| name.starts_with(lane));
        if has_lane && !before.starts_with("#[ignore") {
            problems.push(format!("{path}: `cargo test` would run `{line}`; put `#[ignore]` above it"));
        }
    }
    let named = |part: &str| EMPTY.contains(&part.trim_end_matches(".rs"));
    if path.split('/').any(named) && !tree.is_test(path) {
        problems.push(format!("{path}: uninformative name"));
    }
    problems
}

#[test]
fn repository_passes() {
    assert_none(problems(&Tree::ours()));
}

#[test]
fn detects_planted_violations() {
    let check = |path: &str, text: &str, expect: &str| {
        let found = problems(&Tree::planted(&[(path, text)])).join("; ");
        assert_eq!(found.is_empty(), expect.is_empty(), "{found}");
        assert!(found.contains(expect), "{found}");
    };
    let long = |lines: usize| format!("//! x\n{}", "a\n".repeat(lines - 1));
    check("agent/src/a.rs", &long(800), "");
    check("agent/src/a.rs", &long(801), "801 lines, limit 800");
    check("agent/src/a.rs", &format!("{}#[cfg(test)]\nmod tests {{\n{}", long(800), "a\n".repeat(300)), "");
    check("agent/src/a/tests.rs", &long(801), "801 lines, limit 800");
    check("agent/src/a.rs", "use x;", "does not begin with `//!`");
    check("agent/src/a.rs", "//! x\n    #[ignore]", "ignores a test");
    check("agent/src/a.rs", "//! x\n#[ignore = \"flaky\"]", "ignores a test");
    check("tests/a.rs", "//! x\n#[ignore = \"needs minutes\"]\nasync fn long_a() {", "");
    check("tests/a.rs", "//! x\n#[test]\nasync fn long_a() {", "`cargo test` would run");
    check("agent/src/util.rs", "//! x", "uninformative name");
    check("agent/src/helper/mod.rs", "//! x", "uninformative name");
}
