//! Renders a rule's label and annotation templates for a result.

use crate::template::Budget;
use crate::{Condition, Kind, Rule, TemplateData};
use quorate_promql::labels::NAME;
use quorate_promql::{LabelSet, Query};
use std::collections::BTreeMap;
use std::sync::Arc;

impl Rule {
    /// The recovery expression, if the rule has one.
    pub fn recovery(&self) -> Option<&Query> {
        match &self.kind {
            Kind::Record => None,
            Kind::Alert(condition) => condition.recover.as_ref()?.expr.as_ref(),
        }
    }

    /// Whether the metric name tells its results apart, because a label template copies it. Other rules drop it.
    pub fn is_keyed_by_name(&self) -> bool {
        self.recovery().is_none() && self.labels.iter().any(|(_, template)| template.text().contains(NAME))
    }

    /// The output labels for a result: its own labels, the rule's labels, and the metric or alert name.
    pub fn labels_of(&self, data: &TemplateData<'_>) -> LabelSet {
        self.labels_within(data, &mut Budget::default())
    }

    /// Like [`Rule::labels_of`], with a shared template budget.
    pub fn labels_within(&self, data: &TemplateData<'_>, budget: &mut Budget) -> LabelSet {
        let rendered: Vec<String> =
            self.labels.iter().map(|(_, template)| template.render_within(data, budget)).collect();
        let mut labels: BTreeMap<&str, &str> = data.labels.iter().filter(|(name, _)| *name != NAME).collect();
        labels.extend(self.labels.iter().zip(&rendered).map(|((name, _), value)| (&**name, value.as_str())));

        match &self.kind {
            Kind::Record => labels.extend([(NAME, &*self.name)]),
            Kind::Alert(condition) => {
                labels.insert("alertname", &self.name);
                if !condition.severity_label.is_empty() {
                    labels.insert("severity", &condition.severity_label);
                }
            }
        }
        LabelSet::new(labels)
    }
}

impl Condition {
    /// Renders the annotations for a result.
    pub fn annotations_of(&self, data: &TemplateData<'_>) -> Vec<(Arc<str>, Arc<str>)> {
        self.annotations_within(data, &mut Budget::default())
    }

    /// Like [`Condition::annotations_of`], with a shared template budget.
    pub fn annotations_within(
        &self,
        data: &TemplateData<'_>,
        budget: &mut Budget,
    ) -> Vec<(Arc<str>, Arc<str>)> {
        let render = |(name, template): &(Arc<str>, crate::Template)| {
            (Arc::clone(name), template.render_within(data, budget).into())
        };
        self.annotations.iter().map(render).collect()
    }
}
