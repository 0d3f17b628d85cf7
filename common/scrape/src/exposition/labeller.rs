//! Turns the text of a series into the series that is stored: target labels, relabelling and label limits.

use super::line::{self, NAME, unescape};
use crate::config::job::Limits;
use crate::error::ScrapeError;
use crate::relabel::{self, LabelMap, Rule};
use quorate_common::appender::series;
use quorate_common::model::label::{
    LabelError, Labels, check_metric_name, is_legacy_metric_name, is_legacy_name,
};
use quorate_common::model::series::SeriesSpec;
use std::collections::HashSet;
use std::sync::Arc;

/// What decides the labels of a target's series.
#[derive(Clone, Copy, Default)]
pub(crate) struct Labeller<'a> {
    /// The target's labels. An empty value only moves a scraped label of that name aside.
    pub target: &'a [(String, String)],
    pub honor_labels: bool,
    /// On an agent, a series without `job` or `instance` would get the host's, so it gets the target's.
    pub needs_identity: bool,
    pub rules: &'a [Rule],
    pub limits: Limits,
}

/// Shares equal strings among the series of one target.
#[derive(Default)]
pub(super) struct Interner(HashSet<Arc<str>>);

impl Labeller<'_> {
    /// The labels of a series, with its name; `None` if relabelling drops it.
    pub(super) fn labels(&self, text: &str) -> Result<Option<LabelMap>, ScrapeError> {
        let mut labels = LabelMap::new();
        let mut duplicate = None;

        // The line was already parsed, so this cannot fail.
        line::series(text, |name, value| {
            if labels.insert(unescape(name).into_owned(), unescape(value).into_owned()).is_some() {
                duplicate = Some(name);
            }
        })
        .ok();

        if let Some(name) = duplicate {
            return Err(ScrapeError::series(text, format!("label name {name:?} is not unique")));
        }

        // With `honor_labels`, the `instance=""` of /federate and the Pushgateway keeps the target's label off.
        let may_be_empty =
            |name: &str| self.honor_labels && !(self.needs_identity && ["job", "instance"].contains(&name));
        labels.retain(|name, value| !value.is_empty() || may_be_empty(name));
        self.add_target_labels(&mut labels);
        labels.retain(|_, value| !value.is_empty());

        // A scraped label that starts with `__` tells series apart. One that a rule adds is temporary.
        let is_internal = |name: &str| name.starts_with("__") && name != NAME;
        let scraped: Vec<String> = labels.keys().filter(|name| is_internal(name)).cloned().collect();

        if !relabel::apply(self.rules, &mut labels) || labels.is_empty() {
            return Ok(None);
        }

        labels.retain(|name, _| !is_internal(name) || scraped.contains(name));
        self.check(&labels).map_err(|cause| ScrapeError::series(text, cause))?;
        Ok(Some(labels))
    }

    fn add_target_labels(&self, labels: &mut LabelMap) {
        let mut clashes = Vec::new();
        for (name, value) in self.target {
            if !self.honor_labels {
                clashes.extend(labels.remove_entry(name));
            }
            if !value.is_empty() && !labels.contains_key(name) {
                labels.insert(name.clone(), value.clone());
            }
        }

        clashes.sort_by_key(|(name, _)| name.len());
        for (mut name, value) in clashes {
            name.insert_str(0, "exported_");
            while labels.contains_key(&name) {
                name.insert_str(0, "exported_");
            }
            labels.insert(name, value);
        }
    }

    fn check(&self, labels: &LabelMap) -> Result<(), String> {
        if !labels.contains_key(NAME) {
            return Err("relabelling removed the metric name".to_owned());
        }

        let is_legacy = |(name, value): (&String, &String)| match name.as_str() {
            NAME => is_legacy_metric_name(value),
            name => is_legacy_name(name),
        };
        if self.limits.needs_legacy_names && !labels.iter().all(is_legacy) {
            return Err("a name needs quotes, and `metric_name_validation_scheme` is `legacy`".to_owned());
        }

        let measured = [
            ("label_limit", self.limits.labels, Some(labels.len())),
            ("label_name_length_limit", self.limits.label_name_bytes, labels.keys().map(String::len).max()),
            (
                "label_value_length_limit",
                self.limits.label_value_bytes,
                labels.values().map(String::len).max(),
            ),
        ];

        measured.into_iter().try_for_each(|(key, limit, found)| match limit.zip(found) {
            Some((limit, found)) if found > limit => Err(format!("{key} exceeded ({found}, limit {limit})")),
            _ => Ok(()),
        })
    }
}

impl Interner {
    pub(crate) fn get(&mut self, text: &str) -> Arc<str> {
        self.0.get(text).cloned().unwrap_or_else(|| {
            let shared = Arc::<str>::from(text);
            self.0.insert(shared.clone());
            shared
        })
    }

    /// The series with these labels.
    pub(crate) fn series(&mut self, mut labels: LabelMap) -> Result<SeriesSpec, LabelError> {
        let name = labels.remove(NAME).unwrap_or_default();
        check_metric_name(&name)?;
        let pairs = labels.into_iter().map(|(name, value)| (self.get(&name), self.get(&value)));
        let labels = Labels::new(pairs)?;
        Ok(series(self.get(&name), labels))
    }
}
