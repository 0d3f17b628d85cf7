//! Every public Rust item is listed, and a new one can still change after its release.
//!
//! `surface/released.txt` has the items of the releases. `make documents` writes the others to `surface/added.txt`.
//! When an item moves to another crate and is re-exported, change the crate in its line. `tests/compat/semver` checks
//! that its old path still works.

pub mod scan;

use crate::tree::{Tree, assert_none, root};
use scan::Item;

const RELEASED: &str = include_str!("surface/released.txt");
const ADDED: &str = "tests/tidy/surface/added.txt";

/// The items that no release has. A released line accounts for one item, so a namesake is new.
fn added(tree: &Tree, released: &str) -> Vec<Item> {
    let mut released: Vec<&str> = released.lines().collect();
    released.sort_unstable();
    let mut items = scan::items(tree);
    items.retain(|item| released.binary_search(&&*item.line()).map(|at| released.remove(at)).is_err());
    items
}

fn problems(added: &[Item], released: &str) -> Vec<String> {
    let mut problems = Vec::new();
    for Item { path, name, commitments, .. } in added {
        for commitment in commitments {
            let problem = match commitment.as_str() {
                "exhaustive" => "cannot grow: make it private or `#[non_exhaustive]`",
                // A trait in `compat` only serves a released signature, so it never grows.
                "unsealed" if path.ends_with("/compat.rs") => continue,
                "unsealed" => "cannot gain a method: make it private, or require a private trait `Sealed`",
                "array" => "has its length in its type: make it a slice",
                name if released.split_whitespace().any(|word| word.strip_prefix('+') == Some(name)) => {
                    continue;
                }
                name => &format!("would block upgrades of `{name}`: keep that out of its signature"),
            };
            problems.push(format!("{path}: `{name}` {problem}"));
        }
    }
    problems
}

#[test]
fn new_items_can_grow() {
    assert_none(problems(&added(&Tree::ours(), RELEASED), RELEASED));
}

#[test]
#[allow(clippy::disallowed_methods, reason = "`make documents` sets the variable")]
fn generated_files_are_up_to_date() {
    let mut lines: Vec<String> =
        added(&Tree::ours(), RELEASED).iter().map(|item| item.line() + "\n").collect();
    lines.sort();
    if std::env::var_os("QUORATE_WRITE_DOCUMENTS").is_some() {
        std::fs::write(root().join(ADDED), lines.concat()).unwrap();
    }
    let listed = std::fs::read_to_string(root().join(ADDED)).unwrap();
    let unlisted: String = lines.iter().filter(|line| !listed.contains(*line)).cloned().collect();
    assert!(
        listed == lines.concat(),
        "{ADDED} is outdated: make new items private, or run `make documents`\n{unlisted}"
    );
}

#[test]
fn detects_planted_violations() {
    let released = "a struct Old +exhaustive\na fn serve +tonic\n";
    for (text, expect) in [
        ("pub struct A {\n    #[serde(a, b)]\n    pub a: Map<u8, u8>,\n}", "`A` cannot grow"),
        ("pub struct A {\n    pub a: u8,\n    pub(crate) b: zbus::B,\n}", ""),
        ("pub struct A(pub u8);", "`A` cannot grow"),
        ("pub struct A(u8);", ""),
        ("#[non_exhaustive]\npub struct B;\n\npub enum A {\n    X,\n}", "`A` cannot grow"),
        ("pub(crate) enum A {}", ""),
        ("pub struct Old;", ""),
        ("pub struct Old;\nmod b {\n    pub struct Old;\n}", "`Old` cannot grow"),
        ("pub trait A {}", "`A` cannot gain"),
        ("impl<T> A<T> {\n    pub const ALL: [u8; 1] = [1];\n}", "`A::ALL` has its length"),
        (
            "use zbus::Message;\npub async fn a(\n    b: Message,\n) {\n}",
            "`a` would block upgrades of `zbus`",
        ),
        ("pub fn a(b: tonic::Status) {\n    zbus::c();\n}", ""),
    ] {
        let manifest = "[dependencies]\ntonic.workspace = true\nzbus.workspace = true\n";
        let tree = Tree::planted(&[("a/src/lib.rs", text), ("a/Cargo.toml", manifest)]);
        let found = problems(&added(&tree, released), released);
        assert!(
            found.len() == usize::from(!expect.is_empty()) && found.concat().contains(expect),
            "{text}: {found:?}"
        );
    }
}
