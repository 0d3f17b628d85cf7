//! Log rules of a leader that took over at second 1010 from one that last ran at second 1000.

use super::*;
use crate::test_util::snapshot;
use quorate_common::model::label::Labels;
use quorate_logs::{Batch, Entry, Gap, Level, MemorySource, TAKEOVER_CAUSE};
use quorate_promql::Limits;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

const SECOND_NS: i64 = 1_000_000_000;
const COUNT: &str = "sum(count_over_time({job=`app`} [5m])) > 0";
const ABSENT: &str = "absent_over_time({job=`app`} |= `x` [5m])";

struct Leader {
    logs: Logs,
    is_awaiting: Arc<AtomicBool>,
}

impl Leader {
    /// `line` is the second of its only line, and `gap` the last second of a takeover gap.
    fn new(line: i64, gap: Option<i64>, has_remote: bool) -> Leader {
        let mut batch = Batch::default();
        let stream = batch.stream(&Labels::new([("job", "app")]).unwrap());
        batch.push(stream, Entry::new(line * SECOND_NS, Level::Info, "line"));
        if let Some(second) = gap {
            Gap { cause: TAKEOVER_CAUSE.into(), to_ns: second * SECOND_NS, ..Gap::default() }
                .push_to(&mut batch, "a");
        }
        let (is_awaiting, outage) =
            (Arc::new(AtomicBool::new(false)), WallTime(1000 * SECOND_NS)..WallTime(1010 * SECOND_NS));
        let (logs, flag) = (Logs::new(move || MemorySource(vec![batch.clone()])), is_awaiting.clone());
        Leader { logs: logs.after_takeover(outage, move || flag.load(Relaxed), has_remote), is_awaiting }
    }

    /// The number of results, and which alerts stay without one.
    fn evaluate(&self, expr: &str, second: i64) -> String {
        let json = format!(r#"{{"name": "r", "language": "logql", "expr": "{expr}"}}"#);
        let rule = quorate_rules::called(&json, &Default::default()).unwrap().remove(0).rules.remove(0);
        let job = LogJob { rule: &rule, logql: rule.logql.as_ref().unwrap(), known: &[], offset_ms: 3_000 };
        let (takeover, nodes) = (self.logs.takeover().unwrap(), snapshot(1, "a up", None));
        let mut budget = Budget::new(Limits::default(), &|| None);
        match takeover.evaluate(&job, (&self.logs, &nodes), second * 1_000, &mut budget) {
            Ok(result) => {
                let kept = |partial: PartialData| if partial.since == ALWAYS { "all" } else { "earlier" };
                format!("{}, keeps {}", result.rows.len(), result.inputs.partial.map_or("none", kept))
            }
            Err(error) => Incomplete::of(&error).map(|_| "unknown".to_owned()).unwrap(),
        }
    }
}

#[test]
fn missing_lines_neither_fire_nor_resolve_an_alert() {
    for (is_awaiting, gap, has_remote, second, expect) in [
        (true, None, true, 1011, ["1, keeps all", "unknown"]),
        (false, None, true, 1030, ["1, keeps none", "1, keeps none"]),
        (false, None, false, 1030, ["1, keeps earlier", "1, keeps earlier"]),
        (false, Some(900), true, 1030, ["1, keeps earlier", "unknown"]),
        (false, Some(600), true, 1030, ["1, keeps none", "1, keeps none"]),
        (false, Some(900), false, 2000, ["0, keeps none", "1, keeps none"]),
    ] {
        let found = [COUNT, ABSENT].map(|expr| {
            let leader = Leader::new(990, gap, has_remote);
            leader.is_awaiting.store(is_awaiting, Relaxed);
            leader.evaluate(expr, second)
        });
        assert_eq!(found, expect, "{is_awaiting} {gap:?} {has_remote} {second}");
    }
}

#[test]
fn without_a_remote_store_a_selector_without_streams_proves_nothing() {
    let pushed = ABSENT.replace("app", "pushed");
    let found = [false, true].map(|has_remote| Leader::new(990, None, has_remote).evaluate(&pushed, 1030));
    assert_eq!(found, ["unknown", "1, keeps none"]);
}

#[test]
fn a_result_that_no_leader_evaluated_is_made_up_once() {
    let brief = COUNT.replace("5m", "5s");
    // The former leader's evaluations ended at second 997, because of the query offset.
    for (line, expect) in [(990, '0'), (994, '1'), (998, '1'), (1005, '1')] {
        let leader = Leader::new(line, None, true);
        let found = [(true, 1020), (false, 1030), (false, 1040)].map(|(is_awaiting, second)| {
            leader.is_awaiting.store(is_awaiting, Relaxed);
            leader.evaluate(&brief, second).remove(0)
        });
        assert_eq!(found, [expect, expect, '0'], "a line at {line}");
    }
}
