use crate::config::{Extended, Loaded};
use crate::quantity::Period;
use crate::telemetry;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

macro_rules! sections {
    ($($name:ident { $($field:ident: $kind:ty),* })*) => {$(
        #[derive(Debug, Default, PartialEq, Deserialize, Serialize)]
        #[serde(default, deny_unknown_fields)]
        struct $name { $($field: $kind),* }
    )*};
}

sections! {
    Released { name: String, log: telemetry::Config, notify: Notify, check: Vec<Check> }
    Notify { receiver: BTreeMap<String, Receiver> }
    Receiver { url: String }
    Check { name: String, port: u16 }

    Added { region: String, log: AddedLog, notify: AddedNotify, check: Vec<AddedCheck>, cache: Cache }
    AddedLog { sampling: u32 }
    AddedNotify { receiver: BTreeMap<String, AddedReceiver> }
    AddedReceiver { priority: u8 }
    AddedCheck { jitter: Period }
    Cache { entries: u32 }
}

type Config = Extended<Released, Added>;

/// Loads the files `0.toml`, `1.toml`, … and the variables; returns the valid remainder and the problems.
fn survey(files: &[&str], variables: &[(&str, &str)]) -> (Loaded<Config>, Vec<String>) {
    let directory = tempfile::tempdir().unwrap();
    for (at, text) in files.iter().enumerate() {
        std::fs::write(directory.path().join(format!("{at}.toml")), text).unwrap();
    }
    let environment = variables.iter().copied().collect();
    let (loaded, problems) = Config::survey("agent", Some(directory.path()), &environment);
    let prefix = format!("{}/", directory.path().display());
    (loaded.unwrap(), problems.iter().map(|problem| problem.to_string().replace(&prefix, "")).collect())
}

fn load(files: &[&str], variables: &[(&str, &str)]) -> Config {
    let (loaded, problems) = survey(files, variables);
    assert!(problems.is_empty(), "{problems:#?}");
    loaded.value
}

const EVERYWHERE: &str = "name = 'a'\nregion = 'north'\n[log]\nlevel = 'debug'\nsampling = 3\n[cache]\nentries = 4\n\
                          [notify.receiver.ops]\nurl = 'u'\npriority = 5\n[notify.receiver.'a.b']\nurl = 'v'\n\
                          [[check]]\nname = 'web'\njitter = '2s'";

#[test]
fn reads_added_keys_at_every_level() {
    let config = load(&[EVERYWHERE], &[]);
    assert_eq!((config.name.as_str(), config.log.level), ("a", telemetry::Level::Debug));
    assert_eq!(config.notify.receiver["ops"].url, "u");
    assert_eq!(config.check, [Check { name: "web".into(), port: 0 }]);
    let receiver = [("a.b", 0), ("ops", 5)].map(|(name, priority)| (name.into(), AddedReceiver { priority }));
    let expect = Added {
        region: "north".into(),
        log: AddedLog { sampling: 3 },
        notify: AddedNotify { receiver: receiver.into() },
        check: vec![AddedCheck { jitter: Period::from_secs(2) }],
        cache: Cache { entries: 4 },
    };
    assert_eq!(config.added, expect);
    assert_eq!(load(&[], &[]), Config::default());
}

#[test]
fn checks_of_several_files_stay_aligned() {
    let files = ["[[check]]\nname = 'a'", "[[check]]\nname = 'b'\njitter = '2s'\n[[check]]\nname = 'c'"];
    let config = load(&files, &[]);
    let both = config.check.iter().zip(&config.added.check);
    let found: Vec<_> = both.map(|(check, added)| (check.name.as_str(), added.jitter.as_millis())).collect();
    assert_eq!(found, [("a", 0), ("b", 2000), ("c", 0)]);
}

#[test]
fn later_files_and_variables_override_added_keys() {
    let variables = [("QUORATE__REGION", "12"), ("QUORATE_NOTIFY__RECEIVER__OPS__PRIORITY", "9")];
    let config = load(&[EVERYWHERE, "log.sampling = 7"], &variables);
    assert_eq!((config.added.region.as_str(), config.added.log.sampling), ("12", 7));
    assert_eq!(config.added.notify.receiver["ops"].priority, 9);
    assert_eq!(
        (config.notify.receiver["ops"].url.as_str(), config.log.level),
        ("u", telemetry::Level::Debug)
    );
}

#[test]
fn reports_all_problems_with_the_keys_of_both_types() {
    let file = "regoin = 'x'\nzzz = 1\n[notify.receiver.ops]\nulr = 'u'\nprio = 1\n\
                [[check]]\nport = 'x'\n[[check]]\nzzz = 1\njitter = '3s'\n[log]\nsampling = -1\n[cache]\nentry = 1";
    let (loaded, problems) = survey(&[file], &[("QUORATE_LOG__SAMPLE", "1")]);
    let expect = [
        "0.toml:1:1: unknown key `regoin`, did you mean `region`?",
        "0.toml:2:1: unknown key `zzz`, expected one of name, log, notify, check, region, cache",
        "0.toml:4:1: unknown key `ulr` in [notify.receiver.ops], did you mean `url`?",
        "0.toml:5:1: unknown key `prio` in [notify.receiver.ops], did you mean `priority`?",
        "0.toml:7:8: `check.port`: invalid type: string \"x\", expected a whole number from 0 to 65535",
        "0.toml:9:1: unknown key `zzz` in [check], expected one of name, port, jitter",
        "0.toml:12:12: `log.sampling`: invalid value: integer `-1`, expected a whole number from 0 to 4294967295",
        "0.toml:14:1: unknown key `entry` in [cache], did you mean `entries`?",
        "QUORATE_LOG__SAMPLE: unknown key `sample` in [log], did you mean `sampling`?",
    ];
    assert_eq!(problems, expect);
    assert_eq!(loaded.value.added.check[1].jitter, Period::from_secs(3));
}

#[test]
fn a_malformed_shared_section_is_reported_once() {
    let (_, problems) = survey(&["check = 1"], &[]);
    assert_eq!(
        problems,
        ["0.toml:1:9: `check`: invalid type: integer `1`, expected a list in square brackets"]
    );
}

#[test]
fn rejects_a_deeply_nested_variable() {
    let name = format!("QUORATE_{}A", "A__".repeat(1000));
    let (_, problems) = survey(&[], &[(&name, "1")]);
    assert!(problems[0].ends_with("more than 32 nested sections"), "{problems:?}");
}

#[test]
fn serialises_to_one_document_that_loads_again() {
    let config = load(&[EVERYWHERE], &[]);
    assert_eq!(load(&[&toml::to_string(&config).unwrap()], &[]), config);
}

#[test]
fn a_date_in_a_variable_is_text() {
    let config = load(&[], &[("QUORATE_NOTIFY__RECEIVER", "{ops={url=2026-01-01}}")]);
    assert_eq!(config.notify.receiver["ops"].url, "2026-01-01");
}
