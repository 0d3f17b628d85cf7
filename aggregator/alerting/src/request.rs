//! Requests to create and acknowledge alerts, validated here for every API.

use crate::active_alerts::AlertContent;
use crate::database::DatabaseError;
use crate::state::Event;
use crate::{Ack, Alert};
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::sync::Arc;

/// Maximum length of a name, label value or message.
pub const TEXT_BYTES_MAX: usize = 1_024;
/// Maximum length of an annotation.
pub const ANNOTATION_BYTES_MAX: usize = 8_192;
/// Maximum number of labels, and of annotations.
const PAIRS_MAX: usize = 64;
/// How far in the future an end time may be: a year.
const AHEAD_NS: i64 = 366 * 86_400 * 1_000_000_000;

/// Why an alert request failed.
#[derive(Debug, thiserror::Error)]
pub enum AlertError {
    /// No alert has this id.
    #[error("alert `{id}` not found{advice}", id = .0, advice = id_advice(.0))]
    NotFound(String),
    /// A field has an invalid value.
    #[error("{field} {problem}")]
    Invalid {
        /// Which field.
        field: &'static str,
        /// What is wrong with it.
        problem: String,
    },
    /// The alert has not fired yet.
    #[error("alert `{0}` is pending: it can be acknowledged or resolved once it fires")]
    Pending(String),
    /// This many alerts exceeded the limit; the others were accepted.
    #[error("{0} alerts rejected: too many API-created alerts")]
    Full(usize),
    /// The change was applied, but is not durable.
    #[error("the change was applied, but is not yet written to disk: try again")]
    NotKept,
    /// Rule evaluation timed out.
    #[error("timed out waiting for rule evaluation")]
    Slow,
    /// The aggregator is shutting down.
    #[error("the alert engine has stopped")]
    Stopped,
    /// The database cannot be read.
    #[error(transparent)]
    Database(#[from] DatabaseError),
}

/// A request to create an alert without a rule.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NewAlert {
    /// The `alertname`.
    pub name: String,
    /// The severity, as the caller spells it.
    pub severity: String,
    /// Identifying labels. A request with the same labels updates the same alert.
    pub labels: Vec<(String, String)>,
    /// Annotations for pages.
    pub annotations: Vec<(String, String)>,
    /// An optional value; 1 by default.
    pub value: Option<f64>,
    /// When it resolves automatically. A past time resolves it now.
    pub until: Option<WallTime>,
}

/// A request to acknowledge an alert.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewAck {
    /// The user.
    pub by: String,
    /// A comment.
    pub message: String,
    /// It comes from automation.
    pub is_auto: bool,
    /// When it expires; by default it lasts as long as the alert.
    pub until: Option<WallTime>,
}

impl NewAlert {
    /// Validates the request and returns the alert's content and event.
    pub(super) fn check(&self, now: WallTime) -> Result<(AlertContent, Event), AlertError> {
        bound("name", &self.name, TEXT_BYTES_MAX)?;
        if self.name.is_empty() {
            return invalid("name", "is missing");
        }

        let severity = Severity::of(&self.severity).ok_or_else(|| AlertError::Invalid {
            field: "severity",
            problem: format!("is `{:.80}`, expected info, warning, high or critical", self.severity),
        })?;
        pairs("labels", &self.labels, TEXT_BYTES_MAX)?;
        pairs("annotations", &self.annotations, ANNOTATION_BYTES_MAX)?;

        if self.until.is_some_and(|until| until.0.saturating_sub(now.0) > AHEAD_NS) {
            return invalid("until", "is more than a year in the future");
        }

        let own = [("alertname", &*self.name), ("severity", &*self.severity)];
        let given = self.labels.iter().map(|(name, value)| (&**name, &**value));
        let labels = LabelSet::new(own.into_iter().chain(given));
        let annotations = self.annotations.iter().map(|(name, value)| ((&**name).into(), (&**value).into()));
        let value = self.value.unwrap_or(1.0);
        let draft = AlertContent { labels, annotations: annotations.collect(), severity, value };
        Ok((draft, Event::Said(self.until)))
    }
}

impl NewAck {
    /// Validates the request and returns the acknowledgement.
    pub(super) fn check(&self, now: WallTime) -> Result<Ack, AlertError> {
        bound("by", &self.by, TEXT_BYTES_MAX)?;
        bound("message", &self.message, TEXT_BYTES_MAX)?;

        if self.by.is_empty() {
            return invalid("by", "is missing");
        }
        if self.until.is_some_and(|until| until <= now) {
            return invalid("until", "is in the past");
        }
        if self.until.is_some_and(|until| until.0.saturating_sub(now.0) > AHEAD_NS) {
            return invalid("until", "is more than a year in the future");
        }

        let by = self.by.as_str().into();
        let message = self.message.as_str().into();
        Ok(Ack { by, message, is_auto: self.is_auto, at: now, until: self.until })
    }
}

/// Validates the name of the person that a caller acts for; `None` if it is blank.
///
/// # Errors
/// It is too long or has a control character. The error names `field`, which differs between the APIs.
pub fn check_person(field: &'static str, name: &str) -> Result<Option<Arc<str>>, AlertError> {
    bound(field, name, TEXT_BYTES_MAX)?;
    if name.contains(char::is_control) {
        return invalid(field, "has a control character");
    }
    Ok(Some(name.trim()).filter(|name| !name.is_empty()).map(Arc::from))
}

/// Whether an acknowledgement would change the alert.
pub(super) fn is_wanted(alert: &Alert, ack: &Ack) -> Result<bool, AlertError> {
    let is_same = |old: &Ack| {
        (&old.by, &old.message, old.is_auto, old.until) == (&ack.by, &ack.message, ack.is_auto, ack.until)
    };
    match alert.state {
        AlertState::Pending => Err(AlertError::Pending(alert.id.to_string())),
        AlertState::Resolved => Ok(false),
        AlertState::Firing => Ok(true),
        AlertState::Acknowledged => Ok(!alert.ack.as_ref().is_some_and(is_same)),
    }
}

fn pairs(field: &'static str, pairs: &[(String, String)], bytes_max: usize) -> Result<(), AlertError> {
    if pairs.len() > PAIRS_MAX {
        return invalid(field, format!("has {} entries, limit {PAIRS_MAX}", pairs.len()));
    }

    for (name, value) in pairs {
        bound(field, name, TEXT_BYTES_MAX)?;
        bound(field, value, bytes_max)?;
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
        if name.is_empty() || !name.chars().all(is_plain) || name.starts_with(|c: char| c.is_ascii_digit()) {
            return invalid(
                field,
                format!("has invalid name `{name:.80}`, expected names of a-z, A-Z, 0-9 and _"),
            );
        }
    }
    Ok(())
}

fn bound(field: &'static str, text: &str, bytes_max: usize) -> Result<(), AlertError> {
    if text.len() > bytes_max {
        return invalid(field, format!("has {} bytes, limit {bytes_max}", text.len()));
    }
    Ok(())
}

fn invalid<T>(field: &'static str, problem: impl Into<String>) -> Result<T, AlertError> {
    Err(AlertError::Invalid { field, problem: problem.into() })
}

/// Advice for a caller that gave something other than an ID, such as the alert's name.
fn id_advice(id: &str) -> &'static str {
    if id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        ""
    } else {
        ": give an ID that `quorate alerts` lists"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_util::alert;

    const NOW: WallTime = WallTime(1_000_000_000_000_000_000);

    fn pair(name: &str, value: &str) -> Vec<(String, String)> {
        vec![(name.to_owned(), value.to_owned())]
    }

    #[test]
    fn rejects_invalid_alert_fields() {
        let good = || NewAlert { name: "A".into(), severity: "error".into(), ..NewAlert::default() };
        let check = |alert: NewAlert, expect: &str| {
            let text = alert
                .check(NOW)
                .map_or_else(|error| error.to_string(), |(draft, _)| draft.labels.to_string());
            assert_eq!(text, expect, "{alert:?}");
        };
        check(good(), r#"{alertname="A", severity="error"}"#);
        check(
            NewAlert { labels: pair("node", "n1"), ..good() },
            r#"{alertname="A", node="n1", severity="error"}"#,
        );
        check(NewAlert { name: String::new(), ..good() }, "name is missing");
        check(NewAlert { name: "a".repeat(1025), ..good() }, "name has 1025 bytes, limit 1024");
        let expect = "severity is `bad`, expected info, warning, high or critical";
        check(NewAlert { severity: "bad".into(), ..good() }, expect);
        let expect = "labels has invalid name `a b`, expected names of a-z, A-Z, 0-9 and _";
        check(NewAlert { labels: pair("a b", ""), ..good() }, expect);
        check(
            NewAlert { labels: vec![("a".into(), "b".into()); 65], ..good() },
            "labels has 65 entries, limit 64",
        );
        let expect = "annotations has 8193 bytes, limit 8192";
        check(NewAlert { annotations: pair("a", &"b".repeat(8193)), ..good() }, expect);
        let until = Some(WallTime(NOW.0 + AHEAD_NS + 1));
        check(NewAlert { until, ..good() }, "until is more than a year in the future");
    }

    #[test]
    fn rejects_invalid_acknowledgement() {
        let good = || NewAck { by: "ada".into(), ..NewAck::default() };
        let check = |ack: NewAck, expect: Option<&str>| {
            assert_eq!(ack.check(NOW).err().map(|error| error.to_string()).as_deref(), expect, "{ack:?}");
        };
        check(good(), None);
        check(NewAck::default(), Some("by is missing"));
        check(NewAck { until: Some(NOW), ..good() }, Some("until is in the past"));
        check(NewAck { message: "a".repeat(2000), ..good() }, Some("message has 2000 bytes, limit 1024"));
    }

    #[test]
    fn ignores_duplicate_or_late_acknowledgement() {
        let ack = NewAck { by: "ada".into(), ..NewAck::default() }.check(NOW).unwrap();
        let check = |state, old: Option<&Ack>, expect: Option<bool>| {
            let alert = Alert { state, ack: old.cloned(), ..alert("a") };
            assert_eq!(is_wanted(&alert, &ack).ok(), expect, "{state}");
        };
        check(AlertState::Pending, None, None);
        check(AlertState::Firing, None, Some(true));
        check(AlertState::Resolved, None, Some(false));
        check(AlertState::Acknowledged, Some(&Ack { at: WallTime(0), ..ack.clone() }), Some(false));
        check(AlertState::Acknowledged, Some(&Ack { by: "bob".into(), ..ack.clone() }), Some(true));
    }
}
