//! `tail`: live lines over a WebSocket.

use super::error::LokiError;
use super::params::Params;
use super::response::{Layout, Stream};
use crate::logs::{HOUR_NS, LIMIT_DEFAULT, Logs, TailEnd, TailRequest, TailUpdate};
use crate::response_memory::Reservation;
use axum::Extension;
use axum::extract::State;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use axum::response::Response;
use futures_util::stream::{BoxStream, StreamExt};
use quorate_identity::close_reason::Ending;
use serde::Serialize;
use serde_json::{Value, json};
use std::time::Duration;

/// Keeps proxies from closing a quiet tail.
const PING_EVERY: Duration = Duration::from_secs(15);
/// How long a client has to receive the close frame.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum size of an incoming message. Their content is ignored.
const INCOMING_BYTES_MAX: usize = 4096;
const DELAY_S_MAX: u64 = 5;

#[derive(Serialize)]
struct TailMessage<'a> {
    streams: Vec<Stream<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped_entries: Option<Value>,
    #[serde(rename = "encodingFlags", skip_serializing_if = "Option::is_none")]
    encoding_flags: Option<[&'static str; 1]>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<&'a str>,
}

/// The memory of a socket's write buffer, which keeps the size of its largest message until the socket closes.
#[derive(Default)]
struct WriteBuffer {
    bytes: usize,
    _reservation: Reservation,
}

/// Subscribes before it upgrades the connection, so a client gets every line that is stored after the handshake.
pub(super) async fn open(
    State(logs): State<Logs>,
    Extension(ending): Extension<Ending>,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
    params: Params,
) -> Result<Response, LokiError> {
    let delay_s = |text: &str| text.parse().ok().filter(|seconds| *seconds <= DELAY_S_MAX);
    let limit = params.parsed("limit", |text| text.parse().ok(), "a number of lines")?;
    let since_ns = params.duration_ns("since")?.unwrap_or(HOUR_NS);
    let request = TailRequest {
        query: logs.parse(params.query()).await?,
        start_ns: params.time_ns("start")?.unwrap_or(params.now_ns.saturating_sub(since_ns)),
        limit: limit.unwrap_or(LIMIT_DEFAULT),
        delay: Duration::from_secs(params.parsed("delay_for", delay_s, "0 to 5 seconds")?.unwrap_or(0)),
    };

    let upgrade = upgrade.map_err(|error| LokiError::bad(format!("tail needs a WebSocket: {error}")))?;
    let updates = logs.tail(request, ending).await?;
    let upgrade = upgrade.max_message_size(INCOMING_BYTES_MAX);
    Ok(upgrade.on_upgrade(move |socket| serve(socket, updates, logs, params.layout)))
}

/// Sends updates until either side ends the tail. The server's write deadline closes a connection that has stalled.
async fn serve(
    mut socket: WebSocket,
    mut updates: BoxStream<'static, Result<TailUpdate, TailEnd>>,
    logs: Logs,
    layout: Layout,
) {
    let mut ping = tokio::time::interval(PING_EVERY);
    ping.reset();

    let mut buffer = WriteBuffer::default();
    let end = loop {
        let message = tokio::select! {
            incoming = socket.recv() => match incoming {
                // After a close frame, the next read sends the reply and then ends.
                Some(Ok(_)) => continue,
                Some(Err(_)) | None => return,
            },
            _ = ping.tick() => Message::Ping(Vec::new().into()),
            update = updates.next() => match update.unwrap_or(Err(TailEnd::Shutdown)) {
                Ok(update) if update.lines.is_empty() && update.warnings.is_empty() && !update.is_skipped => continue,
                Ok(update) => Message::Text(buffer.admit(update, layout, &logs).into()),
                Err(end) => break end,
            },
        };
        if socket.send(message).await.is_err() {
            return;
        }
    };

    let code = match end {
        TailEnd::Credential(_) => close_code::POLICY,
        TailEnd::Shutdown => close_code::AWAY,
        TailEnd::Failed => close_code::ERROR,
    };
    let close = Message::Close(Some(CloseFrame { code, reason: end.to_string().into() }));
    tokio::time::timeout(CLOSE_TIMEOUT, socket.send(close)).await.ok();
}

impl WriteBuffer {
    /// Encodes an update, and skips its lines if their JSON does not fit the memory limit.
    fn admit(&mut self, update: TailUpdate, layout: Layout, logs: &Logs) -> String {
        let text = encode(&update, layout, logs.now_ns());
        if text.len() > self.bytes {
            let Ok(reservation) = logs.reserve(text.len()) else {
                let skipped = TailUpdate { lines: Vec::new(), is_skipped: true, ..update };
                return encode(&skipped, layout, logs.now_ns());
            };
            *self = WriteBuffer { bytes: text.len(), _reservation: reservation };
        }
        text
    }
}

fn encode(update: &TailUpdate, layout: Layout, now_ns: i64) -> String {
    // Skipped batches are not read, so one entry without labels stands for all their lines.
    let dropped = || json!([{"labels": {}, "timestamp": now_ns.to_string()}]);
    let message = TailMessage {
        streams: layout.streams(&update.lines),
        dropped_entries: update.is_skipped.then(dropped),
        encoding_flags: layout.flags(),
        warnings: update.warnings.iter().map(|warning| &*warning.text).collect(),
    };
    // Serializing cannot fail, because all keys are strings.
    serde_json::to_string(&message).unwrap_or_default()
}
