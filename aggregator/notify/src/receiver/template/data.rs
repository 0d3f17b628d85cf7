//! A page as Alertmanager's template data, with the methods of its types. It holds nothing from the configuration but
//! names and links, so a template cannot reveal a secret.

use crate::page::Page;
use crate::receiver::Links;
use crate::receiver::summary::{common, is_over, test_alert};
use crate::receiver::webhook::source;
use quorate_alerting::Alert;
use quorate_alerting::external::SOURCE;
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use quorate_template::{Context, Value, zoned};

/// What `.` is at the start of a template.
pub(super) struct TemplateData {
    root: Value,
    now: WallTime,
}

impl TemplateData {
    pub(super) fn new(page: &Page, links: &Links, now: WallTime) -> TemplateData {
        let test = test_alert(page).map(complete);
        let group =
            test.as_ref().map_or_else(|| page.group.clone(), |it| it.labels.only(|name| name == "alertname"));
        let mut alerts: Vec<&Alert> = page.alerts.iter().map(AsRef::as_ref).chain(&test).collect();
        alerts.sort_by_cached_key(|alert| order(&alert.labels));

        let all_annotations: Vec<LabelSet> = alerts.iter().map(|alert| annotations(alert)).collect();
        let listed = alerts.iter().zip(&all_annotations).map(|(alert, own)| one(alert, own, links));
        let fields = [
            ("Receiver", Value::text(&*page.receiver)),
            ("Status", status(is_over(page))),
            ("Alerts", Value::List(listed.collect())),
            ("GroupLabels", Value::Labels(group)),
            ("CommonLabels", Value::Labels(common(alerts.iter().map(|alert| &alert.labels)))),
            ("CommonAnnotations", Value::Labels(common(all_annotations.iter()))),
            ("ExternalURL", Value::text(links.external_url())),
            ("Kind", Value::text(page.kind.as_str())),
            ("GroupKey", Value::text(&*page.incident)),
            ("TruncatedAlerts", Value::Int(page.folded.into())),
            ("DashboardURL", Value::text(links.page(page).unwrap_or_default())),
        ];

        TemplateData { root: Value::Struct(fields.into()), now }
    }
}

impl Context for TemplateData {
    fn field(&self, name: &str) -> Option<Value> {
        field(&self.root, name).cloned()
    }

    /// The only variable is the current time, for `now` and `since`.
    fn variable(&self, _: &str) -> Value {
        Value::Time(self.now.0)
    }

    fn root(&self) -> Value {
        self.root.clone()
    }

    fn method(&self, receiver: &Value, name: &str, arguments: &[Value]) -> Option<Result<Value, String>> {
        let with_status = |list: &[Value], is_resolved| {
            let wanted = status(is_resolved);
            Value::List(list.iter().filter(|it| field(it, "Status") == Some(&wanted)).cloned().collect())
        };
        let column = |list: &[Value], name| {
            Value::List(list.iter().filter_map(|it| field(it, name)).cloned().collect())
        };
        Some(Ok(match (receiver, name, arguments) {
            (Value::Labels(labels), "SortedPairs", []) => Value::List(pairs(labels).into()),
            (Value::Labels(labels), "Names", []) => column(&pairs(labels), "Name"),
            (Value::Labels(labels), "Values", []) => column(&pairs(labels), "Value"),
            (Value::Labels(labels), "Remove", [Value::List(names)]) => {
                Value::Labels(labels.ignore(&names.iter().map(Value::to_string).collect::<Vec<_>>()))
            }
            (Value::List(list), "Names", []) => column(list, "Name"),
            (Value::List(list), "Values", []) => column(list, "Value"),
            (Value::List(list), "Firing", []) => with_status(list, false),
            (Value::List(list), "Resolved", []) => with_status(list, true),
            (Value::List(_), "Join", [Value::Text(separator)]) => {
                return Some(super::functions::join(separator, receiver));
            }
            _ => return None,
        }))
    }
}

/// Gives the alert of a test what most templates print, so that they do not fail for an empty result.
fn complete(mut alert: Alert) -> Alert {
    alert.labels.set("instance", "quorate");
    alert.annotations.push(("description".into(), "Nothing is wrong.".into()));
    alert
}

/// Alertmanager's order: by `job` and `instance`, with alerts that lack them last, then by all labels.
fn order(labels: &LabelSet) -> (Vec<(bool, String)>, usize, LabelSet) {
    let first = ["job", "instance"].map(|name| (labels.get(name).is_empty(), labels.get(name).to_owned()));
    (first.into(), labels.iter().count(), labels.clone())
}

fn annotations(alert: &Alert) -> LabelSet {
    LabelSet::new(alert.annotations.iter().filter(|(name, _)| &**name != SOURCE).cloned())
}

fn one(alert: &Alert, annotations: &LabelSet, links: &Links) -> Value {
    let fields = [
        ("Status", status(alert.resolved.is_some())),
        ("Labels", Value::Labels(alert.labels.clone())),
        ("Annotations", Value::Labels(annotations.clone())),
        ("StartsAt", Value::Time(alert.since.0)),
        ("EndsAt", alert.resolved.map_or_else(zoned::zero, |(at, _)| Value::Time(at.0))),
        (
            "GeneratorURL",
            Value::text(source(alert).map_or_else(|| links.generator_url(alert), str::to_owned)),
        ),
        ("Fingerprint", Value::text(&*alert.id)),
        ("DashboardURL", Value::text(links.alert(alert).unwrap_or_default())),
        ("AcknowledgedBy", Value::text(alert.ack.as_ref().map_or("", |ack| &*ack.by))),
    ];
    Value::Struct(fields.into())
}

fn status(is_resolved: bool) -> Value {
    Value::text(if is_resolved { "resolved" } else { "firing" })
}

/// `alertname` first, then by name.
fn pairs(labels: &LabelSet) -> Vec<Value> {
    let mut pairs: Vec<(&str, &str)> = labels.iter().collect();
    pairs.sort_by_key(|(name, _)| *name != "alertname");
    let pair =
        |(name, value)| Value::Struct([("Name", Value::text(name)), ("Value", Value::text(value))].into());
    pairs.into_iter().map(pair).collect()
}

fn field<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    let Value::Struct(fields) = value else { return None };
    fields.iter().find(|(own, _)| *own == name).map(|(_, value)| value)
}
