//! etcd. A member works if it completes a linearizable read, which takes a leader, a majority and its own applied log.
//!
//! It is read over gRPC. The JSON gateway can be off, and refuses client certificates that have a common name.

mod api;
mod read;

use super::{Adapter, Assessment, Survey, Writes};
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(super) const ADAPTER: Adapter = Adapter {
    kind: "etcd",
    port: 2379,
    grace: Duration::from_secs(5),
    lag_unit: "entries",
    options: &["username", "password", "bearer_token", "http"],
    reader: || Box::<read::EtcdReader>::default(),
    assess,
};

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Details {
    /// An alarm of any member ends the writes of all.
    alarm: Option<String>,
    lacks_metrics: bool,
}

fn assess(survey: &Survey<'_>) -> serde_json::Result<Assessment> {
    let mut assessment = Assessment::raft(survey);
    // A member without a leader may keep an alarm that has been disarmed.
    for view in survey.views.iter().filter(|view| view.side.is_some()) {
        let details: Details = view.details()?;
        if let Some(alarm) = details.alarm {
            assessment.writes = Writes::Refused(alarm);
        }
        if details.lacks_metrics {
            assessment.notes =
                vec!["its peer links are not checked, because the port has no /metrics".into()];
        }
    }
    Ok(assessment)
}
