//! Determines the remote-write protocol version from the request headers.

use axum::http::{HeaderMap, header};

/// A version of remote write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// 1.0: each series carries its labels.
    One,
    /// 2.0: labels refer to a per-request symbol table.
    Two,
}

/// Why a request's protocol is unsupported.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UnsupportedProtocol {
    /// Unsupported content type.
    #[error("content type `{0}`: `application/x-protobuf` (remote write 1.0 or 2.0) is required")]
    Type(String),
    /// Unsupported compression.
    #[error("content encoding `{0}`: `snappy` is required")]
    Encoding(String),
    /// Snappy's framed format instead of its block format.
    #[error("the body uses snappy's framed format: the block format is required")]
    Framed,
    /// The content type and the body are of different versions.
    #[error("the body does not match the protocol version in the content type")]
    Version,
}

/// Magic bytes of the Snappy framed format.
const FRAMED: &[u8] = b"\xff\x06\x00\x00sNaPpY";
const ONE: &str = "prometheus.WriteRequest";
const TWO: &str = "io.prometheus.write.v2.Request";

impl Protocol {
    /// Determines a request's version. Defaults to 1.0, because early senders did not declare one.
    ///
    /// # Errors
    /// [`UnsupportedProtocol`].
    pub(crate) fn of(headers: &HeaderMap, body: &[u8]) -> Result<Protocol, UnsupportedProtocol> {
        let describe = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let kind = describe(header::CONTENT_TYPE);
        let encoding = describe(header::CONTENT_ENCODING);
        if !encoding.is_empty() && !encoding.eq_ignore_ascii_case("snappy") {
            return Err(UnsupportedProtocol::Encoding(encoding.to_owned()));
        }
        if body.starts_with(FRAMED) {
            return Err(UnsupportedProtocol::Framed);
        }

        let mut parts = kind.split(';').map(str::trim);
        let media = parts.next().unwrap_or_default();
        let proto = parts.find_map(|part| part.strip_prefix("proto="));
        match proto.map(|proto| proto.trim_matches('"')) {
            _ if !media.is_empty() && !media.eq_ignore_ascii_case("application/x-protobuf") => {}
            None | Some(ONE) => return Ok(Protocol::One),
            Some(TWO) => return Ok(Protocol::Two),
            Some(_) => {}
        }

        Err(UnsupportedProtocol::Type(kind.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_protocol_from_headers() {
        let check = |kind: &str, encoding: &str, body: &[u8], expect: Result<Protocol, &str>| {
            let mut headers = HeaderMap::new();
            headers.insert(header::CONTENT_TYPE, kind.parse().unwrap());
            headers.insert(header::CONTENT_ENCODING, encoding.parse().unwrap());
            let found = Protocol::of(&headers, body).map_err(|error| error.to_string());
            match (&found, expect) {
                (Err(text), Err(part)) => assert!(text.contains(part), "{text}"),
                (found, expect) => assert_eq!(found.as_ref().ok(), expect.as_ref().ok(), "{kind} {encoding}"),
            }
        };
        check("application/x-protobuf", "snappy", b"", Ok(Protocol::One));
        check("", "", b"", Ok(Protocol::One));
        check("application/x-protobuf;proto=prometheus.WriteRequest", "snappy", b"", Ok(Protocol::One));
        check(
            "application/x-protobuf; proto=io.prometheus.write.v2.Request",
            "Snappy",
            b"",
            Ok(Protocol::Two),
        );
        check("application/x-protobuf;proto=x.Y", "snappy", b"", Err("proto=x.Y"));
        check("application/json", "snappy", b"", Err("application/json"));
        check("application/x-protobuf", "gzip", b"", Err("`gzip`"));
        check("application/x-protobuf", "snappy", b"\xff\x06\x00\x00sNaPpY\x00", Err("block format"));
    }
}
