//! Keeps a command's output in memory.

use super::Output;
use crate::cli::Format;
use std::io::{self, Write};
use std::sync::{Arc, Mutex, PoisonError};

/// A stream that can be read back.
#[derive(Clone, Default)]
pub(crate) struct Captured(Arc<Mutex<Vec<u8>>>);

impl Captured {
    /// What was written so far.
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().unwrap_or_else(PoisonError::into_inner)).into_owned()
    }
}

impl Write for Captured {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns an output and its captured result and message streams.
pub(crate) fn captured(format: Format) -> (Output, Captured, Captured) {
    let results = Captured::default();
    let messages = Captured::default();
    (Output::to(Box::new(results.clone()), Box::new(messages.clone()), format), results, messages)
}
