//! Undoes the `Content-Encoding` of a push.

use crate::loki::error::LokiError;
use axum::http::StatusCode;
use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use std::borrow::Cow;
use std::io::Read;

/// Maximum size of a body after decompression.
const BYTES_MAX: usize = 64 << 20;

pub(super) fn content<'a>(encoding: &str, body: &'a [u8]) -> Result<Cow<'a, [u8]>, LokiError> {
    let decoder: Box<dyn Read + '_> = match encoding {
        // Snappy is part of the protobuf format, whether or not a shipper declares it.
        "" | "identity" | "snappy" => return Ok(Cow::Borrowed(body)),
        "gzip" => Box::new(MultiGzDecoder::new(body)),
        // HTTP defines `deflate` as zlib, but Loki expects raw deflate.
        "deflate" if is_zlib(body) => Box::new(ZlibDecoder::new(body)),
        "deflate" => Box::new(DeflateDecoder::new(body)),
        _ => {
            let text = format!("Content-Encoding {encoding:?} is not supported: use gzip, deflate or none");
            return Err(LokiError::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, text));
        }
    };

    let mut plain = Vec::new();
    let read = decoder.take(BYTES_MAX as u64 + 1).read_to_end(&mut plain);
    read.map_err(|error| LokiError::bad(format!("the body is not valid {encoding}: {error}")))?;

    if plain.len() > BYTES_MAX {
        let text = format!("the body decompresses to more than {BYTES_MAX} bytes: send smaller batches");
        return Err(LokiError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
    }
    Ok(Cow::Owned(plain))
}

/// A zlib header names the method 8 and is a multiple of 31.
fn is_zlib(body: &[u8]) -> bool {
    body.first_chunk()
        .is_some_and(|head: &[u8; 2]| head[0] & 0x0f == 8 && u16::from_be_bytes(*head).is_multiple_of(31))
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::read::{DeflateEncoder, GzEncoder, ZlibEncoder};

    fn all(mut reader: impl Read) -> Vec<u8> {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn decodes_each_encoding_within_the_limit() {
        let (text, fast) = (&b"{\"streams\":[]}"[..], Compression::fast());
        let gzip = all(GzEncoder::new(text, fast));
        assert_eq!(content("gzip", &gzip).unwrap(), text);
        assert_eq!(content("deflate", &all(ZlibEncoder::new(text, fast))).unwrap(), text);
        assert_eq!(content("deflate", &all(DeflateEncoder::new(text, fast))).unwrap(), text);
        let status = |encoding, body: &[u8]| content(encoding, body).unwrap_err().status.as_u16();
        assert_eq!((status("gzip", &gzip[..20]), status("br", text)), (400, 415));
        let mebibyte = all(GzEncoder::new(std::io::repeat(0).take(1 << 20), fast));
        assert_eq!(status("gzip", &mebibyte.repeat(65)), 413);
    }
}
