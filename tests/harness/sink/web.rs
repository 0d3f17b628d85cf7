//! The sink's hand-written HTTP server: one request per connection.

use super::{Record, Turn};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

pub(crate) async fn serve(stream: TcpStream, acceptor: Option<TlsAcceptor>, record: Record) {
    // A reset applies to the TCP stream, so unwrap it from TLS.
    let _ended = match acceptor {
        None => answer(stream, &record).await,
        Some(acceptor) => match acceptor.accept(stream).await {
            Ok(secured) => answer(secured, &record).await.map(|secured| secured.into_inner().0),
            Err(_) => None,
        },
    }
    .map(|stream| stream.set_zero_linger());
}

/// Returns the connection if it must be reset.
async fn answer<S: AsyncRead + AsyncWrite + Unpin>(stream: S, record: &Record) -> Option<S> {
    let mut stream = BufReader::new(stream);
    let (head, headers) = head(&mut stream).await?;
    let length = headers.iter().find(|(name, _)| name == "content-length");
    let mut body = vec![0; length.map_or(0, |(_, value)| value.parse().unwrap())];
    stream.read_exact(&mut body).await.ok()?;
    let mut stream = stream.into_inner();
    let turn = record.turn();
    record.push(turn.clone(), head, headers, String::from_utf8(body).unwrap());
    let text = match turn {
        Turn::Answer { status, headers, body } => {
            let more: String = headers.iter().map(|line| format!("{line}\r\n")).collect();
            format!("HTTP/1.1 {status} Sink\r\nContent-Length: {}\r\n{more}\r\n{body}", body.len())
        }
        Turn::Cut => "HTTP/1.1 200 Sink\r\nContent-Length: 1073741824\r\n\r\nthat was".to_owned(),
        Turn::Slow(_, delay) => {
            tokio::time::sleep(delay).await;
            "HTTP/1.1 200 Sink\r\nContent-Length: 0\r\n\r\n".to_owned()
        }
        Turn::Reset => return Some(stream),
        Turn::Silence | Turn::Reply(..) | Turn::Replies(_) => {
            // Wait for the sender to disconnect.
            stream.read_u8().await.ok();
            return None;
        }
    };
    stream.write_all(text.as_bytes()).await.ok()?;
    stream.shutdown().await.ok()?;
    None
}

async fn head<S: AsyncRead + Unpin>(stream: &mut BufReader<S>) -> Option<(String, Vec<(String, String)>)> {
    let (mut first, mut headers) = (String::new(), Vec::new());
    stream.read_line(&mut first).await.ok()?;
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await.ok()?;
        let Some((name, value)) = line.trim_end().split_once(':') else {
            let head = first.trim_end().trim_end_matches(" HTTP/1.1").to_owned();
            return (line == "\r\n").then_some((head, headers));
        };
        headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
    }
}
