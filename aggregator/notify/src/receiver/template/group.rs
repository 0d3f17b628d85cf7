//! The rest of a page's group. As in Alertmanager, a template sees the whole group, while a default message lists only
//! the alerts that the page is about.

use crate::outbox::LISTED_MAX;
use crate::page::{Kind, Page};
use crate::routing::Protocol;
use quorate_alerting::Alert;
use std::sync::Arc;

/// Takes the rest of the group out of a resolved page that was stored with it.
pub(crate) fn take_rest(page: &mut Page, protocol: Protocol) -> Vec<Arc<Alert>> {
    let has_rest = protocol == Protocol::Message && page.kind == Kind::Resolved;
    page.alerts.extract_if(.., |alert| has_rest && alert.resolved.is_none()).collect()
}

/// Lists more alerts in a page, and counts those that do not fit.
pub(crate) fn append(page: &mut Page, alerts: Vec<Arc<Alert>>) {
    page.alerts.extend(alerts);
    let unlisted = page.alerts.len().saturating_sub(LISTED_MAX);
    page.folded = page.folded.saturating_add(u32::try_from(unlisted).unwrap_or(u32::MAX));
    page.alerts.truncate(LISTED_MAX);
}

/// The page as a template sees it.
pub(super) fn whole(page: &Page, rest: &[Arc<Alert>]) -> Page {
    let mut page = page.clone();
    append(&mut page, rest.to_vec());
    page
}
