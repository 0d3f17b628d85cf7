//! Decodes Loki's responses, and undoes what the export and Loki have changed in a line.

use super::encode::{LABEL_NAMES, REPEAT, SERVICE_NAME, classic_name, is_added};
use quorate_common::model::label::Labels;
use quorate_logs::{Batch, Entry, GAP_JOB, LEVEL_LABEL, Level, Metadata};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, HashSet};
use std::rc::Rc;

pub(super) type Pairs = BTreeMap<String, String>;

/// A line as Loki has it.
pub(super) struct Row {
    pub at_ns: i64,
    pub labels: Rc<Pairs>,
    line: String,
    metadata: Pairs,
}

#[derive(Deserialize)]
struct Envelope<T> {
    #[serde(default)]
    data: T,
    #[serde(default)]
    warnings: Option<Vec<String>>,
    status: String,
}

#[derive(Default, Deserialize)]
struct Streams {
    result: Vec<Stream>,
}

#[derive(Deserialize)]
struct Stream {
    stream: Pairs,
    values: Vec<Value>,
}

#[derive(Deserialize)]
struct Value(String, String, #[serde(default)] Categories);

#[derive(Default, Deserialize)]
struct Categories {
    #[serde(default, rename = "structuredMetadata")]
    metadata: Pairs,
}

impl Row {
    /// About the memory that it uses.
    pub(super) fn bytes(&self) -> usize {
        let metadata = self.metadata.iter().map(|(name, value)| name.len() + value.len() + 64);
        self.line.len() + metadata.sum::<usize>() + 512
    }
}

/// The lines of a `query_range` response in its order, and its warnings.
pub(super) fn rows(body: &[u8]) -> Result<(Vec<Row>, Vec<String>), String> {
    let Envelope { data: Streams { result }, warnings, .. } = decode(body)?;
    let mut rows = Vec::new();
    for Stream { stream, values } in result {
        let labels = Rc::new(stream);
        for Value(time, line, Categories { metadata }) in values {
            let at_ns = time.parse().map_err(|_| "the response has an invalid timestamp".to_owned())?;
            rows.push(Row { at_ns, labels: labels.clone(), line, metadata });
        }
    }
    let describe = |text: &String| format!("Loki warns: {:.300}", text.replace(char::is_control, " "));
    Ok((rows, warnings.iter().flatten().map(describe).collect()))
}

/// The streams of a `series` response. It has no metadata, so labels that the export renamed stay so.
pub(super) fn streams(body: &[u8], external: &Pairs) -> Result<Vec<Labels>, String> {
    let restore = |labels: &Pairs| Labels::new(own_labels(labels, external)).ok();
    Ok(decode::<Option<Vec<Pairs>>>(body)?.data.iter().flatten().filter_map(restore).collect())
}

/// The lines as they were stored, by time and stream. A line that was exported twice counts once.
pub(super) fn restore(rows: &[Row], external: &Pairs) -> Batch {
    let mut lines: Vec<(Labels, &Row)> = Vec::new();
    for row in rows {
        let is_same = |(_, last): &&(Labels, &Row)| {
            Rc::ptr_eq(&last.labels, &row.labels)
                && last.metadata.get(LABEL_NAMES) == row.metadata.get(LABEL_NAMES)
        };
        let labels = lines.last().filter(is_same).map(|(labels, _)| labels.clone());
        // Labels that are invalid here were not exported from here.
        lines.extend(labels.or_else(|| stored_labels(row, external)).map(|labels| (labels, row)));
    }

    lines.sort_by(|one, other| (one.1.at_ns, &one.0).cmp(&(other.1.at_ns, &other.0)));
    let mut batch = Batch::default();
    let mut seen = HashSet::new();
    let mut metadata = String::new();
    for (labels, row) in &lines {
        let stream = batch.stream(labels);
        if !seen.insert((stream, row.at_ns, &row.line, &row.metadata)) {
            continue;
        }

        metadata.clear();
        let own = row
            .metadata
            .iter()
            .filter(|(name, _)| ![LEVEL_LABEL, REPEAT, LABEL_NAMES].contains(&name.as_str()));
        for (name, value) in own {
            Metadata::append(&mut metadata, name, value);
        }

        let level =
            row.metadata.get(LEVEL_LABEL).and_then(|word| Level::from_word(word)).unwrap_or(Level::Unknown);
        batch.push(stream, Entry { at_ns: row.at_ns, level, line: &row.line, metadata: Metadata(&metadata) });
    }
    batch
}

fn stored_labels(row: &Row, external: &Pairs) -> Option<Labels> {
    let names =
        row.metadata.get(LABEL_NAMES).and_then(|names| serde_json::from_str::<Vec<String>>(names).ok());
    let Some(names) = names else { return Labels::new(own_labels(&row.labels, external)).ok() };
    Labels::new(names.iter().filter_map(|name| Some((&**name, &**row.labels.get(&classic_name(name))?)))).ok()
}

fn own_labels<'a>(labels: &'a Pairs, external: &'a Pairs) -> impl Iterator<Item = (&'a str, &'a str)> {
    let is_gap = labels.get("job").is_some_and(|job| job == GAP_JOB);
    let is_added = move |name: &str| is_added(name) || is_gap && name == SERVICE_NAME;
    let own =
        labels.iter().filter(move |(name, value)| !is_added(name) && external.get(*name) != Some(value));
    own.map(|(name, value)| (&**name, &**value))
}

/// The error does not quote the body, which may repeat the request's credentials.
fn decode<T: Default + DeserializeOwned>(body: &[u8]) -> Result<Envelope<T>, String> {
    let envelope = serde_json::from_slice::<Envelope<T>>(body).ok().filter(|it| it.status == "success");
    envelope
        .ok_or_else(|| "the response is not from Loki's query API: check `remote_read_logs.url`".to_owned())
}
