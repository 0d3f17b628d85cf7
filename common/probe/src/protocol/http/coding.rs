//! Undoes the content codings of a body.

use crate::protocol::{Failure, excerpt};
use crate::report::reason;
use brotli_decompressor::{BrotliDecoderParameter, Decompressor};
use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use http::HeaderMap;
use http::header::CONTENT_ENCODING;
use quorate_common::quantity::Size;
use std::io::{self, Read};
use tokio::sync::Semaphore;

const CODINGS_MAX: usize = 4;
/// How much is decoded before other checks get a turn.
const CHUNK_BYTES: u64 = 1 << 20;
/// 8 MiB, the limit for HTTP (RFC 9659).
const ZSTD_WINDOW_LOG_MAX: u32 = 23;

/// A few bytes can decode to the whole body limit, with a window of 16 MiB. Hundreds of checks must not do so at once.
static LARGE_BODIES: Semaphore = Semaphore::const_new(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coding {
    Gzip,
    Deflate,
    Brotli,
    Zstd,
}

/// Undoes all codings. A body of less than a chunk neither waits nor yields, so it holds memory only while it runs.
pub(super) async fn decode(codings: &[Coding], body: &[u8], bytes_max: u64) -> Result<Vec<u8>, Failure> {
    let undo = async |bytes_max| {
        let mut plain = None;
        for coding in codings.iter().rev() {
            plain = Some(coding.decode(plain.as_deref().unwrap_or(body), bytes_max).await?);
        }
        Ok::<_, Failure>(plain.unwrap_or_default())
    };
    match undo(bytes_max.min(CHUNK_BYTES - 1)).await {
        Err(failure) if failure.reason == reason::BODY_TOO_LARGE && bytes_max >= CHUNK_BYTES => {
            let _permit = LARGE_BODIES.acquire().await;
            undo(bytes_max).await
        }
        outcome => outcome,
    }
}

impl Coding {
    pub(crate) const ALL: [(Coding, &str); 5] = [
        (Coding::Gzip, "gzip"),
        (Coding::Gzip, "x-gzip"),
        (Coding::Deflate, "deflate"),
        (Coding::Brotli, "br"),
        (Coding::Zstd, "zstd"),
    ];

    /// The codings of a response, in the order in which they were applied.
    pub(super) fn list(headers: &HeaderMap) -> Result<Vec<Coding>, Failure> {
        let lines = headers.get_all(CONTENT_ENCODING).into_iter();
        let names =
            lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b',')).map(<[u8]>::trim_ascii);
        let mut codings = Vec::new();
        for name in names {
            let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());

            // Some servers put the character set here, which browsers ignore.
            let is_plain =
                is("") || is("identity") || is("none") || encoding_rs::Encoding::for_label(name).is_some();
            let problem = match Coding::ALL.into_iter().find(|(_, known)| is(known)) {
                None if is_plain => continue,
                None => {
                    format!("the content encoding `{}`, expected gzip, deflate, br or zstd", excerpt(name))
                }
                Some(_) if codings.len() == CODINGS_MAX => {
                    format!("more than {CODINGS_MAX} content encodings")
                }
                Some((coding, _)) => {
                    codings.push(coding);
                    continue;
                }
            };

            return Err(Failure::new(reason::PROTOCOL, format!("the body has {problem}")));
        }
        Ok(codings)
    }

    /// Decodes a body. It yields after each full chunk, so that other checks run and the timeout applies.
    async fn decode(self, body: &[u8], bytes_max: u64) -> Result<Vec<u8>, Failure> {
        let corrupt = |error: io::Error| {
            let name =
                Coding::ALL.into_iter().find(|(coding, _)| *coding == self).map_or("", |(_, name)| name);
            Failure::new(reason::PROTOCOL, format!("invalid {name} body: {error}"))
        };
        let mut reader = self.reader(body).map_err(corrupt)?;

        let mut plain = Vec::new();
        loop {
            let length = (&mut reader).take(CHUNK_BYTES).read_to_end(&mut plain).map_err(corrupt)?;
            if plain.len() as u64 > bytes_max {
                let limit = Size::from_bytes(bytes_max);
                let fix = "raise `http.body_size_max` if that is expected";
                return Err(Failure::new(
                    reason::BODY_TOO_LARGE,
                    format!("the response is larger than {limit}: {fix}"),
                ));
            }

            if (length as u64) < CHUNK_BYTES {
                return Ok(plain);
            }

            tokio::task::yield_now().await;
        }
    }

    pub(crate) fn reader(self, body: &[u8]) -> io::Result<Box<dyn Read + Send + '_>> {
        Ok(match (self, body) {
            // The response to HEAD names a coding too.
            (_, []) => Box::new(io::empty()),
            (Coding::Gzip, _) => Box::new(MultiGzDecoder::new(body)),
            (Coding::Deflate, &[method, flags, ..]) if is_zlib(method, flags) => {
                Box::new(ZlibDecoder::new(body))
            }
            // Some servers leave out the zlib header.
            (Coding::Deflate, _) => Box::new(DeflateDecoder::new(body)),
            (Coding::Brotli, _) => {
                let mut decoder = Decompressor::new(body, 4096);
                // That extension is not part of HTTP, and lets a body ask for 1 GiB of memory.
                decoder.set_parameter(BrotliDecoderParameter::BROTLI_DECODER_PARAM_LARGE_WINDOW, 0);
                Box::new(decoder)
            }
            (Coding::Zstd, _) => {
                let mut decoder = zstd::Decoder::with_buffer(body)?;
                decoder.window_log_max(ZSTD_WINDOW_LOG_MAX)?;
                Box::new(decoder)
            }
        })
    }
}

fn is_zlib(method: u8, flags: u8) -> bool {
    method & 0x0f == 8 && u16::from_be_bytes([method, flags]).is_multiple_of(31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Waker};

    #[tokio::test]
    async fn only_large_bodies_wait_for_their_turn() {
        let [small, large] = [1000, 3 << 20].map(|bytes| zstd::encode_all(&vec![0; bytes][..], 1).unwrap());
        let (codings, mut context) = ([Coding::Zstd], Context::from_waker(Waker::noop()));
        let others = LARGE_BODIES.acquire_many(2).await.unwrap();
        assert!(Box::pin(decode(&codings, &small, 10 << 20)).as_mut().poll(&mut context).is_ready());
        let mut waiting = Box::pin(decode(&codings, &large, 10 << 20));
        assert!((0..100).all(|_| waiting.as_mut().poll(&mut context).is_pending()));
        drop(others);
        assert_eq!(waiting.await.unwrap().len(), 3 << 20);
        let refused = decode(&codings, &large, 2 << 20).await.unwrap_err();
        assert!(refused.message.contains("larger than 2MiB"), "{refused}");
    }
}
