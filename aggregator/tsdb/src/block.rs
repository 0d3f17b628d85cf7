//! Sealed blocks: their format, indexes, files and caches.

pub(crate) mod boundaries;
pub(crate) mod chunk;
pub(crate) mod chunk_index;
pub(crate) mod chunk_reader;
pub(crate) mod chunk_table;
pub(crate) mod chunk_writer;
pub(crate) mod file_cache;
pub(crate) mod format_marker;
pub(crate) mod index_cache;
pub(crate) mod meta;
pub(crate) mod scan;
pub(crate) mod store;
pub(crate) mod writer;
