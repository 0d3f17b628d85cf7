//! Fuzz targets: every parser of external input, as a function of bytes.
//!
//! A target panics if an invariant is broken. It returns a number that identifies the outcome.

mod access;
mod application;
mod dbus;
mod disk;
mod kernel;
mod local;
mod log_collection;
mod logs;
mod probe;
mod rejoin;
mod scrape;
mod template;
mod wire;

use std::hash::{DefaultHasher, Hash, Hasher};
use tempfile::TempDir;

/// One decoder to fuzz.
pub struct Target {
    pub name: &'static str,
    pub run: fn(&[u8]) -> u64,
    /// Valid inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// A dictionary of the format's tokens.
    pub words: &'static [&'static [u8]],
}

/// All targets.
pub fn all() -> Vec<Target> {
    let near = [access::targets(), rejoin::targets(), local::targets(), disk::targets(), kernel::targets()];
    [wire::targets(), probe::targets(), dbus::targets(), scrape::targets(), application::targets()]
        .into_iter()
        .chain(near)
        .chain([logs::targets(), log_collection::targets(), template::targets()])
        .flatten()
        .collect()
}

/// Hashes an outcome. Only letters count, so messages that differ in a number are the same outcome.
fn way(text: &str) -> u64 {
    let mut hash = DefaultHasher::new();
    let mut quoted = false;
    for byte in text.bytes().take(400) {
        quoted ^= byte == b'`' || byte == b'"';
        if !quoted && byte.is_ascii_alphabetic() {
            byte.hash(&mut hash);
        }
    }
    hash.finish()
}

/// The outcome of a result; successes are told apart by size.
fn ended<T, E: std::fmt::Display>(result: &Result<T, E>, size: impl FnOnce(&T) -> usize) -> u64 {
    match result {
        Ok(value) => u64::from(size(value).checked_ilog2().unwrap_or(0)),
        Err(error) => way(&error.to_string()),
    }
}

/// Combines the outcomes of consecutive steps.
fn then(ways: u64, way: u64) -> u64 {
    (ways ^ way).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(17).wrapping_add(1)
}

/// A directory in memory if possible, because thousands of small files are written per second.
fn directory() -> TempDir {
    tempfile::tempdir_in("/dev/shm").unwrap_or_else(|_| tempfile::tempdir().unwrap())
}

/// Texts as inputs.
fn texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

/// Splits an input into pieces, each with a two-byte length prefix. The last may be truncated.
struct Pieces<'a>(&'a [u8]);

impl<'a> Iterator for Pieces<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let (length, rest) = self.0.split_first_chunk::<2>()?;
        let (piece, rest) = rest.split_at(rest.len().min(u16::from_le_bytes(*length).into()));
        self.0 = rest;
        Some(piece)
    }
}

/// The inverse of [`Pieces`].
fn pieces<P: AsRef<[u8]>>(pieces: impl IntoIterator<Item = P>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for piece in pieces {
        let piece = piece.as_ref();
        bytes.extend(u16::try_from(piece.len()).unwrap().to_le_bytes());
        bytes.extend(piece);
    }
    bytes
}
