//! Released items that were superseded.

use crate::probe::{Cause, Diagnosis, Outcome, Part, Skew, diagnose};
use quorate_common::clock::Clock;
use quorate_common::terminal::finding::Finding;
use rustls::ClientConfig;
use std::sync::Arc;

#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub part: Part,
    pub took_ms: u64,
    pub result: Result<String, String>,
}

#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    pub address: String,
    pub steps: Vec<Step>,
    pub skew: Option<Skew>,
}

impl Probe {
    #[doc(hidden)]
    pub fn findings(&self) -> Vec<Finding> {
        // A step has only the text of its cause.
        let cause = |text: String| Cause {
            is_unavailable: text.contains("unavailable") || text.contains("not within"),
            text,
        };
        let outcome = |it: &Step| Outcome {
            part: it.part,
            took_ms: it.took_ms,
            result: it.result.clone().map_err(cause),
        };
        let steps = self.steps.iter().map(outcome).collect();
        Diagnosis { address: self.address.clone(), steps, skew: self.skew }.findings()
    }
}

#[doc(hidden)]
pub async fn probe(address: &str, tls: Arc<ClientConfig>, clock: &dyn Clock) -> Probe {
    let Diagnosis { address, steps, skew } = diagnose(address, tls, clock).await;
    let step = |it: Outcome| Step {
        part: it.part,
        took_ms: it.took_ms,
        result: it.result.map_err(|cause| cause.text),
    };
    Probe { address, steps: steps.into_iter().map(step).collect(), skew }
}
