//! Selects streams from the store's index, without reading their lines.

use quorate_common::model::label::Labels;
use quorate_logql::{Query, Selector};
use quorate_logs::{LogSource, StreamVolume};
use quorate_promql::Error;
use std::ops::Range;

/// The streams that the selectors of a query match.
pub(crate) struct StreamSet(Query);

impl StreamSet {
    /// Parses a selector or a whole query. Empty text selects all streams.
    pub(crate) fn parse(text: &str) -> Result<StreamSet, Error> {
        Query::parse(if text.trim().is_empty() { "{}" } else { text }).map(StreamSet)
    }

    /// The names of the labels that the selectors match on.
    pub(crate) fn label_names(&self) -> Vec<&str> {
        self.0.selectors().into_iter().flat_map(Selector::label_names).collect()
    }

    /// The selected streams that have lines in a range, sorted by labels.
    pub(crate) fn read(&self, source: &dyn LogSource, range: Range<i64>) -> Result<Vec<StreamVolume>, Error> {
        let selectors = self.0.selectors();
        let matches = |labels: &Labels| selectors.iter().any(|selector| selector.matches(labels));
        source.streams(&matches, range).map_err(|error| Error::Source(error.into()))
    }
}
