//! Divides a chunk's entries into groups that are equal in all that a query reads, without their text.

use super::columns::{Columns, Row};
use super::fields::Column;
use super::index::Run;
use quorate_logs::{Group, Level, Metadata, Projection};
use std::collections::HashMap;

/// Beyond this many combinations of values, reading the lines costs less.
const COMBINATIONS_MAX: usize = 1 << 18;
const NO_GROUP: u32 = u32::MAX;

pub(crate) struct Groups<'a> {
    /// The first entry of each group, and its place in the chunk.
    firsts: Vec<(Row<'a>, usize)>,
    /// The group of each entry of the chunk.
    numbers: Vec<u32>,
    positions: Vec<(i64, u64)>,
}

impl<'a> Groups<'a> {
    /// Groups the wanted entries by run, level and metadata. `None` if the columns are malformed.
    pub(crate) fn new(
        columns: &'a Columns,
        runs: &[Run],
        projection: &Projection,
        is_wanted: impl Fn(&Row<'_>) -> bool,
    ) -> Option<Groups<'a>> {
        let is_read = |Metadata(text): Metadata<'_>| match &projection.metadata {
            _ if text.is_empty() => false,
            Some(names) => Metadata(text).iter().any(|(name, _)| names.iter().any(|read| read == name)),
            None => true,
        };
        let entries = columns.entries_max();
        let (mut firsts, mut numbers, mut positions) =
            (Vec::new(), Vec::with_capacity(entries), Vec::with_capacity(entries));
        let (mut plain, mut with_metadata) = (vec![[NO_GROUP; Level::ALL.len()]; runs.len()], HashMap::new());
        columns.rows(runs, |mut row| {
            positions.push((row.at_ns, row.order));
            if !is_wanted(&row) {
                numbers.push(NO_GROUP);
                return Some(());
            }
            let number = if is_read(row.metadata) {
                with_metadata.entry((row.run, row.level, row.metadata.0)).or_insert(NO_GROUP)
            } else {
                row.metadata = Metadata::default();
                &mut plain[row.run][row.level as usize]
            };
            if *number == NO_GROUP {
                *number = firsts.len() as u32;
                firsts.push((row, numbers.len()));
            }
            numbers.push(*number);
            Some(())
        })?;
        Some(Groups { firsts, numbers, positions })
    }

    /// Splits the groups by a field. `None` if there would be too many.
    pub(crate) fn split(&mut self, column: &Column) -> Option<()> {
        let (codes, mut firsts) = (column.values.len() + 1, Vec::new());
        let combinations = Some(self.firsts.len() * codes).filter(|count| *count <= COMBINATIONS_MAX)?;
        let mut table = vec![NO_GROUP; combinations];
        for (entry, (number, code)) in self.numbers.iter_mut().zip(&column.codes).enumerate() {
            let Some((row, _)) = self.firsts.get(*number as usize) else { continue };
            let new = &mut table[*number as usize * codes + usize::from(*code)];
            if *new == NO_GROUP {
                *new = firsts.len() as u32;
                firsts.push((*row, entry));
            }
            *number = *new;
        }
        self.firsts = firsts;
        Some(())
    }

    /// Passes each group to `visit` with the index of its run. `fields` has `None` for a field that no entry has.
    pub(crate) fn visit(self, fields: &[Option<Column>], mut visit: impl FnMut(usize, Group<'_>)) {
        let mut ends = vec![0; self.firsts.len()];
        for number in &self.numbers {
            ends.get_mut(*number as usize).into_iter().for_each(|size| *size += 1);
        }
        let wanted = ends.iter_mut().fold(0, |start, end| start + std::mem::replace(end, start));
        let mut sorted = vec![(0, 0); wanted];
        for (number, position) in self.numbers.iter().zip(self.positions) {
            if let Some(end) = ends.get_mut(*number as usize) {
                sorted[*end] = position;
                *end += 1;
            }
        }
        let (mut start, mut values) = (0, Vec::new());
        for ((row, entry), end) in self.firsts.into_iter().zip(ends) {
            values.clear();
            values.extend(fields.iter().map(|column| {
                let Column { values, codes } = column.as_ref()?;
                Some(values[usize::from(codes[entry]).checked_sub(1)?].as_str())
            }));
            let mut group = Group::default();
            (group.level, group.metadata) = (row.level, row.metadata);
            (group.fields, group.positions) = (&values, &sorted[start..end]);
            visit(row.run, group);
            start = end;
        }
    }
}
