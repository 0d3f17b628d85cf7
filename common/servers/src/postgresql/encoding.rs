//! Lets tokio-postgres, which needs UTF-8, use a database in any encoding.
//!
//! The server must not convert text. It cannot for `MULE_INTERNAL`, and it would fail a whole query for one name in a
//! shared catalog that was written in another encoding.

use bytes::BytesMut;

/// The first parameter of the library's startup message, which it has no option to omit.
const CONVERSION: &[u8] = b"client_encoding\0UTF8\0";

/// The startup message without its request for conversion; `None` if it has none.
pub(super) fn without_conversion(startup: &[u8]) -> Option<Vec<u8>> {
    let version = startup.get(4..8)?;
    let parameters = startup.get(8..)?.strip_prefix(CONVERSION)?;
    let length = u32::try_from(8 + parameters.len()).ok()?.to_be_bytes();
    Some([&length[..], version, parameters].concat())
}

/// Moves the complete messages to `output`. In rows, what is not UTF-8 becomes U+FFFD.
pub(super) fn decode(input: &mut BytesMut, output: &mut BytesMut) {
    while let Some(&[_, a, b, c, d]) = input.first_chunk::<5>() {
        // A malformed message is passed on for the library to reject.
        let length = u32::from_be_bytes([a, b, c, d]).max(4) as usize;
        if input.len() <= length {
            return;
        }
        let message = input.split_to(length + 1);
        output.extend_from_slice(lossy_row(&message).as_deref().unwrap_or(&message[..]));
    }
}

/// Returns `None` unless the message is a well-formed `DataRow`.
fn lossy_row(message: &[u8]) -> Option<Vec<u8>> {
    // The tag, the length and the number of values.
    let (head, mut rest) = message.split_at_checked(7).filter(|(head, _)| head[0] == b'D')?;
    let mut row = head.to_vec();
    while !rest.is_empty() {
        let (prefix, tail) = rest.split_first_chunk::<4>()?;
        if let Ok(length) = usize::try_from(i32::from_be_bytes(*prefix)) {
            let text = String::from_utf8_lossy(tail.get(..length)?);
            row.extend(u32::try_from(text.len()).ok()?.to_be_bytes());
            row.extend_from_slice(text.as_bytes());
            rest = &tail[length..];
        } else {
            // NULL has a negative length.
            row.extend_from_slice(prefix);
            rest = tail;
        }
    }

    let length = u32::try_from(row.len() - 1).ok()?;
    row[1..5].copy_from_slice(&length.to_be_bytes());
    Some(row)
}
