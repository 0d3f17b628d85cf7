//! Built-in rules that fire sooner, for tests whose subject is not their `for`.

use std::path::{Path, PathBuf};

const BUILT_IN: &str = include_str!("../../aggregator/rules/src/shipped.toml");

/// The general built-in rules, without the declarations that a rule file may not have.
pub fn as_rule_file() -> toml::Table {
    let mut file: toml::Table = BUILT_IN.parse().unwrap();
    for rule in file["rule"].as_array_mut().unwrap() {
        rule.as_table_mut().unwrap().remove("built_in");
    }
    file
}

/// Writes a rule file in `dir` that replaces the built-in rules `names` by copies with `for = "5s"`.
pub fn with_short_for(dir: &Path, names: &[&str]) -> PathBuf {
    let mut file = as_rule_file();
    let rules = file["rule"].as_array_mut().unwrap();
    rules.retain(|rule| names.contains(&rule["name"].as_str().unwrap()));
    assert_eq!(rules.len(), names.len(), "{names:?} are built-in rules");
    for rule in rules {
        rule["for"] = "5s".into();
    }
    let path = dir.join("short-for.toml");
    std::fs::write(&path, file.to_string()).unwrap();
    path
}
