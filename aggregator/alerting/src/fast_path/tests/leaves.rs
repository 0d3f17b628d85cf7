//! Checks that rules give the same output with the leaf cache as with the store alone.

use super::*;
use crate::worker::{GroupEvalState, Job, RuleOutput, WorkerContext, evaluate_group};
use quorate_common::clock::Clock;
use quorate_common::disk::MemoryDisk;
use quorate_common::model::label::Labels;
use quorate_common::model::node_attributes::NodeAttributes;
use quorate_common::model::time::{BootTime, Now};
use quorate_common::quantity::Size;
use quorate_common::shutdown::Shutdown;
use quorate_promql::Error;
use quorate_promql::labels::NAME;
use quorate_tsdb::db::Config;
use quorate_tsdb::owner::series;
use quorate_tsdb::{Bucket, DataVersion, Observer, Resolution, SeriesId, SessionLayout};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, Ordering};

const RECORDER: NodeId = NodeId(-2);

const QUANTILE: &str = r#"histogram_quantile(0.2, sum by (le) (
    label_replace(rate(c[1m]), "le", "$1", "x", "(.*)") or label_replace(vector(3), "le", "+Inf", "", "")))"#;
/// Every group starts with these recording rules.
const RECORDS: [(&str, &str); 2] = [("r", "sum by (x) (rate(c[1m]) / 7)"), ("s", "avg(r) + sum(g)")];
const ALERTS: [(&str, Option<&str>); 24] = [
    ("sum by (node) (rate(c[1m])) > 0.3", Some("sum by (node) (rate(c[20s])) < 0.2")),
    ("sum(rate(c{x=~\"1|7\"}[1m])) / sum(rate(c[1m]))", None),
    ("g / f", None),
    ("g > 5", Some("g < 3")),
    ("increase(c[2m]) * on (node, x) group_left (zone) g", None),
    (QUANTILE, None),
    ("avg_over_time(f[1m]) + sum_over_time(g[30s]) + stddev_over_time(f[2m])", None),
    ("max by (zone, team) (max_over_time(f[5m])) - min by (zone, team) (min_over_time(g[10s]))", None),
    ("last_over_time(f[1m]) unless changes(f[1m]) > 3", None),
    ("irate(c[1m]) + idelta(g[1m]) + resets(c[3m]) + deriv(g[2m]) + delta(c[1m])", None),
    ("count_over_time(f[1m]) + present_over_time(f[1m]) + stdvar_over_time(g[1m])", None),
    ("quantile_over_time(0.3, f[1m]) + predict_linear(g[2m], 60)", None),
    ("g - g offset 30s", None),
    ("rate(c[1m] offset 20s) > rate(c[1m])", None),
    ("max_over_time(rate(c[30s])[2m:20s] offset 5s)", None),
    ("time() - timestamp(f)", None),
    ("absent(g{x=\"7\"}) or absent_over_time(f{x=\"2\"}[20s])", None),
    ("r > 0.01", None),
    ("rate(s[2m]) or avg_over_time(r[1m])", None),
    ("count by (x) ({x=~\"[12]\", zone!=\"z1\"})", None),
    ("topk(2, g{team=\"t1\"}) or bottomk(1, f)", None),
    ("g and on (node) up == 1", None),
    ("sum(g @ 1700000060) + sum(f offset -10s)", None),
    ("rate(f[1m]) > 0", None),
];

#[derive(Default)]
struct TestClock(AtomicI64);

impl Clock for TestClock {
    fn now(&self) -> Now {
        let ms = self.0.load(Ordering::Relaxed);
        Now { boot: BootTime(ms.cast_unsigned() * 1_000_000), wall: WallTime((BEGIN_MS + ms) * 1_000_000) }
    }
}

/// A store with three nodes and a remote writer, and one rule group.
struct Cluster {
    rng: SeededRng,
    clock: Arc<TestClock>,
    disk: MemoryDisk,
    store: Arc<Db>,
    world: Arc<ClusterContext>,
    feeds: Vec<Feed>,
    rules: Arc<[Arc<Rule>]>,
    pool: MemoryPool,
    state: Arc<Mutex<FastPath>>,
}

impl Cluster {
    fn new(seed: u64, rules: Vec<Arc<Rule>>, pool: MemoryPool) -> Cluster {
        let (mut rng, clock, disk) =
            (SeededRng::new(seed), Arc::<TestClock>::default(), MemoryDisk::default());
        let config = Config { reserve: Size::from_bytes(4_096), ..Config::default() };
        let rngs = [1, 2].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
        let (store, _) =
            Db::open_on(Arc::new(disk.clone()), Path::new("d"), config, clock.clone(), rngs).unwrap();
        let world = Arc::new(ClusterContext::new(Arc::new(snapshot(1, NODES, None))));
        let feeds =
            world.members.iter().map(|member| begin(&store, (member.id, Lane::Live), &mut rng)).collect();
        let state = Arc::new(Mutex::new(FastPath::with_memory(&rules, &pool)));
        Cluster { rng, clock, disk, store: Arc::new(store), world, feeds, rules: rules.into(), pool, state }
    }

    fn now_ms(&self) -> i64 {
        self.clock.now().wall.as_millis()
    }

    fn put(&self, writer: NodeId, samples: impl IntoIterator<Item = (SeriesSpec, i64, f64)>) {
        let sample = |(spec, at_ms, value): (SeriesSpec, i64, f64)| UnframedSample {
            id: self.store.intern(writer, &spec),
            sample: Sample { at: WallTime(at_ms * 1_000_000), value },
        };
        self.store.put(writer, SeriesClass::Other, &Vec::from_iter(samples.into_iter().map(sample)));
    }

    /// Writes random series, with resets, staleness markers and NaN.
    fn remote_write(&mut self, writer: NodeId, at_ms: i64) {
        let mut samples = Vec::new();
        for (name, x) in ["g", "c", "f"].into_iter().flat_map(|name| (7..10).map(move |x| (name, x))) {
            let value = match self.rng.below(16) {
                0..4 => continue,
                4 => STALE,
                5 => -f64::NAN,
                6 => 0.0,
                _ if name == "c" => (at_ms - BEGIN_MS) as f64 / 3e3 + 100.0,
                drawn => drawn as f64 / 1.7,
            };
            samples.push((spec(name, x), at_ms + self.rng.below(2) as i64 * 200, value));
        }
        self.put(writer, samples);
    }

    /// Moves a node to another zone and team, or leaves it out of the cluster.
    fn relabel(&mut self, node: usize) {
        let mut next = snapshot(1, NODES, None);
        let labels = Labels::new([("team", format!("t{}", self.rng.below(2)))]).unwrap();
        let member = &mut next.nodes[node].member;
        member.zone = Some(format!("z{}", self.rng.below(2)).into());
        *member = member.clone().with_attributes(NodeAttributes::new(labels, None));
        if self.rng.below(4) == 0 {
            next.nodes.remove(node);
        }
        self.world = Arc::new(ClusterContext::new(Arc::new(next)));
    }

    /// One random event. Returns the number of results that were compared.
    fn step(&mut self, has_writer: bool) -> usize {
        let longest = [400, 5_000, 20_000][self.rng.below(3) as usize];
        self.clock.0.fetch_add(1 + self.rng.below(longest) as i64, Ordering::Relaxed);
        let (now_ms, node, store) = (self.now_ms(), self.rng.below(3) as usize, &*self.store.clone());
        let (id, past_ms) = (NodeId(node as i64 + 1), self.rng.below(60_000) as i64);
        match self.rng.below(60) {
            0 => self.feeds[node] = begin(store, (id, Lane::Live), &mut self.rng),
            1..4 => register(&mut self.feeds[node], store, self.rng.below(3) as GroupId, &mut self.rng),
            4..6 => {
                let index = self.rng.below(self.feeds[node].row.len() as u64 + 1) as usize;
                self.feeds[node].retire(store, index);
            }
            6 => frames(
                &mut begin(store, (id, Lane::Late), &mut self.rng),
                store,
                now_ms - past_ms,
                &mut self.rng,
            ),
            7 | 8 if has_writer => self.remote_write(WRITER, now_ms - past_ms),
            // The same labels from a second writer.
            9 if has_writer && node == 0 => self.remote_write(NodeId(-3), now_ms),
            10 => self.relabel(node),
            11 => {
                self.remote_write(WRITER, now_ms);
                self.disk.limit(Some(0));
                assert!(store.commit().is_err());
                self.disk.limit(None);
                // The resent samples have other values, which take precedence.
                let compared = self.evaluate(now_ms);
                self.remote_write(WRITER, now_ms);
                return compared;
            }
            12 => drop((store.commit(), store.keep_up(self.clock.now()))),
            13 => self.state = Arc::new(Mutex::new(FastPath::with_memory(&self.rules, &self.pool))),
            14 if node == 0 => store.forget(WRITER),
            15 if node == 0 => return self.evaluate(now_ms - past_ms),
            16..30 => return self.evaluate(now_ms - past_ms % 2 * 300),
            _ => {
                self.feeds.iter_mut().for_each(|feed| frames(feed, store, now_ms, &mut self.rng));
                if has_writer {
                    self.remote_write(WRITER, now_ms);
                }
            }
        }
        0
    }

    fn run(
        &self,
        at_ms: i64,
        state: &Arc<Mutex<FastPath>>,
        known: &[LabelSet],
    ) -> Vec<Result<RuleOutput, Error>> {
        let held =
            Some(GroupEvalState { glance: state.clone(), known: vec![known.to_vec(); self.rules.len()] });
        let (rules, world, at) = (self.rules.clone(), self.world.clone(), WallTime(at_ms * 1_000_000));
        let (revision, group, offset_ms, limit, external, is_prompt) = Default::default();
        let mut job = Job { revision, group, rules, world, at, offset_ms, limit, external, held, is_prompt };
        let tools =
            WorkerContext { store: self.store.clone(), clock: self.clock.clone(), shutdown: Shutdown::new() };
        evaluate_group(&mut job, &tools).into_iter().map(|(_, output)| output).collect()
    }

    /// Evaluates with and without the cache, and stores the recorded series. Returns the number of results.
    fn evaluate(&mut self, at_ms: i64) -> usize {
        let mut known = known(&self.store, &self.world, &mut self.rng);
        known.truncate(2);
        known.extend((self.rng.below(4) == 0).then(|| LabelSet::new([("x", "7")])));
        let outputs = [&self.state, &Arc::default()].map(|state| self.run(at_ms, state, &known));
        let ([cached, plain], mut compared) = (outputs, 0);
        for (rule, outputs) in self.rules.iter().zip(cached.into_iter().zip(plain)) {
            match outputs {
                (Ok(RuleOutput::Series(cached)), Ok(RuleOutput::Series(plain))) => {
                    let bits = |all: &[(LabelSet, f64)]| {
                        Vec::from_iter(all.iter().map(|it| (it.0.clone(), it.1.to_bits())))
                    };
                    assert_eq!(bits(&cached), bits(&plain), "{}", rule.text);
                    let own = |labels: &LabelSet| Labels::new(labels.without(NAME).iter()).unwrap();
                    let spec = |labels: &LabelSet| series(labels.name().into(), own(labels));
                    self.put(RECORDER, plain.iter().map(|(labels, value)| (spec(labels), at_ms, *value)));
                }
                (Ok(RuleOutput::Alerts(_, cached)), Ok(RuleOutput::Alerts(_, plain))) => {
                    assert_same(&cached, &plain, &known, &self.world, &rule.text);
                    compared += plain.rows.len();
                }
                (Err(_), Err(_)) => {}
                outputs => panic!("{}: {outputs:?}", rule.text),
            }
        }
        compared
    }
}

fn alert(expr: &str) -> Arc<Rule> {
    rule(expr, expr, None)
}

fn record((name, expr): (&str, &str)) -> Arc<Rule> {
    Arc::new(Rule { kind: Kind::Record, ..Arc::into_inner(rule(name, expr, None)).unwrap() })
}

#[test]
fn cached_rules_match_the_general_evaluator() {
    let alerts = ALERTS.map(|(expr, recover)| rule(expr, expr, recover));
    let (records, mut compared) = (RECORDS.map(record), 0);
    let seeds = quorate_common::seeds::count(24, 240);
    for seed in 0..seeds {
        let some = alerts.iter().cycle().skip(seed as usize % alerts.len()).step_by(5).take(4);
        let rules = records.iter().chain(some).cloned().collect();
        // With room for everything, for a part, and for nothing.
        let bytes_max = [1 << 20, 1 << 20, 1 << 20, 12_000, 0][seed as usize % 5];
        let pool = MemoryPool::new(bytes_max);
        let simulate = || {
            let mut cluster = Cluster::new(seed, rules, pool.clone());
            (0..50).map(|_| cluster.step(seed % 7 > 0)).sum::<usize>()
        };
        compared +=
            std::panic::catch_unwind(AssertUnwindSafe(simulate)).unwrap_or_else(|_| panic!("seed {seed}"));
        assert_eq!(pool.used(), 0, "the memory of dropped rules is returned");
    }
    assert!(compared > seeds as usize * 30, "{compared} were compared");
}

#[test]
fn steady_evaluations_do_not_read_the_store_and_ended_series_are_freed() {
    let rules = vec![alert("sum(rate(c[1m])) + sum(quantile_over_time(0.5, c[1m]))")];
    let pool = MemoryPool::default();
    let mut cluster = Cluster::new(1, rules, pool.clone());
    let mut feed = Feed::begin(&cluster.store, (NodeId(1), Lane::Live));
    feed.register(&cluster.store, 0, vec![spec("c", 1)]);
    let store = Arc::new(CountingStore { store: cluster.store.clone(), reads: AtomicI64::new(0) });
    let mut turn = |second: i64, remote: u64| {
        let at_ms = BEGIN_MS + second * 1_000;
        feed.row.fill(second);
        feed.frame(&cluster.store, at_ms, (Window::Short, &[0]));
        cluster.put(WRITER, (0..remote).map(|x| (spec("c", x), at_ms, second as f64)));
        let context = EvalContext { world: &cluster.world, store: &*store, at_ms, made: &[] };
        let prefetched = cluster.state.lock().unwrap().prefetch(context, &[], &|| false);
        let mut budget = Budget::new(Default::default(), &|| None);
        let (result, _) = crate::eval::evaluate_named(
            crate::eval::Sources { context, prefetched: &prefetched, remote: None },
            &cluster.rules[0].expr,
            None,
            false,
            &mut budget,
        )
        .unwrap();
        (result.rows.len(), store.reads.swap(0, Ordering::Relaxed), pool.used())
    };
    assert!(turn(0, 500).1 > 0);
    let busy = (1..6)
        .map(|step| turn(step * 15, 500))
        .inspect(|(rows, reads, _)| assert_eq!((*rows, *reads), (1, 0)));
    let busy = busy.map(|(.., used)| used).max().unwrap();
    let quiet = (6..12).map(|step| turn(step * 15, 1).2).min().unwrap();
    assert!(quiet * 10 < busy, "{quiet} of {busy} bytes");
    cluster.state = Arc::default();
    assert_eq!(pool.used(), 0);
}

/// Counts the reads of samples.
struct CountingStore {
    store: Arc<Db>,
    reads: AtomicI64,
}

impl Select for CountingStore {
    fn find(&self, node: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
        self.store.find(node, matches)
    }

    fn writers(&self) -> Vec<NodeId> {
        self.store.writers()
    }

    fn edition(&self, node: NodeId) -> Option<DataVersion> {
        self.store.edition(node)
    }

    fn listen(&self, node: NodeId, observer: &Arc<dyn Observer>) -> Option<SessionLayout> {
        self.store.listen(node, observer)
    }

    fn samples(&self, node: NodeId, series: &[SeriesId], from: WallTime, to: WallTime) -> Vec<Vec<Sample>> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.store.samples(node, series, from, to)
    }

    fn rolled(&self, _: NodeId, _: &[SeriesId], _: Resolution, _: WallTime, _: WallTime) -> Vec<Vec<Bucket>> {
        Vec::new()
    }
}
