//! Encodes a buffer of unframed samples as chunks.

use super::UnframedBuffer;
use crate::SeriesId;
use crate::block::chunk::{Chunk, TICK_NS};
use crate::block::chunk_writer::ChunkWriter;
use quorate_common::block::BlockError;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, SeriesClass};

impl UnframedBuffer {
    /// The number of a series' samples, if it has any.
    pub(crate) fn len_of(&self, id: SeriesId) -> Option<usize> {
        self.series.encoded(id).map(|(count, _)| count)
    }

    /// Encodes the samples as chunks.
    ///
    /// # Errors
    /// Encoding failed.
    pub(crate) fn chunks(&self, node: NodeId) -> Result<Vec<(SeriesClass, Chunk)>, BlockError> {
        let mut writer = ChunkWriter::new(node);
        let mut times = Vec::new();
        let mut values = Vec::new();
        let mut cells = Vec::new();
        for (id, buffer) in self.series.iter() {
            buffer.append_to(self.span.start().0.div_euclid(TICK_NS), &mut times, &mut values);
            cells.extend(values.drain(..).map(|value| CellForm::Float.cell(value)));
            writer.push((id, CellForm::Float), &times, &cells)?;
            times.clear();
            cells.clear();
        }
        Ok(writer.finish()?.into_iter().map(|chunk| (self.class, chunk)).collect())
    }
}
