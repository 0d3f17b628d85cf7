//! Debug traces: busy time and queue lengths of the aggregator's tasks, threads and queues.
//!
//! There is no garbage collector, and calls and allocations are not counted, so those fields are absent.

use quorate_common::model::time::WallTime;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use utoipa::ToSchema;

/// Returns a queue's length and capacity.
pub type Queue = Arc<dyn Fn() -> (usize, usize) + Send + Sync>;

/// Produces debug traces. Clones observe the same queues.
#[derive(Clone, Default)]
pub struct Tracer {
    /// The name of this aggregator.
    pub name: Arc<str>,
    /// Queues by name.
    pub queues: Vec<(&'static str, Queue)>,
}

/// Statistics for one component of the aggregator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct DebugTrace {
    /// The name of this aggregator.
    pub node: String,
    /// When the trace was taken.
    #[serde(serialize_with = "text")]
    #[schema(value_type = String)]
    #[serde(rename = "timestamp")]
    pub at: WallTime,
    /// The component's name.
    pub component: String,
    /// `queue`, `tasks` or `thread`.
    pub trace_type: &'static str,
    /// Its measurements.
    pub data: TraceData,
}

/// A component's measurements. Unknown values are absent, never 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, ToSchema)]
pub struct TraceData {
    /// The number of calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub function_calls: Option<u64>,
    /// The number of memory allocations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_allocations: Option<u64>,
    /// Always absent: the aggregator has no garbage collector.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gc_collections: Option<u64>,
    /// The length of its queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_queue_length: Option<u64>,
    /// The capacity of its queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_queue_room: Option<u64>,
    /// Total busy time since startup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub busy_ms: Option<u64>,
    /// The number of tasks or threads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
}

fn text<S: serde::Serializer>(at: &WallTime, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(at)
}

impl Tracer {
    /// Traces all components. Must be called within a Tokio runtime, which is one of them.
    pub fn look(&self, at: WallTime) -> Vec<DebugTrace> {
        let trace = |component: &str, trace_type, data| {
            let node = self.name.to_string();
            let component = component.to_owned();
            DebugTrace { node, at, component, trace_type, data }
        };

        let queues = self.queues.iter().map(|(name, queue)| {
            let (length, room) = queue();
            let length = Some(length as u64);
            let room = Some(room as u64);
            let data =
                TraceData { message_queue_length: length, message_queue_room: room, ..TraceData::default() };
            trace(name, "queue", data)
        });

        let threads = threads(Path::new("/proc/self/task"));
        let threads = threads.iter().map(|(name, (count, busy_ms))| {
            let data = TraceData { busy_ms: Some(*busy_ms), count: Some(*count), ..TraceData::default() };
            trace(name, "thread", data)
        });
        queues.chain([trace("runtime", "tasks", tasks())]).chain(threads).collect()
    }
}

fn tasks() -> TraceData {
    let metrics = tokio::runtime::Handle::current().metrics();
    let busy: Duration = (0..metrics.num_workers()).map(|it| metrics.worker_total_busy_duration(it)).sum();
    TraceData {
        message_queue_length: Some(metrics.global_queue_depth() as u64),
        busy_ms: u64::try_from(busy.as_millis()).ok(),
        count: Some(metrics.num_alive_tasks() as u64),
        ..TraceData::default()
    }
}

/// Thread count and CPU time, by thread name.
fn threads(directory: &Path) -> BTreeMap<String, (u64, u64)> {
    let mut threads: BTreeMap<String, (u64, u64)> = BTreeMap::new();
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    // Skip threads that exit meanwhile.
    let texts = entries.filter_map(|entry| std::fs::read_to_string(entry.path().join("stat")).ok());
    for (name, busy_ms) in texts.filter_map(|text| thread(&text)) {
        let (count, sum_ms) = threads.entry(name).or_default();
        *count += 1;
        *sum_ms += busy_ms;
    }
    threads
}

/// Parses a `stat` line. The name may contain any character, including parentheses.
fn thread(text: &str) -> Option<(String, u64)> {
    let (name, numbers) = text.split_once('(')?.1.rsplit_once(')')?;
    let ticks = |at: usize| numbers.split_whitespace().nth(at)?.parse::<u64>().ok();
    let per_second = rustix::param::clock_ticks_per_second().max(1);
    Some((name.to_owned(), (ticks(11)? + ticks(12)?) * 1000 / per_second))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reports_only_known_values() {
        let queue: Queue = Arc::new(|| (3, 256));
        let tracer = Tracer { name: "agg".into(), queues: vec![("agents", queue)] };
        let traces = tracer.look(WallTime(0));
        let expect = serde_json::json!({
            "node": "agg",
            "timestamp": "1970-01-01T00:00:00.000Z",
            "component": "agents",
            "trace_type": "queue",
            "data": {"message_queue_length": 3, "message_queue_room": 256},
        });
        assert_eq!(serde_json::to_value(&traces[0]).unwrap(), expect);
        let runtime = traces.iter().find(|trace| trace.component == "runtime").unwrap();
        assert!(runtime.data.busy_ms.is_some() && runtime.data.gc_collections.is_none(), "{runtime:?}");
        assert!(traces.iter().any(|trace| trace.trace_type == "thread"), "{traces:?}");
    }

    #[test]
    fn parses_thread_names_with_parentheses() {
        let ticks = 50 * rustix::param::clock_ticks_per_second();
        let line = format!("7 (a) b( c) S 1 2 3 4 5 6 7 8 9 10 {ticks} 0 0");
        assert_eq!(thread(&line), Some(("a) b( c".to_owned(), 50_000)));
        assert_eq!(thread("7 (a) S 1"), None);
    }
}
