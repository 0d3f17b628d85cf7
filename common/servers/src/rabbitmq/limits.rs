//! Finds a limit that turns publishers away. The costly counts are read only where such a limit is set.

use super::queues::Queue;
use crate::adapter::access::Access;
use crate::adapter::http_api::HttpApi;
use crate::client::excerpt;
use quorate_fetch::{FetchError, Trace};
use serde_json::Value;

const REJECT: &str = "reject-publish";
const POLICIES: [&str; 2] = ["/api/policies", "/api/operator-policies"];
/// Each limit on a queue's length, and the statistics whose sum RabbitMQ compares with it.
const LENGTH_LIMITS: [(&str, &[&str]); 2] = [
    ("max-length", &["messages_ready", "messages_dlx", "messages_delayed"]),
    ("max-length-bytes", &["message_bytes_ready", "message_bytes_dlx"]),
];
const QUEUE_SETTINGS: &str = "/api/queues?columns=name,vhost,type,arguments,effective_policy_definition";
const CONNECTIONS: &str = "/api/connections?disable_stats=true&columns=vhost";

pub(super) struct Limits<'a> {
    pub http: &'a mut HttpApi,
    pub access: &'a Access,
    pub trace: &'a mut Trace,
    pub is_incomplete: bool,
}

impl Limits<'_> {
    pub(super) async fn refusal(&mut self, queues: &[Queue]) -> Result<Option<String>, FetchError> {
        if self.may_reject(queues).await? {
            let statistics = LENGTH_LIMITS.map(|(_, counts)| counts.join(",")).join(",");
            let lengths = self.list(&format!("{QUEUE_SETTINGS},{statistics}")).await?;
            if let Some(full) = lengths.iter().filter_map(why_full).min() {
                return Ok(Some(full));
            }
        }

        let mut connections = None;
        for entry in self.list("/api/vhost-limits").await? {
            let vhost = &entry["vhost"];
            let Some(limit) = entry["value"]["max-connections"].as_u64() else { continue };

            if !queues.iter().any(|queue| *vhost == queue.vhost && (queue.is_quorum() || queue.is_stream())) {
                continue;
            }
            if connections.is_none() {
                connections = Some(self.list(CONNECTIONS).await?);
            }

            if connections.iter().flatten().filter(|client| client["vhost"] == *vhost).count() as u64 >= limit
            {
                return Ok(Some(format!(
                    "virtual host `{}` accepts no more clients: raise its max-connections",
                    name(vhost)
                )));
            }
        }
        Ok(None)
    }

    /// Whether an argument or a policy may make a full quorum queue reject messages.
    async fn may_reject(&mut self, queues: &[Queue]) -> Result<bool, FetchError> {
        if !queues.iter().any(Queue::is_quorum) {
            return Ok(false);
        }
        if queues.iter().any(|queue| queue.is_quorum() && queue.arguments["x-overflow"] == REJECT) {
            return Ok(true);
        }

        for path in POLICIES {
            if self.list(path).await?.iter().any(|policy| policy["definition"]["overflow"] == REJECT) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn list(&mut self, path: &str) -> Result<Vec<Value>, FetchError> {
        let answer = self.http.get(self.access, path, self.trace).await?;
        self.is_incomplete |= answer.status != 200;
        if answer.status == 200 { answer.decode() } else { Ok(Vec::new()) }
    }
}

fn why_full(queue: &Value) -> Option<String> {
    let settings =
        |key: &str| [&queue["arguments"][format!("x-{key}")], &queue["effective_policy_definition"][key]];
    if queue["type"] != "quorum" || settings("overflow").iter().all(|value| **value != REJECT) {
        return None;
    }

    let (key, _) = LENGTH_LIMITS.into_iter().find(|(key, counts)| {
        let length = counts.iter().filter_map(|count| queue[*count].as_u64()).fold(0, u64::saturating_add);
        settings(key).into_iter().filter_map(Value::as_u64).any(|limit| length > limit)
    })?;
    Some(format!(
        "queue `{}` in `{}` rejects messages: consume some, or raise its {key}",
        name(&queue["name"]),
        name(&queue["vhost"])
    ))
}

fn name(value: &Value) -> String {
    excerpt(value.as_str().unwrap_or_default().as_bytes())
}
