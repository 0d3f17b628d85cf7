//! Validates pushed streams and entries, and collects them into batches for the store.

use quorate_common::model::label::Labels;
use quorate_logs::{
    BATCH_BYTES_MAX, Batch, Entry, GAP_JOB, Gap, LEVEL_LABEL, LINE_BYTES_MAX, Level, Metadata,
};
use std::borrow::Cow;

/// Maximum memory for the batches of one push.
pub(super) const DECODED_BYTES_MAX: usize = 128 << 20;
/// Maximum number of streams and entries of one push. Empty ones take no memory, but time.
const ITEMS_MAX: usize = 1 << 20;
/// Maximum size of a stream's encoded labels.
pub(super) const LABELS_BYTES_MAX: usize = 256 << 10;
/// Maximum size of an entry's structured metadata, as in Loki.
pub(super) const METADATA_BYTES_MAX: usize = 64 << 10;
/// A batch ends at this size. With one more entry of at most this size, it stays within [`BATCH_BYTES_MAX`].
const BATCH_BYTES: usize = BATCH_BYTES_MAX / 4;
/// The memory of a label, in addition to its text.
const LABEL_OVERHEAD_BYTES: usize = 96;
/// Maximum number of different causes in a response.
const CAUSES_MAX: usize = 5;
/// Only this many rejections are described, because each description formats a stream's labels.
const DESCRIBED_MAX: usize = 200;
const CAUSE_CHARS_MAX: usize = 400;

/// The labels that `service_name` is taken from, in Loki's order.
const SERVICE_LABELS: [&str; 13] = [
    "service",
    "app",
    "application",
    "app_name",
    "name",
    "app_kubernetes_io_name",
    "container",
    "container_name",
    "k8s_container_name",
    "component",
    "workload",
    "job",
    "k8s_job_name",
];
/// The labels and metadata that state a level, in any case.
const LEVEL_NAMES: [&str; 5] = [LEVEL_LABEL, "level", "severity", "severity_text", "lvl"];

/// A name and a value.
pub(super) type Pair<'a> = (Cow<'a, str>, Cow<'a, str>);

/// A decoded entry.
pub(super) struct PushedEntry<'a> {
    pub at_ns: i64,
    pub line: Cow<'a, str>,
    pub metadata: Vec<Pair<'a>>,
}

/// A number of rejected lines, and their first causes.
#[derive(Debug, Default)]
pub(super) struct Rejections {
    pub lines: u64,
    pub causes: Vec<String>,
    count: usize,
}

/// The valid entries of one push, and the rejected ones.
#[derive(Default)]
pub(super) struct Collector {
    full: Vec<Batch>,
    full_bytes: usize,
    batch: Batch,
    /// The memory of the labels in `batch`.
    label_bytes: usize,
    items: usize,
    rejected: Rejections,
    /// Reused for each entry.
    metadata: String,
}

/// The stream that the next entries belong to.
pub(super) struct PushedStream {
    /// The error rejects all its entries.
    labels: Result<Labels, String>,
    level: Option<Level>,
    /// The stream's number in the current batch.
    number: Option<usize>,
}

impl Rejections {
    pub(crate) fn add(&mut self, lines: u64, cause: impl FnOnce() -> String) {
        self.lines += lines;
        self.count += 1;
        if self.causes.len() < CAUSES_MAX && self.count <= DESCRIBED_MAX {
            let cause: String = cause().chars().take(CAUSE_CHARS_MAX).collect();
            if !self.causes.contains(&cause) {
                self.causes.push(cause);
            }
        }
    }
}

impl PushedStream {
    pub(crate) fn new(pairs: Result<Vec<Pair<'_>>, String>) -> PushedStream {
        let level = pairs.as_deref().ok().and_then(stated_level);
        let labels = pairs.and_then(labels).map_err(|cause| format!("invalid stream labels: {cause}"));
        PushedStream { labels, level, number: None }
    }

    /// A stream that could not be decoded.
    pub(crate) fn malformed(cause: String) -> PushedStream {
        PushedStream { labels: Err(cause), level: None, number: None }
    }
}

impl Collector {
    /// Counts a stream or an entry before it is decoded. After `false`, the push is refused and decoding should stop.
    pub(crate) fn count_item(&mut self) -> bool {
        self.items += 1;
        self.items <= ITEMS_MAX
    }

    /// The error for a push with too many items.
    pub(crate) fn excess(&self) -> Option<String> {
        (self.items > ITEMS_MAX)
            .then(|| format!("the push has more than {ITEMS_MAX} streams and entries: send smaller batches"))
    }

    /// Adds an entry, or counts it as rejected. All entries of a stream must be added before those of the next.
    pub(crate) fn add(&mut self, stream: &mut PushedStream, entry: Result<PushedEntry<'_>, String>) {
        // The push will be refused as a whole.
        if self.bytes() > DECODED_BYTES_MAX {
            return;
        }

        let labels = match &stream.labels {
            Ok(labels) => labels,
            Err(cause) => return self.rejected.add(1, || cause.clone()),
        };
        let entry = match entry.and_then(|entry| self.prepare(&entry).map(|()| entry)) {
            Ok(entry) => entry,
            Err(cause) => return self.rejected.add(1, || format!("{cause}, in stream {labels}")),
        };

        if self.batch.bytes() + self.label_bytes >= BATCH_BYTES {
            self.full_bytes = self.bytes();
            self.full.push(std::mem::take(&mut self.batch));
            self.label_bytes = 0;
            stream.number = None;
        }

        let number = *stream.number.get_or_insert_with(|| {
            let known = self.batch.streams().len();
            let number = self.batch.stream(labels);
            if number == known {
                let sizes =
                    labels.iter().map(|(name, value)| name.len() + value.len() + LABEL_OVERHEAD_BYTES);
                self.label_bytes += sizes.sum::<usize>();
            }
            number
        });

        let level = stated_level(&entry.metadata).or(stream.level);
        let level = level.unwrap_or_else(|| quorate_logs::detect_level(&entry.line));
        let metadata = Metadata(&self.metadata);
        self.batch.push(number, Entry { at_ns: entry.at_ns, level, line: &entry.line, metadata });
    }

    /// The memory of all batches.
    pub(crate) fn bytes(&self) -> usize {
        self.full_bytes + self.batch.bytes() + self.label_bytes
    }

    pub(crate) fn finish(mut self) -> (Vec<Batch>, Rejections) {
        self.full.extend(Some(self.batch).filter(|batch| !batch.is_empty()));
        (self.full, self.rejected)
    }

    /// Checks an entry's size and encodes its metadata.
    fn prepare(&mut self, entry: &PushedEntry<'_>) -> Result<(), String> {
        // The store rejects the other lines that are too long, and declares them as a gap.
        if entry.line.len() > BATCH_BYTES {
            return Err(format!("a line has {} bytes, limit {LINE_BYTES_MAX}", entry.line.len()));
        }
        self.metadata.clear();
        for (name, value) in &entry.metadata {
            if !name.is_empty() && !value.is_empty() && name != LEVEL_LABEL {
                Metadata::append(&mut self.metadata, &label_name(name), value);
            }
        }
        Ok(())
    }
}

/// The error for structured metadata over [`METADATA_BYTES_MAX`].
pub(super) fn metadata_too_large() -> String {
    format!("structured metadata has more than {METADATA_BYTES_MAX} bytes")
}

fn labels(mut pairs: Vec<Pair<'_>>) -> Result<Labels, String> {
    pairs.retain(|(_, value)| !value.is_empty());
    if pairs.is_empty() {
        return Err("at least one label is required".to_owned());
    }

    let value = |wanted: &str| pairs.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.clone());
    if value("service_name").is_none() {
        let service = SERVICE_LABELS.into_iter().find_map(value).unwrap_or("unknown_service".into());
        pairs.push(("service_name".into(), service));
    }

    let labels = Labels::legacy(pairs).map_err(|error| error.to_string())?;
    if Gap::is_stream(&labels) {
        return Err(format!("job=\"{GAP_JOB}\" is reserved for declared gaps"));
    }
    Ok(labels)
}

fn stated_level(pairs: &[Pair<'_>]) -> Option<Level> {
    LEVEL_NAMES.iter().find_map(|wanted| {
        let (_, value) = pairs.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted))?;
        Level::from_word(value)
    })
}

/// Makes a name such as `trace.id` usable in LogQL.
fn label_name(name: &str) -> Cow<'_, str> {
    let is_invalid = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    match name.starts_with(|c: char| c.is_ascii_digit()) {
        true => format!("key_{}", name.replace(is_invalid, "_")).into(),
        false if name.contains(is_invalid) => name.replace(is_invalid, "_").into(),
        false => name.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_a_large_push_without_losing_lines() {
        let (mut collector, line) = (Collector::default(), "x".repeat(100_000));
        for job in ["a", "b"] {
            let mut stream =
                PushedStream::new(Ok(vec![("job".into(), job.into()), ("lvl".into(), "info".into())]));
            for at_ns in 0..100 {
                collector
                    .add(&mut stream, Ok(PushedEntry { at_ns, line: (&line).into(), metadata: Vec::new() }));
            }
        }
        let (batches, rejected) = collector.finish();
        assert!(batches.len() > 1 && batches.iter().all(|batch| batch.bytes() < BATCH_BYTES_MAX));
        let entries = batches.iter().flat_map(|batch| {
            batch.entries().map(|(stream, entry)| (batch.streams()[stream].get("service_name"), entry.at_ns))
        });
        let expect = ["a", "b"].into_iter().flat_map(|job| (0..100).map(move |at_ns| (Some(job), at_ns)));
        assert!(entries.eq(expect));
        assert_eq!(rejected.lines, 0);
    }
}
