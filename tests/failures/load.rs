//! Short versions of the benchmarks: ingest is exact, memory is bounded, and the agent detects CPU bursts and sends
//! few bytes. `make bench` has the goals for speed.

use quorate_common::model::series::SeriesSpec;
use quorate_tests::figure::figure;
use quorate_tests::measure::agent::Plan;
use quorate_tests::measure::load::Load;
use quorate_tests::measure::year::{Days, Year};
use quorate_tests::measure::{agent, fleet, ingest, record, replay, wire};
use quorate_tests::recording::{Player, Reader};
use quorate_tests::swarm::mix::Mix;
use quorate_tests::wait::WAIT_MAX;
use std::path::Path;
use std::time::Duration;

/// The measurement reads the samples back, and fails on any difference.
#[tokio::test]
async fn ingest_is_complete() {
    let program = Path::new(env!("CARGO_BIN_EXE_aggregator"));
    for mix in [Mix::Hard, Mix::Quiet] {
        let load = Load { nodes: 5, series: 100, ticks: 400, mix, pace: None };
        ingest::measure(program, None, load).await.unwrap_or_else(|error| panic!("{mix:?}: {error:#}"));
    }
}

/// Twenty days complete a period and are rolled up to hours. The following day is not.
#[test]
fn rollups_match_raw_samples() {
    let year = Year::pass(20, Days { hourly: 20, minutely: 1 }).unwrap();
    assert_eq!(year.files().unwrap(), 1);
    let hours = year.hours().unwrap();
    (0..20).for_each(|slot| year.check(slot, &hours).unwrap());
}

/// For a debug build: few processes, and no time for process groups to settle.
fn plan() -> Plan {
    Plan {
        agent: env!("CARGO_BIN_EXE_agent").into(),
        aggregator: env!("CARGO_BIN_EXE_aggregator").into(),
        burner: env!("CARGO_BIN_EXE_burner").into(),
        idle: 50,
        settle: Duration::from_secs(2),
        window: Duration::from_secs(5),
        burners: 2,
        found_max: WAIT_MAX,
        with_peer: false,
    }
}

#[tokio::test]
async fn busy_process_is_detected() {
    let outcome = agent::measure(&plan()).await.unwrap();
    assert_eq!(outcome.found, 2, "{outcome}");
    assert!(outcome.cpu_ms_per_s > 0.0, "{outcome}");
    assert!(outcome.pss_mib > 1.0 && outcome.pss_mib < 100.0, "{outcome}");
}

/// The measurement kills the aggregator, waits for every agent to reconnect, and reads samples back.
#[tokio::test]
async fn fleet_reconnects_and_its_samples_are_exact() {
    let plan = fleet::Plan {
        aggregator: env!("CARGO_BIN_EXE_aggregator").into(),
        core: None,
        nodes: 200,
        series: 50,
        mix: Mix::Hard,
        ramp: Duration::from_secs(1),
        window: Duration::from_secs(5),
    };
    let outcome = fleet::measure(&plan).await.unwrap();
    figure("swarm.200", &outcome);
    assert!(outcome.kib_per_stream < 140.0, "{outcome}");
}

#[tokio::test]
async fn live_session_uses_few_bytes() {
    let outcome = wire::measure(&plan()).await.unwrap();
    assert!(outcome.samples > 500 && outcome.changed > 0, "{outcome}");
    assert!(outcome.bytes_per_changed_cell() < 5.0, "{outcome}");
    assert!(outcome.overhead_bytes_per_tick() < 2000.0, "{outcome}");
}

/// Replays a minute of a real host, in segments shorter than the listener's timeout for unauthenticated connections.
/// Such short segments are mostly registrations, so the threshold is loose.
#[tokio::test]
#[ignore = "needs an idle machine"]
async fn exclusive_replayed_recording_uses_few_bytes() {
    let plan = replay::Plan {
        aggregator: env!("CARGO_BIN_EXE_aggregator").into(),
        recording: Path::new(env!("CARGO_MANIFEST_DIR")).join("data/host-1h.qrec"),
        first: 1,
        step: 4,
        // Below the per-address limit on unauthenticated connections.
        stretches: 15,
        settle: 1,
        window: 4,
    };
    let outcome = replay::measure(&plan).await.unwrap();
    figure("wire.recording.60", outcome);
    assert_eq!(outcome.ticks, u64::from(plan.stretches * plan.window), "{outcome}");
    assert!(outcome.samples > 25_000 && outcome.changed > 2_500, "{outcome}");
    assert!(outcome.bytes_per_changed_cell() < 5.0, "{outcome}");
}

#[tokio::test]
async fn recording_matches_agent_output() {
    let dir = tempfile::tempdir().unwrap();
    let into = dir.path().join("recording");
    let renamed = vec![("user".to_owned(), "people".to_owned())];
    let wanted = record::Wanted { ticks: 4, into: into.clone(), renamed };
    let series = record::record(&plan(), wanted).await.unwrap();
    let mut player = Player::new(Reader::open(&into).unwrap());
    let rounds: Vec<_> = player.by_ref().collect::<anyhow::Result<_>>().unwrap();
    assert_eq!(rounds.len(), 4);
    assert_eq!(rounds.iter().map(|round| round.registered.len()).sum::<usize>(), series);
    let find = |name: &str, label: (&str, &str)| {
        let is_it =
            |spec: &SeriesSpec| &*spec.metric.name == name && spec.labels.get(label.0) == Some(label.1);
        player.newest().filter(|(series, _)| is_it(&series.spec)).count()
    };
    assert_eq!(find("node_uname_info", ("nodename", "host")), 1);
    assert!(find("node_cpu_seconds_total", ("mode", "people")) > 0);
    assert_eq!(find("node_cpu_seconds_total", ("mode", "user")), 0);
    let clock = player.newest().find(|(series, _)| &*series.spec.metric.name == "node_time_seconds").unwrap();
    let reported = clock.0.spec.metric.form.value(clock.1);
    assert!((reported - rounds[3].at.wall.as_secs_f64()).abs() < 1.0, "{reported}");
}
