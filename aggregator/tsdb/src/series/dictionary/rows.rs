//! The rows of a page, as bit-packed columns of symbols, so that a scan reads only the labels that it tests.
//!
//! ```text
//!   shape    the rows with the same label names, sorted by their symbols
//!   column   the metric or one label of a shape: least symbol + a few bits per row, and none if it is constant
//! ```
//!
//! The symbols of one label name are consecutive. A name is identified by its first symbol, and metrics have name 0.

use super::spill::{put_numbers, take_numbers};
use crate::wal::record::Reader;
use crate::wal::record::write::put_bytes;
use quorate_common::cell::varint::put;
use std::ops::Range;

/// A search with more possible combinations of values visits every row.
const COMBINATIONS_MAX: usize = 1 << 22;
const COMBINATIONS_PER_ROW_MAX: usize = 1 << 10;

/// All rows, by shape.
#[derive(Debug)]
pub(crate) struct Rows {
    names: Box<[u16]>,
    shapes: Box<[Shape]>,
    /// Padded, so that four bytes can be read at any cell.
    bits: Box<[u8]>,
}

#[derive(Debug)]
struct Shape {
    rows: Range<usize>,
    columns: Box<[Column]>,
}

#[derive(Clone, Copy, Debug)]
struct Column {
    name: u16,
    least: u16,
    /// The greatest symbol minus the least.
    spread: u16,
    width: u16,
    /// The position of its first bit.
    offset: u32,
}

/// The rows that [`Rows::each`] visits.
pub(crate) struct RowFilter {
    /// The symbols of the wanted metrics.
    pub metrics: Range<usize>,
    /// Sorted symbols of one label each. A row has one of every list.
    pub allowed: Vec<Vec<u16>>,
    /// If set, one row of a shape stands for all with the same values for these names.
    pub distinct: Option<Vec<u16>>,
}

impl Rows {
    /// Packs rows, given as their names and their symbols, and sorted that way. `names` is sorted.
    pub(crate) fn new(names: Vec<u16>, sorted: &[(&[u16], &[u16])]) -> Rows {
        let mut shapes = Vec::new();
        let mut bits = vec![0; 4];
        let mut offset = 0;
        let mut first = 0;
        for rows in sorted.chunk_by(|one, next| one.0 == next.0) {
            let column = |(at, name): (usize, &u16)| {
                let symbols = rows.iter().map(|(_, symbols)| symbols[at]);
                let least = symbols.clone().min().unwrap_or(0);
                let spread = symbols.clone().max().unwrap_or(0) - least;
                let width = (u16::BITS - spread.leading_zeros()) as u16;
                let column = Column { name: *name, least, spread, width, offset: offset as u32 };
                bits.resize((offset + rows.len() * usize::from(width)) / 8 + 4, 0);

                if width > 0 {
                    for symbol in symbols {
                        let cell = (u32::from(symbol - least) << (offset % 8)).to_le_bytes();
                        for (byte, part) in bits[offset / 8..].iter_mut().zip(cell) {
                            *byte |= part;
                        }
                        offset += usize::from(width);
                    }
                }
                column
            };

            let columns = rows[0].0.iter().enumerate().map(column).collect();
            shapes.push(Shape { rows: first..first + rows.len(), columns });
            first += rows.len();
        }

        Rows { names: names.into(), shapes: shapes.into(), bits: bits.as_slice().into() }
    }

    pub(super) fn bytes(&self) -> usize {
        let shapes = self.shapes.iter().map(|shape| size_of::<Shape>() + size_of_val(&*shape.columns));
        self.bits.len() + shapes.sum::<usize>()
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        put_numbers(out, self.names.iter().copied());
        put_bytes(out, &self.bits);
        put(out, self.shapes.len() as u64);

        for Shape { rows, columns } in &self.shapes {
            for number in [rows.start, rows.end, columns.len()] {
                put(out, number as u64);
            }
            for column in columns {
                for number in [column.name, column.least, column.spread, column.width] {
                    put(out, u64::from(number));
                }
                put(out, u64::from(column.offset));
            }
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Option<Rows> {
        let names = take_numbers(reader)?;
        let bits = reader.bytes().ok()?.into();
        let mut next = || reader.number().ok();
        let mut shapes = Vec::new();
        for _ in 0..next()? {
            let rows = next()? as usize..next()? as usize;
            let mut columns = Vec::new();
            for _ in 0..next()? {
                let [name, least, spread, width] = [next()?, next()?, next()?, next()?].map(|it| it as u16);
                columns.push(Column { name, least, spread, width, offset: next()? as u32 });
            }
            shapes.push(Shape { rows, columns: columns.into() });
        }

        Some(Rows { names, shapes: shapes.into(), bits })
    }

    /// The symbols of a row, the metric first.
    pub(crate) fn get(&self, row: usize) -> Option<impl ExactSizeIterator<Item = u16>> {
        let shape = self.shapes.get(self.shapes.partition_point(|shape| shape.rows.end <= row))?;
        Some(self.symbols(shape, row - shape.rows.start))
    }

    /// The row with these symbols.
    pub(crate) fn find(&self, symbols: &[u16]) -> Option<usize> {
        let names: Vec<u16> = symbols.iter().map(|symbol| name_of(&self.names, *symbol)).collect();
        let by_names = |shape: &Shape| shape.columns.iter().map(|column| &column.name).cmp(&names);
        let shape = &self.shapes[self.shapes.binary_search_by(by_names).ok()?];
        let compare = |at: usize| self.symbols(shape, at).cmp(symbols.iter().copied());
        let at = partition_point(shape.rows.len(), |at| compare(at).is_lt());
        (at < shape.rows.len() && compare(at).is_eq()).then_some(shape.rows.start + at)
    }

    /// Visits the rows that pass the filter and `is_wanted`, until `visit` returns false. Returns whether it got to the
    /// end.
    pub(crate) fn each(
        &self,
        filter: &RowFilter,
        mut is_wanted: impl FnMut(usize) -> bool,
        mut visit: impl FnMut(usize) -> bool,
    ) -> bool {
        let mut visited = Vec::<u64>::new();
        for shape in &self.shapes {
            let bound = |metric: usize| {
                partition_point(shape.rows.len(), |at| {
                    usize::from(self.symbol(shape.columns[0], at)) < metric
                })
            };
            let mut rows = bound(filter.metrics.start)..bound(filter.metrics.end);
            let Some(tests) = self.tests(shape, filter) else { continue };
            if rows.is_empty() {
                continue;
            }

            let (keys, mut left) = shape.keys(filter).map_or((None, 0), |(keys, count)| (Some(keys), count));
            visited.clear();
            visited.resize(left.div_ceil(64), 0);

            while let Some(at) = self.next_allowed(&mut rows, &tests) {
                let digit =
                    |key: usize, column: &Column| key * column.values() + usize::from(self.cell(*column, at));
                let key = keys.as_ref().map(|keys| keys.iter().fold(0, digit));
                if key.is_some_and(|key| visited[key / 64] >> (key % 64) & 1 == 1)
                    || !is_wanted(shape.rows.start + at)
                {
                    continue;
                }

                if !visit(shape.rows.start + at) {
                    return false;
                }

                let Some(key) = key else { continue };
                visited[key / 64] |= 1 << (key % 64);
                left -= 1;

                if left == 0 {
                    break;
                }
            }
        }
        true
    }

    /// Advances to the next row that passes all tests.
    #[inline]
    fn next_allowed(&self, rows: &mut Range<usize>, tests: &[(Column, &[u16])]) -> Option<usize> {
        let Some(&(first, allowed)) = tests.first() else { return rows.next() };
        // The bounds of one list reject most rows in a tight loop.
        let least = *allowed.first()?;
        let spread = allowed.last()? - allowed.first()?;
        let passes = |(column, allowed): &(Column, &[u16]), at| {
            allowed.binary_search(&self.symbol(*column, at)).is_ok()
        };
        rows.find(|at| {
            self.symbol(first, *at).wrapping_sub(least) <= spread
                && tests.iter().all(|test| passes(test, *at))
        })
    }

    /// The column of each list of allowed symbols; `None` if no row of the shape can pass.
    fn tests<'a>(&self, shape: &Shape, filter: &'a RowFilter) -> Option<Vec<(Column, &'a [u16])>> {
        let test = |allowed: &'a Vec<u16>| {
            let name = name_of(&self.names, *allowed.first()?);
            Some((*shape.columns.iter().find(|column| column.name == name)?, allowed.as_slice()))
        };
        filter.allowed.iter().map(test).collect()
    }

    fn symbols(&self, shape: &Shape, at: usize) -> impl ExactSizeIterator<Item = u16> {
        shape.columns.iter().map(move |column| self.symbol(*column, at))
    }

    fn symbol(&self, column: Column, at: usize) -> u16 {
        column.least + self.cell(column, at)
    }

    fn cell(&self, column: Column, at: usize) -> u16 {
        let bit = column.offset as usize + at * usize::from(column.width);
        let word =
            self.bits.get(bit / 8..).and_then(<[u8]>::first_chunk).map_or(0, |it| u32::from_le_bytes(*it));
        (word >> (bit % 8) & ((1 << column.width) - 1)) as u16
    }
}

impl Shape {
    /// The columns that tell rows apart and their possible combinations; `None` if every row is to be visited.
    fn keys(&self, filter: &RowFilter) -> Option<(Vec<Column>, usize)> {
        let names = filter.distinct.as_ref()?;
        let is_key = |column: &&Column| column.spread > 0 && names.contains(&column.name);
        let keys: Vec<Column> = self.columns.iter().filter(is_key).copied().collect();
        let count = keys.iter().try_fold(1_usize, |count, column| count.checked_mul(column.values()))?;
        (count <= COMBINATIONS_MAX.min(self.rows.len() * COMBINATIONS_PER_ROW_MAX)).then_some((keys, count))
    }
}

impl Column {
    fn values(self) -> usize {
        usize::from(self.spread) + 1
    }
}

/// The name of a symbol, given all names.
pub(crate) fn name_of(names: &[u16], symbol: u16) -> u16 {
    names[..names.partition_point(|name| *name <= symbol)].last().copied().unwrap_or(0)
}

/// The first position below `count` that is not `is_before`, or else `count`.
fn partition_point(count: usize, is_before: impl Fn(usize) -> bool) -> usize {
    let mut low = 0;
    let mut high = count;
    while low < high {
        let middle = low.midpoint(high);
        (low, high) = if is_before(middle) { (middle + 1, high) } else { (low, middle) };
    }
    low
}
