//! Measures Quorate on a workload: a store that receives the samples, and the rule groups that read it.

use super::fleet::Fleet;
use super::workload::{GROUP, Mix, Source, Workload};
use crate::store::query::member;
use crate::store::remote::cluster_of;
use crate::store::words::SECOND;
use crate::store::writer::cpu;
use anyhow::{Context, ensure};
use quorate_alerting::active_alerts::ActiveAlerts;
use quorate_alerting::condition::ConditionEvaluator;
use quorate_alerting::engine::terms;
use quorate_alerting::eval::ClusterContext;
use quorate_alerting::fast_path::{FastPath, MemoryPool};
use quorate_alerting::state::Moment;
use quorate_alerting::worker::{GroupEvalState, Job, RuleOutput, WorkerContext, evaluate_group};
use quorate_common::clock::SystemClock;
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::label::Labels;
use quorate_common::model::node::{Health, Liveness, Member};
use quorate_common::model::series::{SeriesClass, SeriesSpec};
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_promql::LabelSet;
use quorate_promql::labels::NAME;
use quorate_rules::Rule;
use quorate_tests::measure::node::Node;
use quorate_tsdb::db::Db;
use quorate_tsdb::latest::Live;
use quorate_tsdb::owner::{Writer, series};
use quorate_tsdb::{Append, Sample, SeriesId, UnframedSample};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Evaluations measured; the median is reported.
const ROUNDS: u64 = 7;
/// Seconds of samples between evaluations.
const ROUND_S: u64 = 15;
/// Rules that are checked against the general evaluator, which takes minutes for all of them.
const CHECKED: usize = 30;
/// Samples per remote write request.
const REQUEST: usize = 10_000;

/// A rule's result: labels and the bits of each value.
type Rows = Vec<(LabelSet, u64)>;

struct Engine {
    load: Workload,
    fleet: Fleet,
    nodes: Vec<Node>,
    /// For remote write: the ID of each series, node by node.
    remote: Vec<SeriesId>,
    store: Arc<Db>,
    tools: WorkerContext,
    jobs: Vec<Job>,
    alerts: ActiveAlerts,
}

impl Engine {
    fn new(load: Workload, pool: &MemoryPool) -> anyhow::Result<Engine> {
        let (store, live, from) = (Arc::<Db>::default(), Live::default(), crate::store::begin());
        let (fleet, register) = Fleet::new(load, from)?;
        let (mut nodes, mut members, mut remote) = (Vec::new(), Vec::new(), Vec::new());
        if load.source == Source::Remote {
            remote = register_remote(load, &store)?;
        }
        for (number, message) in register.into_iter().filter(|_| load.source != Source::Remote) {
            let mut node = Node::begin(number, &live, &store)?;
            node.take(&message, &store)?;
            nodes.push(node);
            members.push(verdict(Member { cluster: cluster_of(number).into(), ..member(number)? }));
        }
        members.sort_by(|one, other| one.member.name.as_str().cmp(other.member.name.as_str()));
        let world = Arc::new(ClusterContext::new(Arc::new(Snapshot { nodes: members, ..Snapshot::empty() })));
        let config = quorate_rules::config::Config::default();
        let groups = quorate_rules::parse(Path::new("rules.yml"), &load.rule_file()?, &config)?;
        let rules: Vec<Arc<Rule>> = groups.into_iter().flat_map(|group| group.rules).collect();
        let job = |rules: &[Arc<Rule>]| {
            let fast_path = Arc::new(Mutex::new(FastPath::with_memory(rules, pool)));
            let (held, rules, world) =
                (Some(GroupEvalState { glance: fast_path, known: Vec::new() }), rules.into(), world.clone());
            let (revision, offset_ms, limit, external, is_prompt) = Default::default();
            Job {
                revision,
                group: Some(0),
                rules,
                world,
                at: from,
                offset_ms,
                limit,
                external,
                held,
                is_prompt,
            }
        };
        let jobs =
            rules.chunks(if load.mix == Mix::Thresholds { usize::MAX } else { GROUP }).map(job).collect();
        let tools =
            WorkerContext { store: store.clone(), clock: Arc::new(SystemClock), shutdown: Shutdown::new() };
        Ok(Engine { load, fleet, nodes, remote, store, tools, jobs, alerts: ActiveAlerts::default() })
    }

    /// Ingests a tick and returns the cost.
    fn ingest(&mut self, tick: u64) -> anyhow::Result<Duration> {
        let (words, at) = (self.fleet.tick(tick)?, self.fleet.at(tick));
        let sample = |(id, value): (&SeriesId, &i64)| UnframedSample {
            id: *id,
            sample: Sample { at, value: *value as f64 },
        };
        let samples: Vec<_> = self.remote.iter().zip(self.fleet.values().flatten()).map(sample).collect();
        let (writer, begin) = (remote_writer().id(), cpu());
        for request in samples.chunks(REQUEST) {
            self.store.put(writer, SeriesClass::Other, request);
        }
        for (node, (_, message)) in self.nodes.iter_mut().zip(&words) {
            node.take(message, &self.store)?;
        }
        Ok(cpu() - begin)
    }

    /// Evaluates all groups, updates their alerts and stores their series. Returns the cost and the checked results.
    fn evaluate(&mut self, tick: u64) -> anyhow::Result<(Duration, Vec<Rows>)> {
        let (begin, at) = (cpu(), WallTime(self.fleet.at(tick).0 + SECOND / 2));
        let (now, writer) = (Moment { own_ms: at.as_millis().cast_unsigned(), at }, Writer::own().id());
        let mut results = Vec::new();
        for job in &mut self.jobs {
            job.at = at;
            if let Some(held) = &mut job.held {
                held.known = job.rules.iter().map(|rule| self.alerts.labels_of(&rule.name)).collect();
            }
            let (outputs, mut recorded) = (evaluate_group(job, &self.tools), Vec::new());
            for (rule, (_, output)) in job.rules.iter().zip(outputs) {
                let output = output?;
                results.extend((results.len() < CHECKED).then(|| rows(&output)));
                match output {
                    RuleOutput::Series(series) => recorded.extend(series),
                    RuleOutput::Alerts(drafts, evaluation) => {
                        let conditions =
                            ConditionEvaluator { sight: &evaluation, world: &job.world, is_mass_loss: false };
                        conditions.apply(&mut self.alerts, (&rule.name, terms(rule)), drafts, now);
                    }
                }
            }
            let sample = |(labels, value): (LabelSet, f64)| {
                let spec = series(
                    labels.name().into(),
                    Labels::new(labels.iter().filter(|(name, _)| *name != NAME))?,
                );
                Ok(UnframedSample { id: self.store.intern(writer, &spec), sample: Sample { at, value } })
            };
            let samples: Vec<_> = recorded.into_iter().map(sample).collect::<anyhow::Result<_>>()?;
            if !samples.is_empty() {
                self.store.put(writer, SeriesClass::System, &samples);
            }
        }
        Ok((cpu() - begin, results))
    }

    /// Checks the last results against the general evaluator, and returns its cost for all rules.
    fn check(&self, results: &[Rows]) -> anyhow::Result<Duration> {
        let first = self.jobs.first().context("no rules")?;
        let rules = first.rules.iter().take(CHECKED).cloned().collect();
        let (mut job, begin) = (Job { rules, held: None, ..first.clone() }, cpu());
        let outputs = evaluate_group(&mut job, &self.tools);
        let took = cpu() - begin;
        for ((rule, own), (_, output)) in job.rules.iter().zip(results).zip(outputs) {
            let plain = rows(&output?);
            ensure!(plain == *own, "{}: {own:?}, general evaluator: {plain:?}", rule.text);
        }
        Ok(took.mul_f64(self.load.rules as f64 / job.rules.len() as f64))
    }
}

fn remote_writer() -> Writer {
    Writer::caller("token:bench")
}

/// Interns the series of all nodes for the remote writer, and returns their IDs node by node.
fn register_remote(load: Workload, store: &Db) -> anyhow::Result<Vec<SeriesId>> {
    let (writer, own, mut ids) = (remote_writer().id(), load.series(0)?, Vec::new());
    for node in 0..load.nodes {
        let (instance, cluster) = (format!("n{node}"), cluster_of(node));
        for SeriesSpec { metric, labels } in &own {
            let labels =
                Labels::new(labels.iter().chain([("instance", &*instance), ("cluster", &*cluster)]))?;
            ids.push(store.intern(writer, &SeriesSpec { metric: metric.clone(), labels }));
        }
    }
    Ok(ids)
}

fn rows(output: &RuleOutput) -> Rows {
    let rows = match output {
        RuleOutput::Series(series) => series,
        RuleOutput::Alerts(_, result) => &result.rows,
    };
    let mut rows: Rows = rows.iter().map(|(labels, value)| (labels.clone(), value.to_bits())).collect();
    rows.sort();
    rows
}

/// CPU seconds per evaluation of all rules, including what they add to the ingest of its samples.
pub fn measure(load: Workload, pool: &MemoryPool) -> anyhow::Result<f64> {
    let mut engine = Engine::new(load, pool)?;
    // The cheapest tick without rules is the baseline, so noise counts against them.
    let (mut tick, mut baseline) = (load.history(), Duration::MAX);
    for tick in 0..tick {
        baseline = baseline.min(engine.ingest(tick)?);
    }
    let (first, mut results) = engine.evaluate(tick - 1)?;
    let mut costs = Vec::new();
    for _ in 0..ROUNDS {
        let mut collecting = Duration::ZERO;
        for _ in 0..ROUND_S / load.every_s {
            collecting += engine.ingest(tick)?.saturating_sub(baseline);
            tick += 1;
        }
        let evaluating;
        (evaluating, results) = engine.evaluate(tick - 1)?;
        costs.push((collecting + evaluating, collecting));
    }
    costs.sort();
    let (total, collecting) = costs.get(costs.len() / 2).copied().context("no evaluations")?;
    let (plain, checked) = (engine.check(&results)?, results.iter().map(Vec::len).sum::<usize>());
    println!(
        "rules: {load:?}: {total:.1?} of cpu, {collecting:.1?} of it in ingest, {} MiB cached, {} alerts; \
         the first evaluation took {first:.1?}; the general evaluator takes {plain:.1?} and agrees on {checked} results",
        pool.used() >> 20,
        engine.alerts.alerts().count(),
    );
    Ok(total.as_secs_f64())
}

/// The health state of a node that is up.
fn verdict(member: Member) -> NodeVerdict {
    NodeVerdict {
        member,
        liveness: Liveness::Up,
        health: Health::Healthy,
        reasons: Vec::new(),
        since: WallTime(0),
        last_heard: None,
        flapping: false,
        facts: None,
        is_folded: false,
    }
}
