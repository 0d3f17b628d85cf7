//! Chooses the one alert whose ranking the view shows, and how often to ask for it.

use super::state::{State, View};
use crate::firing::most_severe;
use crate::quantity::age;
use crate::view::{Alert, CauseRanking};
use quorate_common::model::alert::Severity;
use std::time::Duration;

/// A ranking improves while an alert is younger than this, as logs and samples arrive.
const YOUNG_AGE_MAX: Duration = Duration::from_secs(90);
const YOUNG_INTERVAL: Duration = Duration::from_secs(5);
/// Later, only an event that is added afterwards changes it.
const OLD_INTERVAL: Duration = Duration::from_secs(120);

impl State {
    /// The dashboard's most severe alert, or the selected one of the alerts view.
    pub(crate) fn cause_alert(&self) -> Option<&Alert> {
        match self.view {
            _ if self.link.lacks_causes => None,
            View::Dashboard => {
                let alerts = self.shown().alerts.values().filter(|it| it.severity != Some(Severity::Info));
                most_severe(alerts, |alert| self.is_silenced(alert))
            }
            View::Alerts => self.selected_alert(),
            _ => None,
        }
    }

    /// An alert's ranking, if it has arrived.
    pub(crate) fn ranking_of(&self, alert: &Alert) -> Option<&CauseRanking> {
        self.ranking.as_deref().filter(|ranking| ranking.alert_id == alert.id)
    }

    /// The time between requests for the ranking while live.
    pub(crate) fn cause_interval(&self) -> Duration {
        let start = self.cause_alert().and_then(|alert| alert.fired.or(alert.since));
        let is_young = start.is_some_and(|start| age(self.clock(), start) < YOUNG_AGE_MAX);
        self.options.refresh.max(if is_young { YOUNG_INTERVAL } else { OLD_INTERVAL })
    }
}
