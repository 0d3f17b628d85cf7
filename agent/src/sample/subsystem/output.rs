//! Sets the series of one run, by metric and labels.

use super::files::{number, text};
use crate::sample::keyed::Keyed;
use crate::sample::{Sink, Slot};
use quorate_common::catalog::MetricDef;
use quorate_common::model::label::Labels;
use std::path::Path;

/// Label names and values.
pub(super) type Pairs<'a> = [(&'a str, &'a str)];

/// A collector's series, kept between runs.
#[derive(Default)]
pub(super) struct Slots {
    by_key: Keyed<Slot>,
    key: Vec<u8>,
    has_warned: bool,
}

/// Receives the values of one run.
pub(super) struct Output<'a> {
    slots: &'a mut Slots,
    sink: &'a mut Sink,
}

impl<'a> Output<'a> {
    pub(crate) fn new(slots: &'a mut Slots, sink: &'a mut Sink) -> Output<'a> {
        Output { slots, sink }
    }

    /// Sets a value in the metric's unit. Does nothing for `None`.
    pub(crate) fn set(&mut self, def: &'static MetricDef, labels: &Pairs<'_>, value: impl Into<Option<f64>>) {
        if let Some(value) = value.into().filter(|value| value.is_finite()) {
            self.set_cell(def, labels, def.form.cell(value));
        }
    }

    /// Sets a value in the kernel's unit, which is the unit of the metric's cells. Does nothing for `None`.
    pub(crate) fn set_cell(
        &mut self,
        def: &'static MetricDef,
        labels: &Pairs<'_>,
        cell: impl Into<Option<i64>>,
    ) {
        let Some(cell) = cell.into() else { return };
        let Slots { by_key, key, .. } = &mut *self.slots;
        key.clear();
        key.extend_from_slice(def.name.as_bytes());

        for (_, value) in labels {
            // This byte is never part of UTF-8.
            key.push(0xff);
            key.extend_from_slice(value.as_bytes());
        }

        match by_key.entry(key, || Ok(self.sink.slot(def, Labels::new(labels.iter().copied())?))) {
            Ok(slot) => self.sink.set(*slot, cell),
            Err(_) => self.sink.refuse(1),
        }
    }

    /// Sets one metric from each of a directory's files that holds a number.
    pub(crate) fn files(
        &mut self,
        directory: &Path,
        files: &[(&str, &'static MetricDef)],
        labels: &Pairs<'_>,
    ) {
        for (file, def) in files {
            self.set_cell(def, labels, number(directory, file));
        }
    }

    /// Sets an info metric, adding a label for each of `files`, given as label and file name.
    pub(crate) fn info(
        &mut self,
        def: &'static MetricDef,
        labels: &Pairs<'_>,
        directory: &Path,
        files: &Pairs<'_>,
    ) {
        let values: Vec<String> = files.iter().map(|(_, file)| text(directory, file)).collect();
        let added = files.iter().zip(&values).map(|((label, _), value)| (*label, value.as_str()));
        let all: Vec<(&str, &str)> = labels.iter().copied().chain(added).collect();
        self.set_cell(def, &all, 1);
    }

    /// Sets one series for each of `states`: 1 for `current`, 0 for the others.
    pub(crate) fn states(
        &mut self,
        def: &'static MetricDef,
        object: (&str, &str),
        states: &[&str],
        current: &str,
    ) {
        for state in states {
            self.set_cell(def, &[object, ("state", state)], i64::from(state.eq_ignore_ascii_case(current)));
        }
    }

    /// Counts series that a limit excludes.
    pub(crate) fn refuse(&mut self, series: usize) {
        self.sink.refuse(series as u64);
    }

    /// Logs a warning, unless this collector has logged one before.
    pub(crate) fn warn_once(&mut self, message: std::fmt::Arguments<'_>) {
        if !std::mem::replace(&mut self.slots.has_warned, true) {
            tracing::warn!("{message}");
        }
    }

    /// Ends the run, retiring the series that were not set.
    pub(crate) fn finish(self) {
        self.slots.by_key.finish(|slot| self.sink.retire(slot));
    }
}
