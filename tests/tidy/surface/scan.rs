//! Lists the public declarations of formatted source. `unreachable_pub` is denied, so every `pub` is public.

use crate::source::{code, shipped};
use crate::tree::Tree;
use std::collections::{BTreeMap, BTreeSet};

const KINDS: [&str; 8] = ["fn", "struct", "enum", "trait", "type", "const", "static", "mod"];

/// A public declaration.
pub struct Item {
    pub path: String,
    /// The directory of its crate.
    pub package: String,
    pub kind: &'static str,
    /// With its type, if it is in an `impl`.
    pub name: String,
    /// What cannot change once it is released: `exhaustive`, `unsealed`, `array`, or a third-party crate.
    pub commitments: BTreeSet<String>,
}

impl Item {
    /// Its line in the lists. A move within its crate does not change it.
    pub fn line(&self) -> String {
        let commitments: String = self.commitments.iter().map(|name| format!(" +{name}")).collect();
        format!("{} {} {}{commitments}", self.package, self.kind, self.name)
    }
}

/// The paths and code of the files that are compiled into the libraries.
pub fn product(tree: &Tree) -> impl Iterator<Item = (&str, String)> {
    let files = tree.sources("").filter(|(path, _)| path.contains("/src/") && !tree.is_test(path));
    files.map(|(path, text)| (path, code(shipped(text))))
}

pub fn package(path: &str) -> &str {
    path.split("/src/").next().unwrap_or(path)
}

pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// The words of each private `use` declaration.
pub fn imports(code: &str) -> impl Iterator<Item = Vec<&str>> {
    let is_first = |at: usize| code[..at].rsplit('\n').next().is_some_and(|start| start.trim().is_empty());
    let starts = code.match_indices("use ").filter(move |(at, _)| is_first(*at));
    starts.filter_map(|(at, _)| Some(words(code[at..].split_once(';')?.0).skip(1).collect()))
}

pub fn items(tree: &Tree) -> Vec<Item> {
    product(tree).flat_map(|(path, code)| in_file(path, &code, &foreign_names(tree, path, &code))).collect()
}

/// The third-party crates, and the names that a file imports from them, each with its crate.
fn foreign_names(tree: &Tree, path: &str, code: &str) -> BTreeMap<String, String> {
    let manifest = tree.0.get(&format!("{}/Cargo.toml", package(path))).map_or("", String::as_str);
    let dependencies = manifest.split("[dependencies]\n").nth(1).unwrap_or_default().lines();
    let dependencies = dependencies.take_while(|line| !line.starts_with('['));
    let crates = dependencies.filter_map(|line| line.split(['.', ' ']).next());
    let crates = crates.filter(|name| !name.starts_with("quorate")).map(|name| name.replace('-', "_"));
    let crates: BTreeSet<String> = crates.collect();
    let mut names: BTreeMap<_, _> = crates.iter().map(|name| (name.clone(), name.clone())).collect();
    for import in imports(code).filter(|import| crates.contains(import[0])) {
        names.extend(import.iter().map(|name| (name.to_string(), import[0].to_owned())));
    }
    names
}

fn in_file(path: &str, code: &str, foreign: &BTreeMap<String, String>) -> Vec<Item> {
    let lines: Vec<&str> = code.lines().collect();
    let mut owner = String::new();
    let mut items = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        if line.starts_with("impl") {
            owner = words(&without_generics(line)).last().map(|name| format!("{name}::")).unwrap_or_default();
        } else if line.starts_with("pub ") || line.starts_with('}') {
            owner.clear();
        }
        let Some((kind, name)) = declared(line) else { continue };
        let text = declaration(kind, &lines[at..]);
        let attributes = lines[..at].iter().rev().take_while(|line| !line.ends_with([';', '}', '{']));
        let can_grow = attributes.into_iter().any(|line| line.trim() == "#[non_exhaustive]");
        let (public, has_private) = if kind == "struct" { public_fields(&text) } else { (text, false) };
        let is_type =
            |word: &&str| word.starts_with(char::is_uppercase) || public.contains(&format!("{word}::"));
        let mut commitments: BTreeSet<String> =
            words(&public).filter(is_type).filter_map(|word| foreign.get(word).cloned()).collect();
        let frozen = match kind {
            "struct" | "enum" if !can_grow && !has_private => Some("exhaustive"),
            "trait" if !line.contains("Sealed") => Some("unsealed"),
            "const" | "static" if public.contains(": [") => Some("array"),
            _ => None,
        };
        commitments.extend(frozen.map(str::to_owned));
        let name = format!("{owner}{name}");
        items.push(Item {
            path: path.to_owned(),
            package: package(path).to_owned(),
            kind,
            name,
            commitments,
        });
    }
    items
}

/// The kind and name of the public item that a line declares.
fn declared(line: &str) -> Option<(&'static str, &str)> {
    let rest = line.trim_start().strip_prefix("pub ")?.trim_start_matches("async ");
    let rest = rest.strip_prefix("const ").filter(|rest| rest.starts_with("fn ")).unwrap_or(rest);
    let (keyword, rest) = rest.split_once(' ')?;
    Some((KINDS.into_iter().find(|kind| *kind == keyword)?, words(rest).next()?))
}

/// A type with its body, or the signature of another item.
fn declaration(kind: &str, lines: &[&str]) -> String {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let is_last = |line: &&str| match kind {
        "struct" | "enum" | "trait" => indent(line) == indent(lines[0]) && line.ends_with([';', '}']),
        _ => line.ends_with([';', '{', '}']),
    };
    let text = lines[..=lines.iter().position(is_last).unwrap_or_default()].join("\n");
    match text.split_once(" =") {
        Some((signature, _)) if matches!(kind, "const" | "static") => signature.to_owned(),
        _ => text,
    }
}

/// The public fields of a struct, and whether it has others.
fn public_fields(text: &str) -> (String, bool) {
    let body = text.split_once(['{', '(']).map_or("", |(_, body)| body).replace("->", "");
    let mut depth = 0;
    let is_separator = |c: char| {
        depth += i32::from("<([".contains(c)) - i32::from(">)]".contains(c));
        c == ',' && depth == 0
    };
    let fields = body.split(is_separator).filter(|field| words(field).next().is_some());
    let (public, private): (Vec<&str>, Vec<&str>) = fields.partition(|field| field.contains("pub "));
    (
        public.iter().filter_map(|field| field.rsplit("pub ").next()).collect::<Vec<_>>().join(","),
        !private.is_empty(),
    )
}

fn without_generics(line: &str) -> String {
    let mut depth = 0;
    let is_outside = |c: &char| {
        depth += i32::from(*c == '<') - i32::from(*c == '>');
        depth == 0
    };
    line.replace("->", "").chars().filter(is_outside).collect()
}
