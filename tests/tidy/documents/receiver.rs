//! Generates the receiver sections in `docs/reference/config.md`.

use super::options::fields;
use crate::tree::Tree;
use quorate_notify::receiver::{ReceiverConfig, http_config, redis};
use serde::Serialize;
use std::fmt::Write;
use toml::Table;

const HEAD: &str = "
### [notify.receiver.NAME]

Defines a receiver. It needs exactly one of the sections from `slack` to `heartbeat`, which sets its type. Secrets go in \
separate files, which are read for each notification.

| Key | Default | Description |
|---|---|---|
";

const RECEIVER_RS: &str = "aggregator/notify/src/receiver.rs";

/// The section of each type, with its defaults.
fn types(tree: &Tree) -> Vec<(String, Table)> {
    let mut found = Vec::new();
    for field in fields(&tree.0[RECEIVER_RS], "ReceiverConfig") {
        let Ok(receiver) = toml::from_str::<ReceiverConfig>(&format!("[{}]", field.name)) else { continue };
        if let [name] = receiver.type_names()[..] {
            found.push((field.name, table(&table(&receiver)[name])));
        }
    }
    found
}

fn table(config: &impl Serialize) -> Table {
    Table::try_from(config).expect("a configuration is a table")
}

/// Adds a section for each kind.
pub fn sections(text: &mut String, tree: &Tree) {
    text.push_str(HEAD);
    let mut common = table(&ReceiverConfig::default());
    // A subsection has no default to show.
    common.remove("template");
    rows(text, tree, "mod", &common);
    let mut kinds = types(tree);
    kinds.push(("http_config".to_owned(), table(&http_config::Config::default())));
    kinds.push(("redis_keys".to_owned(), table(&redis::KeysConfig::default())));
    for (kind, defaults) in kinds {
        write!(
            text,
            "\n#### [notify.receiver.NAME.{kind}]\n\n| Key | Default | Description |\n|---|---|---|\n"
        )
        .expect("writing to a String");
        rows(text, tree, &kind, &defaults);
    }
}

fn rows(text: &mut String, tree: &Tree, file: &str, defaults: &Table) {
    let (path, name) = match file {
        "redis_keys" => ("aggregator/notify/src/receiver/redis.rs".to_owned(), "KeysConfig"),
        "http_config" => ("common/fetch/src/config.rs".to_owned(), "HttpConfig"),
        "mod" => (RECEIVER_RS.to_owned(), "ReceiverConfig"),
        _ => (format!("aggregator/notify/src/receiver/{file}.rs"), "Config"),
    };
    for field in fields(&tree.0[&path], name) {
        let default = defaults.get(&field.name).map_or("none".to_owned(), |value| format!("`{value}`"));
        writeln!(text, "| `{}` | {default} | {} |", field.name, field.help).expect("writing to a String");
    }
}

#[test]
fn the_form_and_the_help_offer_every_type_that_can_be_stored() {
    let tree = Tree::ours();
    let read = |path| std::fs::read_to_string(crate::tree::root().join(path)).unwrap();
    let form = read("aggregator/web/src/pages/admin/receiver-definition.ts");
    let command = read("client/src/command/settings.rs");
    let help = command.lines().find(|line| line.contains("/// slack, ")).unwrap();

    let types = types(&tree);
    assert!(types.len() >= 12);
    for (name, _) in types {
        let is_storable =
            !tree.0[&format!("aggregator/notify/src/receiver/{name}.rs")].contains("file_only: Some");
        assert_eq!(form.contains(&format!("\n  {name}: {{")), is_storable, "{name} in the web form");
        assert_eq!(help.contains(&format!(" {name}")), is_storable, "{name} in the command's help");
    }
}
