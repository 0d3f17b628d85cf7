//! No subcommand, flag, environment variable or config key was removed from the three programs.

use crate::release::Release;
use quorate_common::atomic_file;
use quorate_tests::process::{Ended, Process};
use quorate_tests::programs;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;

/// Similar to no real key, so that the error lists all keys instead of suggesting one.
const UNKNOWN_KEY: &str = "zzzzzzzz";

async fn run(program: &str, args: &[&str]) -> Ended {
    let path = match program {
        "quorate" => programs!().client,
        "quorate-agent" => programs!().agent,
        "quorate-aggregator" => programs!().aggregator,
        other => panic!("unknown program `{other}`"),
    };
    let args: Vec<_> = args.iter().map(OsStr::new).collect();
    Process::run(tempfile::tempdir().unwrap().path(), program, &path, &args).await
}

async fn check_config(program: &str, document: &str) -> Ended {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("config.toml");
    atomic_file::create(&file, document.as_bytes(), atomic_file::PRIVATE).unwrap();
    let flag: &[&str] = if program == "quorate" { &[] } else { &["--config"] };
    run(program, &[&["check-config"], flag, &[file.to_str().unwrap()]].concat()).await
}

/// The words of `wanted` that are not words of `text`, each after `place`.
fn absent(place: &str, wanted: &str, text: &str) -> Vec<String> {
    let words: Vec<_> = text.split(|c: char| !(c.is_alphanumeric() || c == '-' || c == '_')).collect();
    wanted
        .split_whitespace()
        .filter(|word| !words.contains(word))
        .map(|word| format!("{place}: {word}"))
        .collect()
}

/// Every release's lines of the form `PLACE: WORD...`, with one line for each place, because each runs a program.
fn merged(file: &str) -> String {
    let texts: Vec<String> = Release::all().iter().map(|release| release.text(file)).collect();
    let mut places: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for line in texts.iter().flat_map(|text| text.lines()) {
        let (place, words) = line.split_once(':').unwrap();
        places.entry(place).or_default().extend(words.split_whitespace());
    }
    places
        .into_iter()
        .map(|(place, words)| format!("{place}: {}\n", Vec::from_iter(words).join(" ")))
        .collect()
}

/// Checks lines of the form `COMMAND: FLAG... VARIABLE...` against `--help`.
async fn removed_flags(list: &str) -> Vec<String> {
    // Only declarations count: a description may mention a flag that is gone.
    let declaration = regex::Regex::new(r"(?m)^ {2,6}(-\w, )?--[\w-]+|\[(env|alias(es)?): [^\]=]+").unwrap();
    let mut removed = Vec::new();
    for line in list.lines() {
        let (command, flags) = line.split_once(':').unwrap();
        let words: Vec<_> = command.split(' ').chain(["--help"]).collect();
        let help = run(words[0], &words[1..]).await;
        // A removed subcommand can be parsed as a positional argument of its parent, whose help then succeeds.
        let usage = help.stdout.lines().find(|line| line.starts_with("Usage:")).unwrap_or_default();
        let depth = usage.split(' ').filter(|word| word.starts_with(char::is_lowercase)).count();
        if help.code != Some(0) || depth < words.len() - 1 {
            removed.push(command.to_owned());
            continue;
        }
        let declared: Vec<_> = declaration.find_iter(&help.stdout).map(|found| found.as_str()).collect();
        removed.extend(absent(command, flags, &declared.join(" ")));
    }
    removed
}

/// Checks lines of the form `PROGRAM TABLE: KEY...` against the keys that `check-config` expects in that table.
async fn removed_keys(list: &str) -> Vec<String> {
    let mut removed = Vec::new();
    for line in list.lines() {
        let (place, keys) = line.split_once(':').unwrap();
        let (program, table) = place.split_once(' ').unwrap();
        let nest = |inner: String, part: &str| match part.strip_suffix("[]") {
            Some(array) => format!("{array} = [{{{inner}}}]"),
            None => format!("{} = {{{inner}}}", part.replace('*', "x")),
        };
        let document =
            table.rsplit('.').filter(|part| !part.is_empty()).fold(format!("{UNKNOWN_KEY} = 1"), nest);
        let checked = check_config(program, &document).await;
        let output = checked.stdout + &checked.stderr;
        let error = output.lines().find_map(|line| line.split_once(&format!("unknown key `{UNKNOWN_KEY}`")));
        let expected = error.and_then(|(_, rest)| rest.split_once("expected "));
        removed.extend(absent(place, keys, expected.map_or("", |(_, keys)| keys)));
    }
    removed
}

#[tokio::test]
async fn subcommands_flags_and_variables_are_kept() {
    assert_eq!(removed_flags(&merged("flags.txt")).await, [""; 0], "removed since a release");
}

#[tokio::test]
async fn config_keys_are_kept() {
    assert_eq!(removed_keys(&merged("config-keys.txt")).await, [""; 0], "removed since a release");
}

#[tokio::test]
async fn released_default_configs_are_valid() {
    for release in Release::all() {
        for program in ["agent", "aggregator"] {
            let document = release.text(&format!("{program}-defaults.toml"));
            let checked = check_config(&format!("quorate-{program}"), &document).await;
            assert_eq!(checked.code, Some(0), "{program}: {}", checked.stderr);
        }
    }
}

#[tokio::test]
async fn planted_flag_and_key_removals_are_detected() {
    let flags = "quorate silence add: -c --comment --comm -Z QUORATE_CA QUORATE_GONE\n\
                 quorate gone: --help\nquorate node gone: --help\nquorate-agent run: --once --gone";
    let expect = [
        "quorate silence add: --comm",
        "quorate silence add: -Z",
        "quorate silence add: QUORATE_GONE",
        "quorate gone",
        "quorate node gone",
        "quorate-agent run: --gone",
    ];
    assert_eq!(removed_flags(flags).await, expect);

    let keys = "quorate .: address gone\nquorate-agent .gone: level\n\
                quorate-aggregator .notify.route[]: name gone\nquorate-aggregator .notify.receiver.*.log: path log";
    let expect = [
        "quorate .: gone",
        "quorate-agent .gone: level",
        "quorate-aggregator .notify.route[]: gone",
        "quorate-aggregator .notify.receiver.*.log: log",
    ];
    assert_eq!(removed_keys(keys).await, expect);
}
