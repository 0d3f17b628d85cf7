use crate::active_alerts::ActiveAlerts;
use crate::condition::ConditionEvaluator;
use crate::engine::terms;
use crate::eval::{ClusterContext, EvalContext};
use crate::render::External;
use crate::state::Moment;
use crate::test_util::{rule, snapshot};
use crate::worker::{EvalOptions, RuleOutput, evaluate};
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::WallTime;
use quorate_promql::cell::STALE;
use quorate_tsdb::db::Db;
use quorate_tsdb::owner::Writer;
use quorate_tsdb::owner::series;
use quorate_tsdb::{Append, Sample, UnframedSample};
use std::sync::Arc;

/// A rule on `x`, which comes from a non-node writer.
struct WriterFixture {
    store: Db,
    world: ClusterContext,
    alerts: ActiveAlerts,
    owner: NodeId,
    labels: Labels,
}

fn at(second: i64) -> WallTime {
    WallTime((1_700_000_000 + second) * 1_000_000_000)
}

impl WriterFixture {
    fn new(writer: Writer, labels: &[(&str, &str)]) -> WriterFixture {
        let world = ClusterContext::new(Arc::new(snapshot(1, "a up, b down", None)));
        let labels = Labels::new(labels.iter().copied()).unwrap();
        WriterFixture {
            store: Db::default(),
            world,
            alerts: ActiveAlerts::default(),
            owner: writer.id(),
            labels,
        }
    }

    fn write(&self, second: i64, value: f64) {
        self.write_metric("x", second, value);
    }

    fn write_metric(&self, name: &str, second: i64, value: f64) {
        let id = self.store.intern(self.owner, &series(name.into(), self.labels.clone()));
        let sample = Sample { at: at(second), value };
        self.store.put(self.owner, SeriesClass::Other, &[UnframedSample { id, sample }]);
    }

    /// Evaluates the rule and returns its alert's state.
    fn evaluate(&mut self, second: i64, expr: &str) -> String {
        let (rule, at) = (rule("r", expr, None), at(second));
        let context =
            EvalContext { world: &self.world, store: &self.store, at_ms: at.as_millis(), made: &[] };
        let (known, options) =
            (self.alerts.labels_of("r"), EvalOptions { limit: 0, external: &External::default() });
        let found = evaluate((&rule, &known), context, options, &|| None).unwrap();
        let RuleOutput::Alerts(drafts, evaluation) = found else { panic!("it is an alert") };
        let verdicts = ConditionEvaluator { sight: &evaluation, world: &self.world, is_mass_loss: false };
        let verdict = |labels: &_, value, life: &_| verdicts.of(labels, value, life);
        let now = Moment { own_ms: second.unsigned_abs() * 1_000, at };
        self.alerts.apply_evaluation((&rule.id, terms(&rule)), drafts, &verdict, now);
        let alert = self.alerts.alerts().next().unwrap();
        format!("{}{}", alert.state, if alert.is_stale { " stale" } else { "" })
    }

    /// Fires within a minute of samples.
    fn fire(&mut self) {
        (0..5).for_each(|turn| self.write(turn * 15, 9.0));
        assert_eq!(self.evaluate(60, "x > 5"), "firing");
    }
}

/// With a `node` label that names no enrolled node, and without one.
#[test]
fn alert_stays_firing_when_writer_stops() {
    for labels in [&[("instance", "i")][..], &[("instance", "i"), ("node", "of-others")]] {
        let prometheus = || WriterFixture::new(Writer::caller("token:prometheus"), labels);
        let mut fixture = prometheus();
        fixture.fire();
        for second in [120, 400, 86_400] {
            assert_eq!(fixture.evaluate(second, "x > 5"), "firing stale", "{labels:?} after {second} s");
        }
        fixture.write(86_460, 1.0);
        assert_eq!(fixture.evaluate(86_460, "x > 5"), "resolved", "{labels:?}");

        let mut fixture = prometheus();
        fixture.fire();
        fixture.write(75, STALE);
        assert_eq!(fixture.evaluate(76, "x > 5"), "resolved", "{labels:?}: its end was written");

        // An edited rule that selects another metric.
        let mut fixture = prometheus();
        fixture.fire();
        assert_eq!(fixture.evaluate(400, "y > 5"), "resolved", "{labels:?}");
    }
}

#[test]
fn missing_internal_series_resolves_alert() {
    for writer in [Writer::own(), Writer::local(Writer::SERVICES), Writer::local(Writer::SCRAPE)] {
        let mut fixture = WriterFixture::new(writer, &[("subject", "s")]);
        fixture.fire();
        assert_eq!(fixture.evaluate(400, "x > 5"), "resolved");
    }
}

#[test]
fn alert_on_a_check_stays_between_its_runs_and_resolves_without_its_service() {
    let mut fixture = WriterFixture::new(Writer::local(Writer::CHECKS), &[("service", "shop")]);
    fixture.fire();
    for (second, service, expect) in [(400, "shop", "firing stale"), (800, "cart", "resolved")] {
        let (writer, labels) =
            (Writer::local(Writer::SERVICES), Labels::new([("service", service)]).unwrap());
        let id = fixture.store.intern(writer.id(), &series("quorate_service_status".into(), labels));
        let sample = Sample { at: at(second - 10), value: 1.0 };
        fixture.store.put(writer.id(), SeriesClass::Other, &[UnframedSample { id, sample }]);
        assert_eq!(fixture.evaluate(second, "x > 5"), expect);
    }
}

#[test]
fn alert_on_a_slow_scrape_job_stays_between_its_scrapes() {
    let mut job = WriterFixture::new(Writer::local(Writer::SCRAPE), &[("instance", "i")]);
    [0, 600].into_iter().for_each(|second| job.write(second, 9.0));
    for (second, expect) in [(600, "firing"), (1_100, "firing stale"), (2_200, "resolved")] {
        assert_eq!(job.evaluate(second, "x > 5"), expect, "after {second} s");
    }
}

#[test]
fn alert_on_a_slow_job_follows_its_declared_interval() {
    let stale = "firing stale";
    for owner in [Writer::local(Writer::SCRAPE).id(), NodeId(1)] {
        for (case, second_value, expect) in [
            ("one scrape", None, vec![(360, stale), (1_440, stale), (1_560, "resolved")]),
            ("a restart", Some(9.0), vec![(360, stale), (1_440, stale), (1_560, "resolved")]),
            ("a marker", Some(STALE), vec![(360, "resolved")]),
        ] {
            let mut job = WriterFixture::new(Writer::own(), &[("instance", "i"), ("job", "slow")]);
            job.owner = owner;
            job.write(0, 9.0);
            job.write_metric("scrape_interval_seconds", 0, 600.0);
            assert_eq!(job.evaluate(1, "x > 5"), "firing", "{case} of {owner:?}");
            if let Some(value) = second_value {
                job.write(5, value);
            }
            for (second, state) in expect {
                assert_eq!(job.evaluate(second, "x > 5"), state, "{case} of {owner:?} after {second} s");
            }
        }
    }
}

#[test]
fn empty_range_is_not_recovery() {
    let (mut fixture, rule) =
        (WriterFixture::new(Writer::caller("token:prometheus"), &[("instance", "i")]), "rate(x[1m]) > 1");
    (0..5).for_each(|turn| fixture.write(turn * 15, turn as f64 * 150.0));
    assert_eq!(fixture.evaluate(60, rule), "firing");
    assert_eq!([110, 130, 400].map(|second| fixture.evaluate(second, rule)), ["firing stale"; 3]);
    [405, 420].into_iter().for_each(|second| fixture.write(second, 600.0));
    assert_eq!(fixture.evaluate(421, rule), "resolved");
}

/// Simple rules and the full-disk rule use `offset` to check that a whole window of data exists.
#[test]
fn ignores_offset_samples_when_checking_staleness() {
    let mut fixture = WriterFixture::new(Writer::caller("token:prometheus"), &[]);
    for mode in ["idle", "user"] {
        fixture.labels = Labels::new([("instance", "i"), ("mode", mode)]).unwrap();
        (0..=44).for_each(|turn| fixture.write(turn * 15, 9.0));
    }
    let rule = r#"sum without (mode) (x{mode="idle"}) > 5 and count without (mode) (x offset 10m)"#;
    assert_eq!(
        [660, 900, 1_000].map(|second| fixture.evaluate(second, rule)),
        ["firing", "firing stale", "firing stale"]
    );
}

#[test]
fn finds_the_old_series_of_an_alert_among_many_ended_ones() {
    let fixture = WriterFixture::new(Writer::caller("token:a"), &[]);
    let spec = |n: u32| series("x".into(), Labels::new([("node", n.to_string())]).unwrap());
    let sample = Sample { at: at(0), value: STALE };
    let ended = |n: u32| UnframedSample { id: fixture.store.intern(fixture.owner, &spec(n)), sample };
    fixture.store.put(fixture.owner, SeriesClass::Other, &(0..5_000).map(ended).collect::<Vec<_>>());
    let context =
        EvalContext { world: &fixture.world, store: &fixture.store, at_ms: at(9_000).as_millis(), made: &[] };
    let (writer, last) = (super::Owner::Writer(fixture.owner), spec(999));
    let alert = super::LabelSet::new(quorate_query::selector::seen(writer, &last));
    let found = super::candidates(context, &super::Selector::parse("x").unwrap(), writer, &[&alert]);
    assert!(found.len() < 2_100 && found.iter().any(|(_, spec)| *spec == last));
}
