//! The `input_logs` of a test. Each item has a stream, a line, and how often the line occurs at each step.

use super::series_syntax;
use super::test_file::noted;
use quorate_common::model::label::Labels;
use quorate_logs::{Batch, Entry, MemorySource, detect_level};
use quorate_rules::document::Node;
use quorate_rules::field_reader::{Findings, Table};

/// Maximum memory for the lines of one test.
const BYTES_MAX: usize = 64 << 20;
/// Maximum number of counts of one item.
const STEPS_MAX: usize = 1_000_000;

/// Parses the items and generates their lines. `steps` are the time of the first step and their distance.
pub(crate) fn read(nodes: &[Node], steps: (i64, i64), findings: &mut Findings<'_>) -> MemorySource {
    let mut batch = Batch::default();
    for node in nodes {
        add(node, steps, &mut batch, findings);
    }
    MemorySource(vec![batch])
}

fn add(
    node: &Node,
    (start_ms, step_ms): (i64, i64),
    batch: &mut Batch,
    findings: &mut Findings<'_>,
) -> Option<()> {
    let table = Table::read(node, ("a log input", &["stream", "line", "counts"]), findings)?;
    let [stream, line, counts] = ["stream", "line", "counts"].map(|key| table.required(key, findings));
    let (line, _) = line?;
    let (_, place) = stream.and(counts)?;
    let labels = noted(&table, "stream", labels, findings);

    let counts = noted(&table, "counts", self::counts, findings);
    let stream = batch.stream(&labels?);
    let level = detect_level(line);
    for (step, count) in counts? {
        let at_ns = step.saturating_mul(step_ms).saturating_add(start_ms).saturating_mul(1_000_000);
        for _ in 0..count {
            if batch.bytes() > BYTES_MAX {
                findings.add(place, format_args!("`input_logs` has more than {BYTES_MAX} bytes of lines"));
                return None;
            }
            batch.push(stream, Entry::new(at_ns, level, line));
        }
    }
    Some(())
}

fn labels(text: &str) -> Result<Labels, String> {
    Labels::new(series_syntax::labels(text)?.iter()).map_err(|error| error.to_string())
}

/// The number of lines by step.
fn counts(text: &str) -> Result<Vec<(i64, u64)>, String> {
    let count = |(index, (step, count)): (usize, (i64, f64))| match count {
        _ if index == STEPS_MAX => Err(format!("more than {STEPS_MAX} steps")),
        _ if count >= 0.0 && count.fract() == 0.0 => Ok((step, count as u64)),
        other => Err(format!("expected numbers of lines, got {other}")),
    };
    series_syntax::values(text)?.samples(0, 1).enumerate().map(count).collect()
}
