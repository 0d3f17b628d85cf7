//! A remote write receiver on loopback. Like Prometheus, it stores nothing of a request that it refuses, unless it is
//! set to keep the valid part.

use prost::Message;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// Labels in wire order, the time in milliseconds, and the value's bits.
pub(crate) type Point = (String, i64, u64);
/// The status line and further headers for a request, and its body after an empty line.
type Policy = Box<dyn FnMut(&[Point]) -> &'static str + Send>;

#[derive(Message)]
struct WriteRequest {
    #[prost(message, repeated, tag = "1")]
    series: Vec<Series>,
}

#[derive(Message)]
struct Series {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
}

#[derive(Message)]
struct Label {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Message)]
struct Sample {
    #[prost(double, tag = "1")]
    value: f64,
    #[prost(int64, tag = "2")]
    at_ms: i64,
}

#[derive(Default)]
pub(crate) struct State {
    pub points: BTreeSet<Point>,
    /// Including duplicates.
    pub accepted: usize,
    pub head: String,
    /// Selects the samples that are stored although their request is refused.
    pub is_kept: Option<fn(&Point) -> bool>,
    policy: Option<Policy>,
}

#[derive(Clone)]
pub(crate) struct Receiver {
    pub url: String,
    state: Arc<Mutex<State>>,
    pub requests: watch::Sender<u64>,
    restarts: watch::Sender<()>,
}

impl Receiver {
    pub(crate) async fn start() -> Receiver {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/write", listener.local_addr().unwrap());
        let (state, requests, restarts) = Default::default();
        let receiver = Receiver { url, state, requests, restarts };
        let server = receiver.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (server, mut restarts) = (server.clone(), server.restarts.subscribe());
                tokio::spawn(async move {
                    tokio::select! {
                        biased;
                        _ = restarts.changed() => {}
                        _ = server.serve(BufReader::new(stream)) => {}
                    }
                });
            }
        });
        receiver
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn answer(&self, policy: impl FnMut(&[Point]) -> &'static str + Send + 'static) {
        self.state().policy = Some(Box::new(policy));
    }

    /// Loses all data and closes all connections, but is never seen to be down.
    pub(crate) fn restart(&self) {
        self.state().points.clear();
        self.restarts.send_replace(());
    }

    /// Waits for this many more requests.
    pub(crate) async fn wait(&self, count: u64) {
        let target = *self.requests.borrow() + count;
        super::in_time(self.requests.subscribe().wait_for(|seen| *seen >= target)).await.unwrap();
    }

    async fn serve(&self, mut stream: BufReader<TcpStream>) -> Option<()> {
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                stream.read_line(&mut head).await.ok().filter(|read| *read > 0)?;
            }
            let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "))?;
            let mut body = vec![0; length.parse().unwrap()];
            stream.read_exact(&mut body).await.ok()?;
            let status = self.handle(head, &body);
            let (head, text) = status.split_once("\n\n").unwrap_or((status, ""));
            let response = format!("HTTP/1.1 {head}\r\ncontent-length: {}\r\n\r\n{text}", text.len());
            stream.write_all(response.as_bytes()).await.ok()?;
        }
    }

    fn handle(&self, head: String, body: &[u8]) -> &'static str {
        let request =
            WriteRequest::decode(&*snap::raw::Decoder::new().decompress_vec(body).unwrap()).unwrap();
        let mut points = Vec::new();
        for Series { labels, samples } in request.series {
            let labels: Vec<_> =
                labels.iter().map(|label| format!("{}={}", label.name, label.value)).collect();
            points.extend(
                samples.iter().map(|sample| (labels.join(" "), sample.at_ms, sample.value.to_bits())),
            );
        }
        let mut state = self.state();
        let status = state.policy.as_mut().map_or("200 OK", |policy| policy(&points));
        points.retain(|point| status.starts_with('2') || state.is_kept.is_some_and(|is_kept| is_kept(point)));
        state.accepted += points.len();
        state.points.extend(points);
        state.head = head;
        self.requests.send_modify(|count| *count += 1);
        status
    }
}
