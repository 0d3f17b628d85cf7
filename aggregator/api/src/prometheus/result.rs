//! Serializes a query result (scalar, string, vector or matrix) directly to JSON bytes. There is no intermediate tree,
//! because a result can have millions of points and all series share the same step timestamps.

use super::value::{Histogram, put_number, put_time};
use crate::response_memory::{BufferCharge, unserializable};
use quorate_promql::cell::is_absent;
use quorate_promql::{Answer, Budget, Data, Error, Grid, Histograms, LabelSet, Series};
use serde::Serialize;
use serde::ser::Serializer;

/// A query result and its step grid.
pub(crate) struct ResultEncoder {
    pub data: Data,
    pub histograms: Histograms,
    pub grid: Grid,
    pub is_instant: bool,
}

/// Result of a write.
type EncodeResult = Result<(), serde_json::Error>;

impl ResultEncoder {
    /// Truncates a result to `limit` series. Also returns whether any were dropped.
    pub(crate) fn of(answer: Answer, grid: Grid, is_instant: bool, limit: usize) -> (ResultEncoder, bool) {
        let Answer { mut data, histograms, .. } = answer;
        let count = match &mut data {
            Data::Vector(series) => cut(series, limit),
            Data::Ranges(series) => cut(series, limit),
            Data::Scalar(_) | Data::Text(_) => 0,
        };
        (ResultEncoder { data, histograms, grid, is_instant }, count > limit)
    }

    fn kind(&self) -> &'static str {
        match &self.data {
            _ if !self.is_instant => "matrix",
            Data::Scalar(_) => "scalar",
            Data::Text(_) => "string",
            Data::Vector(_) => "vector",
            Data::Ranges(_) => "matrix",
        }
    }

    /// Estimated size in bytes, used to avoid reallocating the buffer.
    pub(crate) fn room(&self) -> usize {
        const AROUND: usize = 192;
        const POINT: usize = 36;
        AROUND
            + match &self.data {
                Data::Vector(series) => series.iter().map(|own| AROUND + POINT * own.values.len()).sum(),
                Data::Ranges(series) => series.iter().map(|(_, own)| AROUND + POINT * own.len()).sum(),
                Data::Scalar(values) => POINT * values.len(),
                Data::Text(text) => text.len(),
            }
    }

    /// Appends the result as JSON, and charges it to `budget` after each series.
    pub(crate) fn write(&self, out: &mut Vec<u8>, budget: &mut Budget<'_>) -> Result<(), Error> {
        let mut charge = BufferCharge::new(budget);
        let mut charged = Ok(());
        let written = self.write_while(out, |out| {
            charged = charge.grow(out.len());
            charged.is_ok()
        });
        charged?;
        written.map_err(unserializable)
    }

    fn write_while(&self, out: &mut Vec<u8>, mut fits: impl FnMut(&[u8]) -> bool) -> EncodeResult {
        let mut check =
            |out: &[u8]| if fits(out) { Ok(()) } else { Err(serde::ser::Error::custom("too large")) };
        out.extend_from_slice(b"{\"resultType\":\"");
        out.extend_from_slice(self.kind().as_bytes());
        out.extend_from_slice(b"\",\"result\":");

        let times = Times::of(self.grid);
        match &self.data {
            Data::Text(text) => {
                out.extend_from_slice(times.at(0));
                serde_json::to_writer(&mut *out, text)?;
                out.push(b']');
            }
            Data::Scalar(values) if self.is_instant => {
                out.extend_from_slice(times.at(0));
                put_number(out, values.first().copied().unwrap_or(f64::NAN))?;
                out.push(b']');
            }
            Data::Scalar(values) => {
                let points = || values.iter().enumerate().map(|(step, value)| (times.at(step), *value));
                list(out, std::iter::once(()), |out, ()| self.line(out, &LabelSet::default(), points))?;
            }
            Data::Vector(series) => {
                list(out, series.iter(), |out, own| self.series(out, own, &times).and_then(|()| check(out)))?
            }
            Data::Ranges(series) => list(out, series.iter(), |out, (labels, samples)| {
                let times: Vec<Vec<u8>> = samples.iter().map(|sample| begin(sample.at_ms)).collect();
                let points = || times.iter().zip(samples).map(|(time, sample)| (&**time, sample.value));
                self.line(out, labels, points).and_then(|()| check(out))
            })?,
        }

        out.push(b'}');
        Ok(())
    }

    fn series(&self, out: &mut Vec<u8>, series: &Series, times: &Times) -> EncodeResult {
        let steps = series.values.iter().enumerate().filter(|(_, value)| !is_absent(**value));
        let mut points = steps.map(|(step, value)| (times.at(step), *value));
        if !self.is_instant {
            return self.line(out, &series.labels, || points.clone());
        }

        metric(out, &series.labels)?;
        if let Some((time, value)) = points.next() {
            let is_histogram = self.histograms.get(value).is_some();
            out.extend_from_slice(if is_histogram { b",\"histogram\":" } else { b",\"value\":" });
            self.point(out, (time, value))?;
        }

        out.push(b'}');
        Ok(())
    }

    /// Writes a series' float samples, then its native histograms.
    fn line<'a, I: Iterator<Item = (&'a [u8], f64)>>(
        &self,
        out: &mut Vec<u8>,
        labels: &LabelSet,
        points: impl Fn() -> I,
    ) -> EncodeResult {
        metric(out, labels)?;
        let kinds = [(&b",\"values\":"[..], false), (b",\"histograms\":", true)];

        // Most results have no histograms.
        for (name, of_histograms) in kinds.into_iter().take(if self.histograms.is_empty() { 1 } else { 2 }) {
            let mut own = points()
                .filter(|(_, value)| self.histograms.get(*value).is_some() == of_histograms)
                .peekable();
            if own.peek().is_some() {
                out.extend_from_slice(name);
                list(out, own, |out, point| self.point(out, point))?;
            }
        }

        out.push(b'}');
        Ok(())
    }

    fn point(&self, out: &mut Vec<u8>, (time, value): (&[u8], f64)) -> EncodeResult {
        out.extend_from_slice(time);
        match self.histograms.get(value) {
            Some(histogram) => serde_json::to_writer(&mut *out, &Histogram(histogram))?,
            None => put_number(out, value)?,
        }
        out.push(b']');
        Ok(())
    }
}

/// The preformatted prefix of the point at each step, such as `[1700000000.5,`.
struct Times {
    text: Vec<u8>,
    ends: Vec<usize>,
}

impl Times {
    fn of(grid: Grid) -> Times {
        let text = Vec::with_capacity(grid.count * "[1700000000.123,".len());
        let mut times = Times { text, ends: Vec::with_capacity(grid.count) };
        for at_ms in grid.times() {
            times.text.push(b'[');
            put_time(&mut times.text, at_ms);
            times.text.push(b',');
            times.ends.push(times.text.len());
        }
        times
    }

    fn at(&self, step: usize) -> &[u8] {
        let end = |step: usize| self.ends.get(step).copied().unwrap_or_default();
        self.text.get(step.checked_sub(1).map_or(0, end)..end(step)).unwrap_or_default()
    }
}

/// Formats the prefix of one point.
fn begin(at_ms: i64) -> Vec<u8> {
    let mut out = vec![b'['];
    put_time(&mut out, at_ms);
    out.push(b',');
    out
}

/// Truncates the list and returns its original length.
fn cut<T>(list: &mut Vec<T>, limit: usize) -> usize {
    let count = list.len();
    list.truncate(limit);
    count
}

fn list<T>(
    out: &mut Vec<u8>,
    elements: impl Iterator<Item = T>,
    mut write: impl FnMut(&mut Vec<u8>, T) -> EncodeResult,
) -> EncodeResult {
    out.push(b'[');
    for (at, element) in elements.enumerate() {
        if at > 0 {
            out.push(b',');
        }
        write(out, element)?;
    }
    out.push(b']');
    Ok(())
}

/// Opens a series object and writes its labels.
fn metric(out: &mut Vec<u8>, labels: &LabelSet) -> EncodeResult {
    out.extend_from_slice(b"{\"metric\":");
    serde_json::to_writer(out, &Labels(labels))
}

/// Labels as an object.
pub(crate) struct Labels<'a>(pub &'a LabelSet);

impl Serialize for Labels<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter())
    }
}
