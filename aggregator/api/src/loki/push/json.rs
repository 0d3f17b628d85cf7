//! Decodes a JSON push one entry at a time, so that an invalid entry does not affect the others.
//!
//! ```text
//!   {"streams": [{"stream": {"job": "a"}, "values": [["<nanoseconds>", "<line>", {"trace_id": "…"}], …]}, …]}
//! ```

use super::collector::{Collector, Pair, PushedEntry, PushedStream};
use super::collector::{LABELS_BYTES_MAX, METADATA_BYTES_MAX, metadata_too_large};
use crate::loki::error::LokiError;
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

const ENTRY_FORMAT: &str =
    r#"an entry must be ["<Unix nanoseconds>", "<line>"], and may end with a metadata object"#;

#[derive(Deserialize)]
struct Push<'a> {
    #[serde(borrow)]
    streams: &'a RawValue,
}

#[derive(Deserialize)]
struct Stream<'a> {
    #[serde(borrow)]
    stream: Option<&'a RawValue>,
    #[serde(borrow)]
    values: &'a RawValue,
}

#[derive(Deserialize)]
struct Entry<'a>(
    #[serde(borrow)] Text<'a>,
    #[serde(borrow)] Text<'a>,
    #[serde(borrow, default)] Option<&'a RawValue>,
);

/// A string in which unpaired surrogates are replaced instead of rejected.
struct Text<'a>(Cow<'a, str>);

pub(super) fn decode(body: &[u8], collector: &mut Collector) -> Result<(), LokiError> {
    let invalid = |error| LokiError::bad(format!("the body is not a valid JSON push: {error}"));
    let body = String::from_utf8_lossy(body);
    let push: Push<'_> = serde_json::from_str(&body).map_err(invalid)?;
    let decoded = for_each(push.streams, |stream| {
        if collector.count_item()
            && let Err(error) = decode_stream(stream, collector)
        {
            let cause = format!(r#"a stream must be {{"stream": {{…}}, "values": […]}}: {error}"#);
            collector.add(&mut PushedStream::malformed(cause), Err(String::new()));
        }
    });
    decoded.map_err(invalid)
}

fn decode_stream(stream: &RawValue, collector: &mut Collector) -> serde_json::Result<()> {
    let Stream { stream, values } = serde_json::from_str(stream.get())?;
    let mut stream = PushedStream::new(match stream {
        Some(labels) if labels.get().len() > LABELS_BYTES_MAX => {
            Err(format!("over {LABELS_BYTES_MAX} bytes"))
        }
        Some(labels) => pairs(labels),
        None => Ok(Vec::new()),
    });

    for_each(values, |value| {
        if collector.count_item() {
            collector.add(&mut stream, entry(value));
        }
    })
}

fn entry(value: &RawValue) -> Result<PushedEntry<'_>, String> {
    let Entry(Text(time), Text(line), metadata) =
        serde_json::from_str(value.get()).map_err(|_| ENTRY_FORMAT)?;
    let at_ns = time.parse().map_err(|_| format!("timestamp \"{time:.40}\" is not in Unix nanoseconds"))?;
    let metadata = match metadata {
        Some(metadata) if metadata.get().len() > METADATA_BYTES_MAX => return Err(metadata_too_large()),
        // Some shippers send an empty array for no metadata.
        Some(metadata) if metadata.get() != "[]" => {
            pairs(metadata).map_err(|cause| format!("invalid structured metadata: {cause}"))?
        }
        _ => Vec::new(),
    };
    Ok(PushedEntry { at_ns, line, metadata })
}

/// Decodes an object of strings. Numbers and booleans become their text, and null becomes empty.
fn pairs(object: &RawValue) -> Result<Vec<Pair<'_>>, String> {
    let object: BTreeMap<String, &RawValue> =
        serde_json::from_str(object.get()).map_err(|_| "expected an object")?;
    let mut pairs = Vec::with_capacity(object.len());
    for (name, value) in object {
        let value = match value.get() {
            "null" => Cow::Borrowed(""),
            text if text.starts_with(['{', '[']) => return Err(format!("`{name}` is not a string")),
            text => serde_json::from_str(text).map_or(Cow::Borrowed(text), |Text(text)| text),
        };
        pairs.push((name.into(), value));
    }
    Ok(pairs)
}

/// Visits the elements of an array without collecting them. Null counts as an empty array.
fn for_each<'a>(array: &'a RawValue, visit: impl FnMut(&'a RawValue)) -> serde_json::Result<()> {
    match array.get() {
        "null" => Ok(()),
        text => serde_json::Deserializer::from_str(text).deserialize_seq(ElementVisitor(visit)),
    }
}

struct ElementVisitor<F>(F);

impl<'de, F: FnMut(&'de RawValue)> Visitor<'de> for ElementVisitor<F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut elements: A) -> Result<(), A::Error> {
        while let Some(element) = elements.next_element()? {
            (self.0)(element);
        }
        Ok(())
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Text<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Text<'a>, D::Error> {
        deserializer.deserialize_bytes(TextVisitor).map(Text)
    }
}

struct TextVisitor;

impl<'de> Visitor<'de> for TextVisitor {
    type Value = Cow<'de, str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_borrowed_bytes<E>(self, bytes: &'de [u8]) -> Result<Cow<'de, str>, E> {
        Ok(String::from_utf8_lossy(bytes))
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Cow<'de, str>, E> {
        Ok(String::from_utf8_lossy(bytes).into_owned().into())
    }
}
