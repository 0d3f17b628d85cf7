//! What the steps of a turn print. It is a file, so that a command outlives its reader and a daemon holds no pipe.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

const TAIL_BYTES: u64 = 4096;

#[derive(Clone)]
pub(super) struct Output {
    pub path: PathBuf,
}

impl Output {
    pub(super) fn writer(&self) -> io::Result<File> {
        OpenOptions::new().create(true).append(true).mode(0o600).open(&self.path)
    }

    pub(super) fn clear(&self) -> io::Result<()> {
        self.writer()?.set_len(0)
    }

    /// A failure to write it loses only the line.
    pub(super) fn note(&self, line: &str) {
        self.writer().and_then(|mut file| writeln!(file, "{line}")).ok();
    }

    pub(super) fn tail(&self) -> String {
        let mut bytes = Vec::new();
        self.read_tail(&mut bytes).ok();
        String::from_utf8_lossy(&bytes).trim_end().to_owned()
    }

    fn read_tail(&self, bytes: &mut Vec<u8>) -> io::Result<usize> {
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
        file.take(TAIL_BYTES).read_to_end(bytes)
    }

    /// Copies what follows an offset to standard output, and moves the offset.
    pub(super) fn show_from(&self, offset: &mut u64) -> io::Result<()> {
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(*offset))?;
        *offset += io::copy(&mut file, &mut io::stdout())?;
        io::stdout().flush()
    }
}
