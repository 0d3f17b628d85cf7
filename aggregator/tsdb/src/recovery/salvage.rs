//! Reads as much of a file as the disk allows. Unreadable ranges become zeros, which record checksums then detect.

use crate::block::store::FILE_BYTES_MAX;
use quorate_common::disk::{Disk, Opened};
use std::io;
use std::path::Path;

/// Read size after reading the whole file has failed.
const PART_BYTES: u64 = 64 << 10;
/// Each failed read can take seconds, so give up after this many.
const FAILURES_MAX: u32 = 16;

/// What could be read of a file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Salvaged {
    /// Everything up to the last part that could be read, with zeros for those that could not.
    pub content: Vec<u8>,
    /// Bytes missing after `content`; at least one if the file's length is unknown.
    pub missing: u64,
    /// All of it could be read.
    pub is_whole: bool,
}

/// Reads a file, logging an error and salvaging what it can if the read fails.
pub(crate) fn salvage(disk: &dyn Disk, path: &Path) -> Salvaged {
    let error = match disk.read(path, FILE_BYTES_MAX) {
        Ok(content) => return Salvaged { content, missing: 0, is_whole: true },
        Err(error) => error,
    };
    let file = path.display();
    tracing::error!(class = "failure", %file, %error, "failed to read history file; salvaging it");

    let is_ours = error.kind() != io::ErrorKind::FileTooLarge;
    let opened = if is_ours { disk.open(path) } else { Err(error) };
    let read = opened.and_then(|opened| in_parts(&*opened));
    read.unwrap_or_else(|_| {
        let missing = disk.length(path).unwrap_or_default().max(1);
        Salvaged { missing, ..Salvaged::default() }
    })
}

fn in_parts(opened: &dyn Opened) -> io::Result<Salvaged> {
    let bytes = opened.bytes()?;
    let mut content = Vec::new();
    let mut at = 0;
    let mut failures = 0;
    while at < bytes && failures < FAILURES_MAX {
        let length = PART_BYTES.min(bytes - at);
        match opened.read_part(at, length as usize) {
            Ok(part) => {
                content.resize(at as usize, 0);
                content.extend_from_slice(&part);
            }
            Err(_) => failures += 1,
        }
        at += length;
    }

    let missing = bytes - content.len() as u64;
    Ok(Salvaged { content, missing, is_whole: failures == 0 })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::disk::{Fault, MemoryDisk, Operation};

    /// A file of the given length filled with 7s, in which the listed parts are unreadable.
    struct Patchy(u64, Vec<u64>);

    impl Opened for Patchy {
        fn bytes(&self) -> io::Result<u64> {
            Ok(self.0)
        }

        fn read_part(&self, at: u64, bytes: usize) -> io::Result<Vec<u8>> {
            if self.1.contains(&(at / PART_BYTES)) {
                Err(io::ErrorKind::Other.into())
            } else {
                Ok(vec![7; bytes])
            }
        }
    }

    #[test]
    fn skips_only_unreadable_parts() {
        let bytes = 3 * PART_BYTES + 5;
        for (gone, length, zeros, missing) in [
            (vec![], bytes, 0, 0),
            (vec![1], bytes, PART_BYTES, 0),
            (vec![0, 3], 3 * PART_BYTES, PART_BYTES, 5),
            (vec![0, 1, 2, 3], 0, 0, bytes),
        ] {
            let is_whole = gone.is_empty();
            let read = in_parts(&Patchy(bytes, gone)).unwrap();
            let found = read.content.iter().filter(|byte| **byte == 0).count() as u64;
            assert_eq!((read.content.len() as u64, found), (length, zeros));
            assert_eq!((read.missing, read.is_whole), (missing, is_whole));
        }
        let long = in_parts(&Patchy(100 * PART_BYTES, (0..50).collect())).unwrap();
        assert_eq!((long.content.len(), long.missing), (0, 100 * PART_BYTES), "it is given up");
    }

    #[test]
    fn recovers_from_transient_read_error() {
        let (disk, path) = (MemoryDisk::default(), Path::new("d/a"));
        disk.write_atomic(path, b"whole").unwrap();
        disk.fail(Fault { operation: Operation::Read, after: 0, error: io::ErrorKind::Other });
        assert_eq!(salvage(&disk, path), Salvaged { content: b"whole".to_vec(), missing: 0, is_whole: true });
        let none = Salvaged { missing: 1, ..Salvaged::default() };
        assert_eq!(salvage(&disk, Path::new("d/b")), none, "the length is unknown");
    }
}
