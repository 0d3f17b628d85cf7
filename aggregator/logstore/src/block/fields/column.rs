//! One field of all entries of a chunk.
//!
//! ```text
//!   parser │ name │ compressed: the distinct values │ compressed: a code of 1, 2, 4 or 8 bits for each entry
//! ```

use crate::encoding::{put, put_bytes, put_compressed, take, take_bytes, take_compressed, take_text};
use quorate_logs::Parser;
use std::io;
use zstd::bulk::{Compressor, Decompressor};

pub(crate) struct Column {
    pub values: Vec<String>,
    /// For each entry, the number of its value, from 1; 0 if it has none.
    pub codes: Vec<u8>,
}

/// Several codes in a byte let the entropy coder spend less than a bit on each.
fn code_bits(values: usize) -> usize {
    (usize::BITS - values.leading_zeros()).next_power_of_two() as usize
}

impl Column {
    pub(super) fn encode(
        &self,
        parser: Parser,
        name: &str,
        compressor: &mut Compressor<'_>,
    ) -> io::Result<Vec<u8>> {
        let (mut out, mut values, bits) = (Vec::new(), Vec::new(), code_bits(self.values.len()));
        put(&mut out, parser as u64);
        put_bytes(&mut out, name.as_bytes());
        put(&mut values, self.values.len() as u64);
        self.values.iter().for_each(|value| put_bytes(&mut values, value.as_bytes()));
        let pack = |codes: &[u8]| {
            codes.iter().zip((0..).step_by(bits)).fold(0, |byte, (code, at)| byte | code << at)
        };
        let packed: Vec<u8> = self.codes.chunks(8 / bits).map(pack).collect();
        put_compressed(&mut out, &values, compressor)?;
        put_compressed(&mut out, &packed, compressor)?;
        Ok(out)
    }

    /// Finds a column in the encoded columns of a chunk with this many entries. `None` if it is missing or malformed.
    pub(super) fn find(
        mut rest: &[u8],
        parser: Parser,
        name: &str,
        entries: usize,
        decompressor: &mut Decompressor<'_>,
    ) -> Option<Column> {
        let rest = &mut rest;
        while (take(rest)?, take_text(rest)?) != (parser as u64, name) {
            (0..2).try_for_each(|_| take::<u64>(rest).and(take_bytes(rest)).map(drop))?;
        }
        let (values, packed) = (take_compressed(rest, decompressor)?, take_compressed(rest, decompressor)?);
        let rest = &mut values.as_slice();
        let values: Vec<String> =
            (0..take::<u8>(rest)?).map(|_| take_text(rest).map(str::to_owned)).collect::<Option<_>>()?;
        let bits = code_bits(values.len());
        if entries.div_ceil(8 / bits) != packed.len() {
            return None;
        }
        let mut codes = vec![0; packed.len() * 8 / bits];
        for (place, shift) in (0..8).step_by(bits).enumerate() {
            let codes = codes.chunks_exact_mut(8 / bits).zip(&packed);
            codes.for_each(|(codes, byte)| codes[place] = byte >> shift & (u8::MAX >> (8 - bits)));
        }
        codes.truncate(entries);
        (usize::from(codes.iter().copied().fold(0, u8::max)) <= values.len())
            .then_some(Column { values, codes })
    }
}
