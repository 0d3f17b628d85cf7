//! Lists alerts, individually or by notification group.

use super::Alertmanager;
use super::dto::{AlertmanagerView, Status, object, receivers};
use super::filter::{filters, is_wanted, receiver};
use super::refusal::AlertmanagerError;
use crate::prometheus::parameter::Parameters;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use quorate_alerting::Alert;
use quorate_notify::matcher::{Matcher, all_match};
use quorate_promql::LabelSet;
use regex::Regex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The request's filters.
struct ListFilter {
    matchers: Vec<Matcher>,
    receiver: Option<Regex>,
    is_active: bool,
    is_silenced: bool,
    is_inhibited: bool,
}

impl ListFilter {
    fn read(parameters: &Parameters) -> Result<ListFilter, AlertmanagerError> {
        Ok(ListFilter {
            matchers: filters(parameters)?,
            receiver: receiver(parameters)?,
            is_active: is_wanted(parameters, "active")?,
            is_silenced: is_wanted(parameters, "silenced")?,
            is_inhibited: is_wanted(parameters, "inhibited")?,
        })
    }

    fn takes(&self, alert: &Alert, status: &Status) -> bool {
        (self.is_active || !status.is_active())
            && (self.is_silenced || status.silenced_by.is_empty())
            && (self.is_inhibited || status.inhibited_by.is_empty())
            && all_match(&self.matchers, alert)
    }

    fn matches_receiver(&self, receiver: &str) -> bool {
        self.receiver.as_ref().is_none_or(|wanted| wanted.is_match(receiver))
    }
}

/// `GET /api/v2/alerts`.
pub(crate) async fn alerts(
    State(api): State<Alertmanager>,
    parameters: Parameters,
) -> Result<Response, AlertmanagerError> {
    let asked = ListFilter::read(&parameters)?;
    look(api, move |view| {
        let mutes = view.mutes();
        let describe = view.firing().map(|alert| (alert, view.status(alert, &mutes)));
        let describe = describe.filter(|(alert, status)| {
            let names = receivers(&view.routes(alert));
            asked.takes(alert, status) && names.iter().any(|name| asked.matches_receiver(name))
        });
        describe.map(|(alert, status)| view.alert(alert, &status)).collect()
    })
    .await
}

/// `GET /api/v2/alerts/groups`.
pub(crate) async fn groups(
    State(api): State<Alertmanager>,
    parameters: Parameters,
) -> Result<Response, AlertmanagerError> {
    let asked = ListFilter::read(&parameters)?;
    look(api, move |view| {
        let mutes = view.mutes();
        let mut groups: BTreeMap<(LabelSet, Arc<str>), Vec<Value>> = BTreeMap::new();
        for alert in view.firing() {
            let status = view.status(alert, &mutes);
            if !asked.takes(alert, &status) {
                continue;
            }
            let body = view.alert(alert, &status);
            for route in view.routes(alert) {
                for name in receivers(&[route]).into_iter().filter(|name| asked.matches_receiver(name)) {
                    groups.entry((route.group(alert), name)).or_default().push(body.clone());
                }
            }
        }

        let group = |((labels, name), alerts): ((LabelSet, Arc<str>), Vec<Value>)| {
            json!({"labels": object(&labels), "receiver": {"name": &*name}, "alerts": alerts})
        };
        groups.into_iter().map(group).collect()
    })
    .await
}

/// Runs on the blocking pool, because every alert is matched against every silence. Few run at once, because a list
/// takes many times the memory of its JSON.
async fn look(
    api: Alertmanager,
    work: impl FnOnce(&AlertmanagerView) -> Vec<Value> + Send + 'static,
) -> Result<Response, AlertmanagerError> {
    let permit = api.lists.clone().acquire_owned().await;
    let looked = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        Json(work(&AlertmanagerView::of(&api))).into_response()
    });
    looked.await.map_err(|error| AlertmanagerError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
}
