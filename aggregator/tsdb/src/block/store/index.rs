//! Loads a block's index, or rebuilds it from the chunks.

use super::{BlockStore, FILE_BYTES_MAX};
use crate::block::chunk_index::{Cover, Entry, read_index, read_index_into};
use crate::block::chunk_table::{ChunkTable, TableBuilder};
use crate::block::meta::BlockMeta;
use crate::block::scan::{Scan, scan};
use crate::wal::record::RecordError;
use quorate_common::journal::{self, Piece, parse_name};
use std::io;
use std::sync::Arc;

impl BlockStore {
    /// A block's index, through the cache. Each use of a partial index counts as a skipped read.
    ///
    /// # Errors
    /// Disk I/O failed.
    pub(crate) fn table(&self, volume: &BlockMeta) -> io::Result<Arc<ChunkTable>> {
        let entries = self.cache.get(volume).map_or_else(|| self.cache_index(volume), Ok)?;
        if entries.is_partial {
            self.report_unread(volume, &io::ErrorKind::InvalidData.into());
        }
        Ok(entries)
    }

    fn cache_index(&self, volume: &BlockMeta) -> io::Result<Arc<ChunkTable>> {
        let entries = self.load_table(volume).inspect_err(|error| self.report_unread(volume, error))?;
        let entries = Arc::new(entries);
        self.cache.put(volume, entries.clone());
        // For the next reader, which may want another node and be unable to block.
        self.keep_open(volume);
        Ok(entries)
    }

    fn load_table(&self, volume: &BlockMeta) -> io::Result<ChunkTable> {
        let mut builder = TableBuilder::default();
        if self.parse_index(volume, |payload| read_index_into(payload, &mut builder))?.is_some() {
            return Ok(builder.finish());
        }

        let found = self.scan_block(volume)?;
        let mut table = ChunkTable::new(&found.entries);
        table.is_partial = found.damaged > 0;
        Ok(table)
    }

    /// Reads a block's cover and entries from its index, or by scanning the block if the index is missing or corrupt.
    ///
    /// # Errors
    /// Disk I/O failed.
    pub fn index(&self, volume: &BlockMeta) -> io::Result<(Cover, Vec<Entry>)> {
        self.load_index(volume).map(|found| (found.cover.unwrap_or_default(), found.entries))
    }

    /// Like `index`, with the bytes that a scan could not read.
    pub(crate) fn load_index(&self, volume: &BlockMeta) -> io::Result<Scan> {
        match self.parse_index(volume, read_index)? {
            Some((cover, entries)) => Ok(Scan { cover: Some(cover), entries, damaged: 0 }),
            None => self.scan_block(volume),
        }
    }

    /// `None` if the index file is missing or corrupt.
    fn parse_index<T>(
        &self,
        volume: &BlockMeta,
        parse: impl FnOnce(&[u8]) -> Result<T, RecordError>,
    ) -> io::Result<Option<T>> {
        let Some(path) = &volume.index else { return Ok(None) };
        let content = self.disk.read(path, FILE_BYTES_MAX)?;
        let salt = path.file_name().and_then(parse_name).map_or(0, |(_, salt)| salt);
        let parts = journal::pieces(&content, salt).map_while(|piece| match piece {
            Piece::Record { payload, .. } => Some(payload),
            Piece::Damage { .. } => None,
        });

        let parsed = match *parts.collect::<Vec<_>>() {
            [only] => parse(only),
            ref several => parse(&several.concat()),
        };
        if parsed.is_err() {
            self.report_damage(path, 0);
        }
        Ok(parsed.ok())
    }

    fn scan_block(&self, volume: &BlockMeta) -> io::Result<Scan> {
        let content = self.disk.read(&volume.path, FILE_BYTES_MAX)?;
        let mut scan = scan(&content, volume.salt);

        // Truncation between two records leaves no corrupt bytes.
        scan.damaged += volume.bytes.saturating_sub(content.len() as u64);
        if scan.damaged > 0 {
            self.report_corrupt(volume, 0, scan.damaged);
        }
        Ok(scan)
    }
}
