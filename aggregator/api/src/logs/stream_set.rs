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

    /// Like `read`, and also lists the streams that only the remote store has. Their volume is unknown, and 0.
    pub(crate) fn read_with_remote(
        &self,
        source: &dyn LogSource,
        range: Range<i64>,
    ) -> Result<Vec<StreamVolume>, Error> {
        let mut streams = self.read(source, range.clone())?;
        for selector in self.0.selectors() {
            let remote = source.remote_streams(selector.matchers(), range.clone()).into_iter();
            streams.extend(remote.map(|labels| StreamVolume { labels, chunks: 0, lines: 0, bytes: 0 }));
        }
        streams.sort_by(|one, other| one.labels.cmp(&other.labels));
        streams.dedup_by(|later, earlier| later.labels == earlier.labels);
        Ok(streams)
    }
}
