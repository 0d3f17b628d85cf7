//! Mistakes in rules that do not stop them from loading.

use crate::{Kind, Origin, Rule, RuleSet, is_shipped_name, parser};
use quorate_common::config::Problem;

impl Rule {
    /// Mistakes that do not stop it from loading.
    pub fn warnings(&self) -> Vec<String> {
        let annotations = match &self.kind {
            Kind::Record => &[][..],
            Kind::Alert(condition) => &condition.annotations,
        };
        let sections = [("labels", &self.labels[..]), ("annotations", annotations)];
        let templates = sections.into_iter().flat_map(|(section, templates)| {
            templates.iter().filter_map(move |(name, template)| {
                Some(format!("`{section}.{name}` cannot be expanded: {}", template.invalid_call()?))
            })
        });

        let wrong_type = parser::wrong_type(&self.expr).map(|why| format!("cannot be evaluated: {why}"));
        [wrong_type, self.recovery_warning(), self.language_warning()]
            .into_iter()
            .flatten()
            .chain(templates)
            .collect()
    }
}

impl RuleSet {
    /// The warnings of the rules from files, and the built-in rules that they replace, each with its file and line.
    pub fn warnings(&self) -> Vec<Problem> {
        let mut all = Vec::new();
        for group in &self.groups {
            let Origin::File(file) = &group.origin else { continue };
            for rule in &group.rules {
                let replaces = is_shipped_name(&rule.name).then(|| "replaces the built-in rule".to_owned());
                all.extend(rule.warnings().into_iter().chain(replaces).map(|warning| Problem {
                    place: format!("{}:{}", file.display(), rule.line),
                    message: format!("rule `{}`: {warning}", rule.name),
                }));
            }
        }
        all
    }
}
