//! Divides a chunk's entries into groups that are equal in all that a query reads, without their text.

use super::columns::Columns;
use super::fields::Column;
use super::index::Run;
use quorate_logs::{Group, LEVEL_LABEL, Level, Metadata, Projection};
use std::collections::HashMap;
use std::ops::Range;

/// Beyond this many combinations of values, reading the lines costs less.
const COMBINATIONS_MAX: usize = 1 << 18;
const NO_GROUP: u32 = u32::MAX;

pub(crate) struct Groups<'a> {
    /// The run of each group, and its first entry.
    firsts: Vec<(usize, usize)>,
    // For each entry of the chunk.
    numbers: Vec<u32>,
    positions: Vec<(i64, u64)>,
    levels: Vec<u8>,
    /// Empty if no entry has any.
    metadata: Vec<Metadata<'a>>,
}

impl<'a> Groups<'a> {
    /// One group for each selected run, with its entries in a range. `None` if the columns are malformed.
    pub(crate) fn new(
        columns: &'a Columns,
        runs: &[Run],
        is_selected: impl Fn(usize) -> bool,
        range: &Range<i64>,
    ) -> Option<Groups<'a>> {
        let positions = columns.positions(runs)?;
        let (mut firsts, mut numbers) = (Vec::new(), Vec::with_capacity(positions.len()));
        for (index, run) in runs.iter().enumerate() {
            let (start, number) = (numbers.len(), firsts.len() as u32);
            let own = if is_selected(index) { number } else { NO_GROUP };
            let of_run = positions[start..][..run.lines as usize].iter();
            numbers.extend(of_run.map(|(at_ns, _)| if range.contains(at_ns) { own } else { NO_GROUP }));
            firsts
                .extend(numbers[start..].iter().position(|own| *own == number).map(|at| (index, start + at)));
        }
        let (levels, metadata) = (columns.levels(positions.len())?, columns.metadata(positions.len())?);
        Some(Groups { firsts, numbers, positions, levels, metadata })
    }

    /// Splits the groups by all that a projection reads. `None` if there would be too many.
    pub(crate) fn split(mut self, projection: &Projection, fields: &[Option<Column>]) -> Option<Groups<'a>> {
        let is_read =
            |name: &str| projection.metadata.as_ref().is_none_or(|all| all.iter().any(|own| own == name));
        let level = is_read(LEVEL_LABEL).then_some((&self.levels, Level::ALL.len()));
        let fields = fields.iter().flatten().map(|column| (&column.codes, column.values.len() + 1));
        for (codes, count) in fields.chain(level).filter(|(_, count)| *count > 1) {
            let combinations = Some(self.firsts.len() * count).filter(|all| *all <= COMBINATIONS_MAX)?;
            let mut table = vec![NO_GROUP; combinations];
            renumber(&mut self.numbers, &mut self.firsts, |entry, old, next| {
                let new = &mut table[old * count + usize::from(codes[entry])];
                if *new == NO_GROUP {
                    *new = next;
                }
                *new
            });
        }
        for metadata in
            self.metadata.iter_mut().filter(|metadata| !metadata.iter().any(|(name, _)| is_read(name)))
        {
            *metadata = Metadata::default();
        }
        if self.metadata.iter().any(|metadata| !metadata.0.is_empty()) {
            let mut table = HashMap::new();
            renumber(&mut self.numbers, &mut self.firsts, |entry, old, next| {
                *table.entry((old, self.metadata[entry].0)).or_insert(next)
            });
        }
        Some(self)
    }

    /// Passes each group to `visit` with the index of its run. `fields` has `None` for a field that no entry has.
    pub(crate) fn visit(self, fields: &[Option<Column>], mut visit: impl FnMut(usize, Group<'_>)) {
        let (sorted, ends) = sort(&self.numbers, self.positions, self.firsts.len());
        let (mut start, mut values) = (0, Vec::new());
        for ((run, entry), end) in self.firsts.into_iter().zip(ends) {
            values.clear();
            values.extend(fields.iter().map(|column| {
                let Column { values, codes } = column.as_ref()?;
                Some(values[usize::from(codes[entry]).checked_sub(1)?].as_str())
            }));
            let mut group = Group::default();
            group.level = Level::ALL[usize::from(self.levels[entry])];
            group.metadata = self.metadata.get(entry).copied().unwrap_or_default();
            (group.fields, group.positions) = (&values, &sorted[start..end]);
            visit(run, group);
            start = end;
        }
    }
}

/// Gives each entry of a group the number that `new` returns for the entry, its group and the next unused number.
fn renumber(
    numbers: &mut [u32],
    firsts: &mut Vec<(usize, usize)>,
    mut new: impl FnMut(usize, usize, u32) -> u32,
) {
    let old = std::mem::take(firsts);
    for (entry, number) in numbers.iter_mut().enumerate().filter(|(_, number)| **number != NO_GROUP) {
        let (group, next) = (*number as usize, firsts.len() as u32);
        *number = new(entry, group, next);
        if *number == next {
            firsts.push((old[group].0, entry));
        }
    }
}

/// The positions in the order of their groups, and where each group ends.
fn sort(numbers: &[u32], positions: Vec<(i64, u64)>, groups: usize) -> (Vec<(i64, u64)>, Vec<usize>) {
    if numbers.is_sorted() {
        return (
            positions,
            (0..groups as u32).map(|group| numbers.partition_point(|own| *own <= group)).collect(),
        );
    }
    let mut ends = vec![0; groups];
    for number in numbers {
        ends.get_mut(*number as usize).into_iter().for_each(|size| *size += 1);
    }
    let wanted = ends.iter_mut().fold(0, |start, end| start + std::mem::replace(end, start));
    let mut sorted = vec![(0, 0); wanted];
    for (number, position) in numbers.iter().zip(positions) {
        if let Some(end) = ends.get_mut(*number as usize) {
            let at = std::mem::replace(end, *end + 1);
            sorted[at] = position;
        }
    }
    (sorted, ends)
}
