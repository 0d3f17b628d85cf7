//! Turns an alert's recorded routing, muting and delivery events into reasons.

use super::{Mark, Outcome, Reason, Stage};
use quorate_notify::delivery_log::{DeliveryEvent, DeliveryLogEntry, NO_RECEIVERS};
use quorate_notify::mute::MuteReason;
use quorate_notify::silence::Silence;
use quorate_notify::stored::stored_route_name;
use quorate_promql::LabelSet;

/// Silences, for their author and comment.
pub(crate) type Silences<'a> = &'a [Silence];

/// One reason per event.
pub(crate) fn reasons(steps: &[DeliveryLogEntry], silences: Silences<'_>) -> Vec<Reason> {
    steps.iter().map(|step| reason(step, silences).at(step.at)).collect()
}

/// The overall result of the events; `None` if there are none.
pub(crate) fn outcome(steps: &[DeliveryLogEntry]) -> Option<Outcome> {
    let has = |event: DeliveryEvent| steps.iter().any(|step| step.deed == event);
    let last = |deeds: &[DeliveryEvent]| {
        steps.iter().rev().find(|step| deeds.contains(&step.deed)).map(|step| step.deed)
    };
    let is_muted = last(&[DeliveryEvent::Muted, DeliveryEvent::UNMUTED]) == Some(DeliveryEvent::Muted);
    Some(match () {
        () if steps.is_empty() => return None,
        () if has(DeliveryEvent::Sent) => Outcome::DELIVERED,
        () if has(DeliveryEvent::Dead) => Outcome::Undelivered,
        () if has(DeliveryEvent::QUEUED) => Outcome::Waiting,
        () if is_muted => Outcome::Muted,
        () if steps.iter().all(|step| {
            step.deed != DeliveryEvent::Routed || step.route.is_empty() || *step.text == *NO_RECEIVERS
        }) =>
        {
            Outcome::Unrouted
        }
        () => Outcome::Waiting,
    })
}

/// Names an inhibiting alert, such as `NodeDown (node=db-3)`.
pub(crate) fn inhibitor(labels: &LabelSet) -> String {
    let name = labels.get("alertname");
    match ["node", "service", "instance", "job", "cluster"]
        .into_iter()
        .find(|label| !labels.get(label).is_empty())
    {
        Some(label) => format!("{name} ({label}={})", labels.get(label)),
        None => name.to_owned(),
    }
}

/// Where a route is set.
pub(super) fn route_setting(route: &str) -> String {
    match stored_route_name(route) {
        Some(name) => format!("quorate routes add {name} --replace"),
        None => format!("[[notify.route]] name = \"{route}\""),
    }
}

fn reason(step: &DeliveryLogEntry, silences: Silences<'_>) -> Reason {
    let DeliveryLogEntry { receiver, text, .. } = step;
    let kind = step.kind.map(|kind| kind.as_str()).unwrap_or_default();
    let page = |mark, text: String| Reason::new(Stage::Page, mark, text);
    match step.deed {
        DeliveryEvent::Routed if step.route.is_empty() => {
            Reason::new(Stage::Route, Mark::Stop, "no route matched")
                .change("add a [[notify.route]] that matches it, or run `quorate routes add`")
        }
        DeliveryEvent::Routed if **text == *NO_RECEIVERS => Reason::new(
            Stage::Route,
            Mark::Stop,
            format!("route `{}` matched, and has no receivers", step.route),
        )
        .change(route_setting(&step.route)),
        DeliveryEvent::Routed => {
            let others = match step.others {
                0 => String::new(),
                others => format!(", grouped into an incident with {others} more"),
            };
            Reason::new(Stage::Route, Mark::Pass, format!("route `{}` matched{others}", step.route))
        }
        DeliveryEvent::Muted => muted(step, silences),
        DeliveryEvent::UNMUTED => Reason::new(Stage::Mute, Mark::Pass, "no longer muted"),
        DeliveryEvent::QUEUED => {
            let others = if step.others > 0 { format!(", with {} more", step.others) } else { String::new() };
            page(Mark::Note, format!("page `{kind}` queued for {receiver}{others}, key {}", step.page))
        }
        DeliveryEvent::Sent => page(Mark::Pass, format!("`{kind}` delivered to {receiver}")),
        DeliveryEvent::Refused => {
            let change = format!("quorate notify test {receiver}");
            page(Mark::Wait, format!("`{kind}` to {receiver} failed, retrying: {text}")).change(change)
        }
        DeliveryEvent::Moved => {
            page(Mark::Wait, format!("`{kind}` to {receiver} failed, using its fallback: {text}"))
                .change(format!("quorate notify test {receiver}"))
        }
        DeliveryEvent::Dead => page(Mark::Stop, format!("gave up sending `{kind}` to {receiver}: {text}"))
            .change(format!("quorate notify test {receiver}")),
        DeliveryEvent::Dropped => {
            page(Mark::Note, format!("`{kind}` for {receiver} was dropped as obsolete"))
        }
    }
}

fn muted(step: &DeliveryLogEntry, silences: Silences<'_>) -> Reason {
    let stop = |text: String| Reason::new(Stage::Mute, Mark::Stop, text);
    match &step.muted {
        Some(MuteReason::Silence(id)) => {
            let silence = silences.iter().find(|silence| silence.id == *id);
            let whose = silence.map_or_else(String::new, |silence| {
                let comment =
                    if silence.comment.is_empty() { String::new() } else { format!(": {}", silence.comment) };
                format!(" by {} until {}{comment}", silence.by, silence.until)
            });
            stop(format!("silence {id}{whose}")).change(format!("quorate silence end {id}"))
        }
        Some(MuteReason::Window(name)) => stop(format!("maintenance window `{name}` is active"))
            .change(format!("quorate maintenance end {name}, or [[notify.window]] name = \"{name}\"")),
        Some(MuteReason::TimeInterval(name)) => {
            stop(format!("route `{}` is muted at this time, by time interval `{name}`", step.route))
                .change(format!("[[notify.time_interval]] name = \"{name}\""))
        }
        Some(MuteReason::Maintenance(node)) => {
            stop(format!("{node} is in maintenance")).change(format!("quorate nodes maintenance {node} off"))
        }
        Some(MuteReason::Inhibited(alert)) => {
            let name = if step.text.is_empty() { String::new() } else { format!("{}, ", step.text) };
            stop(format!("inhibited by {name}alert {alert}")).change(format!("quorate explain {alert}"))
        }
        None => stop("muted".to_owned()),
    }
}
