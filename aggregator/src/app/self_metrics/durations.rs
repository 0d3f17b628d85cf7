//! Series for the time that HTTP requests and rule evaluations take.

use super::periodic_series;
use crate::app::listeners::Services;
use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use quorate_common::catalog::{API_REQUEST_SECONDS, API_REQUESTS, MetricDef, RULE_EVALUATION_SECONDS};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::label::Labels;
use quorate_common::shutdown::Shutdown;
use quorate_ingest::samples::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Request counters, by the name of their API.
#[derive(Default)]
pub(crate) struct Durations(Vec<(&'static str, Arc<Totals>)>);

#[derive(Default)]
struct Totals {
    requests: AtomicU64,
    micros: AtomicU64,
}

impl Durations {
    /// Counts a router's requests, and the time until their responses begin.
    pub(crate) fn measure(&mut self, api: &'static str, router: Router) -> Router {
        let totals = Arc::<Totals>::default();
        self.0.push((api, totals.clone()));

        router.route_layer(from_fn(move |request: Request, next: Next| {
            let totals = totals.clone();
            async move {
                let begin = SystemClock.now().boot;
                let response = next.run(request).await;
                let micros = SystemClock.now().boot.since(begin).as_micros();
                totals.micros.fetch_add(u64::try_from(micros).unwrap_or_default(), Relaxed);
                totals.requests.fetch_add(1, Relaxed);
                response
            }
        }))
    }

    /// Spawns a task that writes the series regularly.
    pub(crate) fn export(self, services: &Services, shutdown: &Shutdown) {
        let alerts = services.alerts.board.alerts.shown();
        periodic_series::spawn("durations", services, shutdown, move || {
            let rules = alerts.borrow().rules.values().map(|rule| rule.took).sum();
            self.values(rules)
        });
    }

    fn values(&self, rules: Duration) -> Vec<Value> {
        let value = |def: &MetricDef, api: &str, value: f64| Value {
            metric: def.name.into(),
            labels: Labels::new([("api", api)]).unwrap_or_default(),
            value,
        };
        let requests = self.0.iter().flat_map(|(api, totals)| {
            [
                value(&API_REQUESTS, api, totals.requests.load(Relaxed) as f64),
                value(&API_REQUEST_SECONDS, api, totals.micros.load(Relaxed) as f64 / 1e6),
            ]
        });
        requests.chain([value(&RULE_EVALUATION_SECONDS, "", rules.as_secs_f64())]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;
    use axum::routing::get;
    use tonic::codegen::Service;

    #[tokio::test]
    async fn counts_matched_requests_and_their_time() {
        let mut durations = Durations::default();
        let slow = get(|| tokio::time::sleep(Duration::from_millis(20)));
        let mut router = durations.measure("loki", Router::new().route("/slow", slow));
        for path in ["/slow", "/absent", "/slow"] {
            router.call(Request::get(path).body(Body::empty()).unwrap()).await.unwrap();
        }
        let values = durations.values(Duration::from_millis(1500));
        assert_eq!((values[0].labels.get("api"), values[0].value), (Some("loki"), 2.0));
        assert!(values[1].value >= 0.04, "{}", values[1].value);
        assert_eq!((values[2].labels.is_empty(), values[2].value), (true, 1.5));
    }
}
