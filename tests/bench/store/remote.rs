//! A Prometheus remote write client: sends the same messages as fully labelled samples, in protobuf and snappy, over
//! one connection. A request has one sample for each of 10,000 series.

use super::words::Word;
use anyhow::{Context, bail, ensure};
use prost::Message;
use prost::encoding::{encode_varint, encoded_len_varint};
use quorate_common::cell::{Decoder, FrameHead, GroupId};
use quorate_common::model::series::{CellForm, SeriesSpec, Window};
use quorate_common::model::session::{AgentMessage, Frame, Register};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

const SAMPLES_A_REQUEST: usize = 10_000;
const INDICES_MAX: u32 = 1 << 20;
/// Protobuf tags of a request's `timeseries` field and a time series' `samples` field.
const TIMESERIES: u8 = 0x0a;
const SAMPLES: u8 = 0x12;
/// Protobuf tags of a sample's fields.
const VALUE: u8 = 0x09;
const TIMESTAMP: u8 = 0x10;

#[derive(Clone, PartialEq, Message)]
struct Label {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    value: String,
}

/// A time series before it has samples.
#[derive(Clone, PartialEq, Message)]
struct Named {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<Label>,
}

/// Converts node messages to remote write requests.
pub struct Remote {
    stream: BufReader<TcpStream>,
    address: SocketAddr,
    nodes: Vec<Mirror>,
    body: Vec<u8>,
    waiting: usize,
    /// Samples sent.
    pub sent: u64,
    /// Whether series get a `cluster` label.
    pub has_clusters: bool,
}

/// The cluster of a node: there are four.
pub fn cluster_of(number: usize) -> String {
    format!("c{}", number % 4)
}

/// The series at each index of a node's session.
struct Mirror {
    name: String,
    /// Empty for none.
    cluster: String,
    decoder: Decoder,
    series: Vec<(Vec<u8>, CellForm, GroupId)>,
}

impl Remote {
    /// Connects.
    pub fn connect(address: SocketAddr) -> anyhow::Result<Remote> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        let stream = BufReader::new(stream);
        Ok(Remote {
            stream,
            address,
            nodes: Vec::new(),
            body: Vec::new(),
            waiting: 0,
            sent: 0,
            has_clusters: false,
        })
    }

    /// Adds a node's message.
    pub fn take(&mut self, (number, message): &Word) -> anyhow::Result<()> {
        while self.nodes.len() <= *number {
            self.nodes.push(Mirror::new(self.nodes.len(), self.has_clusters));
        }
        let node = self.nodes.get_mut(*number).context("no such node")?;
        match message {
            AgentMessage::Register(register) => node.register(register)?,
            AgentMessage::Frame(frame) => self.waiting += node.frame(frame, &mut self.body)?,
            other => bail!("unexpected {other:?}"),
        }
        if self.waiting >= SAMPLES_A_REQUEST { self.flush() } else { Ok(()) }
    }

    /// Sends the pending samples.
    pub fn flush(&mut self) -> anyhow::Result<()> {
        if self.waiting == 0 {
            return Ok(());
        }
        let packed = snap::raw::Encoder::new().compress_vec(&self.body)?;
        post(&mut self.stream, &format!("Host: {}\r\n", self.address), &packed)?;
        self.sent += self.waiting as u64;
        self.waiting = 0;
        self.body.clear();
        Ok(())
    }
}

impl Mirror {
    fn new(number: usize, has_cluster: bool) -> Mirror {
        let cluster = if has_cluster { cluster_of(number) } else { String::new() };
        let decoder = Decoder::new(INDICES_MAX, INDICES_MAX);
        Mirror { name: format!("n{number}"), cluster, decoder, series: Vec::new() }
    }

    fn register(&mut self, register: &Register) -> anyhow::Result<()> {
        register.retire.iter().try_for_each(|index| self.decoder.retire(*index))?;
        for group in &register.groups {
            let window = Window::of_interval_ms(group.interval_ms);
            let forms: Vec<_> = group.series.iter().map(|spec| spec.metric.form.into()).collect();
            self.decoder.register(group.group, window, group.first_index, &forms)?;
            for spec in &group.series {
                self.series.push((named(&self.name, &self.cluster, spec), spec.metric.form, group.group));
            }
        }
        Ok(())
    }

    /// Adds a frame's samples and returns their count.
    fn frame(&mut self, frame: &Frame, body: &mut Vec<u8>) -> anyhow::Result<usize> {
        let Some(window) = frame.window else { return Ok(0) };
        let head = FrameHead { seq: frame.seq, predecessor: frame.predecessor, window };
        let groups = self.decoder.decode(head, &frame.groups, &frame.cells)?.groups.to_vec();
        let timestamp_ms = frame.wall_ns.div_euclid(1_000_000);
        let mut count = 0;
        for (index, ((labels, form, group), cell)) in self.series.iter().zip(self.decoder.row()).enumerate() {
            if groups.binary_search(group).is_ok() && self.decoder.group_of(index as u32).is_some() {
                put_series(body, labels, std::iter::once((timestamp_ms, form.value(*cell))));
                count += 1;
            }
        }
        Ok(count)
    }
}

/// Appends a time series to a request: its encoded labels, and samples as milliseconds and value.
pub fn put_series(body: &mut Vec<u8>, labels: &[u8], samples: impl Iterator<Item = (i64, f64)> + Clone) {
    // Like every protobuf encoder, this omits a value of zero.
    let length = |(at_ms, value): (i64, f64)| {
        1 + encoded_len_varint(at_ms.cast_unsigned()) + if value.to_bits() == 0 { 0 } else { 9 }
    };
    body.push(TIMESERIES);
    encode_varint(
        (labels.len() + samples.clone().map(|sample| 2 + length(sample)).sum::<usize>()) as u64,
        body,
    );
    body.extend_from_slice(labels);
    for (at_ms, value) in samples {
        body.extend_from_slice(&[SAMPLES, length((at_ms, value)) as u8]);
        if value.to_bits() != 0 {
            body.push(VALUE);
            body.extend_from_slice(&value.to_le_bytes());
        }
        body.push(TIMESTAMP);
        encode_varint(at_ms.cast_unsigned(), body);
    }
}

/// Encodes the labels of a time series, sorted by name.
pub fn encode_labels<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
    let label = |(name, value): (&str, &str)| Label { name: name.to_owned(), value: value.to_owned() };
    let mut labels: Vec<Label> = pairs.map(label).collect();
    labels.sort_by(|a, b| a.name.cmp(&b.name));
    Named { labels }.encode_to_vec()
}

/// Encodes a series' name and labels, including its node's, as every request repeats them.
fn named(node: &str, cluster: &str, spec: &SeriesSpec) -> Vec<u8> {
    let given = [("__name__", &*spec.metric.name), ("instance", node), ("cluster", cluster)];
    encode_labels(spec.labels.iter().chain(given.into_iter().filter(|(_, value)| !value.is_empty())))
}

/// Sends a compressed request with extra header lines, and checks that it is accepted.
pub fn post(stream: &mut BufReader<TcpStream>, headers: &str, packed: &[u8]) -> anyhow::Result<()> {
    let head = format!(
        "POST /api/v1/write HTTP/1.1\r\n{headers}Content-Type: application/x-protobuf\r\n\
         Content-Encoding: snappy\r\nX-Prometheus-Remote-Write-Version: 0.1.0\r\nContent-Length: {}\r\n\r\n",
        packed.len()
    );
    stream.get_mut().write_all(&[head.as_bytes(), packed].concat())?;
    let (status, body) = answer(stream)?;
    ensure!(status / 100 == 2, "remote write was refused with {status}: {}", String::from_utf8_lossy(&body));
    Ok(())
}

/// Reads the status and body of an HTTP response.
pub fn answer(stream: &mut impl BufRead) -> anyhow::Result<(u16, Vec<u8>)> {
    let mut line = String::new();
    stream.read_line(&mut line)?;
    let status = line.split(' ').nth(1).context("no answer")?.parse()?;
    let (mut length, mut is_chunked) = (0, false);
    loop {
        line.clear();
        stream.read_line(&mut line)?;
        let head = line.trim().to_ascii_lowercase();
        if head.is_empty() {
            break;
        }
        if let Some(bytes) = head.strip_prefix("content-length:") {
            length = bytes.trim().parse()?;
        }
        is_chunked |= head == "transfer-encoding: chunked";
    }
    let mut body = Vec::new();
    if is_chunked {
        return Ok((status, chunks(stream)?));
    }
    stream.take(length).read_to_end(&mut body)?;
    Ok((status, body))
}

fn chunks(stream: &mut impl BufRead) -> anyhow::Result<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let mut line = String::new();
        stream.read_line(&mut line)?;
        let length = u64::from_str_radix(line.trim(), 16)?;
        stream.take(length).read_to_end(&mut body)?;
        // Every chunk, including the empty last one, ends with a line break.
        stream.read_line(&mut line)?;
        if length == 0 {
            return Ok(body);
        }
    }
}
