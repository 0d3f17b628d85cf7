use super::*;
use crate::config::Config;
use crate::{is_shipped_name, parse, shipped};
use std::path::Path;

#[test]
fn every_suppressed_rule_exists() {
    validate().unwrap();
    assert!(!suppressions().is_empty());
    for (source, suppression) in suppressions() {
        assert!(!suppression.targets().is_empty(), "{source} suppresses nothing");
        for target in suppression.targets() {
            assert!(is_shipped_name(target), "{source} suppresses the unknown rule {target}");
        }
    }
}

#[test]
fn an_alert_is_a_target_before_it_is_a_source() {
    let all = suppressions();
    for (source, own) in &all {
        for (other, of_other) in all.iter().filter(|(_, it)| it.targets().contains(source)) {
            let is_mutual = own.targets().contains(other);
            assert!(
                is_mutual || of_other.order() < own.order(),
                "{other} needs a lower `order` than {source}"
            );
        }
    }
}

#[test]
fn each_setting_changes_one_rule() {
    use Setting::{CpuThreshold, DiskThreshold, MemoryThreshold, StopGrace};
    for setting in [CpuThreshold, MemoryThreshold, DiskThreshold, StopGrace] {
        assert_eq!(all().filter(|(_, it)| it.setting == Some(setting)).count(), 1, "{setting:?}");
    }
}

#[test]
fn a_loss_counter_is_the_sum_in_its_rule() {
    for rule in shipped(&Config::default()).unwrap().iter().flat_map(|group| &group.rules) {
        let Some(counter) = &of(&rule.name).loss_counter else { continue };
        let sum = format!("sum by ({})", counter.by.join(", "));
        assert!(rule.text.contains(&counter.metric) && rule.text.contains(&sum), "{}", rule.name);
    }
}

#[test]
fn rejects_an_unknown_key_or_word() {
    for (line, expect) in [("suppress = []", "unknown field"), ("reports = 'rain'", "unknown variant")] {
        let text = format!("[[rule]]\nname = 'A'\ngroup = 'host'\n[rule.built_in]\n{line}");
        let error = Declarations::parse(&text).err().unwrap().to_string();
        assert!(error.contains(expect), "{error}");
    }
}

#[test]
fn a_rule_file_cannot_declare() {
    let text = "[[rule]]\nname = 'A'\nexpr = 'up == 0'\n[rule.built_in]\nopt_in = true";
    let problems = parse(Path::new("own.toml"), text, &Config::default()).unwrap_err().problems;
    assert!(problems[0].message.starts_with("unknown key `built_in` in a rule"), "{problems:?}");
}
