//! An in-memory query source for a test's input series and rule output.

use crate::cell::STALE;
use crate::{
    Budget, Data, Error, LabelSet, Limits, Options, Query, Sample, Selection, Source, SourceSeries, evaluate,
};
use std::collections::BTreeMap;

/// All series, by their labels.
#[derive(Debug, Default)]
pub struct MemorySource(BTreeMap<LabelSet, BTreeMap<i64, f64>>);

impl MemorySource {
    /// Adds a sample.
    pub fn put(&mut self, labels: &LabelSet, at_ms: i64, value: f64) {
        // Clone labels once per series, not per sample.
        match self.0.get_mut(labels) {
            Some(series) => drop(series.insert(at_ms, value)),
            None => drop(self.0.insert(labels.clone(), BTreeMap::from([(at_ms, value)]))),
        }
    }

    /// Marks a series as stale.
    pub fn end(&mut self, labels: &LabelSet, at_ms: i64) {
        self.put(labels, at_ms, STALE);
    }

    /// Runs an instant query.
    pub fn at(&self, query: &Query, at_ms: i64) -> Result<Vec<(LabelSet, f64)>, String> {
        let mut budget = Budget::new(Limits::default(), &|| None);
        let answer =
            evaluate(query, self, Options::instant(at_ms), &mut budget).map_err(|error| error.to_string())?;
        match answer.data {
            Data::Vector(series) => {
                Ok(series.into_iter().map(|series| (series.labels.clone(), series.at(0))).collect())
            }
            Data::Scalar(values) => {
                Ok(values.into_iter().map(|value| (LabelSet::default(), value)).collect())
            }
            Data::Text(_) | Data::Ranges(_) => Err("expected an instant vector".to_owned()),
        }
    }
}

impl Source for MemorySource {
    fn select(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        if from_ms > to_ms {
            return Ok(Vec::new());
        }

        let mut found = Vec::new();
        for (labels, series) in self.0.iter().filter(|(labels, _)| selection.matches(labels)) {
            let samples = series.range(from_ms..=to_ms);
            let samples: Vec<Sample> =
                samples.map(|(at_ms, value)| Sample { at_ms: *at_ms, value: *value }).collect();
            budget.read(samples.len())?;
            found.push((labels.clone(), samples));
        }

        budget.make(found.len(), 0)?;
        Ok(found)
    }
}
