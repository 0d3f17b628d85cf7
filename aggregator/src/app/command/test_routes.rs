//! The `test-routes` command: shows the routes and receivers of an alert with the given labels, and what their
//! templates give.

use crate::app::alerting::{pages, settings_copy};
use crate::app::configuration::configure;
use crate::cli::TestRoutes;
use quorate_alerting::Alert;
use quorate_common::model::alert::{AlertState, Ending};
use quorate_common::model::time::{WallTime, parse_rfc3339};
use quorate_common::program::{Failure, print};
use quorate_common::terminal::text::clean;
use quorate_notify::matcher::{Dialect, MatchOperator, Matcher, parse_list};
use quorate_notify::mute::{MuteInputs, MuteReason, Mutes};
use quorate_notify::page::{Kind, Page};
use quorate_notify::receiver::DashboardUrl;
use quorate_notify::receiver::template::Templates;
use quorate_notify::routing::{Route, RoutingConfig};
use quorate_promql::LabelSet;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Parses an argument such as `team=db`, or `{team="db", severity="high"}`.
pub(crate) fn parse_labels(text: &str) -> Result<LabelSet, String> {
    let list = parse_list(text, Dialect::Lenient).ok();
    let list = list.filter(|list| list.iter().all(|one| one.parts().1 == MatchOperator::Is));
    let list = list.ok_or("expected a label such as severity=critical or 'summary=\"a, b\"'")?;
    Ok(LabelSet::new(list.iter().map(Matcher::parts).map(|(name, _, value)| (name, value))))
}

/// Parses `--annotation`.
pub(crate) fn parse_annotation(text: &str) -> Result<(String, String), &'static str> {
    let (name, text) = text.split_once('=').ok_or("expected an annotation such as 'summary=Disk is full'")?;
    Ok((name.to_owned(), text.to_owned()))
}

/// Parses `--at`.
pub(crate) fn parse_time(text: &str) -> Result<WallTime, &'static str> {
    let ns = parse_rfc3339(text).and_then(|ns| i64::try_from(ns).ok());
    ns.map(WallTime).ok_or("expected a time with its zone, such as 2030-01-05T22:00:00+01:00")
}

/// Prints the receivers on one line, as amtool does, and then each route.
pub(crate) fn run(flags: &TestRoutes, now: WallTime) -> Result<(), Failure> {
    let loaded = configure(&(&flags.common).into())?;
    let settings = pages::settings(&loaded, None).map_err(|error| Failure::configuration(&error))?;
    let terms = settings_copy::add_to(settings, &loaded.value, None).terms;
    let now = flags.at.unwrap_or(now);
    let alert = alert(LabelSet::new(flags.labels.iter().flat_map(LabelSet::iter)), now);
    let routes = terms.routes(&alert);
    let names: Vec<&str> = routes.iter().flat_map(|route| &route.receivers).map(|name| &**name).collect();
    let found = if names.is_empty() { "nobody".to_owned() } else { clean(&names.join(",")) };
    print(&found);

    let inputs = MuteInputs::default();
    let window = Mutes::new(&terms, &inputs, std::iter::empty(), now).why(&alert);
    for route in &routes {
        print(&format!("  {}", clean(&describe(&terms, route, &alert, window.clone().or(route.muted(now))))));
    }

    if flags.preview {
        let config = &loaded.value;
        let url =
            DashboardUrl::parse(&config.http.url).or_else(|| DashboardUrl::parse(&config.rules.external_url));
        let url = url.or_else(|| DashboardUrl::parse(&format!("http://{}", config.listen.http)));
        preview(&Templates::from_config(&config.notify, url.as_ref()), &routes, alert, flags)?;
    }

    let set = |list: &str| list.split(',').map(|name| name.trim().to_owned()).collect::<BTreeSet<_>>();
    match &flags.expect {
        Some(expected) if set(expected) != set(&found) => {
            Err(Failure::Failed(format!("expected {expected}, found {found}")))
        }
        _ => Ok(()),
    }
}

/// Prints the results of the templates as they would be sent. Nothing is sent.
fn preview(
    templates: &Templates,
    routes: &[&Route],
    mut alert: Alert,
    flags: &TestRoutes,
) -> Result<(), Failure> {
    alert.id = "0123456789abcdef".into();
    alert.annotations =
        flags.annotation.iter().map(|(name, text)| (name.as_str().into(), text.as_str().into())).collect();
    alert.resolved = flags.resolved.then_some((alert.since, Ending::Recovered));

    let (kind, remaining) = if flags.resolved { (Kind::Resolved, 0) } else { (Kind::Firing, 1) };
    let mut failures: BTreeSet<String> = templates.problems().iter().map(|(_, text)| text.clone()).collect();
    for route in routes {
        for receiver in route.audience(u32::MAX) {
            let alerts = vec![Arc::new(alert.clone())];
            let group = route.group(&alert);
            let results = templates.preview(&Page {
                kind,
                remaining,
                alerts,
                group,
                ..Page::test(&receiver, alert.since)
            });
            if results.is_empty() {
                print(&format!("\n{}: no template", clean(&receiver)));
            }

            for (key, result) in results {
                match result {
                    Ok(text) => {
                        print(&format!("\n{}, {key}:", clean(&receiver)));
                        for line in text.lines() {
                            print(&format!("  {}", clean(line)));
                        }
                    }
                    Err(cause) => {
                        failures.insert(format!("`notify.receiver.{receiver}.template.{key}` {cause}"));
                    }
                }
            }
        }
    }

    let lines: Vec<String> = failures.iter().map(|failure| clean(failure)).collect();
    if lines.is_empty() { Ok(()) } else { Err(Failure::Failed(lines.join("\n"))) }
}

fn describe(terms: &RoutingConfig, route: &Route, alert: &Alert, muted: Option<MuteReason>) -> String {
    if route.name.is_empty() {
        return "no route matches".to_owned();
    }

    let ancestors = std::iter::successors(Some(route), |route| terms.route(route.parent.as_ref()?));
    let mut path: Vec<&str> = ancestors.map(|route| &*route.name).collect();
    path.reverse();
    let receivers = if route.receivers.is_empty() { "nobody".to_owned() } else { route.receivers.join(", ") };

    let muted = match muted {
        Some(MuteReason::TimeInterval(name)) => format!("; muted by the time interval {name}"),
        Some(MuteReason::Window(name)) => format!("; muted by the window {name}"),
        _ => String::new(),
    };
    format!("route {}: to {receivers}; group {}{muted}", path.join(" > "), route.group(alert))
}

pub(crate) fn alert(labels: LabelSet, now: WallTime) -> Alert {
    Alert {
        id: "".into(),
        rule: "".into(),
        severity: quorate_rules::meaning(labels.get("severity")),
        labels,
        annotations: Vec::new(),
        state: AlertState::Firing,
        value: 1.0,
        since: now,
        fired: Some(now),
        resolved: None,
        ack: None,
        is_stale: false,
        is_flapping: false,
    }
}
