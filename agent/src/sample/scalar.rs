//! A generic collector for series without labels, defined by kernel files and a parser for each.
//!
//! Names are looked up once. A missing file is logged once, and a line or file that cannot be read is skipped. The
//! collector fails only if that leaves no value.

use super::error::SampleError;
use super::keyed::Keyed;
use super::reader::File;
use super::text::{Line, Lines, cell, digits};
use super::{Sampler, Sink, Slot};
use crate::sample::HostPaths;
use quorate_common::catalog::MetricDef;
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;

/// Parses one file into the fields.
pub(super) type Parse = fn(Lines<'_>, &mut Fields<'_>) -> Result<(), SampleError>;

/// A collector of series without labels.
pub(super) struct Scalars {
    name: &'static str,
    interval_ms: u32,
    sources: Vec<Source>,
    parsed: Vec<(Slot, i64)>,
}

struct Source {
    file: File,
    parse: Parse,
    fields: Keyed<Option<Slot>>,
}

/// Where the values of one file go.
pub(super) struct Fields<'a> {
    fields: &'a mut Keyed<Option<Slot>>,
    parsed: &'a mut Vec<(Slot, i64)>,
    out: &'a mut Sink,
    first_error: &'a mut Option<SampleError>,
}

impl Scalars {
    /// Reads `files` below `root`, every `interval_ms`.
    pub(crate) fn new(
        name: &'static str,
        root: &HostPaths,
        interval_ms: u32,
        files: &[(&str, Parse)],
    ) -> Scalars {
        let source = |(path, parse): &(&str, Parse)| Source {
            file: File::new(root, path),
            parse: *parse,
            fields: Keyed::default(),
        };
        Scalars { name, interval_ms, sources: files.iter().map(source).collect(), parsed: Vec::new() }
    }
}

impl Sampler for Scalars {
    fn name(&self) -> &'static str {
        self.name
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::System
    }

    fn sample(&mut self, _now: Now, out: &mut Sink) -> Result<(), SampleError> {
        self.parsed.clear();
        let mut first_error = None;
        for Source { file, parse, fields } in &mut self.sources {
            let mut fields = Fields { fields, parsed: &mut self.parsed, out, first_error: &mut first_error };
            match file.read_if_any() {
                Ok(Some((path, bytes))) => fields.parse(Lines::new(path, bytes), *parse),
                Ok(None) => {}
                Err(error) => fields.skip(error),
            }
        }

        if let Some(error) = first_error
            && self.parsed.is_empty()
        {
            return Err(error);
        }

        for (slot, cell) in &self.parsed {
            out.set(*slot, *cell);
        }

        for source in &mut self.sources {
            source.fields.finish(|slot| {
                if let Some(slot) = slot {
                    out.retire(slot);
                }
            });
        }
        Ok(())
    }
}

impl Fields<'_> {
    /// Parses a file, resuming after each line that fails.
    fn parse(&mut self, lines: Lines<'_>, parse: Parse) {
        let mut rest = Some(lines);
        while let Some(lines) = rest {
            let Err(error) = parse(lines.clone(), self) else { return };
            rest = if let SampleError::Parse { line, .. } = error { lines.after(line) } else { None };
            self.skip(error);
        }
    }

    /// Records a value that is left out.
    pub(crate) fn skip(&mut self, error: SampleError) {
        self.out.skip(&error);
        self.first_error.get_or_insert(error);
    }

    /// Buffers the next word of `line` as the field `name`, if that is collected. See [`Fields::slot`] for the rest.
    pub(crate) fn read<F>(
        &mut self,
        line: &mut Line<'_>,
        key: &[u8],
        name: &[u8],
        find: F,
    ) -> Result<(), SampleError>
    where
        F: FnOnce() -> Option<&'static MetricDef>,
    {
        let mut before = *line;
        if let Some(value) = line.word().and_then(digits) {
            if let Some(slot) = self.slot(key, find)? {
                self.push(slot, cell(value));
            }
        } else if let (Some(_), Err(error)) = (find(), before.number(&String::from_utf8_lossy(name))) {
            self.skip(error);
        }
        Ok(())
    }

    /// The slot for a field, or `None` if it is not collected. `find` is called only the first time `key` is seen.
    pub(crate) fn slot<F>(&mut self, key: &[u8], find: F) -> Result<Option<Slot>, SampleError>
    where
        F: FnOnce() -> Option<&'static MetricDef>,
    {
        let out = &mut *self.out;
        let make = || Ok(find().map(|def| out.slot(def, Labels::default())));
        self.fields.entry(key, make).copied()
    }

    /// Buffers a value, which is set once all files have parsed.
    pub(crate) fn push(&mut self, slot: Slot, cell: i64) {
        self.parsed.push((slot, cell));
    }

    /// Buffers a field that is always collected.
    pub(crate) fn set(&mut self, def: &'static MetricDef, cell: i64) -> Result<(), SampleError> {
        if let Some(slot) = self.slot(def.name.as_bytes(), || Some(def))? {
            self.push(slot, cell);
        }
        Ok(())
    }
}

/// A file that is one number.
pub(super) fn one(
    mut lines: Lines<'_>,
    fields: &mut Fields<'_>,
    def: &'static MetricDef,
) -> Result<(), SampleError> {
    let mut line = lines.next().ok_or_else(|| lines.error("no line"))?;
    fields.set(def, cell(line.number(def.name)?))
}

/// For tests: a collector's output for the given files, or its error.
#[cfg(test)]
pub(super) fn collect_from(make: fn(&HostPaths, u32) -> Scalars, files: &[(&str, &str)]) -> String {
    use super::golden::{Board, Tree, sample};
    let tree = Tree::empty();
    files.iter().for_each(|(path, text)| tree.write(path, text));
    let result = sample(&mut make(tree.root(), 1000), &mut Board::default());
    result.unwrap_or_else(|error| error.replace(&tree.display(), ""))
}

#[cfg(test)]
mod tests {
    use super::super::golden::{Board, Tree, sample};

    #[test]
    fn removed_file_retires_its_series() {
        let (tree, mut board) = (Tree::empty(), Board::default());
        let mut filefd = super::super::filefd::new(tree.root(), 1000);
        assert_eq!(sample(&mut filefd, &mut board).unwrap(), "");
        tree.write("proc/sys/fs/file-nr", "1\t0\t9\n");
        let both = "node_filefd_allocated 1\nnode_filefd_maximum 9\n";
        assert_eq!(sample(&mut filefd, &mut board).unwrap(), both);
        std::fs::remove_file(tree.root().join("proc/sys/fs/file-nr")).unwrap();
        let mut again = super::super::filefd::new(tree.root(), 1000);
        assert_eq!(sample(&mut again, &mut Board::default()).unwrap(), "");
    }
}
