//! A refreshed range query must equal an uncached evaluation, throughout the scenario.
//!
//! Each refresh runs between two uncached evaluations. The queries count samples and lines, so a write can only raise
//! their values. If both evaluations agree, no write has affected the refresh.

use super::aggregators::Aggregators;
use super::text_at;
use crate::configuration::LOG_JOB;
use crate::scenario::Kind;
use quorate_common::clock::{Clock, SystemClock};
use quorate_tests::http;
use quorate_tests::wait::{eventually, require};
use serde_json::Value;

const STEP_S: i64 = 5;
/// Short, because a range that begins before a takeover is not cached.
const RANGE_S: i64 = 60;
/// The second term counts the same samples through a subquery.
const PROMQL: &str = "sum by (node) (count_over_time(node_cpu_seconds_total[10s]) \
    + sum_over_time(count_over_time(node_cpu_seconds_total[5s])[10s:5s]))";

/// A dashboard with one panel of each query language.
#[derive(Default)]
pub struct Refreshes {
    token: String,
    /// The current faults during which the API may not answer.
    outages: i32,
    /// The ticks since the last of them.
    ticks: i64,
    rounds: u32,
    /// The end of the range. It stops with the scenario, as the logs do.
    end_s: i64,
}

impl Refreshes {
    pub async fn start(aggregators: &Aggregators) -> Refreshes {
        let printed = aggregators.cli("token create --http refreshes --role admin -o json").await.unwrap();
        Refreshes { token: text_at(&printed, "/token"), ..Refreshes::default() }
    }

    /// Notes what was applied.
    pub fn note(&mut self, kind: Kind, is_on: bool) {
        if kind.is_downtime() || kind.needs_postgres() {
            self.outages += if is_on { 1 } else { -1 };
            self.ticks = 0;
        }
    }

    /// Refreshes about once a step.
    pub async fn tick(&mut self, aggregators: &Aggregators) {
        self.ticks += 1;
        if self.outages == 0 && self.ticks % STEP_S == 0 {
            self.end_s = SystemClock.now().wall.as_millis() / 1_000 / STEP_S * STEP_S;
            for paths in self.next_paths() {
                self.compare(aggregators.http(), &paths).await.ok();
            }
        }
    }

    /// Checks that each panel has data at the last leader, and uses its cache.
    pub async fn check(&mut self, aggregators: &Aggregators) {
        let address = aggregators.http();
        for (panel, what) in ["a cached PromQL refresh", "a cached LogQL refresh"].into_iter().enumerate() {
            let before = self.hits(address).await;
            eventually(what, async || {
                let paths = self.next_paths();
                require(self.compare(address, &paths[panel]).await?, |series| series[0].is_object())?;
                require(self.hits(address).await, |hits| *hits > before)
            })
            .await;
        }
    }

    async fn hits(&self, address: &str) -> f64 {
        let body = http::get(address, "/metrics", &self.token).await.body;
        let is_hit =
            |line: &&str| line.starts_with("quorate_query_cache_steps_total") && line.contains("hit");
        let line = body.lines().find(is_hit).unwrap_or_else(|| panic!("no cache hits in {body}"));
        line.rsplit_once(' ').unwrap().1.parse().unwrap()
    }

    /// The three requests of each panel.
    fn next_paths(&mut self) -> [[String; 3]; 2] {
        self.rounds += 1;
        let end = self.end_s;
        let route = format!("/api/v1/query_range?start={}&end={end}&step={STEP_S}", end - RANGE_S);
        let promql = [1, 0, 1].map(|flag| format!("{route}&nocache={flag}&query={}", http::escape(PROMQL)));
        // LogQL has no `nocache`, so a new filter that passes every line avoids the cache.
        let logql = [2 * self.rounds, 0, 2 * self.rounds + 1].map(|number| {
            let query =
                format!(r#"sum by (node) (count_over_time({{job="{LOG_JOB}"}} != "~{number}" [10s]))"#);
            format!("/loki{route}&query={}", http::escape(&query))
        });
        [promql, logql]
    }

    /// Panics if the refresh differs. Returns an error if a request fails or a write prevents the comparison.
    async fn compare(&self, address: &str, paths: &[String; 3]) -> Result<Value, String> {
        let mut results = Vec::new();
        for path in paths {
            let answer = require(http::get(address, path, &self.token).await, |it| it.status == 200)?;
            results.push(answer.json()["data"]["result"].take());
        }
        let mut results = require(results, |it| it[0] == it[2])?;
        assert_eq!(results[1], results[0], "{}", paths[1]);
        Ok(results.remove(1))
    }
}
