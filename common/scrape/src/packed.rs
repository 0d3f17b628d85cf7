//! Series lists in a compact form, for an agent, which needs a series' labels only to register it.
//!
//! ```text
//!   strings   each distinct name and value once
//!   codes     per series, as varints: metric type, number of labels, metric name, then each label's name and value
//! ```
//!
//! A series with five labels takes about 15 bytes instead of 250.

use quorate_common::appender::{AppendError, Appender, SeriesList};
use quorate_common::cell::varint;
use quorate_common::model::label::Labels;
use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesSpec};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// A destination that accepts packed series.
pub trait PackedSink: Send + Sync {
    /// An appender for one source, which runs every `interval`.
    fn packed_appender(&self, interval: Duration) -> Box<dyn PackedAppender>;
}

/// An [`Appender`] for lists that may be packed.
pub trait PackedAppender: Send {
    /// As [`Appender::append`].
    ///
    /// # Errors
    /// The list does not fit.
    fn append_packed(&mut self, series: &PackableSeries, values: &[f64]) -> Result<(), AppendError>;
}

/// An immutable list of series, plain or packed. Clones share it.
#[derive(Clone, Debug)]
pub struct PackableSeries(Form);

#[derive(Clone, Debug)]
enum Form {
    Plain(SeriesList),
    Packed(Arc<Packed>),
}

#[derive(Debug, Default)]
struct Packed {
    len: usize,
    text: String,
    /// The length of each string in `text`, as varints.
    lengths: Vec<u8>,
    types: Vec<(MetricKind, CellForm)>,
    codes: Vec<u8>,
}

impl PackableSeries {
    /// Packs these series.
    pub fn packed<'a>(series: impl IntoIterator<Item = &'a SeriesSpec>) -> PackableSeries {
        PackableSeries(Form::Packed(Arc::new(Packed::new(series))))
    }

    /// The number of series.
    pub fn len(&self) -> usize {
        match &self.0 {
            Form::Plain(list) => list.len(),
            Form::Packed(packed) => packed.len,
        }
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether both are the same allocation.
    pub fn is_same(&self, other: &PackableSeries) -> bool {
        match (&self.0, &other.0) {
            (Form::Plain(one), Form::Plain(other)) => Arc::ptr_eq(one, other),
            (Form::Packed(one), Form::Packed(other)) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }

    /// The series. A packed list is decoded by each call.
    pub fn list(&self) -> SeriesList {
        match &self.0 {
            Form::Plain(list) => list.clone(),
            Form::Packed(packed) => packed.unpack(),
        }
    }

    pub(crate) fn pack(&mut self) {
        if let Form::Plain(list) = &self.0 {
            *self = PackableSeries::packed(list.iter());
        }
    }
}

impl From<SeriesList> for PackableSeries {
    fn from(list: SeriesList) -> PackableSeries {
        PackableSeries(Form::Plain(list))
    }
}

impl Default for PackableSeries {
    fn default() -> PackableSeries {
        SeriesList::default().into()
    }
}

impl PackedAppender for Box<dyn Appender> {
    fn append_packed(&mut self, series: &PackableSeries, values: &[f64]) -> Result<(), AppendError> {
        self.append(&series.list(), values)
    }
}

impl Packed {
    fn new<'a>(series: impl IntoIterator<Item = &'a SeriesSpec>) -> Packed {
        let mut packed = Packed::default();
        let mut numbers = HashMap::<&str, u64>::new();

        // Neighbours share most strings, and comparing is much cheaper than hashing.
        let mut previous: Vec<(&str, u64)> = Vec::new();
        for SeriesSpec { metric, labels } in series {
            let kind = packed.type_number((metric.kind, metric.form));
            varint::put(&mut packed.codes, kind as u64);
            varint::put(&mut packed.codes, labels.iter().len() as u64);

            let texts = labels.iter().flat_map(|(name, value)| [name, value]);
            for (at, text) in [&*metric.name].into_iter().chain(texts).enumerate() {
                if previous.get(at).is_none_or(|(known, _)| *known != text) {
                    let next = numbers.len() as u64;
                    let number = *numbers.entry(text).or_insert_with(|| {
                        packed.text.push_str(text);
                        varint::put(&mut packed.lengths, text.len() as u64);
                        next
                    });
                    previous.resize(previous.len().max(at + 1), ("", 0));
                    previous[at] = (text, number);
                }
                varint::put(&mut packed.codes, previous[at].1);
            }
            packed.len += 1;
        }

        packed.text.shrink_to_fit();
        packed.lengths.shrink_to_fit();
        packed.codes.shrink_to_fit();
        packed
    }

    fn type_number(&mut self, metric_type: (MetricKind, CellForm)) -> usize {
        self.types.iter().position(|known| *known == metric_type).unwrap_or_else(|| {
            self.types.push(metric_type);
            self.types.len() - 1
        })
    }

    fn unpack(&self) -> SeriesList {
        let mut strings = Vec::<Arc<str>>::new();
        let mut lengths = &self.lengths[..];
        let mut rest = &*self.text;
        while !lengths.is_empty() {
            let text;
            (text, rest) = rest.split_at(take_number(&mut lengths));
            strings.push(text.into());
        }

        let mut codes = &self.codes[..];
        let next_series = |_| {
            let (kind, form) = self.types[take_number(&mut codes)];
            let count = take_number(&mut codes);
            let mut string = || strings[take_number(&mut codes)].clone();
            let metric = Metric { name: string(), kind, form };
            // Cannot fail: the pairs are those of a valid set.
            let labels = Labels::new((0..count).map(|_| (string(), string()))).unwrap_or_default();
            SeriesSpec { metric, labels }
        };
        (0..self.len).map(next_series).collect()
    }
}

/// Takes a varint that this process has written.
#[inline]
pub(crate) fn take_number(bytes: &mut &[u8]) -> usize {
    varint::take(bytes).unwrap_or_default() as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};
    use quorate_common::appender::series;

    fn any_series() -> impl Strategy<Value = SeriesSpec> {
        let labels = prop::collection::btree_map("[abé]{1,2}", "[abé\n]{1,3}|x{200}", 0..6);
        ("[ab]{1,2}(_total)?", labels, 0..3u8).prop_map(|(name, labels, scale)| {
            let mut spec = series(name.into(), Labels::new(labels).unwrap());
            if scale > 0 {
                spec.metric.form = CellForm::Integer { scale, unit: 1024 };
            }
            spec
        })
    }

    proptest! {
        #![proptest_config(Config { cases: 32, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

        #[test]
        fn unpacks_the_same_series(list in prop::collection::vec(any_series(), 0..30)) {
            let packed = PackableSeries::packed(&list);
            prop_assert_eq!(packed.len(), list.len());
            prop_assert_eq!(&*packed.list(), &*list);
        }
    }

    #[test]
    fn a_series_with_common_labels_takes_a_few_bytes() {
        let spec = |number: usize| {
            let (route, bound) = (format!("/api/v1/{}", number / 10), (number % 10).to_string());
            let labels = [("instance", "app:8080"), ("job", "app"), ("le", &*bound), ("route", &*route)];
            series("app_seconds_bucket".into(), Labels::new(labels).unwrap())
        };
        let list: Vec<_> = (0..2_000).map(spec).collect();
        let packed = Packed::new(&list);
        assert!(packed.text.capacity() + packed.lengths.capacity() + packed.codes.capacity() < 2_000 * 14);
        assert_eq!(*packed.unpack(), *list);
    }
}
