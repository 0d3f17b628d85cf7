//! Product code does not import what `compat` keeps for callers of earlier releases, under any of its paths.

use crate::surface::scan::{Item, imports, items, package, product, words};
use crate::tree::{Tree, assert_none};

fn is_compat(path: &str) -> bool {
    path.contains("/compat.rs") || path.contains("/compat/")
}

/// The name under which other crates import the crate in a directory.
fn crate_name(package: &str) -> String {
    format!("quorate_{}", package.rsplit('/').next().unwrap_or(package).replace('-', "_"))
}

/// The items of `compat` that have no namesake in their crate's product code.
fn superseded(tree: &Tree, live: &[(&str, String)]) -> Vec<Item> {
    let has_namesake = |item: &Item| {
        let declares = |code: &str| {
            let mut pairs = words(code).zip(words(code).skip(1));
            let keywords = ["struct", "enum", "trait", "type", "fn", "const", "mod", "as"];
            code.contains(&item.name)
                && pairs.any(|(keyword, name)| name == item.name && keywords.contains(&keyword))
        };
        live.iter().any(|(path, code)| package(path) == item.package && declares(code))
    };
    items(tree)
        .into_iter()
        .filter(|item| is_compat(&item.path) && item.kind != "mod" && !has_namesake(item))
        .collect()
}

fn problems(tree: &Tree) -> Vec<String> {
    let live: Vec<_> = product(tree).filter(|(path, _)| !is_compat(path)).collect();
    let superseded = superseded(tree, &live);
    let mut problems = Vec::new();
    for (path, code) in &live {
        if code.lines().any(|line| line.contains("compat::") && !line.trim_start().starts_with("pub use ")) {
            problems.push(format!("{path}: may only re-export `compat`"));
        }
        for import in imports(code) {
            let is_from = |item: &&Item| match import[0] {
                "crate" | "super" => item.package == package(path),
                name => name == crate_name(&item.package),
            };
            let used = superseded.iter().filter(|item| import.contains(&&*item.name)).filter(is_from);
            problems
                .extend(used.map(|item| format!("{path}: `{}` is superseded, see {}", item.name, item.path)));
        }
    }
    problems
}

#[test]
fn repository_passes() {
    assert_none(problems(&Tree::ours()));
}

#[test]
fn detects_planted_violations() {
    for (path, text, expect) in [
        ("a/src/lib.rs", "pub use compat::Old;", 0),
        ("a/src/b.rs", "fn b(old: crate::compat::Old) {}", 1),
        ("a/src/b.rs", "use crate::{\n    New,\n    Old,\n};", 1),
        ("b/src/b.rs", "use quorate_a::config::Old;", 1),
        ("b/src/b.rs", "use crate::Old;", 0),
        ("b/src/compat/c.rs", "use quorate_a::Old;", 0),
        ("b/src/tests.rs", "use quorate_a::Old;", 0),
    ] {
        let tree = Tree::planted(&[("a/src/compat.rs", "pub struct Old;"), (path, text)]);
        assert_eq!(problems(&tree).len(), expect, "{path}: {text}");
    }
}
