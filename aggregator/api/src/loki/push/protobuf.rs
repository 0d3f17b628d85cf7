//! Decodes a protobuf push field by field, without copying lines.
//!
//! ```text
//!   PushRequest   streams = 1
//!   Stream        labels = 1 (text, such as {job="a"}) │ entries = 2
//!   Entry         timestamp = 1 │ line = 2 │ structuredMetadata = 3 (name = 1, value = 2)
//! ```

use super::collector::{Collector, Pair, PushedEntry, PushedStream};
use super::collector::{LABELS_BYTES_MAX, METADATA_BYTES_MAX, metadata_too_large};
use super::label_text;
use crate::loki::error::LokiError;
use crate::prometheus::remote_write::message::{ReadError, next, unpacked};
use prost::Message;
use prost_types::Timestamp;
use quorate_proto::convert::wall_time;

pub(super) fn decode(body: &[u8], collector: &mut Collector) -> Result<(), LokiError> {
    decode_request(body, collector).map_err(|error| {
        let expected = "expected Snappy-compressed protobuf, or JSON with `Content-Type: application/json`";
        match error {
            ReadError::Large(_) => LokiError::new(error.status(), format!("{error}: send smaller batches")),
            _ => LokiError::bad(format!("{expected}: {error}")),
        }
    })
}

fn decode_request(body: &[u8], collector: &mut Collector) -> Result<(), ReadError> {
    let request = unpacked(body)?;
    let mut rest = request.as_slice();
    while let Some((tag, field)) = next(&mut rest)? {
        if !collector.count_item() {
            break;
        } else if tag == 1 {
            decode_stream(field, collector)?;
        }
    }
    Ok(())
}

fn decode_stream(message: &[u8], collector: &mut Collector) -> Result<(), ReadError> {
    let labels = field(message, 1)?;
    let mut stream = PushedStream::new(match labels.len() {
        0..=LABELS_BYTES_MAX => label_text::parse(&String::from_utf8_lossy(labels)),
        _ => Err(format!("over {LABELS_BYTES_MAX} bytes")),
    });

    let mut rest = message;
    while let Some((tag, field)) = next(&mut rest)? {
        if !collector.count_item() {
            break;
        } else if tag == 2 {
            collector.add(&mut stream, entry(field));
        }
    }
    Ok(())
}

fn entry(mut rest: &[u8]) -> Result<PushedEntry<'_>, String> {
    const MALFORMED: &str = "an entry is malformed";
    let mut time = None;
    let mut line = &[][..];
    let mut metadata = Vec::new();
    let mut metadata_bytes = 0;
    while let Some((tag, field)) = next(&mut rest).map_err(|_| MALFORMED)? {
        match tag {
            1 => time = Timestamp::decode(field).ok(),
            2 => line = field,
            3 => {
                // The tag and length count too, so that the number of empty pairs is limited.
                metadata_bytes += field.len() + 2;
                if metadata_bytes > METADATA_BYTES_MAX {
                    return Err(metadata_too_large());
                }
                metadata.push(pair(field).map_err(|_| MALFORMED)?);
            }
            _ => {}
        }
    }

    let at_ns = wall_time(&time.ok_or("an entry has no valid timestamp")?).0;

    // Validating alone is several times faster than the lossy conversion.
    let line = str::from_utf8(line).map_or_else(|_| String::from_utf8_lossy(line), Into::into);
    Ok(PushedEntry { at_ns, line, metadata })
}

fn pair(message: &[u8]) -> Result<Pair<'_>, ReadError> {
    Ok((String::from_utf8_lossy(field(message, 1)?), String::from_utf8_lossy(field(message, 2)?)))
}

/// The bytes of a message's field, which are empty if it is absent.
fn field(mut rest: &[u8], wanted: u32) -> Result<&[u8], ReadError> {
    while let Some((tag, field)) = next(&mut rest)? {
        if tag == wanted {
            return Ok(field);
        }
    }
    Ok(&[])
}
