//! A Prometheus remote write client: sends the same messages as fully labelled samples, in protobuf and snappy, over
//! one connection. A request has one sample for each of 10,000 series.

use super::words::Word;
use anyhow::{Context, bail};
use quorate_common::cell::{Decoder, FrameHead, GroupId};
use quorate_common::model::series::{CellForm, SeriesSpec, Window};
use quorate_common::model::session::{AgentMessage, Frame, Register};
use quorate_tests::connection::Connection;
use quorate_tests::remote_write::{compress, encode_labels, put_series};
use std::net::SocketAddr;

const SAMPLES_A_REQUEST: usize = 10_000;
const INDICES_MAX: u32 = 1 << 20;

/// Converts node messages to remote write requests.
pub struct Remote {
    connection: Connection,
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
        let connection = Connection::open(address, "")?;
        Ok(Remote {
            connection,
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
        self.connection.remote_write(&compress(&self.body))?;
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

/// Encodes a series' name and labels, including its node's, as every request repeats them.
fn named(node: &str, cluster: &str, spec: &SeriesSpec) -> Vec<u8> {
    let given = [("__name__", &*spec.metric.name), ("instance", node), ("cluster", cluster)];
    encode_labels(spec.labels.iter().chain(given.into_iter().filter(|(_, value)| !value.is_empty())))
}
