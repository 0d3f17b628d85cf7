//! The aggregators' hosts, the lease, the checkpoint and the export.

use super::{Bug, Pair};
use crate::sim::aggregator::{Aggregator, NODE};
use crate::sim::shim::Shim;
use crate::sim::truth::number;
use quorate_common::appender::STALE_BITS;
use quorate_common::disk::MemoryDisk;
use quorate_common::model::time::{Now, WallTime};
use quorate_common::rng::Rng;
use quorate_ingest::connections::checkpoint::{Checkpointer, Promotion};
use quorate_tsdb::Select;
use quorate_tsdb::checkpoint::{Checkpoint, NodeCheckpoint};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

const LEASE_S: u64 = 5;
const CHECKPOINT_EVERY_S: u64 = 5;
/// How far the second host's clock is ahead. It would show in any timestamp from an offset that was measured anew.
const SKEW_NS: i64 = 20_000_000;

/// Values by series number and timestamp.
pub type Samples = BTreeMap<(u32, WallTime), f64>;

#[derive(Default)]
pub struct Remote {
    pub samples: Samples,
    pub is_down: bool,
}

#[derive(Default)]
pub struct Database {
    pub term: u64,
    pub holder: usize,
    expires: u64,
    pub row: Option<Vec<u8>>,
}

#[derive(Default)]
pub struct Host {
    pub disk: MemoryDisk,
    /// `None` for a standby.
    pub leader: Option<Leader>,
    pub is_paused: bool,
    /// It cannot reach the database.
    pub is_partitioned: bool,
}

pub struct Leader {
    pub aggregator: Aggregator,
    pub checkpointer: Checkpointer,
    /// Ledgers, and their samples on the way to the remote store.
    pending: Option<(Checkpoint, Samples)>,
}

impl Host {
    pub fn recover(&mut self) {
        (self.is_paused, self.is_partitioned) = (false, false);
    }
}

impl Leader {
    pub fn samples(&self) -> Samples {
        let store = &self.aggregator.store;
        let series = store.find(NODE, &|_| true);
        let ids: Vec<_> = series.iter().map(|(id, _)| *id).collect();
        let lists = series.iter().zip(store.samples(NODE, &ids, WallTime(0), WallTime(i64::MAX)));
        let samples = lists.flat_map(|((_, spec), list)| {
            let series = number(&spec.metric.name).expect("a simulated series");
            list.into_iter().map(move |sample| ((series, sample.at), sample.value))
        });
        samples.filter(|(_, value)| value.to_bits() != STALE_BITS).collect()
    }
}

impl Pair {
    pub(super) fn clock(&self, host: usize) -> Now {
        let now = self.time.aggregator();
        Now { wall: WallTime(now.wall.0 + SKEW_NS * host as i64), ..now }
    }

    pub(super) fn kill(&mut self, host: usize) {
        if self.link.as_ref().is_some_and(|link| link.host == host) {
            self.cut();
        }
        self.hosts[host].leader = None;
        self.hosts[host].is_paused = false;
    }

    /// Renews the lease, stops a former leader that learns of its successor, and promotes a standby.
    pub(super) fn elect(&mut self) {
        let first = self.rng.below(2) as usize;
        for at in [first, 1 - first] {
            let Host { leader, is_paused: false, is_partitioned, .. } = &self.hosts[at] else { continue };
            match leader.as_ref().map(|leader| leader.checkpointer.leadership().term) {
                _ if *is_partitioned => {}
                Some(term) if term == self.database.term => {
                    self.database.expires = self.time.second + LEASE_S
                }
                Some(_) => self.kill(at),
                None if self.time.second > self.database.expires => self.promote(at),
                None => {}
            }
        }
    }

    pub(super) fn promote(&mut self, host: usize) {
        let disk = Arc::new(Shim::new(&self.hosts[host].disk, None));
        let store = Aggregator::open(disk.clone(), self.time.clock(), &mut self.rng).expect("a sound disk");
        let is_takeover = self.database.holder != host;
        self.met.takeovers_with_older_state += u64::from(is_takeover && !store.export_ledgers().is_empty());
        self.met.takeovers_from_a_paused_leader += u64::from(self.hosts[1 - host].is_paused);
        (self.database.term, self.database.holder) = (self.database.term + 1, host);
        self.database.expires = self.time.second + LEASE_S;
        let row = self.database.row.as_ref().filter(|_| self.bug != Some(Bug::NoImport));
        let written = row.map(|row| (NODE, NodeCheckpoint::decode(row).expect("it was encoded")));
        let held = watch::channel(true).1;
        let promotion = Promotion { term: self.database.term, held, is_takeover, exports: self.exports };
        let checkpointer = Checkpointer::resume(written.into_iter().collect(), &store, promotion);
        let aggregator = Aggregator::new(disk, store, None);
        checkpointer
            .leadership()
            .take_inherited(NODE)
            .into_iter()
            .for_each(|lost| aggregator.delivery.inherit(lost));
        self.hosts[host].leader = Some(Leader { aggregator, checkpointer, pending: None });
    }

    /// Commits, and regularly exports and writes a checkpoint. Without an exporter, the remote store stands for the
    /// disks of former leaders.
    pub(super) fn checkpoint(&mut self, host: usize, is_rough: bool) {
        let now = self.clock(host);
        let Host { leader: Some(leader), is_paused: false, is_partitioned, .. } = &mut self.hosts[host]
        else {
            return;
        };
        leader.aggregator.commit();
        if !self.time.second.is_multiple_of(CHECKPOINT_EVERY_S) {
            return;
        }
        leader.aggregator.keep_up(now);
        let current = leader.aggregator.store.export_ledgers();
        if leader.pending.is_none() {
            leader.pending = Some((current.clone(), leader.samples()));
        }
        let is_exported = !self.exports || !is_rough || (!self.remote.is_down && self.rng.below(3) == 0);
        let mut replicated = leader.pending.take_if(|_| is_exported).map(|(ledgers, samples)| {
            self.remote.samples.extend(samples);
            ledgers
        });
        if self.bug == Some(Bug::CheckpointBeforeExport) {
            replicated = Some(current.clone());
        }
        leader.checkpointer.update(&current, replicated);
        if !*is_partitioned && leader.checkpointer.leadership().term == self.database.term {
            for (node, changed) in leader.checkpointer.changed() {
                self.database.row = changed.map(|changed| changed.encode(node));
            }
            leader.checkpointer.written();
        }
    }
}
