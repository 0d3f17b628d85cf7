//! Renders services: the table, one service with its chart, and the summary line of `quorate status`.

use crate::chart::{self, Frame};
use crate::command::status::field;
use crate::mark::Marks;
use crate::quantity::{age, span};
use crate::table::{Table, left, right};
use crate::text::{Style, Text};
use crate::view::{CheckList, HeartbeatToken, Service, ServiceDetail, ServiceList, Stamp, Uptime};
use std::time::Duration;

pub(crate) const WORST_FIRST: [(&str, Style); 5] = [
    ("DOWN", Style::Bad),
    ("PARTIAL", Style::Warn),
    ("DEGRADED", Style::Warn),
    ("UNKNOWN", Style::Unsure),
    ("UP", Style::Good),
];
/// Services named per status in the summary line.
const NAMED_MAX: usize = 5;
pub(crate) const PARTIAL_NOTE: &str = "* covers only a part of the period";
const CHART_WIDTH: usize = 80;
const CHART_HEIGHT: usize = 6;
pub(crate) const NO_SERVICES: &str = "No services are checked. To add one: quorate services add NAME URL";

/// All services, worst first.
pub(crate) fn list(list: &ServiceList, marks: Marks) -> Vec<Text> {
    if list.services.is_empty() {
        return vec![Text::plain(NO_SERVICES)];
    }

    let mut table = Table::new(&[
        left("SERVICE"),
        left("STATUS"),
        right("FOR").extra(),
        right("RESPONSE"),
        right("UP 24H"),
        right("UP 7D").extra(),
        right("UP 30D").extra(),
        left("REASON"),
    ]);

    for service in WORST_FIRST.iter().flat_map(|(status, _)| with_status(list, status)) {
        let [day, week, month] = uptime_cells(service).map(Text::plain);
        table.row([
            Text::new().with(Style::Bold, &service.name),
            status(service.status, marks),
            Text::plain(elapsed(list.timestamp, service.since)),
            Text::plain(response(service.response_seconds)),
            day,
            week,
            month,
            Text::plain(cause_first(&service.reason)),
        ]);
    }

    let mut lines = table.lines(marks);
    if list.services.iter().any(Service::has_partial_uptime) {
        let note = format!("{PARTIAL_NOTE}; `quorate services NAME` says since when");
        lines.extend([Text::new(), Text::new().with(Style::Dim, note)]);
    }
    lines
}

/// Moves the endpoint that starts each part of a reason to its end, so that a narrow column shows the cause.
pub(crate) fn cause_first(reason: &str) -> String {
    let turn = |part: &str| match part.split_once(": ") {
        Some((place, cause)) if place.split_once(" from ").is_some_and(|(url, _)| url.contains(':')) => {
            format!("{cause} ({place})")
        }
        _ => part.to_owned(),
    };
    reason.split("; ").map(turn).collect::<Vec<_>>().join("; ")
}

/// The uptime in 24 hours, 7 days and 30 days, each marked if it covers only a part of its period.
pub(crate) fn uptime_cells(service: &Service) -> [String; 3] {
    let [day, week, month] = Service::PERIODS;
    [(day, service.uptime_24h), (week, service.uptime_7d), (month, service.uptime_30d)].map(
        |(period, value)| {
            let is_partial = service.uptime.get(period).is_some_and(|uptime| uptime.partial);
            percent(value) + if is_partial { "*" } else { "" }
        },
    )
}

/// The uptime of each period. Periods that cover the same time are one line.
pub(crate) fn uptime_lines(service: &Service) -> Vec<String> {
    if service.uptime.is_empty() {
        let [day, week, month] = uptime_cells(service);
        return vec![format!("{day} in 24 h, {week} in 7 d, {month} in 30 d")];
    }
    let periods = Service::PERIODS.into_iter().zip(["in 24 h", "in 7 d", "in 30 d"]);
    let lines = periods.filter_map(|(period, whole)| Some(uptime(service.uptime.get(period)?, whole)));
    let mut lines: Vec<String> = lines.collect();
    lines.dedup();
    lines
}

/// `99.50% in 24 h, down for 7 min`. `whole` names the period, if all of it was observed.
pub(crate) fn uptime(uptime: &Uptime, whole: &str) -> String {
    let observed = || format!("since {} ({} observed)", uptime.since, seconds(uptime.observed_seconds));
    let period = if uptime.partial { observed() } else { whole.to_owned() };
    let down =
        Some(uptime.down_seconds).filter(|it| *it > 0.0).map(|it| format!(", down for {}", seconds(it)));
    format!("{} {period}{}", percent(Some(uptime.percent)), down.unwrap_or_default())
}

pub(crate) fn seconds(seconds: f64) -> String {
    span(Duration::try_from_secs_f64(seconds).unwrap_or_default())
}

/// `services  ✖ 1 DOWN (web), ✔ 4 UP`, after an empty line; nothing without services.
pub(crate) fn summary(list: &ServiceList, marks: Marks) -> Vec<Text> {
    let mut line = Text::new().with(Style::Bold, "services");
    let mut separator = "    ";
    for (status, style) in WORST_FIRST {
        let names: Vec<&str> = with_status(list, status).map(|service| &*service.name).collect();
        if names.is_empty() {
            continue;
        }
        line = line.with(Style::Plain, separator);
        line = line.with(style, format!("{} {} {status}", marks.of(style), names.len()));
        if style != Style::Good && names.len() <= NAMED_MAX {
            line = line.with(Style::Plain, format!(" ({})", names.join(", ")));
        }
        separator = ", ";
    }

    if list.services.is_empty() { Vec::new() } else { vec![Text::new(), line] }
}

/// One service, with the response times of the last `history`.
pub(crate) fn detail(detail: &ServiceDetail, history: Duration, marks: Marks) -> Vec<Text> {
    let ServiceDetail { service, timestamp: now, .. } = detail;
    let heading =
        Text::new().with(Style::Bold, format!("{}  ", service.name)).then(status(service.status, marks));

    let mut lines = vec![heading.with(Style::Dim, format!(" for {}", elapsed(*now, service.since)))];
    let uptimes = uptime_lines(service).into_iter().zip(["uptime", "", ""]).map(|(text, name)| (name, text));
    let labels: Vec<String> = service.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let expiry = detail.results.iter().filter_map(|result| result.certificate_expiry).min();
    let fields = [
        ("origin", format!("{}{}", service.origin, if service.required { ", required" } else { "" })),
        ("labels", labels.join(", ")),
        ("cert", expiry.map(|at| format!("expires {at}")).unwrap_or_default()),
    ];
    let fields = [("why", service.reason.clone())].into_iter().chain(uptimes).chain(fields);
    let fields = fields.filter(|(_, text)| !text.is_empty());
    lines.extend(fields.map(|(name, text)| field(name).with(Style::Plain, text)));

    if !detail.results.is_empty() {
        lines.push(Text::new());
        lines.extend(results(detail, marks));
    }

    if let Some((end, first)) = now.zip(detail.history.first()) {
        let points: Vec<_> = detail.history.iter().map(|it| (it.timestamp, it.seconds * 1000.0)).collect();
        let start = first.timestamp;
        let width = marks.width.unwrap_or(CHART_WIDTH);
        let frame =
            Frame { start, end, step: detail.step, width, height: CHART_HEIGHT, unicode: marks.unicode };

        let title = match start > end.before(history).after(detail.step * 2) {
            true => {
                format!("Response time in ms since {start}; no earlier data in the last {}", span(history))
            }
            false => format!("Response time in ms, last {}", span(history)),
        };
        lines.extend([Text::new(), Text::new().with(Style::Dim, title)]);
        lines.extend(chart::draw(&points, frame));
    }
    lines
}

/// The checks that are defined on the aggregator.
pub(crate) fn checks(list: &CheckList, marks: Marks) -> Vec<Text> {
    if list.checks.is_empty() {
        return vec![Text::plain("No checks are defined on the aggregator.")];
    }
    let mut table = Table::new(&[left("CHECK"), left("ORIGIN"), left("DEFINITION")]);
    for check in &list.checks {
        let keys = check.definition.iter().filter(|(key, _)| *key != "name");
        let keys: Vec<String> = keys.map(|(key, value)| format!("{key}={value}")).collect();
        let name = Text::new().with(Style::Bold, &check.name);
        table.row([name, Text::plain(&check.origin), Text::plain(keys.join(" "))]);
    }
    table.lines(marks)
}

/// A heartbeat token, as the command that uses it.
pub(crate) fn token(HeartbeatToken { token, url }: &HeartbeatToken, _: Marks) -> Vec<Text> {
    vec![
        Text::new().with(Style::Dim, "Run this after the job. The token is shown only once."),
        Text::plain(format!(
            "curl -fsS --retry 6 --retry-connrefused -X POST \
             -H 'Authorization: Bearer {token}' \"{url}?exit_code=$?\""
        )),
    ]
}

pub(crate) fn results(detail: &ServiceDetail, marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[
        left("LOCATION"),
        left("ENDPOINT"),
        left("STATUS"),
        right("RESPONSE"),
        right("AGE").extra(),
        left("REASON"),
    ]);

    for result in &detail.results {
        table.row([
            Text::plain(&result.location),
            Text::plain(&result.endpoint),
            status(result.status, marks),
            Text::plain(response(result.response_seconds)),
            Text::plain(elapsed(detail.timestamp, result.checked_at)),
            Text::plain(&result.reason),
        ]);
    }
    table.lines(marks)
}

fn with_status<'a>(list: &'a ServiceList, status: &'a str) -> impl Iterator<Item = &'a Service> {
    list.services.iter().filter(move |service| service.status == status)
}

pub(crate) fn status(status: &str, marks: Marks) -> Text {
    let style =
        WORST_FIRST.iter().find(|(word, _)| *word == status).map_or(Style::Unsure, |(_, style)| *style);
    Text::new().with(style, format!("{} {status}", marks.of(style)))
}

fn elapsed(now: Option<Stamp>, then: Option<Stamp>) -> String {
    now.zip(then).map_or_else(|| "-".to_owned(), |(now, then)| span(age(now, then)))
}

pub(crate) fn response(seconds: Option<f64>) -> String {
    match seconds {
        None => "-".to_owned(),
        Some(seconds) if seconds < 0.01 => format!("{:.1} ms", seconds * 1000.0),
        Some(seconds) if seconds < 1.0 => format!("{:.0} ms", seconds * 1000.0),
        Some(seconds) => format!("{seconds:.2} s"),
    }
}

/// Rounded down, so that a service that was down never shows 100 %.
fn percent(percent: Option<f64>) -> String {
    percent.map_or_else(|| "-".to_owned(), |percent| format!("{:.2}%", (percent * 100.0).floor() / 100.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_the_period_that_an_uptime_covers() {
        let since = Stamp::from_secs(86_400);
        let new = Uptime { percent: 80.0, since, observed_seconds: 60.0, down_seconds: 12.0, partial: true };
        let day = Uptime { percent: 100.0, down_seconds: 0.0, partial: false, ..new };
        let uptime = [("24h", day), ("7d", new), ("30d", new)].into();
        let service =
            Service { uptime, uptime_24h: Some(100.0), uptime_7d: Some(80.0), ..Service::default() };
        let expect =
            ["100.00% in 24 h", "80.00% since 1970-01-02T00:00:00.000Z (1 min observed), down for 12 s"];
        assert_eq!(uptime_lines(&service), expect);
        assert_eq!(uptime_cells(&service)[..2], ["100.00%", "80.00%*"]);
    }

    #[test]
    fn reason_starts_with_the_cause() {
        assert_eq!(
            cause_first("http://a:1/ from n1, n2: HTTP 500: oops"),
            "HTTP 500: oops (http://a:1/ from n1, n2)"
        );
        assert_eq!(cause_first("job failed: disk full"), "job failed: disk full");
    }

    #[test]
    fn chart_title_states_the_period_that_it_covers() {
        let title = |first: i64| {
            let history =
                vec![crate::view::ResponseTime { timestamp: Stamp::from_secs(first), seconds: 1.0 }];
            let (timestamp, step) = (Some(Stamp::from_secs(3600)), Duration::from_secs(60));
            let service = ServiceDetail { history, timestamp, step, ..ServiceDetail::default() };
            let lines = detail(&service, Duration::from_secs(3600), Marks { unicode: true, width: None });
            lines.iter().map(|line| line.paint(false)).find(|line| line.starts_with("Response")).unwrap()
        };
        assert_eq!(title(60), "Response time in ms, last 1 h");
        assert_eq!(
            title(1800),
            "Response time in ms since 1970-01-01T00:30:00.000Z; no earlier data in the last 1 h"
        );
    }

    #[test]
    fn lists_the_worst_service_first() {
        let service = |name: &str, status, reason: &str| Service {
            name: name.to_owned(),
            status,
            reason: reason.to_owned(),
            since: Some(Stamp::from_secs(0)),
            uptime_24h: Some(99.999),
            ..Service::default()
        };
        let api = Service { response_seconds: Some(0.0423), ..service("api", "UP", "") };
        let services = vec![api, service("web", "DOWN", "status 503")];
        let all = ServiceList { services, timestamp: Some(Stamp::from_secs(90)), warnings: Vec::new() };
        let marks = Marks { unicode: true, width: None };
        let text = |lines: Vec<Text>| lines.iter().map(|line| line.paint(false)).collect::<Vec<_>>();
        let expect = [
            "SERVICE  STATUS         FOR  RESPONSE  UP 24H  UP 7D  UP 30D  REASON",
            "web      ✖ DOWN  1 min 30 s         -  99.99%      -       -  status 503",
            "api      ✔ UP    1 min 30 s     42 ms  99.99%      -       -",
        ];
        assert_eq!(text(list(&all, marks)), expect);
        assert_eq!(text(summary(&all, marks)), ["", "services    ✖ 1 DOWN (web), ✔ 1 UP"]);
        assert_eq!(summary(&ServiceList::default(), marks), []);
    }
}
