//! Undoes the content codings of a body.

use crate::protocol::{Failure, excerpt};
use crate::report::reason;
use brotli_decompressor::{BrotliDecoderParameter, Decompressor};
use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use http::HeaderMap;
use http::header::CONTENT_ENCODING;
use quorate_common::quantity::Size;
use std::io::{self, Read};

const CODINGS_MAX: usize = 4;
const CHUNK_BYTES: u64 = 64 << 10;
/// 8 MiB, the limit for HTTP (RFC 9659).
const ZSTD_WINDOW_LOG_MAX: u32 = 23;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coding {
    Gzip,
    Deflate,
    Brotli,
    Zstd,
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

    /// Decodes a body. It yields after each chunk, so that other checks run and the timeout applies.
    pub(super) async fn decode(self, body: &[u8], bytes_max: u64) -> Result<Vec<u8>, Failure> {
        let corrupt = |error: io::Error| {
            let name =
                Coding::ALL.into_iter().find(|(coding, _)| *coding == self).map_or("", |(_, name)| name);
            Failure::new(reason::PROTOCOL, format!("invalid {name} body: {error}"))
        };
        let (mut reader, mut plain) = (self.reader(body).map_err(corrupt)?, Vec::new());
        while (&mut reader).take(CHUNK_BYTES).read_to_end(&mut plain).map_err(corrupt)? > 0 {
            if plain.len() as u64 > bytes_max {
                let (limit, fix) =
                    (Size::from_bytes(bytes_max), "raise `http.body_size_max` if that is expected");
                return Err(Failure::new(
                    reason::BODY_TOO_LARGE,
                    format!("the response is larger than {limit}: {fix}"),
                ));
            }
            tokio::task::yield_now().await;
        }
        Ok(plain)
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
