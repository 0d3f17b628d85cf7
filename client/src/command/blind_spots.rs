//! What agents and collectors do not see, for `quorate doctor` and `quorate node`.

use crate::conn::{CallError, Connection};
use crate::view::LatestSeries;
use quorate_common::catalog::{AGENT_LOG_FAILING, FINDING};
use quorate_common::terminal::finding::{Finding, Level};
use quorate_probe::BLIND_SPOT;
use std::collections::BTreeMap;
use std::sync::LazyLock;

const SERIES_MAX: u32 = 10_000;

/// The web UI fills in the same texts. The key of a collector's blind spot is its `finding`.
static TEXTS: LazyLock<BTreeMap<String, Template>> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../../../aggregator/web/src/pages/nodes/blind-spot-texts.json"))
        .unwrap_or_default()
});

/// In each field, `{name}` stands for a label.
#[derive(serde::Deserialize)]
struct Template {
    level: String,
    text: String,
    fix: String,
}

/// Empty only if the agent has reported that there are none.
pub(super) async fn of_node(conn: &Connection, node: &str) -> Vec<Finding> {
    read(conn, &format!("node={node:?}"), &[node]).await
}

/// Those of all nodes and of the aggregator. They are only notes, because a healthy fleet has some too.
pub(super) async fn of_fleet(conn: &Connection, running: &[&str]) -> Vec<Finding> {
    let spots = read(conn, r#"node=~".*""#, running).await;
    spots.into_iter().map(|spot| Finding { level: Level::Ok, ..spot }).collect()
}

async fn read(conn: &Connection, matcher: &str, expected: &[&str]) -> Vec<Finding> {
    // What these calls lack of other shards does not make the command's result incomplete.
    let conn = conn.without_warnings();
    let mut spots = match query(&conn, matcher).await {
        Ok((all, true)) => findings(&all, expected),
        Ok((all, false)) => {
            let note = Finding::ok(BLIND_SPOT, "too many to list all").advise("run `quorate node NAME`");
            [findings(&all, &[]), vec![note]].concat()
        }
        Err(error) => vec![Finding::ok(BLIND_SPOT, format!("unknown: {error}"))],
    };
    spots.extend(receiver(&conn).await);
    spots
}

/// The series, and whether they are complete.
async fn query(conn: &Connection, matcher: &str) -> Result<(Vec<LatestSeries>, bool), CallError> {
    let mut all = Vec::new();
    let mut is_complete = true;
    let described = format!(",finding=~{:?}", TEXTS.keys().cloned().collect::<Vec<_>>().join("|"));
    for (name, filter) in [
        (FINDING.name, r#",kind="coverage""#),
        (FINDING.name, described.as_str()),
        (AGENT_LOG_FAILING.name, ""),
    ] {
        let list = conn.latest(&format!("{name}{{{matcher}{filter}}}"), SERIES_MAX).await?;
        is_complete &= list.left_out == 0;
        all.extend(list.series);
    }
    Ok((all, is_complete))
}

/// An older aggregator does not say whether it notifies people.
async fn receiver(conn: &Connection) -> Option<Finding> {
    let fix = "run `quorate receivers add`, or add a `[notify.receiver.NAME]` other than `heartbeat`, `log` or `redis`, and name it in a route";
    let check = format!("{BLIND_SPOT} in receivers");
    match conn.reaches_people().await {
        Ok(Some(true) | None) => None,
        Ok(Some(false)) => {
            Some(Finding::warning(check, "no receiver notifies people on this aggregator").advise(fix))
        }
        Err(error) => Some(Finding::ok(check, error.to_string())),
    }
}

fn label<'a>(series: &'a LatestSeries, name: &str) -> &'a str {
    series.labels.get(name).map_or("", String::as_str)
}

fn findings(all: &[LatestSeries], expected: &[&str]) -> Vec<Finding> {
    let mut listed: BTreeMap<&str, f64> = BTreeMap::new();
    for series in all.iter().filter(|it| label(it, "kind") == "coverage") {
        *listed.entry(label(series, "node")).or_default() += f64::from(label(series, "finding") != "total");
    }

    let mut spots: Vec<Finding> = all.iter().filter_map(|series| spot(series, &listed)).collect();
    spots.sort_by(|a, b| (&a.check, b.level, &a.text).cmp(&(&b.check, a.level, &b.text)));

    let silent: Vec<&str> = expected.iter().copied().filter(|node| !listed.contains_key(node)).collect();
    let who = match silent[..] {
        [] => return spots,
        [node] => node.to_owned(),
        [node, ..] => format!("{} agents, such as {node}", silent.len()),
    };
    spots.extend(describe("unreported", BLIND_SPOT, |_| who.as_str()));
    spots
}

/// `listed` is the number of spots that each agent has reported.
fn spot(series: &LatestSeries, listed: &BTreeMap<&str, f64>) -> Option<Finding> {
    let [node, kind, finding] = ["node", "kind", "finding"].map(|it| label(series, it));
    let value = series.sample.as_ref().map_or(0.0, |sample| sample.value.0);
    let check = format!("{BLIND_SPOT} on {}", if node.is_empty() { "the aggregator" } else { node });
    let key = match (kind, finding) {
        ("coverage", "total") => {
            let more = Some(value - listed.get(node)?).filter(|more| *more > 0.0)?.to_string();
            return describe("unlisted", &check, |_| more.as_str());
        }
        ("coverage", _) => kind,
        (_, "") if value > 0.0 => "log_source",
        _ => finding,
    };
    describe(key, &check, |name| label(series, name))
}

fn describe<'a>(key: &str, check: &str, value_of: impl Fn(&str) -> &'a str) -> Option<Finding> {
    let Template { level, text, fix } = TEXTS.get(key)?;
    let [level, text, fix] = [level, text, fix].map(|template| {
        let mut filled = String::new();
        for (at, part) in template.split(['{', '}']).enumerate() {
            filled.push_str(if at.is_multiple_of(2) { part } else { value_of(part) });
        }
        filled
    });
    let level = if matches!(level.as_str(), "note" | "unknown") { Level::Ok } else { Level::Warning };
    Some(Finding { level, advice: (!fix.is_empty()).then_some(fix), ..Finding::ok(check, text) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::v1;

    #[test]
    fn lists_spots_by_node_and_silent_agents_once() {
        let series = |(labels, value): (&str, f64)| {
            let pairs = labels.split(' ').map(|it| it.split_once('=').unwrap());
            let labels = pairs.map(|(name, text)| (name.to_owned(), text.to_owned())).collect();
            LatestSeries { labels, sample: Some(v1::Sample { timestamp: None, value }.into()) }
        };
        let all = [
            ("node=a kind=coverage finding=total", 3.0),
            ("node=a kind=coverage finding=mount subject=/wal", 1.0),
            ("node=a source=app", 1.0),
            ("node=b kind=coverage finding=total", 0.0),
            ("node=b kind=postgresql finding=log_setting instance=db", 1.0),
            ("node=b source=app", 0.0),
            ("kind=mysql finding=missing_grant instance=db", 1.0),
            ("kind=mysql finding=optional_grant instance=db", 1.0),
        ];
        let found = findings(&all.map(series), &["a", "b", "c", "d"]);
        let lines: Vec<String> =
            found.iter().map(|it| format!("{:?} {}: {}", it.level, it.check, it.text)).collect();
        let expected = [
            "Warning blind spot on a: /wal",
            "Warning blind spot on a: the log source app cannot be read",
            "Ok blind spot on a: 2 more are not listed",
            "Warning blind spot on b: log rules cannot read postgresql at db",
            "Warning blind spot on the aggregator: missing grant for mysql at db",
            "Ok blind spot on the aggregator: optional grant for mysql at db",
            "Ok blind spot: unknown: not reported by 2 agents, such as c",
        ];
        assert_eq!(lines, expected);
        let setting = findings(&[series(("finding=statistics_off subject=performance_schema", 1.0))], &[]);
        assert!(setting[0].advice.as_ref().unwrap().starts_with("set `performance_schema = ON`"));
    }
}
