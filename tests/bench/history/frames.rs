//! Writes a dataset into an aggregator's state directory as agent frames.
//!
//! An aggregator stamps live frames with its own clock, so a day cannot be sent to it quickly. Instead the store runs in
//! this process on a simulated clock, through every seal, compaction and rollup.

use super::data::{Dataset, Generator, SERIES, collectors};
use crate::store::words::SECOND;
use crate::store::writer::{Standing, open};
use anyhow::bail;
use quorate_common::cell::Encoder;
use quorate_common::error::chain;
use quorate_common::model::series::{SeriesClass, Window};
use quorate_common::model::session::{AgentMessage, Frame, Register, RegisterGroup};
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_tests::measure::node::Node;
use quorate_tsdb::db::Db;
use quorate_tsdb::latest::Live;
use std::path::Path;
use std::sync::Arc;

const INTERVAL_MS: u32 = 1_000;
const WINDOW: Window = Window::of_interval_ms(INTERVAL_MS);
/// Simulated seconds between commits and maintenance runs.
const MAINTAIN_EVERY_S: i64 = 20;

/// Both ends of one node's session.
struct Session {
    generator: Generator,
    encoder: Encoder,
    groups: Vec<u32>,
    node: Node,
}

/// Replaces the store in `history`. Node `n0` must have the registry's first ID, and so on.
pub fn write(dataset: &Dataset, history: &Path) -> anyhow::Result<()> {
    // It holds the aggregator's own metrics, which lie in the simulated future.
    std::fs::remove_dir_all(history)?;
    let now = |second: i64| Now {
        boot: BootTime((second * SECOND).cast_unsigned()),
        wall: WallTime((dataset.start_s() + second) * SECOND),
    };
    let clock = Arc::new(Standing::at(now(0).wall));
    let (store, live) = (open(history, clock.clone())?.0, Live::default());
    let begin = |(number, generator)| Session::begin(generator, Node::begin(number, &live, &store)?, &store);
    let sessions = dataset.generators().into_iter().enumerate().map(begin);
    let mut sessions = sessions.collect::<anyhow::Result<Vec<_>>>()?;
    for second in 1..=dataset.seconds {
        clock.put(now(second).wall);
        sessions.iter_mut().try_for_each(|session| session.send(second.cast_unsigned(), &store))?;
        if second % MAINTAIN_EVERY_S == 0 {
            store.commit()?;
            if let Some(error) = store.keep_up(now(second)).first() {
                bail!("maintenance failed: {}", chain(error));
            }
        }
    }
    Ok(store.commit()?)
}

impl Session {
    fn begin(generator: Generator, mut node: Node, store: &Db) -> anyhow::Result<Session> {
        let (mut encoder, mut register) =
            (Encoder::new(), Register { groups: Vec::new(), retire: Vec::new() });
        for (group, series) in (0..).zip(collectors()?) {
            let forms: Vec<_> = series.iter().map(|spec| spec.metric.form.into()).collect();
            register.groups.push(RegisterGroup {
                group,
                collector: format!("collector{group}"),
                interval_ms: INTERVAL_MS,
                class: SeriesClass::System,
                first_index: encoder.register(group, WINDOW, &forms)?,
                series,
            });
        }
        let groups = register.groups.iter().map(|group| group.group).collect();
        node.take(&AgentMessage::Register(register), store)?;
        Ok(Session { generator, encoder, groups, node })
    }

    fn send(&mut self, seq: u64, store: &Db) -> anyhow::Result<()> {
        let (at_ms, cells) = self.generator.tick();
        let encoded = self.encoder.encode(seq, WINDOW, &self.groups, cells, false)?;
        let frame = Frame {
            seq,
            predecessor: encoded.predecessor,
            window: Some(WINDOW),
            boot_ns: seq * SECOND.cast_unsigned(),
            wall_ns: at_ms * 1_000_000,
            next_due_ms: INTERVAL_MS,
            collected_total: seq * SERIES as u64,
            echo: 0,
            groups: encoded.groups,
            cells: encoded.cells,
        };
        self.node.take(&AgentMessage::Frame(frame), store)
    }
}
