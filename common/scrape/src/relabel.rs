//! Prometheus relabelling, for targets and for series.

use crate::config::fields::{Fields, text};
use crate::config::node::{Invalid, Node};
use md5::{Digest, Md5};
use quorate_regexp::{Usage, excerpt, expand};
use regex::{Captures, Regex};
use std::collections::BTreeMap;

/// Labels while they are being changed. No value is empty.
pub(crate) type LabelMap = BTreeMap<String, String>;

/// Chained replacements can double a value with each rule.
const VALUE_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Replace,
    Keep,
    Drop,
    KeepEqual,
    DropEqual,
    HashMod,
    LabelMap,
    LabelDrop,
    LabelKeep,
    Lowercase,
    Uppercase,
}

const ACTIONS: [(&str, Action); 11] = [
    ("replace", Action::Replace),
    ("keep", Action::Keep),
    ("drop", Action::Drop),
    ("keepequal", Action::KeepEqual),
    ("dropequal", Action::DropEqual),
    ("hashmod", Action::HashMod),
    ("labelmap", Action::LabelMap),
    ("labeldrop", Action::LabelDrop),
    ("labelkeep", Action::LabelKeep),
    ("lowercase", Action::Lowercase),
    ("uppercase", Action::Uppercase),
];

/// One entry of `relabel_configs` or `metric_relabel_configs`.
#[derive(Debug)]
pub(crate) struct Rule {
    action: Action,
    sources: Vec<String>,
    separator: String,
    regex: Regex,
    modulus: u64,
    target: String,
    replacement: String,
}

/// Applies the rules in order. Returns `false` if one drops the labels.
pub(crate) fn apply(rules: &[Rule], labels: &mut LabelMap) -> bool {
    rules.iter().all(|rule| rule.apply(labels))
}

/// Sets a label, or removes it if the value is empty.
pub(crate) fn set(labels: &mut LabelMap, name: &str, value: String) {
    match value.is_empty() {
        true => labels.remove(name),
        false => labels.insert(name.to_owned(), value),
    };
}

impl Rule {
    pub(crate) fn read(node: &Node) -> Result<Rule, Invalid> {
        let mut fields = Fields::of(node, "a relabelling rule")?;
        let expected = format!("one of {}", ACTIONS.map(|(name, _)| name).join(", "));
        let action = fields.parsed("action", &expected, |text| {
            ACTIONS.iter().find(|(name, _)| name.eq_ignore_ascii_case(text)).map(|(_, action)| *action)
        })?;

        // In Prometheus a key without a value is the empty string here, not the default.
        let mut written = |key: &'static str| fields.written(key).map(|node| text(node, key)).transpose();
        let separator = written("separator")?;
        let replacement = written("replacement")?;
        let source = written("regex")?.unwrap_or("(.*)");
        let regex = quorate_regexp::compile(source, Usage::Capture)
            .map_err(|cause| format!("invalid `regex` {:?}: {cause}", excerpt(source)));
        let rule = Rule {
            action: action.unwrap_or(Action::Replace),
            sources: fields.texts("source_labels")?.into_iter().map(String::from).collect(),
            separator: separator.unwrap_or(";").to_owned(),
            regex: regex.map_err(|message| fields.get("regex").unwrap_or(node).invalid(message))?,
            modulus: fields.count("modulus")?.unwrap_or(0) as u64,
            target: fields.text("target_label")?.unwrap_or_default().to_owned(),
            replacement: replacement.unwrap_or("$1").to_owned(),
        };

        fields.finish()?;
        rule.check().map(|()| rule).map_err(|message| node.invalid(message))
    }

    fn check(&self) -> Result<(), &'static str> {
        match self.action {
            Action::LabelDrop | Action::LabelKeep if !self.sources.is_empty() || !self.target.is_empty() => {
                Err("`labeldrop` and `labelkeep` take only `regex`")
            }
            Action::Keep | Action::Drop | Action::LabelMap | Action::LabelDrop | Action::LabelKeep => Ok(()),
            _ if self.target.is_empty() => Err("this `action` needs `target_label`"),
            Action::HashMod if self.modulus == 0 => Err("`hashmod` needs a `modulus` above zero"),
            _ => Ok(()),
        }
    }

    fn apply(&self, labels: &mut LabelMap) -> bool {
        let get = |name: &String| labels.get(name).map_or("", String::as_str);
        let value = self.sources.iter().map(get).collect::<Vec<_>>().join(&self.separator);
        match self.action {
            Action::Keep => return self.regex.is_match(&value),
            Action::Drop => return !self.regex.is_match(&value),
            Action::KeepEqual => return get(&self.target) == value,
            Action::DropEqual => return get(&self.target) != value,
            Action::Replace => return self.replace(&value, labels),
            Action::Lowercase => set(labels, &self.target, value.to_lowercase()),
            Action::Uppercase => set(labels, &self.target, value.to_uppercase()),
            Action::HashMod => {
                let digest = Md5::digest(value.as_bytes());
                let hash = digest[8..].iter().fold(0, |hash, byte| hash << 8 | u64::from(*byte));
                set(labels, &self.target, (hash % self.modulus).to_string());
            }
            Action::LabelMap => {
                let rename = |(name, value): (&String, &String)| {
                    Some((self.expand(&self.regex.captures(name)?, &self.replacement), value.clone()))
                };
                let mapped: Vec<_> = labels.iter().filter_map(rename).collect();
                labels.extend(mapped);
            }
            Action::LabelDrop => labels.retain(|name, _| !self.regex.is_match(name)),
            Action::LabelKeep => labels.retain(|name, _| self.regex.is_match(name)),
        }
        true
    }

    fn replace(&self, value: &str, labels: &mut LabelMap) -> bool {
        if value.len() > VALUE_BYTES_MAX {
            return false;
        }
        if let Some(captures) = self.regex.captures(value) {
            let name = self.expand(&captures, &self.target);
            if !name.is_empty() {
                set(labels, &name, self.expand(&captures, &self.replacement));
            }
        }
        true
    }

    fn expand(&self, captures: &Captures<'_>, template: &str) -> String {
        let mut text = String::new();
        expand(&self.regex, captures, template, &mut text);
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(rule: &str) -> String {
        let rule = match Rule::read(&crate::config::node::from_yaml(rule).unwrap()) {
            Ok(rule) => rule,
            Err(error) => return error.message,
        };
        let mut labels = [("a", "foo"), ("b", "Bar")].map(|(n, v)| (n.to_owned(), v.to_owned())).into();
        if !apply(&[rule], &mut labels) {
            return "dropped".to_owned();
        }
        labels.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn every_action_follows_prometheus() {
        for (rule, expect) in [
            ("{source_labels: [a, b], target_label: c}", "a=foo b=Bar c=foo;Bar"),
            (
                "{source_labels: [a], regex: 'f(.)o', target_label: 'x_$1', replacement: '${1}k$$'}",
                "a=foo b=Bar x_o=ok$",
            ),
            ("{source_labels: [a], target_label: b, replacement: $1x}", "a=foo"),
            ("{source_labels: [a], regex: fo, target_label: b}", "a=foo b=Bar"),
            ("{target_label: c, replacement: 1.10}", "a=foo b=Bar c=1.10"),
            ("source_labels: [a]\ntarget_label: b\nreplacement:", "a=foo"),
            ("{source_labels: [a], regex: f, action: keep}", "dropped"),
            ("{source_labels: [missing], regex: '', action: Drop}", "dropped"),
            ("{source_labels: [a], target_label: b, action: keepequal}", "dropped"),
            ("{source_labels: [a], target_label: b, action: dropequal}", "a=foo b=Bar"),
            ("{source_labels: [a], target_label: c, modulus: 1000, action: hashmod}", "a=foo b=Bar c=696"),
            ("{regex: '(a)', replacement: 'k_$1', action: labelmap}", "a=foo b=Bar k_a=foo"),
            ("{regex: '(?P<1st>a)', replacement: 'k.${1st}', action: labelmap}", "a=foo b=Bar k.a=foo"),
            (
                "{source_labels: [a], regex: '[\\w-.]+', target_label: b, replacement: '${x-y}'}",
                "a=foo b=${x-y}",
            ),
            ("{regex: 'a++', action: keep}", "invalid `regex` \"a++\": nested repetition operator `++`"),
            ("{regex: a, action: labeldrop}", "b=Bar"),
            ("{regex: a, action: labelkeep}", "a=foo"),
            ("{source_labels: [b], target_label: b, action: lowercase}", "a=foo b=bar"),
            ("{source_labels: [b], target_label: b, action: uppercase}", "a=foo b=BAR"),
            ("{source_labels: [a]}", "this `action` needs `target_label`"),
            ("{target_label: c, action: hashmod}", "`hashmod` needs a `modulus` above zero"),
            (
                "{source_label: [a], action: keep}",
                "`source_label` is not supported, did you mean `source_labels`?",
            ),
        ] {
            assert_eq!(check(rule), expect, "{rule}");
        }
    }
}
