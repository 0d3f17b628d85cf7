//! Bounds the size of a reply, and says in it what was left out.
//!
//! Only lists and long texts are shortened. No field is removed, so verdicts and markers of partial results stay.

use quorate_common::model::alert::Severity;
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// About 15,000 tokens.
const REPLY_BYTES_MAX: usize = 40_000;
/// Applies only to a reply that is too large.
const TEXT_BYTES_MAX: usize = 2000;
pub(super) const ADVICE: &str = "use filters, a shorter range or a larger step";

/// Lists that are never shortened.
const WARNINGS: &[&str] = &["messages", "warnings", "shard_warnings", "unreachable_shards", "obstacles"];
/// Lists that are oldest first, and lose their start instead of their end.
const HISTORIES: &[&str] = &["samples", "counts", "timeline", "history"];
/// The fields with an item's own verdict.
const VERDICTS: &[&str] = &["status", "quorum_status", "health", "liveness", "state", "answer"];
/// Any other verdict counts as a problem.
const GOOD_VERDICTS: &[&str] = &[
    "accepted",
    "available",
    "covered",
    "done",
    "finished",
    "healthy",
    "idle",
    "ok",
    "reachable",
    "ready",
    "resolved",
    "up",
    "voting",
    "waiting",
];

/// The reply itself if it fits. Otherwise as much as fits, with the field `cut`, or else an error.
pub(super) fn bounded(reply: Value) -> Value {
    if fits(&reply) {
        return reply;
    }

    let problem = format!("the reply exceeds {REPLY_BYTES_MAX} bytes even when cut: {ADVICE}");
    let mut best = json!({ "error": problem });
    let mut items_max = 1;
    while items_max < REPLY_BYTES_MAX {
        let candidate = shortened(&reply, items_max);
        if !fits(&candidate) {
            break;
        }
        best = candidate;
        items_max += items_max.div_ceil(8);
    }
    best
}

fn fits(reply: &Value) -> bool {
    reply.to_string().len() <= REPLY_BYTES_MAX
}

/// `cut` comes first, where a reader cannot miss it.
fn shortened(reply: &Value, items_max: usize) -> Value {
    let mut cutter = Cutter { items_max, omissions: BTreeMap::new() };
    let mut fields = Map::new();
    fields.insert("cut".to_owned(), Value::Null);
    for (key, value) in reply.as_object().into_iter().flatten() {
        fields.insert(key.clone(), cutter.copy(value, key));
    }

    let note = format!("this reply is incomplete, and anything omitted may be a problem: {ADVICE}");
    fields.insert("cut".to_owned(), json!({ "note": note, "omitted": cutter.omissions }));
    Value::Object(fields)
}

/// What the values at one path lost.
#[derive(Default, Serialize)]
struct Omission {
    #[serde(skip_serializing_if = "is_zero")]
    items: usize,
    /// Those of `items` that have a bad verdict.
    #[serde(skip_serializing_if = "is_zero")]
    items_with_problems: usize,
    #[serde(skip_serializing_if = "is_zero")]
    bytes: usize,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

struct Cutter {
    items_max: usize,
    /// By path, such as `result.series[].samples`.
    omissions: BTreeMap<String, Omission>,
}

impl Cutter {
    fn copy(&mut self, value: &Value, path: &str) -> Value {
        let key = path.rsplit('.').next().unwrap_or(path);
        match value {
            Value::Array(_) if WARNINGS.contains(&key) => value.clone(),
            Value::Array(items) => {
                let kept = self.select(items, path, HISTORIES.contains(&key));
                let item_path = format!("{path}[]");
                kept.into_iter().map(|index| self.copy(&items[index], &item_path)).collect()
            }
            Value::Object(fields) => {
                let mut copy = Map::new();
                for (name, field) in fields {
                    copy.insert(name.clone(), self.copy(field, &format!("{path}.{name}")));
                }
                Value::Object(copy)
            }
            Value::String(text) if text.len() > TEXT_BYTES_MAX => {
                let end = text.floor_char_boundary(TEXT_BYTES_MAX);
                self.omissions.entry(path.to_owned()).or_default().bytes += text.len() - end;
                Value::String(format!("{}…", &text[..end]))
            }
            _ => value.clone(),
        }
    }

    /// The indexes of the items to keep, in order. Outside histories, the most urgent take precedence.
    fn select(&mut self, items: &[Value], path: &str, is_history: bool) -> Vec<usize> {
        let mut kept: Vec<usize> = (0..items.len()).collect();
        if items.len() <= self.items_max {
            return kept;
        }

        if is_history {
            kept.reverse();
        } else {
            kept.sort_by_cached_key(|index| Reverse(urgency(&items[*index])));
        }
        let omitted = kept.split_off(self.items_max);

        let omission = self.omissions.entry(path.to_owned()).or_default();
        omission.items += omitted.len();
        omission.items_with_problems += omitted.iter().filter(|index| has_problem(&items[**index])).count();

        kept.sort_unstable();
        kept
    }
}

/// In a storm, new pending or minor alerts must not displace an old critical one.
fn urgency(item: &Value) -> (bool, bool, Option<Severity>) {
    let severity = item["severity"].as_str().and_then(|word| word.parse().ok());
    (has_problem(item), item["state"] != "pending", severity)
}

fn has_problem(item: &Value) -> bool {
    let has_halted = item["halt"].as_str().is_some_and(|halt| !halt.is_empty());
    let is_blocked = item["blockers"].as_array().is_some_and(|blockers| !blockers.is_empty());
    let is_good = |verdict: &str| GOOD_VERDICTS.iter().any(|good| good.eq_ignore_ascii_case(verdict));
    has_halted || is_blocked || !VERDICTS.iter().filter_map(|key| item[*key].as_str()).all(is_good)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(result: Value) -> Value {
        let reply = bounded(json!({"messages": ["a", "b", "c"], "result": result}));
        assert!(reply.to_string().len() <= REPLY_BYTES_MAX);
        reply
    }

    fn length(list: &Value) -> usize {
        list.as_array().unwrap().len()
    }

    #[test]
    fn a_reply_that_fits_is_unchanged() {
        let result = json!({"line": "x".repeat(30_000)});
        assert_eq!(cut(result.clone()), json!({"messages": ["a", "b", "c"], "result": result}));
    }

    #[test]
    fn verdicts_warnings_and_problems_survive() {
        let mut nodes = vec![json!({"health": "healthy", "blockers": [], "note": "x".repeat(1900)}); 5000];
        nodes[3000]["health"] = json!("a later word");
        nodes[4000]["blockers"] = json!(["no quorum"]);
        let warnings = vec!["shard b is unreachable"; 100];
        let reply = cut(json!({"nodes": nodes, "ready": false, "more": true, "shard_warnings": warnings}));

        let result = &reply["result"];
        assert_eq!((&result["ready"], &result["more"]), (&json!(false), &json!(true)));
        assert_eq!(result["shard_warnings"], json!(warnings));

        let kept = length(&result["nodes"]);
        assert!(kept > 15, "{kept}");
        assert_eq!((&result["nodes"][kept - 2], &result["nodes"][kept - 1]), (&nodes[3000], &nodes[4000]));
        assert_eq!(reply["cut"]["omitted"], json!({"result.nodes": {"items": 5000 - kept}}));
    }

    #[test]
    fn omitted_problems_are_counted() {
        let reply = cut(json!({"services": vec![json!({"status": "DOWN"}); 9000]}));
        let omitted = 9000 - length(&reply["result"]["services"]);
        let expect = json!({"items": omitted, "items_with_problems": omitted});
        assert_eq!(reply["cut"]["omitted"]["result.services"], expect);
    }

    #[test]
    fn an_old_critical_alert_outlasts_a_storm() {
        let mut alerts = vec![json!({"state": "pending", "severity": "critical"}); 2000];
        alerts.extend(vec![json!({"state": "firing", "severity": "warning"}); 2000]);
        alerts.push(json!({"state": "firing", "severity": "critical"}));
        let reply = cut(json!({"alerts": alerts}));
        assert_eq!(reply["result"]["alerts"].as_array().unwrap().last(), alerts.last());
    }

    #[test]
    fn a_history_keeps_its_newest_values() {
        let series = json!({"samples": Vec::from_iter(0..20_000)});
        let reply = cut(json!({"series": [series, series]}));
        let samples = &reply["result"]["series"][1]["samples"];
        assert_eq!(samples, &json!(Vec::from_iter(20_000 - length(samples)..20_000)));
        assert_eq!(
            reply["cut"]["omitted"]["result.series[].samples"]["items"],
            2 * (20_000 - length(samples))
        );
    }

    #[test]
    fn long_text_is_cut_between_characters() {
        let reply = cut(json!({"line": "€".repeat(20_000)}));
        assert_eq!(reply["result"]["line"], "€".repeat(666) + "…");
        assert_eq!(reply["cut"]["omitted"], json!({"result.line": {"bytes": 60_000 - 1998}}));
    }

    #[test]
    fn warnings_that_do_not_fit_give_an_error() {
        let reply = cut(json!({"safe": true, "warnings": vec!["stale"; 9000]}));
        assert!(reply["error"].as_str().unwrap().contains("even when cut"), "{reply}");
        assert_eq!(reply.get("result"), None);
    }
}
