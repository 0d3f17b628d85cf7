//! A bounded queue between the threads that log and the one that writes, so that a hung reader stops only the log.
//!
//! While the output keeps up, a caller waits for its line, so that a kill loses none. Those waits take at most a tenth
//! of the time. After one has timed out, there are none until the output moves again.

use super::line::{self, Fields, Style};
use crate::clock::{Clock, SystemClock, monotonic_us};
use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Further lines are dropped. The writer holds as much again.
const BYTES_MAX: usize = 512 << 10;
const WAIT_MAX: Duration = Duration::from_millis(100);
/// Each wait uses up this multiple of its duration, from a credit that grows with time.
const WAIT_COST: u64 = 10;
const CREDIT_US_MAX: u64 = 3_000_000;

#[derive(Default)]
pub(super) struct Queue {
    state: Mutex<State>,
    filled: Condvar,
    drained: Condvar,
}

#[derive(Default)]
struct State {
    lines: Vec<Vec<u8>>,
    bytes: usize,
    /// Lines dropped after those in `lines`.
    dropped: u64,
    /// Lines queued since the start, and those of them that the writer has finished.
    queued: u64,
    finished: u64,
    is_stalled: bool,
    /// The monotonic time up to which the credit is spent.
    spent_us: u64,
}

impl Queue {
    /// Starts the writer, which runs until the process ends.
    pub(super) fn start(style: Style, output: impl Write + Send + 'static) -> io::Result<Arc<Queue>> {
        let queue = Arc::new(Queue::default());
        let shared = queue.clone();
        std::thread::Builder::new().name("stderr".to_owned()).spawn(move || shared.run(style, output))?;
        Ok(queue)
    }

    pub(super) fn push(&self, line: &[u8]) {
        let mut state = self.lock();
        if state.bytes >= BYTES_MAX {
            state.dropped += 1;
            return;
        }

        state.lines.push(line.to_vec());
        state.bytes += line.len();
        state.queued += 1;
        self.filled.notify_one();

        let began_us = monotonic_us();
        if !state.is_stalled && state.spent_us <= began_us {
            let mut state = self.wait(state, WAIT_MAX);
            // The process may have been paused meanwhile.
            let cost_us = (monotonic_us().saturating_sub(began_us) * WAIT_COST).min(CREDIT_US_MAX / 2);
            state.spent_us = state.spent_us.max(began_us.saturating_sub(CREDIT_US_MAX)) + cost_us;
        }
    }

    /// Waits until the lines queued so far are written, for at most `limit`.
    pub(super) fn flush(&self, limit: Duration) {
        drop(self.wait(self.lock(), limit));
    }

    fn wait<'a>(&self, state: MutexGuard<'a, State>, limit: Duration) -> MutexGuard<'a, State> {
        let last = state.queued;
        let waited = self.drained.wait_timeout_while(state, limit, |state| state.finished < last);
        let (mut state, result) = waited.unwrap_or_else(PoisonError::into_inner);
        state.is_stalled |= result.timed_out();
        state
    }

    fn run(&self, style: Style, mut output: impl Write) {
        let mut lost = 0_u64;
        loop {
            let state = self.filled.wait_while(self.lock(), |state| state.lines.is_empty());
            let mut state = state.unwrap_or_else(PoisonError::into_inner);
            let lines = std::mem::take(&mut state.lines);
            let last = state.queued;
            lost += std::mem::take(&mut state.dropped);
            state.bytes = 0;
            drop(state);

            for line in lines {
                lost += u64::from(output.write_all(&line).is_err());
            }

            if lost > 0 && output.write_all(notice(style, lost).as_bytes()).is_ok() {
                lost = 0;
            }

            let mut state = self.lock();
            state.finished = last;
            state.is_stalled = false;
            self.drained.notify_all();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn notice(style: Style, lost: u64) -> String {
    let fields =
        Fields::of("dropped log lines that standard error did not accept", vec![("lines", lost.into())]);
    line::write(style, SystemClock.now().wall, tracing::Level::ERROR, &fields)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};

    #[test]
    fn a_full_pipe_blocks_nobody_and_each_line_is_written_or_counted() {
        let (reader, writer) = io::pipe().unwrap();
        let queue = Queue::start(Style::Json, writer).unwrap();
        let line = format!("\"{}\"\n", "x".repeat(1000));
        for _ in 0..5000 {
            queue.push(line.as_bytes());
        }
        queue.flush(Duration::from_millis(10));
        let (mut lines, mut written, mut dropped) = (BufReader::new(reader).lines(), 0_u64, 0_u64);
        while written + dropped < 5000 {
            let line: serde_json::Value = serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap();
            match line["lines"].as_u64() {
                Some(count) => dropped += count,
                None => written += 1,
            }
        }
        assert_eq!(written + dropped, 5000);
        assert!(written > 500 && dropped > 2000, "{written} written, {dropped} dropped");
    }
}
