//! The labels that a remote store adds to every series, such as the `tenant_id` of Thanos. Left on, they would make the
//! remote and the local part of a series two series.
//!
//! They are found on a series whose own labels are known. Only a pair that every copy of that series has counts, so the
//! labels that tell installations or tenants in one store apart are never removed.

use crate::selector::{Selector, labels_of, owners};
use crate::tsdb_source::TsdbSource;
use quorate_common::catalog;
use quorate_promql::labels::NAME;
use quorate_promql::{Budget, Error, LabelSet};
use std::collections::HashMap;

/// The label of the reference series, besides its name.
const SIGNAL: &str = "signal";

/// Label names and values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StoreLabels(Vec<(String, String)>);

/// Removes a store's labels from the series of one selector.
#[derive(Default)]
pub(super) struct LabelFilter {
    added: StoreLabels,
    /// The local series that have one of those pairs themselves, by their other labels.
    own: HashMap<LabelSet, LabelSet>,
}

impl StoreLabels {
    /// Selects a series that every exporting aggregator writes.
    pub(super) fn reference() -> String {
        format!("{}{{{SIGNAL}=\"samples\"}}", catalog::EXPORT_LAG.name)
    }

    /// From the store's copies of the reference series, without the external labels. `None` if there is none.
    pub(super) fn of(copies: impl Iterator<Item = LabelSet>) -> Option<StoreLabels> {
        let is_scraped =
            |labels: &LabelSet| !labels.get("job").is_empty() && !labels.get("instance").is_empty();
        let copies: Vec<LabelSet> = copies.filter(|labels| !is_scraped(labels)).collect();
        let is_common = |(name, value): &(&str, &str)| copies.iter().all(|copy| copy.get(name) == *value);
        let added =
            copies.first()?.iter().filter(|(name, _)| ![NAME, SIGNAL].contains(name)).filter(is_common);
        Some(StoreLabels(added.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()))
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        self.0.iter().any(|(added, _)| added == name)
    }

    pub(super) fn has(&self, name: &str, value: &str) -> bool {
        self.0.iter().any(|added| added.0 == name && added.1 == value)
    }

    fn remove(&self, labels: &LabelSet) -> LabelSet {
        LabelSet::new(labels.iter().filter(|(name, value)| !self.has(name, value)))
    }
}

impl LabelFilter {
    pub(super) fn new(
        added: StoreLabels,
        stored: TsdbSource<'_>,
        selector: &Selector,
        budget: &mut Budget<'_>,
    ) -> Result<LabelFilter, Error> {
        let mut own = HashMap::new();
        if !added.0.is_empty() {
            for owner in owners(stored.members_for(selector), stored.store) {
                budget.check()?;
                let found =
                    if selector.may_match(owner) { selector.select(stored.store, owner) } else { Vec::new() };
                for (_, spec) in &found {
                    let labels = labels_of(owner, spec);
                    if labels.iter().any(|(name, value)| added.has(name, value)) {
                        let labels = LabelSet::new(labels);
                        budget.take(2 * labels.bytes())?;
                        own.insert(added.remove(&labels), labels);
                    }
                }
            }
        }

        Ok(LabelFilter { added, own })
    }

    /// The labels that a remote series had when it was exported.
    pub(super) fn original(&self, labels: &LabelSet) -> Option<LabelSet> {
        let stripped = (!self.added.0.is_empty()).then(|| self.added.remove(labels))?;
        Some(self.own.get(&stripped).cloned().unwrap_or(stripped))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_labels_of_every_exported_copy_were_added() {
        let added = |copies: &[&[(&str, &str)]]| {
            let copy = |labels: &&[(&str, &str)]| {
                LabelSet::new([(NAME, "m"), (SIGNAL, "samples")].iter().chain(*labels).copied())
            };
            StoreLabels::of(copies.iter().map(copy))
                .map(|added| added.0.into_iter().map(|(name, _)| name).collect::<Vec<_>>().join(" "))
        };
        let (tenant, scraped) = (("tenant_id", "a"), [("job", "j"), ("instance", "i")]);
        assert_eq!(added(&[&[tenant, ("replica", "0")], &scraped]).unwrap(), "replica tenant_id");
        assert_eq!(
            added(&[&[tenant], &[tenant, ("site", "west")]]).unwrap(),
            "tenant_id",
            "another installation"
        );
        assert_eq!(added(&[&[tenant], &[("tenant_id", "b")]]).unwrap(), "", "another tenant");
        assert_eq!(added(&[&scraped]), None);
    }
}
