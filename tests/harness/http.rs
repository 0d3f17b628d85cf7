//! A minimal hand-written HTTP client, one request per connection, that can send malformed requests.

use crate::wait::WAIT_MAX;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// An HTTP response.
#[derive(Debug)]
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// The raw status line and headers.
    pub head: String,
    /// The body.
    pub body: String,
}

impl Answer {
    /// The body as JSON.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// A header's value. The name is case-insensitive.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| {
            let (own, value) = line.split_once(": ")?;
            own.eq_ignore_ascii_case(name).then_some(value)
        })
    }
}

/// Sends a request. `head` is the request line and headers, without the blank line.
pub async fn ask(address: &str, head: &str, body: &str) -> Answer {
    ask_within(WAIT_MAX, address, head, body).await
}

/// Like `ask`, with a custom timeout.
pub async fn ask_within(deadline: Duration, address: &str, head: &str, body: &str) -> Answer {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
    let mut bytes = Vec::new();
    // Do not rely on the server closing: a browser started by WebDriver holds the connection open.
    let whole =
        async { while !is_whole(&bytes) && stream.read_buf(&mut bytes).await.is_ok_and(|read| read > 0) {} };
    tokio::time::timeout(deadline, whole).await.expect("an answer");
    let text = String::from_utf8_lossy(&bytes).into_owned();
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    let status = head.split(' ').nth(1).and_then(|word| word.parse().ok());
    Answer {
        status: status.unwrap_or_else(|| panic!("no answer: {text:?}")),
        head: head.into(),
        body: body.into(),
    }
}

/// Whether the body has reached its `Content-Length`.
fn is_whole(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let Some((head, _)) = text.split_once("\r\n\r\n") else { return false };
    let lengths = head.lines().filter_map(|line| line.split_once(':'));
    let length = lengths.filter(|(name, _)| name.eq_ignore_ascii_case("content-length"));
    let length = length.filter_map(|(_, value)| value.trim().parse::<usize>().ok()).next();
    length.is_some_and(|length| bytes.len() >= head.len() + 4 + length)
}

/// Percent-encodes a value for a URL or a form.
pub fn escape(text: &str) -> String {
    let escape = |byte: u8| match byte.is_ascii_alphanumeric() || b"-._".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(escape).collect()
}

/// Encodes parameters as a query string or form.
pub fn form(params: &[(&str, &str)]) -> String {
    params.iter().map(|(name, value)| format!("{name}={}", escape(value))).collect::<Vec<_>>().join("&")
}

/// Sends a GET with a bearer token. Uses HTTP/1.0, so the response is not chunked.
pub async fn get(address: &str, path: &str, token: &str) -> Answer {
    ask(address, &format!("GET {path} HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {token}"), "")
        .await
}

/// Posts a form or JSON.
pub async fn post(address: &str, path: &str, token: &str, (kind, body): (&str, &str)) -> Answer {
    let head = format!(
        "POST {path} HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\nContent-Type: {kind}\r\nContent-Length: {}",
        body.len()
    );
    ask(address, &head, body).await
}

/// Sends a request such as `DELETE /api/v1/tokens/1` with a bearer token and a JSON body, which may be empty.
pub async fn request(address: &str, token: &str, line: &str, body: &str) -> Answer {
    let head = format!(
        "{line} HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\nContent-Length: {}",
        body.len()
    );
    ask(address, &head, body).await
}
