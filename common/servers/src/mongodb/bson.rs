//! The part of BSON that commands and their replies use.

use bytes::Buf;
use serde_json::{Map, Value};

const DEPTH_MAX: usize = 32;

/// A value in a command.
#[derive(Clone, Copy)]
pub(super) enum Argument<'a> {
    Text(&'a str),
    Binary(&'a str),
    True,
    Number(i32),
}

pub(super) fn length(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).unwrap_or(u32::MAX).to_le_bytes()
}

pub(super) fn encode(fields: &[(&str, Argument<'_>)]) -> Vec<u8> {
    let mut body = Vec::new();
    for (name, argument) in fields {
        let (kind, value) = match argument {
            Argument::Text(text) => (0x02, [&length(text.len() + 1), text.as_bytes(), &[0]].concat()),
            Argument::Binary(text) => (0x05, [&length(text.len())[..], &[0], text.as_bytes()].concat()),
            Argument::True => (0x08, vec![1]),
            Argument::Number(number) => (0x10, number.to_le_bytes().to_vec()),
        };
        body.extend([&[kind], name.as_bytes(), &[0], &value].concat());
    }
    [&length(body.len() + 5), &body[..], &[0]].concat()
}

/// Dates become milliseconds, object IDs hexadecimal, and binary data text.
pub(super) fn decode(mut input: &[u8]) -> Option<Value> {
    value(0x03, &mut input, 0)
}

fn value(kind: u8, input: &mut &[u8], depth: usize) -> Option<Value> {
    Some(match kind {
        0x01 => {
            // A shell writes counts as doubles.
            let number = input.try_get_f64_le().ok()?;
            if number.fract() == 0.0 { (number as i64).into() } else { number.into() }
        }
        0x02 => String::from_utf8_lossy(sized(input, 0)?.strip_suffix(&[0])?).into(),
        0x03 => fields(input, depth)?.into_iter().collect::<Map<_, _>>().into(),
        0x04 => fields(input, depth)?.into_iter().map(|(_, value)| value).collect(),
        0x05 => String::from_utf8_lossy(sized(input, 1)?.get(1..)?).into(),
        0x07 => input.split_off(..12)?.iter().map(|byte| format!("{byte:02x}")).collect::<String>().into(),
        0x08 => (input.try_get_u8().ok()? != 0).into(),
        // A date, a timestamp and an integer.
        0x09 | 0x11 | 0x12 => input.try_get_i64_le().ok()?.into(),
        0x10 => input.try_get_i32_le().ok()?.into(),
        // No rule reads a decimal.
        0x13 => input.split_off(..16).map(|_| Value::Null)?,
        // Undefined, null, and the greatest and the least key.
        0x06 | 0x0a | 0x7f | 0xff => Value::Null,
        _ => return None,
    })
}

fn fields(input: &mut &[u8], depth: usize) -> Option<Vec<(String, Value)>> {
    if depth >= DEPTH_MAX {
        return None;
    }
    let mut body = sized(input, -4)?.strip_suffix(&[0])?;
    let mut fields = Vec::new();
    while let Ok(kind) = body.try_get_u8() {
        let end = memchr::memchr(0, body)?;
        let name = String::from_utf8_lossy(&body[..end]).into_owned();
        body.advance(end + 1);
        fields.push((name, value(kind, &mut body, depth + 1)?));
    }
    Some(fields)
}

/// Takes a length, and then that many bytes plus `extra`.
fn sized<'a>(input: &mut &'a [u8], extra: i32) -> Option<&'a [u8]> {
    let length = usize::try_from(input.try_get_i32_le().ok()?.checked_add(extra)?).ok()?;
    input.split_off(..length)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::rng::{Rng, SeededRng};

    #[test]
    fn truncated_and_deeply_nested_documents_are_rejected() {
        let mut document = encode(&[("a", Argument::Text("x")), ("b", Argument::Binary("y"))]);
        assert_eq!(decode(&document), Some(serde_json::json!({"a": "x", "b": "y"})));
        assert!((0..document.len()).all(|end| decode(&document[..end]).is_none()));
        for depth in 1..=DEPTH_MAX {
            document = [&length(document.len() + 8)[..], b"\x03a\0", &document, &[0]].concat();
            assert_eq!(decode(&document).is_some(), depth < DEPTH_MAX);
        }
    }

    #[test]
    fn damaged_documents_are_read_within_their_length() {
        let mut rng = SeededRng::new(1);
        let inner = encode(&[
            ("a", Argument::Text("text")),
            ("b", Argument::Binary("y")),
            ("c", Argument::Number(7)),
        ]);
        let sound = [&length(inner.len() + 8)[..], b"\x03a\0", &inner, &[0]].concat();
        let mut accepted = 0;
        for round in 0..20_000 {
            let mut bytes = sound.clone();
            for _ in 0..=round % sound.len() {
                // Small values are types and plausible lengths.
                bytes[rng.below(sound.len() as u64) as usize] = rng.below([20, 20, 256][round % 3]) as u8;
            }
            let Some(document) = decode(&bytes) else { continue };
            let end = (&bytes[..]).get_u32_le() as usize;
            assert_eq!(decode(&bytes[..end]), Some(document), "{bytes:?}");
            assert_eq!(decode(&bytes[..end - 1]), None, "{bytes:?}");
            accepted += 1;
        }
        assert!(accepted > 100, "{accepted}");
    }
}
