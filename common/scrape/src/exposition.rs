//! A streaming parser for the Prometheus text format and OpenMetrics text.
//!
//! ```text
//!   line ─ same text as in the previous scrape at this position? ─ yes ─► parse only the value
//!                                                                └ no ──► look it up, or parse and relabel it
//! ```
//!
//! An unchanged target costs no hashing and no allocation per line. Series are built only after the whole body was
//! accepted, so a scrape that fails holds no more than its text.

mod cache;
mod labeller;
mod line;
mod lines;

pub(crate) use cache::SeriesCache;
pub(crate) use labeller::Labeller;
pub use line::Format;

use crate::error::ScrapeError;
use crate::report::MetricMetadata;
use crate::timestamps::LineSample;
use cache::{DROPPED, NEW};
use line::Comment;
use lines::{Lines, Reader};
use quorate_common::model::label::LABELS_MAX;
use std::collections::{BTreeMap, HashMap};

const LINE_BYTES_MAX: usize = 1 << 20;
/// Bounds on the metadata of one job.
pub(crate) const FAMILIES_MAX: usize = 5_000;
const HELP_BYTES_MAX: usize = 512;
const FAMILY_NAME_BYTES_MAX: usize = 256;

/// Metadata by metric family.
pub(crate) type Families = BTreeMap<String, MetricMetadata>;

/// The most samples that a scrape may keep, and the setting that raises it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SampleLimit(pub usize, pub &'static str);

/// Parses one body.
pub(crate) struct Parser<'a> {
    cache: &'a SeriesCache,
    /// Follows `cursor` while the cache is packed and all lines are as expected.
    reader: Option<(Reader<'a>, &'a [u32])>,
    labeller: Labeller<'a>,
    format: Format,
    limit: SampleLimit,
    /// The old line that is expected next.
    cursor: usize,
    /// The positions of the old lines, built on the first difference.
    index: Option<HashMap<&'a str, usize>>,
    /// The end of the previous chunk, after its last newline.
    partial: Vec<u8>,
    /// How many label values of the line in `partial` have a raw line break.
    open_values: usize,
    line_number: usize,
    has_ended: bool,
    body: Body,
}

/// A parsed body.
#[derive(Default)]
pub(crate) struct Body {
    /// `None` while all lines are those of the previous scrape.
    lines: Option<Lines>,
    /// One value per sample line.
    values: Vec<f64>,
    /// The sample lines that have a timestamp, each with its position.
    times: Vec<(usize, i64)>,
    /// The samples that relabelling keeps.
    pub kept: usize,
    /// `None` unless it was asked for.
    pub families: Option<Families>,
}

/// Parses a whole body, and returns each series with its value.
///
/// # Errors
/// The body is invalid.
pub fn parse(body: &[u8], format: Format) -> Result<Vec<(String, f64)>, String> {
    let mut cache = SeriesCache::default();
    let labeller = Labeller::default();
    let mut parser = Parser::new(&cache, labeller, format, SampleLimit(usize::MAX, "")).with_metadata(true);
    let parsed = parser.feed(body).and_then(|()| parser.finish());
    let applied = parsed.and_then(|mut body| body.apply(&mut cache, &labeller));
    let (values, _) = applied.map_err(|error| error.to_string())?;
    Ok(cache.series.list().iter().map(ToString::to_string).zip(values).collect())
}

impl Body {
    /// The number of sample lines.
    pub(crate) fn scraped(&self) -> usize {
        self.values.len()
    }

    pub(crate) fn has_timestamps(&self) -> bool {
        !self.times.is_empty()
    }

    /// The samples that are kept, in the order of their lines. Call [`Body::apply`] first.
    pub(crate) fn samples(&self, cache: &SeriesCache, honor_timestamps: bool) -> Vec<LineSample> {
        let mut times = self.times.iter().peekable();
        let sample = |(line, (slot, value)): (usize, (Option<usize>, &f64))| {
            let written_ms = times.next_if(|(at, _)| *at == line).map(|(_, ms)| *ms);
            let at_ms = if honor_timestamps { written_ms } else { None };
            Some(LineSample { slot: slot?, value: *value, at_ms })
        };
        cache.slots().zip(&self.values).enumerate().filter_map(sample).collect()
    }

    /// Whether its series differ from those of the previous scrape.
    pub(crate) fn is_changed(&self) -> bool {
        self.lines.is_some()
    }

    /// Updates the cache that the body was parsed with. Returns one value per series, and the number of new series.
    pub(crate) fn apply(
        &mut self,
        cache: &mut SeriesCache,
        labeller: &Labeller,
    ) -> Result<(Vec<f64>, usize), ScrapeError> {
        let added = self.lines.take().map_or(Ok(0), |lines| cache.replace(lines, labeller))?;
        Ok((cache.arrange(&self.values), added))
    }
}

impl<'a> Parser<'a> {
    pub(crate) fn new(
        cache: &'a SeriesCache,
        labeller: Labeller<'a>,
        format: Format,
        limit: SampleLimit,
    ) -> Parser<'a> {
        Parser {
            cache,
            reader: cache.packed_lines.as_ref().map(|packed| (packed.reader(), &packed.slots[..])),
            labeller,
            format,
            limit,
            cursor: 0,
            index: None,
            partial: Vec::new(),
            open_values: 0,
            line_number: 0,
            has_ended: false,
            body: Body { values: Vec::with_capacity(cache.line_slots().len()), ..Body::default() },
        }
    }

    /// Also collects `HELP`, `TYPE` and `UNIT`.
    pub(crate) fn with_metadata(mut self, is_wanted: bool) -> Parser<'a> {
        self.body.families = is_wanted.then(Families::new);
        self
    }

    /// Parses the next part of the body.
    pub(crate) fn feed(&mut self, chunk: &[u8]) -> Result<(), ScrapeError> {
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', chunk) {
            if !self.partial.is_empty() {
                self.complete(&chunk[start..end])?;
            } else if let Err(error) = self.line(&chunk[start..end]) {
                self.reopen(chunk[start..end].to_vec(), error)?;
            }
            start = end + 1;
        }

        self.partial.extend_from_slice(&chunk[start..]);
        if self.partial.len() > LINE_BYTES_MAX {
            return Err(ScrapeError::syntax(self.line_number + 1, "longer than 1 MiB", &self.partial));
        }
        Ok(())
    }

    /// Ends the body.
    pub(crate) fn finish(mut self) -> Result<Body, ScrapeError> {
        let last = std::mem::take(&mut self.partial);
        if self.format == Format::Textfile && !last.trim_ascii().is_empty() {
            return Err(ScrapeError::syntax(self.line_number + 1, "missing newline at the end", &last));
        }
        self.line(&last)?;
        if self.format == Format::OpenMetrics && !self.has_ended {
            return Err(ScrapeError::Truncated);
        }
        if self.body.lines.is_none() && self.cursor < self.cache.line_slots().len() {
            self.body.lines = Some(self.cache.lines().prefix(self.cursor));
        }
        Ok(self.body)
    }

    /// Adds the text before a line break to `partial`, and parses it unless a label value continues.
    fn complete(&mut self, end: &[u8]) -> Result<(), ScrapeError> {
        let start = memchr::memrchr(b'\n', &self.partial).map(|at| at + 1);
        self.partial.extend_from_slice(end);

        if start.is_some_and(|start| line::closing_quote(&self.partial[start..]).is_none()) {
            self.partial.push(b'\n');
            return Ok(());
        }

        let whole = std::mem::take(&mut self.partial);
        if let Err(error) = self.line(&whole) {
            return self.reopen(whole, error);
        }

        self.line_number += memchr::memchr_iter(b'\n', &whole).count();
        self.open_values = 0;
        Ok(())
    }

    /// Continues a line that ended inside a label value, as Prometheus does. Returns any other error.
    #[cold]
    fn reopen(&mut self, mut text: Vec<u8>, error: ScrapeError) -> Result<(), ScrapeError> {
        let is_open = matches!(error, ScrapeError::Syntax { cause, .. } if cause == line::UNCLOSED);
        if !is_open || self.format != Format::Prometheus || self.open_values >= LABELS_MAX {
            return Err(error);
        }
        text.push(b'\n');
        self.partial = text;
        self.open_values += 1;
        self.line_number -= 1;
        Ok(())
    }

    fn line(&mut self, raw: &[u8]) -> Result<(), ScrapeError> {
        self.line_number += 1;
        let number = self.line_number;
        let line =
            if number == 1 { raw.strip_prefix(b"\xef\xbb\xbf").unwrap_or(raw) } else { raw }.trim_ascii();
        let syntax = |cause| ScrapeError::syntax(number, cause, line);
        let (length, slot) = match line {
            [] => return Ok(()),
            // Prometheus stops at a NUL, as after a C string in a larger buffer.
            _ if self.format == Format::Prometheus && (self.has_ended || line[0] == 0) => {
                self.has_ended = true;
                return Ok(());
            }
            _ if self.has_ended => return Err(syntax("unexpected data after # EOF")),
            [b'#', comment @ ..] => return self.comment(comment).map_err(syntax),
            _ => match self.expected(line) {
                Some(known) => known,
                None => {
                    let line = str::from_utf8(line).map_err(|_| syntax("invalid UTF-8"))?;
                    let length = line::series(line, |_, _| {}).map_err(syntax)?;
                    (length, self.unexpected(&line[..length])?)
                }
            },
        };

        let (value, at_ms) = line::value(&line[length..], self.format).map_err(syntax)?;
        if let Some(at_ms) = at_ms {
            self.body.times.push((self.body.values.len(), at_ms));
        }

        self.body.values.push(value);
        if let Some(lines) = &mut self.body.lines {
            lines.push(str::from_utf8(&line[..length]).map_err(|_| syntax("invalid UTF-8"))?, slot);
        }

        self.body.kept += usize::from(slot != DROPPED);
        match self.limit {
            SampleLimit(limit, setting) if self.body.kept > limit => {
                Err(ScrapeError::Samples(limit, setting))
            }
            _ => Ok(()),
        }
    }

    /// The length and slot of the previous scrape's next series, if the line has the same.
    #[inline]
    fn expected(&mut self, line: &[u8]) -> Option<(usize, u32)> {
        let (text, slot) = match &self.reader {
            Some((reader, slots)) => (&reader.text[..], *slots.get(self.cursor)?),
            None => self.cache.lines().get(self.cursor).map(|(text, slot)| (text.as_bytes(), slot))?,
        };
        let length = text.len();
        let rest = line.strip_prefix(text)?;

        // `name {labels}` starts like `name`.
        if !line::is_blank(*rest.first()?) || rest.trim_ascii_start().starts_with(b"{") {
            return None;
        }

        self.cursor += 1;
        if let Some((reader, _)) = &mut self.reader {
            reader.advance();
        }
        Some((length, slot))
    }

    /// Returns the slot of any other series.
    fn unexpected(&mut self, text: &str) -> Result<u32, ScrapeError> {
        let old = self.cache.lines();
        self.reader = None;
        self.body.lines.get_or_insert_with(|| old.prefix(self.cursor));
        let index = self.index.get_or_insert_with(|| old.iter().map(|(text, _)| text).zip(0..).collect());
        if let Some((at, (_, slot))) = index.get(text).and_then(|at| Some((*at, old.get(*at)?))) {
            self.cursor = at + 1;
            return Ok(slot);
        }
        let is_dropped = !self.labeller.rules.is_empty() && self.labeller.labels(text)?.is_none();
        Ok(if is_dropped { DROPPED } else { NEW })
    }

    fn comment(&mut self, comment: &[u8]) -> Result<(), &'static str> {
        match (line::comment(comment)?, &mut self.body.families) {
            (Comment::End, _) => self.has_ended = self.format == Format::OpenMetrics,
            (Comment::Metadata(keyword, name, text), Some(families))
                if families.len() < FAMILIES_MAX && name.len() <= FAMILY_NAME_BYTES_MAX =>
            {
                let name = line::unescape(&String::from_utf8_lossy(name)).into_owned();
                let text = String::from_utf8_lossy(&text[..text.len().min(HELP_BYTES_MAX)]);
                let family = families.entry(name).or_default();
                match keyword {
                    b"HELP" => family.help = line::unescape(&text).into_owned(),
                    b"UNIT" => family.unit = text.chars().take(32).collect(),
                    _ => family.kind = text.replace("untyped", "unknown"),
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
