//! What a member's replication status lacks: a block on user writes, its connection limit, and a freeze.

use super::bson::Argument::{Number, Text};
use super::connection::Connection;
use crate::adapter::access::{Access, now};
use crate::reason;
use quorate_common::model::time::{BootTime, parse_rfc3339};
use quorate_fetch::FetchError;
use serde_json::Value;

const WRITE_BLOCK_ENABLED: i64 = 2;
const LOG_STEPPED_DOWN: i64 = 21580;
const LOG_UNFREEZING: i64 = 21818;
const LOG_FREEZING: i64 = 21819;
/// The default. The log does not have the time that was asked for.
const STEP_DOWN_SECONDS: i64 = 60;

#[derive(Default)]
pub(super) struct Latent {
    /// Why it refuses clients' writes as a primary.
    pub refusal: Option<&'static str>,
    /// By the member's clock.
    pub frozen_until_ms: i128,
    /// The server logs each denial, so it is asked again only before a stop.
    pub is_denied: bool,
    freeze_counts: [u64; 2],
    read_at: Option<BootTime>,
}

impl Latent {
    pub(super) async fn refresh(
        &mut self,
        connection: &mut Connection,
        access: &Access,
    ) -> Result<(), FetchError> {
        if self.read_at.is_none_or(|at| at < access.refreshed_at) {
            self.freeze_counts = [0; 2];
            self.is_denied = false;
        } else if self.is_denied || self.read_at.is_some_and(|at| access.may_reuse(at)) {
            return Ok(());
        }
        self.read_at = Some(now());
        match self.read(connection).await {
            Err(error) if error.reason == reason::AUTH => self.is_denied = true,
            outcome => outcome?,
        }
        Ok(())
    }

    async fn read(&mut self, connection: &mut Connection) -> Result<(), FetchError> {
        self.refusal = None;
        let omitted = ["wiredTiger", "tcmalloc", "locks", "queues"].map(|section| (section, Number(0)));
        let status: Value = connection.run("serverStatus", &omitted).await?;
        if status["repl"]["userWriteBlockMode"] == WRITE_BLOCK_ENABLED {
            self.refusal = Some("user writes are blocked by setUserWriteBlockMode");
        } else if status["connections"]["available"].as_i64().is_some_and(|count| count <= 0) {
            self.refusal = Some("it accepts no more clients: raise maxIncomingConnections");
        }

        let counts = ["replSetFreeze", "replSetStepDown"]
            .map(|command| status["metrics"]["commands"][command]["total"].as_u64().unwrap_or(0));
        if counts != self.freeze_counts {
            self.freeze_counts = counts;
            let reply: Value = connection.run_with("getLog", Text("global"), &[]).await?;
            for line in reply["log"].as_array().into_iter().flatten().filter_map(Value::as_str) {
                self.frozen_until_ms = self.freeze_after(line).unwrap_or(self.frozen_until_ms);
            }
        }
        Ok(())
    }

    /// The end of the freeze, if this line of the log changes it.
    fn freeze_after(&self, line: &str) -> Option<i128> {
        let entry: Value = serde_json::from_str(line).ok()?;
        let seconds = match entry["id"].as_i64()? {
            LOG_UNFREEZING => return Some(0),
            LOG_FREEZING => entry["attr"]["freezeSecs"].as_i64()?,
            LOG_STEPPED_DOWN => STEP_DOWN_SECONDS,
            _ => return None,
        };
        let logged_ms = parse_rfc3339(entry["t"]["$date"].as_str()?)? / 1_000_000;
        Some(self.frozen_until_ms.max(logged_ms + i128::from(seconds) * 1000))
    }
}
