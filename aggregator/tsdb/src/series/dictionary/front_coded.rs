//! An immutable sorted list of byte strings. Each omits the prefix that it shares with its predecessor, except at the
//! start of a group, where a search can begin.

use super::spill::{put_numbers, take_numbers};
use crate::wal::record::Reader;
use crate::wal::record::write::put_bytes;
use quorate_common::cell::varint::put;

const GROUP: usize = 16;

/// The list.
#[derive(Debug)]
pub(crate) struct FrontCoded {
    bytes: Box<[u8]>,
    /// The offset of each group.
    groups: Box<[u32]>,
}

/// Reads strings, fastest in ascending order.
pub(crate) struct Cursor<'a> {
    list: &'a FrontCoded,
    rest: Reader<'a>,
    /// The position of the string at `rest`.
    next: usize,
    current: Vec<u8>,
}

impl FrontCoded {
    /// Encodes sorted strings of less than 4 GiB in total.
    pub(crate) fn new<'a>(sorted: impl Iterator<Item = &'a [u8]>) -> FrontCoded {
        let mut bytes = Vec::new();
        let mut groups = Vec::new();
        let mut before = [].as_slice();
        for (at, string) in sorted.enumerate() {
            if at.is_multiple_of(GROUP) {
                groups.push(bytes.len() as u32);
                before = &[];
            }
            let shared = before.iter().zip(string).take_while(|(left, right)| left == right).count();
            put(&mut bytes, shared as u64);
            put_bytes(&mut bytes, string.get(shared..).unwrap_or_default());
            before = string;
        }

        FrontCoded { bytes: bytes.as_slice().into(), groups: groups.into() }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.len() + size_of_val(&*self.groups)
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        put_bytes(out, &self.bytes);
        put_numbers(out, self.groups.iter().copied());
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Option<FrontCoded> {
        Some(FrontCoded { bytes: reader.bytes().ok()?.into(), groups: take_numbers(reader)? })
    }

    /// A cursor at the start.
    pub(crate) fn cursor(&self) -> Cursor<'_> {
        Cursor { list: self, rest: Reader(&self.bytes), next: 0, current: Vec::new() }
    }

    fn reader_at(&self, offset: u32) -> Reader<'_> {
        Reader(self.bytes.get(offset as usize..).unwrap_or_default())
    }
}

impl Cursor<'_> {
    /// The string at a position.
    pub(crate) fn get(&mut self, at: usize) -> Option<&[u8]> {
        let start = at / GROUP * GROUP;
        if !(start..=at + 1).contains(&self.next) {
            self.rest = self.list.reader_at(*self.list.groups.get(at / GROUP)?);
            self.next = start;
        }
        while self.next <= at {
            self.current.truncate(self.rest.number().ok()? as usize);
            self.current.extend_from_slice(self.rest.bytes().ok()?);
            self.next += 1;
        }
        Some(&self.current)
    }

    /// The position of a string, or else the position at which it would be.
    pub(crate) fn search(&mut self, key: &[u8]) -> Result<usize, usize> {
        let is_before = |offset: &u32| {
            let mut first = self.list.reader_at(*offset);
            first.number().is_ok() && first.bytes().is_ok_and(|first| first <= key)
        };
        let mut at = self.list.groups.partition_point(is_before).saturating_sub(1) * GROUP;
        loop {
            match self.get(at).map(|string| string.cmp(key)) {
                Some(std::cmp::Ordering::Less) => at += 1,
                Some(std::cmp::Ordering::Equal) => return Ok(at),
                _ => return Err(at),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::rng::{Rng, SeededRng};

    #[test]
    fn behaves_like_a_sorted_vector() {
        let mut rng = SeededRng::new(1);
        let string = |rng: &mut SeededRng| (0..rng.below(6)).map(|_| rng.below(4) as u8).collect::<Vec<_>>();
        for count in [0, 1, 15, 16, 17, 32, 200] {
            let mut all = std::collections::BTreeSet::new();
            while all.len() < count {
                all.insert(string(&mut rng));
            }
            let all: Vec<Vec<u8>> = all.into_iter().collect();
            let list = FrontCoded::new(all.iter().map(Vec::as_slice));
            let mut cursor = list.cursor();
            for _ in 0..300 {
                let (key, at) = (string(&mut rng), rng.below(count as u64 + 20) as usize);
                assert_eq!(cursor.search(&key), all.binary_search(&key));
                assert_eq!(cursor.get(at), all.get(at).map(Vec::as_slice));
            }
        }
    }
}
