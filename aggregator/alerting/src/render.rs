//! Renders a rule's results as alerts or recorded series by expanding its templates.

use crate::active_alerts::AlertContent;
use crate::node_labels::completed;
use quorate_common::model::cluster::Snapshot;
use quorate_promql::{Error, LabelSet};
use quorate_rules::config::Config;
use quorate_rules::template::Budget;
use quorate_rules::{Condition, Rule, TemplateData, meaning};
use std::collections::HashSet;

/// Most label bytes of one result. Only `label_join` and `label_replace` can build more.
const RESULT_BYTES_MAX: usize = 1 << 20;
/// Most bytes of labels and annotations that one evaluation of a rule may produce.
const RULE_BYTES_MAX: usize = 128 << 20;
/// Approximate memory of one label or annotation, without its text.
const ENTRY_BYTES: usize = 64;

/// Runs a template's query at the evaluation time.
pub type Ask<'a> = &'a dyn Fn(&str) -> Result<Vec<(LabelSet, f64)>, String>;

/// The external URL and labels available to templates.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct External {
    url: String,
    labels: LabelSet,
}

impl From<&Config> for External {
    fn from(config: &Config) -> External {
        let labels = config.external_labels.iter().map(|(name, value)| (&**name, &**value));
        External { url: config.external_url.clone(), labels: LabelSet::new(labels) }
    }
}

impl External {
    /// The values of `externalURL` and `$externalLabels`.
    pub fn new(url: String, labels: LabelSet) -> External {
        External { url, labels }
    }
}

/// Renders one result as an alert.
pub fn draft(
    rule: &Rule,
    condition: &Condition,
    result: (&LabelSet, f64),
    (external, ask): (&External, Ask<'_>),
) -> AlertContent {
    expand(rule, condition, &template_data(result, external, ask), &mut Budget::default())
}

fn expand(rule: &Rule, condition: &Condition, data: &TemplateData<'_>, budget: &mut Budget) -> AlertContent {
    let labels = rule.labels_within(data, budget);

    // The severity label may be a template, or come from the result.
    let severity = match labels.get("severity") {
        "" => condition.severity,
        word if word == &*condition.severity_label => condition.severity,
        word => meaning(word),
    };

    AlertContent {
        annotations: condition.annotations_within(data, budget),
        labels,
        severity,
        value: data.value,
    }
}

/// Renders one result as a recorded series.
pub fn recorded(
    rule: &Rule,
    result: (&LabelSet, f64),
    (external, ask): (&External, Ask<'_>),
) -> (LabelSet, f64) {
    (rule.labels_of(&template_data(result, external, ask)), result.1)
}

/// Expands the results of one rule evaluation, with limits on their total work and memory.
pub struct Expander<'a> {
    rule: &'a Rule,
    external: &'a External,
    nodes: Option<&'a Snapshot>,
    budget: Budget,
    bytes: usize,
    /// The series recorded so far.
    recorded: HashSet<LabelSet>,
}

impl<'a> Expander<'a> {
    /// Starts an evaluation of `rule`.
    pub fn new(rule: &'a Rule, external: &'a External) -> Expander<'a> {
        Expander {
            rule,
            external,
            nodes: None,
            budget: Budget::default(),
            bytes: 0,
            recorded: HashSet::new(),
        }
    }

    /// Gives the alerts about these nodes their [labels](completed).
    #[must_use]
    pub fn with_nodes(self, nodes: &'a Snapshot) -> Expander<'a> {
        Expander { nodes: Some(nodes), ..self }
    }

    /// The alert for a result. Fails if the results so far take too much memory.
    pub fn alert(
        &mut self,
        condition: &Condition,
        result: (&LabelSet, f64),
        ask: Ask<'_>,
    ) -> Result<AlertContent, Error> {
        self.begin(result.0)?;
        let labels = self.nodes.map(|nodes| completed(result.0, nodes));
        let data = template_data((labels.as_ref().unwrap_or(result.0), result.1), self.external, ask);
        let mut draft = expand(self.rule, condition, &data, &mut self.budget);

        // The rule's own labels may name the node, as those of service alerts do. An empty one removes a label.
        if let Some(nodes) = self.nodes
            && !self.rule.labels.is_empty()
        {
            // What was added for the templates may describe another node than the one that the rule names.
            draft.labels = draft.labels.only(|name| {
                ["alertname", "severity"].contains(&name)
                    || !result.0.get(name).is_empty()
                    || self.rule.labels.iter().any(|(own, _)| **own == *name)
            });
            let is_removed = |name: &str| {
                self.rule.labels.iter().any(|(own, value)| **own == *name && value.text().is_empty())
            };
            draft.labels = completed(&draft.labels, nodes)
                .only(|name| !draft.labels.get(name).is_empty() || !is_removed(name));
        }

        let annotations: usize = draft.annotations.iter().map(|(_, text)| ENTRY_BYTES + text.len()).sum();
        self.count(draft.labels.bytes() + annotations).map(|()| draft)
    }

    /// The recorded series for a result. Fails like [`Expander::alert`], and if another result has the same series.
    pub fn series(&mut self, result: (&LabelSet, f64), ask: Ask<'_>) -> Result<(LabelSet, f64), Error> {
        self.begin(result.0)?;
        let labels = self.rule.labels_within(&template_data(result, self.external, ask), &mut self.budget);
        if !self.recorded.insert(labels.clone()) {
            return Error::data(format!("two results are both recorded as {labels}"));
        }
        self.count(labels.bytes()).map(|()| (labels, result.1))
    }

    fn begin(&mut self, labels: &LabelSet) -> Result<(), Error> {
        if labels.bytes() > RESULT_BYTES_MAX {
            return Error::data(format!(
                "a result has {} bytes of labels, limit {RESULT_BYTES_MAX}",
                labels.bytes()
            ));
        }
        self.budget.next_result();
        self.count(self.rule.labels.len() * ENTRY_BYTES)
    }

    fn count(&mut self, bytes: usize) -> Result<(), Error> {
        self.bytes += bytes;
        if self.bytes > RULE_BYTES_MAX {
            return Error::data(format!(
                "labels and annotations of all results exceed {RULE_BYTES_MAX} bytes; aggregate the results or shorten the templates"
            ));
        }
        Ok(())
    }
}

fn template_data<'a>(
    (labels, value): (&'a LabelSet, f64),
    external: &'a External,
    query: Ask<'a>,
) -> TemplateData<'a> {
    TemplateData { labels, value, external_labels: &external.labels, external_url: &external.url, query }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_rules::{Kind, parse};
    use std::path::Path;

    #[test]
    fn templates_see_external_url_and_labels() {
        let text = "groups: [{name: g, rules: [{alert: A, expr: up, labels: {site: '{{ $externalLabels.site }}'}, \
                    annotations: {link: '{{ externalURL }}/alerts'}}]}]";
        let config = Config {
            external_url: "https://q.example".to_owned(),
            external_labels: [("site".to_owned(), "eu".to_owned())].into(),
            ..Config::default()
        };
        let groups = parse(Path::new("a.yml"), text, &config).unwrap();
        let rule = &groups[0].rules[0];
        let Kind::Alert(condition) = &rule.kind else { panic!("it is an alert") };
        let (external, result) = (External::from(&config), LabelSet::default());
        let draft = draft(rule, condition, (&result, 1.0), (&external, &|_| Ok(Vec::new())));
        assert_eq!((draft.labels.get("site"), &*draft.annotations[0].1), ("eu", "https://q.example/alerts"));
    }
}
