//! Links between pages, and references to the manual in Rust, TOML and protobuf files.

use crate::tree::{Tree, assert_none, root};
use regex::Regex;
use std::collections::BTreeSet;

const INDEX: &str = "docs/README.md";
/// These have an index of their own.
const DECISIONS: &str = "docs/development/decisions/";

/// The lines outside code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    page.lines().filter(move |line| {
        is_code ^= line.trim_start().starts_with("```");
        !is_code
    })
}

/// The anchor that GitHub gives a heading.
fn anchor(line: &str) -> Option<String> {
    let heading = line.strip_prefix('#')?.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    Some(heading.chars().filter(|letter| letter.is_alphanumeric() || "-_".contains(*letter)).collect())
}

/// The path from the root that a link in `page` leads to.
fn resolve(page: &str, link: &str) -> String {
    if link.is_empty() {
        return page.to_owned();
    }
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in link.split('/') {
        if part != ".." || parts.pop().is_none() {
            parts.push(part);
        }
    }
    parts.join("/")
}

fn broken_links(tree: &Tree) -> Vec<String> {
    let pattern = Regex::new(r"\]\(([^):#\s]*)#?([^):\s]*)\)").unwrap();
    let mut problems = Vec::new();
    let is_page =
        |path: &&String| path.starts_with("docs/") && !path.starts_with(DECISIONS) && *path != INDEX;
    let mut unlisted: BTreeSet<&String> = tree.0.keys().filter(is_page).collect();
    for (path, page) in tree.0.iter().filter(|(path, _)| matches!(path.rsplit_once('.'), Some((_, "md")))) {
        for link in prose(page).flat_map(|line| pattern.captures_iter(line)) {
            let target = resolve(path, &link[1]);
            let fragment = &link[2];
            match tree.0.get(&target) {
                None if !root().join(&target).try_exists().unwrap() => {
                    problems.push(format!("{path}: {target} does not exist"))
                }
                Some(text)
                    if !fragment.is_empty() && prose(text).filter_map(anchor).all(|own| own != fragment) =>
                {
                    problems.push(format!("{path}: {target} has no heading #{fragment}"));
                }
                _ => {}
            }
            if path == INDEX {
                unlisted.remove(&target);
            }
        }
    }
    problems.extend(unlisted.iter().map(|path| format!("{path}: is not listed in {INDEX}")));
    problems
}

fn broken_references(tree: &Tree) -> Vec<String> {
    let pattern = Regex::new(r"[ (`](docs/[A-Za-z0-9/-]+\.md)").unwrap();
    let mut problems = Vec::new();
    for (path, text) in &tree.0 {
        // A release refers to the manual that came with it.
        if path.starts_with("tests/compat/releases/") || path == file!() {
            continue;
        }
        let missing = pattern.captures_iter(text).filter(|found| !tree.0.contains_key(&found[1]));
        problems.extend(missing.map(|found| format!("{path}: {} does not exist", &found[1])));
    }
    problems
}

#[test]
fn links_and_references_resolve() {
    let tree = Tree::ours();
    assert_none([broken_links(&tree), broken_references(&tree)].concat());
}

#[test]
fn detects_planted_violations() {
    let tree = Tree::planted(&[
        (INDEX, "[a](x/a.md#the-for-key) [b](x/a.md#comment) [c](https://example.org/c.md)"),
        (
            "docs/x/a.md",
            "## The `for` key\n```sh\n# Comment\n[a](code.md)\n```\n[a](#the-for-key) [b](../gone.md)",
        ),
        ("docs/x/b.md", "[a](../README.md)"),
        ("agent/src/a.rs", "see docs/x/a.md and `docs/a.md`"),
    ]);
    let expect = [
        "docs/README.md: docs/x/a.md has no heading #comment",
        "docs/x/a.md: docs/gone.md does not exist",
        "docs/x/b.md: is not listed in docs/README.md",
    ];
    assert_eq!(broken_links(&tree), expect);
    assert_eq!(broken_references(&tree), ["agent/src/a.rs: docs/a.md does not exist"]);
}
