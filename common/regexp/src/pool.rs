//! The compiled expressions of stored settings. Each exists once, for as long as a setting holds it.

use crate::program::{Program, Size, Source};
use std::any::Any;
use std::collections::HashMap;
use std::sync::Arc;

/// Compiled expressions, and the memory that they and their uses take.
#[derive(Default)]
pub(crate) struct Pool {
    entries: HashMap<Arc<Source>, Entry>,
    pub bytes: usize,
}

struct Entry {
    program: Box<dyn Any + Send>,
    size: Size,
    holders: usize,
}

impl Pool {
    pub(crate) fn get<P: Program>(&self, source: &Source) -> Option<(P, Size)> {
        let entry = self.entries.get(source)?;
        Some((entry.program.downcast_ref::<P>()?.clone(), entry.size))
    }

    /// Adds a holder of an expression.
    pub(crate) fn hold<P: Program>(&mut self, source: Arc<Source>, program: &P, size: Size) {
        let entry = self.entries.entry(source).or_insert_with(|| {
            self.bytes += size.program_bytes;
            Entry { program: Box::new(program.clone()), size, holders: 0 }
        });
        entry.holders += 1;
    }

    /// Removes a holder, and the expression with its last one.
    pub(crate) fn release(&mut self, source: &Source) {
        let Some(entry) = self.entries.get_mut(source) else { return };
        entry.holders -= 1;
        if entry.holders == 0 {
            self.bytes -= entry.size.program_bytes;
            self.entries.remove(source);
        }
    }
}
