//! Sends a page with its receiver's templates, and with the default wherever one of them fails.

use super::attempts::{AttemptLog, Attempts, may_be_rejection};
use super::data::TemplateData;
use super::field::{Field, Key, RenderError};
use super::files::TemplateFiles;
use super::{Config, NO_TEXTS, Texts, group};
use crate::page::{Kind, Page};
use crate::receiver::layer::Layer;
use crate::receiver::summary::{caveats, is_over, others};
use crate::receiver::{self, Class, Links, Notification, Outcome, Receiver, pagerduty, webhook};
use crate::routing::Protocol;
use crate::self_alerts::is_template_alert;
use crate::timers::later;
use quorate_alerting::Alert;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long a failure is reported. A success does not end it: a template may fail only for some alerts.
const FAILURE_LASTS: Duration = Duration::from_secs(3600);
/// Added to the key of a default that follows a templated message: a consumer may refuse a known key with another body.
const DEFAULT_KEY_SUFFIX: &str = "-default";

/// The templates of one receiver.
#[derive(Debug)]
pub(super) struct ReceiverTemplates {
    fields: Vec<Field>,
    files: Arc<TemplateFiles>,
    links: Links,
    protocol: Protocol,
    max_alerts: usize,
    failures: Mutex<Failures>,
}

#[derive(Debug, Default)]
struct Failures {
    /// The last one for real alerts.
    last: Option<(WallTime, String)>,
    /// The last one for a test page, with the page's key.
    test: Option<(Arc<str>, String)>,
    attempts: AttemptLog,
}

impl ReceiverTemplates {
    pub(super) fn new(
        receiver: &receiver::ReceiverConfig,
        files: Arc<TemplateFiles>,
        links: Links,
    ) -> ReceiverTemplates {
        let Config { title, text, body } = &receiver.template;
        let sources = [(Key::Title, title), (Key::Text, text), (Key::Body, body)];
        let set = sources.into_iter().filter(|(_, source)| !source.is_empty());
        let fields = set.map(|(key, source)| Field::new(key, source, receiver, &files)).collect();
        let protocol = Protocol::of(receiver);
        let max_alerts = receiver.max_alerts;
        ReceiverTemplates { fields, files, links, protocol, max_alerts, failures: Mutex::default() }
    }

    /// The keys whose templates can never be used, and why.
    pub(super) fn problems(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.fields.iter().filter_map(|field| Some((field.key.name(), field.problem()?)))
    }

    pub(super) fn render(
        &self,
        page: &Page,
        rest: &[Arc<Alert>],
        now: WallTime,
    ) -> Vec<(&'static str, Result<String, RenderError>)> {
        let whole = webhook::truncated(&group::whole(page, rest), self.max_alerts);
        let data = TemplateData::new(&whole, &self.links, now);
        let mut notes = caveats(page);
        if page.kind == Kind::Escalation {
            notes.push("escalated, not acknowledged in time".to_owned());
        }
        if page.kind == Kind::Reminder {
            notes.push("reminder, not acknowledged yet".to_owned());
        }
        if whole.folded > 0 {
            notes.push(format!("{} more alerts are not listed", whole.folded));
        }

        let render = |field: &Field, notes: &[String]| field.render(&self.files, &data, notes);
        let text = self.fields.iter().find(|field| field.key == Key::Text).map(|field| render(field, &notes));

        // A default text leaves the kind of page to the title. PagerDuty's summary never shows it.
        let needs_state = self.protocol == Protocol::Message && !matches!(text, Some(Ok(_)));
        let state = if needs_state { Vec::from_iter(state(page)) } else { Vec::new() };
        let result = |field: &Field| match &text {
            Some(text) if field.key == Key::Text => text.clone(),
            _ => render(field, &state),
        };
        self.fields.iter().map(|field| (field.key.name(), result(field))).collect()
    }

    /// A file that was left out may have redefined a template, so it counts even if all names are defined.
    pub(super) fn failure(&self, now: WallTime) -> Option<String> {
        let of_field = || self.problems().next().map(|(key, problem)| format!("`template.{key}` {problem}"));
        let recent = || self.failures().last.clone().filter(|(at, _)| now < later(*at, FAILURE_LASTS));
        self.files.problems().first().cloned().or_else(of_field).or_else(|| recent().map(|(_, cause)| cause))
    }

    pub(super) fn test_failure(&self, key: &str) -> Option<String> {
        self.failures().test.clone().filter(|(failed, _)| **failed == *key).map(|(_, cause)| cause)
    }

    fn texts(&self, page: &Page, rest: &[Arc<Alert>]) -> Texts {
        let mut texts = Texts::default();
        if !self.applies_to(page) {
            return texts;
        }

        for (field, (key, result)) in self.fields.iter().zip(self.render(page, rest, SystemClock.now().wall))
        {
            let slot = match field.key {
                Key::Title => &mut texts.title,
                Key::Text => &mut texts.text,
                Key::Body => &mut texts.body,
            };
            let record = |cause: RenderError| {
                self.record(page, format!("`template.{key}` {}", field.without_values(&cause)));
            };
            *slot = result.map_err(record).ok();
        }
        texts
    }

    /// A template for Alertmanager would show an acknowledgement as a new alert, and might hide why a template fails.
    /// The consumer of a webhook needs one format for everything.
    fn applies_to(&self, page: &Page) -> bool {
        match self.protocol {
            Protocol::Webhook => true,
            _ if is_about_templates(page) => false,
            Protocol::PagerDuty => pagerduty::actions(page).contains(&"trigger"),
            Protocol::Message | Protocol::Alertmanager => page.kind != Kind::Acknowledged,
        }
    }

    fn record(&self, page: &Page, cause: String) {
        tracing::warn!(class = "action", receiver = &*page.receiver, %cause, "a template failed, using the default");
        if page.kind == Kind::Test {
            self.failures().test = Some((page.key.clone(), cause));
        } else if !is_about_templates(page) {
            // Otherwise the resolution of `TemplateFailing` could raise it again.
            self.failures().last = Some((SystemClock.now().wall, cause));
        }
    }

    fn failures(&self) -> MutexGuard<'_, Failures> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_about_templates(page: &Page) -> bool {
    !page.alerts.is_empty() && page.alerts.iter().all(|alert| is_template_alert(alert))
}

/// What the default title says about the kind of a page.
fn state(page: &Page) -> Option<String> {
    match page.kind {
        Kind::Reminder => Some("reminder".to_owned()),
        Kind::Escalation => Some("escalated".to_owned()),
        Kind::Resolved if is_over(page) => Some("resolved".to_owned()),
        Kind::Resolved => Some(format!("{} resolved", others(page).saturating_add(1))),
        Kind::Firing | Kind::Acknowledged | Kind::Test => None,
    }
}

impl ReceiverTemplates {
    /// One delivery attempt, which sends the templated message and the default at most once each.
    async fn attempt(
        &self,
        next: &dyn Receiver,
        templated: Notification<'_>,
        attempts: &mut Attempts,
    ) -> Outcome {
        let page = templated.page;
        let default = Page { key: format!("{}{DEFAULT_KEY_SUFFIX}", page.key).into(), ..page.clone() };
        let default = Notification { page: &default, texts: &NO_TEXTS, ..templated };
        let is_default_first = attempts.may_default_have_arrived;
        if is_default_first {
            match next.send_notification(default).await {
                Err(error) if may_be_rejection(&error) => attempts.may_default_have_arrived = false,
                outcome => return outcome,
            }
        }

        let error = match next.send_notification(templated).await {
            Ok(delivery) => return Ok(delivery),
            Err(error) => error,
        };
        if !attempts.template_failed(&error) || is_default_first {
            return Err(error);
        }

        let is_permanent = error.class == Class::Permanent;
        match next.send_notification(default).await {
            // The template is the cause only if the service accepts the default.
            Ok(delivery) => {
                if is_permanent || !attempts.has_default_failed {
                    self.record(page, format!("the result of the template was rejected: {error}"));
                }
                Ok(delivery)
            }
            Err(second) => {
                attempts.default_failed(&second);
                // A consumer that takes only the template's format must still get the page after its outage.
                Err(if !is_permanent && second.class == Class::Permanent { error } else { second })
            }
        }
    }
}

impl Layer for Arc<ReceiverTemplates> {
    async fn send(&self, next: &dyn Receiver, notification: Notification<'_>) -> Outcome {
        let Notification { page, rest, .. } = notification;
        let texts = self.texts(page, rest);
        let templated = Notification { texts: &texts, ..notification };
        if texts == NO_TEXTS {
            return next.send_notification(templated).await;
        }
        let mut attempts = self.failures().attempts.take(&page.key);
        let outcome = self.attempt(next, templated, &mut attempts).await;
        if outcome.as_ref().is_err_and(|error| error.class != Class::Permanent) {
            self.failures().attempts.put(&page.key, attempts);
        }
        outcome
    }
}
