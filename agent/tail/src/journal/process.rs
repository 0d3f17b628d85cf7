//! The `journalctl` child. It blocks when its output is not read, so the journal itself is the buffer.

use super::entry::FIELDS;
use crate::problems::Problem;
use std::ffi::OsString;
use std::io::{self, ErrorKind, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const READ_BYTES: u64 = 256 << 10;
/// A longer entry is skipped.
const ENTRY_BYTES_MAX: usize = 4 << 20;
/// After this much output at once, the child is working through a backlog and is worth a short wait.
const BACKLOG_BYTES: usize = 16 << 10;
const BACKLOG_WAIT: Duration = Duration::from_millis(10);

/// A running child, which is killed when this is dropped. If the agent dies, the child exits as its output closes.
pub(super) struct Journalctl {
    child: Child,
    output: UnixStream,
    errors: UnixStream,
    /// Output that was not passed on yet.
    buffer: Vec<u8>,
    has_backlog: bool,
    is_skipping: bool,
    last_error: String,
}

impl Journalctl {
    /// Starts the child. `from` is the option that selects the first entry.
    pub(crate) fn start(selection: &[OsString], from: &str) -> Result<Journalctl, Problem> {
        let start = || {
            let (output, stdout) = UnixStream::pair()?;
            let (errors, stderr) = UnixStream::pair()?;
            output.set_read_timeout(Some(BACKLOG_WAIT))?;
            errors.set_nonblocking(true)?;

            let mut command = Command::new("journalctl");
            command.args(["--follow", "--no-tail", "--all", "--quiet", "--no-pager", "--output=json", from]);
            command
                .arg(format!("--output-fields={FIELDS}"))
                .env("SYSTEMD_COLORS", "0")
                .env_remove("NOTIFY_SOCKET");

            // Without `--merge`, `--follow` skips earlier boots.
            command.arg("--merge").args(selection);
            command.stdin(Stdio::null()).stdout(OwnedFd::from(stdout)).stderr(OwnedFd::from(stderr));

            let buffer = Vec::new();
            let last_error = String::new();
            let child = command.spawn()?;
            Ok(Journalctl {
                child,
                output,
                errors,
                buffer,
                has_backlog: false,
                is_skipping: false,
                last_error,
            })
        };
        start().map_err(|error: io::Error| Problem::no_journalctl(&error))
    }

    /// Passes the lines that have arrived to `emit` until it returns `false`; `None` stands for one that is too long.
    /// Returns whether more may be waiting.
    pub(crate) fn read(&mut self, mut emit: impl FnMut(Option<&[u8]>) -> bool) -> Result<bool, Problem> {
        let has_ended = memchr::memchr(b'\n', &self.buffer).is_none() && self.fill();
        let mut errors = Vec::new();
        (&self.errors).take(READ_BYTES).read_to_end(&mut errors).ok();

        if let Some(line) = String::from_utf8_lossy(&errors).trim().lines().last() {
            self.last_error = line.chars().take(200).collect();
        }

        let mut used = 0;
        let mut has_room = true;
        while has_room && let Some(length) = memchr::memchr(b'\n', &self.buffer[used..]) {
            let was_skipping = std::mem::take(&mut self.is_skipping);
            let line = if was_skipping { None } else { Some(&self.buffer[used..used + length]) };
            has_room = emit(line);
            used += length + 1;
        }

        self.buffer.drain(..used);
        if has_room && self.buffer.len() > ENTRY_BYTES_MAX {
            self.buffer = Vec::new();
            self.is_skipping = true;
        }

        if has_ended {
            let text =
                format!("`journalctl` exited: {}", self.last_error).trim_end_matches([':', ' ']).to_owned();
            return Err(Problem { text, advice: "run `journalctl --follow` as the agent's user".to_owned() });
        }

        Ok(!has_room || self.has_backlog)
    }

    /// Reads some output, and returns whether it has ended.
    fn fill(&mut self) -> bool {
        let before = self.buffer.len();
        let blocking = self.output.set_nonblocking(!self.has_backlog);
        let read = blocking.and_then(|()| (&self.output).take(READ_BYTES).read_to_end(&mut self.buffer));
        self.has_backlog = self.buffer.len() - before >= BACKLOG_BYTES;
        read.map_or_else(|error| error.kind() != ErrorKind::WouldBlock, |bytes| (bytes as u64) < READ_BYTES)
    }
}

impl Drop for Journalctl {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}
