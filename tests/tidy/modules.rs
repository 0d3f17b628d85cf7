//! Import rules that the crate graph cannot express.
//!
//! ```text
//!   agent   sample, check, scrape, logs → encode → spool → session → send
//! ```
//!
//! An agent module imports only the modules before it. `app`, `cli`, `config` and `lib` assemble the program and may
//! import all of them. The aggregator's API may use `quorate-ingest`, but not the code that receives agent sessions.

use crate::source::{code, names_after, shipped};
use crate::tree::{Tree, assert_none};

/// A module and the modules beside it that it may import.
type Layer = (&'static str, &'static [&'static str]);

const AGENT: &[Layer] = &[
    ("enrol", &[]),
    ("identity", &["enrol"]),
    ("addresses", &["enrol"]),
    ("renew", &["addresses", "enrol", "identity"]),
    ("skew", &["identity"]),
    ("epoch", &[]),
    ("sample", &[]),
    ("check", &[]),
    ("restart", &[]),
    ("scrape", &[]),
    ("encode", &["sample", "check", "scrape"]),
    ("spool", &["encode"]),
    ("session", &["encode", "spool"]),
    ("recorder", &["sample"]),
    ("evidence", &["sample", "recorder"]),
    ("requests", &["sample", "recorder", "evidence"]),
    ("send", &["identity", "skew", "encode", "spool", "session", "requests"]),
    ("backfill", &["spool", "session", "send"]),
    ("logs", &["sample", "send"]),
    ("containers", &["sample"]),
    ("discover", &["config", "sample"]),
    ("edges", &["config", "discover", "sample"]),
    ("serving", &["config", "discover", "edges", "sample"]),
    ("changes", &["config", "discover", "sample"]),
    ("upkeep", &["changes", "config", "discover", "edges", "sample", "serving"]),
    ("turn", &["config", "edges", "enrol", "epoch", "identity", "send", "upkeep"]),
    ("gate", &["config"]),
    ("once", &["sample"]),
    ("doctor", &["check", "config", "discover", "enrol", "sample"]),
];

/// Modules that may import any other.
const WHOLE: &[&str] = &["app", "cli", "config", "lib", "main"];

fn problems(tree: &Tree) -> Vec<String> {
    let shipped = |below| tree.sources(below).filter(|(path, _)| !tree.is_test(path));
    let agent = shipped("agent/src/").flat_map(|(path, text)| in_file(path, text, AGENT));
    let receives = |text: &str| names_after(&code(text), "quorate_ingest::").contains(&"receive");
    let api = shipped("aggregator/api/src/").filter(|(_, text)| receives(text));
    agent.chain(api.map(|(path, _)| format!("{path}: the API may not import `receive`"))).collect()
}

fn in_file(path: &str, text: &str, layers: &[Layer]) -> Vec<String> {
    let inner = path.split_once("/src/").map_or(path, |(_, inner)| inner).trim_end_matches(".rs");
    let parts: Vec<&str> = inner.trim_end_matches("/mod").split('/').collect();
    let module = parts[0];
    if WHOLE.contains(&module) || module == "compat" {
        return Vec::new();
    }
    let Some((_, allowed)) = layers.iter().find(|(name, _)| *name == module) else {
        return vec![format!("{path}: unknown module `{module}`, add it to tests/tidy/modules.rs")];
    };
    let text = code(shipped(text));
    let mut imports = names_after(&text, "crate::");
    imports.extend(names_after(&text, &"super::".repeat(parts.len())));
    imports.sort_unstable();
    imports.dedup();
    let known = |name: &&str| layers.iter().any(|(layer, _)| layer == name) || WHOLE.contains(name);
    let wrong = imports.into_iter().filter(known).filter(|name| *name != module && !allowed.contains(name));
    wrong.map(|name| format!("{path}: `{module}` may not import `{name}`")).collect()
}

#[test]
fn repository_passes() {
    assert_none(problems(&Tree::ours()));
}

#[test]
fn detects_planted_violations() {
    let check = |path: &str, text: &str, expect: &[&str]| {
        let found = problems(&Tree::planted(&[(path, text)]));
        let expect: Vec<String> = expect.iter().map(|problem| format!("{path}: {problem}")).collect();
        assert_eq!(found, expect, "{text}");
    };
    check("agent/src/send.rs", "use crate::spool::Spool;", &[]);
    check("agent/src/app.rs", "use crate::{send, sample};", &[]);
    check("agent/src/sample/cpu.rs", "use super::Sampler;", &[]);
    check("agent/src/spool.rs", "use crate::send::X;", &["`spool` may not import `send`"]);
    check("agent/src/spool.rs", "use super::send::X;", &["`spool` may not import `send`"]);
    check("agent/src/sample/cpu.rs", "use super::super::encode;", &["`sample` may not import `encode`"]);
    check("agent/src/sample.rs", "use super::logs::X;", &["`sample` may not import `logs`"]);
    check("agent/src/encode.rs", "fn f(c: crate::config::C) {}", &["`encode` may not import `config`"]);
    let receive = "use quorate_ingest::receive::X;";
    check("aggregator/api/src/grpc.rs", receive, &["the API may not import `receive`"]);
    check("aggregator/api/src/grpc.rs", "use quorate_ingest::connections::X;", &[]);
    let tests = "#[cfg(test)]\nmod tests { use crate::send; }";
    check("agent/src/spool.rs", tests, &[]);
    check("agent/src/misc.rs", "", &["unknown module `misc`, add it to tests/tidy/modules.rs"]);
}
