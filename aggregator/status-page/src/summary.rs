//! Everything that visitors may know, and the content of `status.json`. Pure.
//!
//! The page and the badges are drawn from a summary alone, so they cannot reveal a URL, a node or a reason.

use crate::announcement::Announcement;
use crate::config::Config;
use crate::notice::INCIDENT;
use quorate_checks::Status;
use quorate_common::model::time::WallTime;
use quorate_identity::registry::NoticeRow;
use serde::Serialize;
use std::collections::{BTreeMap, HashMap};

pub(crate) const DAYS: i64 = 90;
pub(crate) const DAY_NS: i64 = 86_400 * 1_000_000_000;
const MINUTE_NS: i64 = 60 * 1_000_000_000;
/// How many resolved notices of that period are shown.
const RESOLVED_MAX: usize = 20;

/// The observed, the down and the planned down seconds of a service, by the start of the UTC day.
pub(crate) type Days = BTreeMap<WallTime, (f64, f64, f64)>;

/// The greater is worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    Operational,
    Maintenance,
    Unknown,
    Degraded,
    PartialOutage,
    Outage,
}

#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Summary {
    pub title: String,
    pub status: State,
    /// To the minute.
    pub updated: String,
    pub notices: Vec<Notice>,
    /// By start.
    pub maintenance: Vec<Announcement>,
    pub services: Vec<Service>,
}

#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Notice {
    pub id: String,
    pub kind: String,
    pub title: String,
    pub text: String,
    pub created: String,
    pub updated: String,
    pub resolved: Option<String>,
    /// Newest first.
    pub updates: Vec<Update>,
}

#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Update {
    pub time: String,
    pub text: String,
}

#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Service {
    pub id: String,
    pub name: String,
    pub status: State,
    /// Of the observed time.
    pub uptime_percent: Option<f64>,
    /// Oldest first.
    pub days: Vec<Day>,
}

#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Day {
    pub date: String,
    pub uptime_percent: Option<f64>,
    pub down_seconds: u64,
    pub maintenance_seconds: u64,
}

impl State {
    pub(crate) fn of(service: &quorate_checks::Service) -> State {
        match service.status {
            _ if service.is_in_maintenance => State::Maintenance,
            Status::Unknown => State::Unknown,
            Status::Up => State::Operational,
            Status::Degraded => State::Degraded,
            Status::Partial => State::PartialOutage,
            Status::Down => State::Outage,
        }
    }

    pub(crate) fn label(self) -> &'static str {
        match self {
            State::Operational => "Operational",
            State::Maintenance => "Maintenance",
            State::Unknown => "Unknown",
            State::Degraded => "Degraded",
            State::PartialOutage => "Partial outage",
            State::Outage => "Outage",
        }
    }
}

impl Summary {
    /// `states` are those of the configured services, in order.
    pub(crate) fn new(
        config: &Config,
        states: &[State],
        history: &HashMap<String, Days>,
        notices: &[NoticeRow],
        now: WallTime,
    ) -> Summary {
        let services = config.service.iter().zip(states).map(|(service, status)| {
            let observed = |index| {
                let day = WallTime(first_day(now).0 + index * DAY_NS);
                (day, history.get(&service.name).and_then(|days| days.get(&day)).copied().unwrap_or_default())
            };
            let all: Vec<_> = (0..DAYS).map(observed).collect();
            let total =
                all.iter().fold((0.0, 0.0), |sum, (_, (observed, down, _))| (sum.0 + observed, sum.1 + down));

            let day = |(day, seconds): &(WallTime, (f64, f64, f64))| Day {
                date: format!("{:.10}", day.to_string()),
                uptime_percent: percent((seconds.0, seconds.1)),
                down_seconds: seconds.1.ceil() as u64,
                maintenance_seconds: seconds.2.ceil() as u64,
            };

            let name = service.title().to_owned();
            let days = all.iter().map(day).collect();
            Service { id: service.id(), name, status: *status, uptime_percent: percent(total), days }
        });

        let mut open: Vec<_> = notices.iter().filter(|notice| notice.resolved.is_none()).collect();
        open.sort_by_key(|notice| notice.kind != INCIDENT);

        let resolved = notices.iter().filter(|notice| notice.resolved.is_some_and(|at| at >= first_day(now)));
        Summary {
            title: config.title.clone(),
            status: overall(states, open.iter().any(|notice| notice.kind == INCIDENT)),
            updated: WallTime(now.0 - now.0.rem_euclid(MINUTE_NS)).to_string(),
            notices: open.into_iter().chain(resolved.take(RESOLVED_MAX)).map(Notice::of).collect(),
            maintenance: Vec::new(),
            services: services.collect(),
        }
    }
}

impl Notice {
    fn of(row: &NoticeRow) -> Notice {
        Notice {
            id: row.id.clone(),
            kind: row.kind.clone(),
            title: row.title.clone(),
            text: row.text.clone(),
            created: row.created.to_string(),
            updated: row.changed.to_string(),
            resolved: row.resolved.map(|at| at.to_string()),
            updates: row
                .updates
                .iter()
                .rev()
                .map(|(at, text)| Update { time: at.to_string(), text: text.clone() })
                .collect(),
        }
    }
}

/// The start of the oldest day that is shown.
pub(crate) fn first_day(now: WallTime) -> WallTime {
    WallTime(now.0 - now.0.rem_euclid(DAY_NS) - (DAYS - 1) * DAY_NS)
}

/// An operator may know of an incident that no check sees.
fn overall(states: &[State], has_incident: bool) -> State {
    match states.iter().copied().chain(has_incident.then_some(State::Degraded)).max() {
        Some(State::Outage) if states.iter().any(|state| *state != State::Outage) => State::PartialOutage,
        worst => worst.unwrap_or(State::Unknown),
    }
}

/// Rounded down to two decimals, so that any outage is below 100.
fn percent((observed, down): (f64, f64)) -> Option<f64> {
    let hundredths =
        || if down > 0.0 { ((observed - down) * 1e4 / observed).floor().min(9_999.0) } else { 1e4 };
    (observed > 0.0).then(|| hundredths() / 100.0)
}

#[cfg(test)]
mod tests {
    use super::State::*;
    use super::*;

    #[test]
    fn overall_state_is_never_better_than_what_is_known() {
        for (states, has_incident, expect) in [
            (&[Operational, Operational], false, Operational),
            (&[Operational, Operational], true, Degraded),
            (&[Operational, Unknown], false, Unknown),
            (&[Operational, Maintenance], false, Maintenance),
            (&[Maintenance, Outage], false, PartialOutage),
            (&[Unknown, Outage], false, PartialOutage),
            (&[Outage, Outage], true, Outage),
        ] {
            assert_eq!(overall(states, has_incident), expect, "{states:?}");
        }
    }

    #[test]
    fn open_incident_comes_before_newer_notices() {
        let notices = ["maintenance", INCIDENT].map(|kind| {
            let mut row = NoticeRow::default();
            (row.kind, row.title) = (kind.into(), kind.into());
            row
        });
        let summary =
            Summary::new(&Config::default(), &[], &HashMap::new(), &notices, WallTime(100 * DAY_NS));
        assert_eq!(summary.notices[0].title, INCIDENT);
    }

    #[test]
    fn uptime_is_the_share_of_observed_time_in_the_last_90_days() {
        let config = serde_json::from_str(r#"{"service": [{"name": "a"}, {"name": "b"}]}"#).unwrap();
        let day = |index: i64| WallTime(index * DAY_NS);
        let days = [
            (day(10), (86_400.0, 86_400.0, 0.0)),
            (day(11), (86_400.0, 0.5, 60.0)),
            (day(100), (3_600.0, 899.5, 0.0)),
        ];
        let history = HashMap::from([("a".to_owned(), days.into())]);
        let summary = Summary::new(
            &config,
            &[Outage, Unknown],
            &history,
            &[],
            WallTime(day(100).0 + 3_630_000_000_000),
        );
        let [a, b] = &summary.services[..] else { panic!("{summary:?}") };
        assert_eq!((a.uptime_percent, b.uptime_percent, a.days.len()), (Some(99.0), None, 90));
        assert_eq!(
            a.days[0],
            Day {
                date: "1970-01-12".into(),
                uptime_percent: Some(99.99),
                down_seconds: 1,
                maintenance_seconds: 60
            }
        );
        assert_eq!((a.days[1].uptime_percent, a.days[89].uptime_percent), (None, Some(75.01)));
        assert!(summary.updated.starts_with("1970-04-11T01:00:00"), "{}", summary.updated);
    }
}
