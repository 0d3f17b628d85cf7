//! Change events must outlast every restart and failover, and explain an outage long after it.

use super::aggregators::Aggregators;
use crate::scenario::{Kind, Name};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use serde_json::Value;

const FIRST: &str = "opened the data centre";
/// Longer than any downtime of the aggregator, so the outage has an alert.
const OUTAGE_MIN_S: f64 = 58.0;

/// What the operator remembers of a run.
#[derive(Default)]
pub struct Changes {
    /// The texts of the events that edits must have left.
    edits: Vec<String>,
    /// The first failure of a service, which is a long one: its name, start and end.
    outage: Option<(Name, WallTime, Option<WallTime>)>,
}

impl Changes {
    /// Records an event before the first fault.
    pub async fn start(aggregators: &Aggregators) -> Changes {
        aggregators.cli(&format!("events add --kind opening {FIRST}")).await.unwrap();
        Changes::default()
    }

    /// Notes what was applied.
    pub fn note(&mut self, kind: Kind, is_on: bool) {
        let now = SystemClock.now().wall;
        match (kind, &mut self.outage) {
            (Kind::EditCheck(name), _) => self.edits.push(format!("check {name} was edited")),
            (Kind::EditNode(name), _) => self.edits.push(format!("node {name} was edited")),
            (Kind::ServiceDown(name), outage @ None) => *outage = Some((name, now, None)),
            (Kind::ServiceDown(_), Some((_, _, end @ None))) if !is_on => *end = Some(now),
            _ => {}
        }
    }

    /// Checks the events and the outage's ranking at the last leader.
    pub async fn check(&self, aggregators: &Aggregators) {
        let json = async |command: &str| -> Value {
            serde_json::from_str(&aggregators.cli(&format!("{command} -o json")).await.unwrap()).unwrap()
        };
        let texts = |list: &Value| -> Vec<String> {
            list.as_array().unwrap().iter().map(|it| it["text"].as_str().unwrap().to_owned()).collect()
        };
        assert_eq!(texts(&json("events --since 7d --kind opening").await["events"]), [FIRST]);
        let edits = texts(&json("events --since 7d --kind config -n 5000").await["events"]);
        assert!(self.edits.iter().all(|edit| edits.contains(edit)), "{:?} in {edits:?}", self.edits);

        // A shortened run may have no outage, or only the start of one.
        let Some((service, start, Some(end))) = self.outage else { return };
        if end.as_secs_f64() - start.as_secs_f64() < OUTAGE_MIN_S {
            return;
        }
        json(&format!("events add --service {service} --at {start} deployed 2.4")).await;
        let ranking = json(&format!("why ServiceDown --service {service} --at {end}")).await;
        let is_deploy =
            |it: &&Value| it["text"].as_str().unwrap().starts_with(&format!("{service}: deployed 2.4"));
        let deploy = ranking["candidates"].as_array().unwrap().iter().find(is_deploy);
        assert!(
            ranking["found"] == true && deploy.is_some_and(|it| it["score"].as_f64() >= Some(0.5)),
            "{ranking}"
        );
    }
}
