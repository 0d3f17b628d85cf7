//! Series for infrequent collectors: each is registered when first set and retired when a round omits it.
//!
//! Convenient but slow, so per-second collectors manage their own slots.

use super::error::SampleError;
use super::keyed::Keyed;
use super::{Sink, Slot};
use quorate_common::catalog::MetricDef;
use quorate_common::model::label::Labels;

/// The series of one collector.
#[derive(Default)]
pub(super) struct Labelled {
    slots: Keyed<Slot>,
}

impl Labelled {
    /// Sets the value of the series with these labels.
    pub(crate) fn set(
        &mut self,
        def: &'static MetricDef,
        labels: &Labels,
        cell: i64,
        out: &mut Sink,
    ) -> Result<(), SampleError> {
        let key = format!("{}{labels}", def.name);
        let slot = self.slots.entry(key.as_bytes(), || Ok(out.slot(def, labels.clone())))?;
        out.set(*slot, cell);
        Ok(())
    }

    /// Ends the round, retiring the series that were not set.
    pub(crate) fn finish(&mut self, out: &mut Sink) {
        self.slots.finish(|slot| out.retire(slot));
    }
}

#[cfg(test)]
mod tests {
    use super::super::golden::{Board, show};
    use super::*;
    use quorate_common::catalog::UNAME_INFO;

    #[test]
    fn changed_label_starts_new_series() {
        let (mut info, mut board) = (Labelled::default(), Board::default());
        for name in ["a", "a", "b"] {
            let labels = Labels::new([("nodename", name)]).unwrap();
            info.set(&UNAME_INFO, &labels, 1, &mut board.sink).unwrap();
            info.finish(&mut board.sink);
            assert_eq!(show(&mut board), format!("node_uname_info{{nodename=\"{name}\"}} 1\n"));
        }
        info.finish(&mut board.sink);
        assert_eq!(show(&mut board), "");
    }
}
