//! The history of processes. Agents store series for each group of processes with one name, not for each process.

use super::TimeRange;
use super::reader::{Groups, Reader};
use crate::http::envelope::{Failure, Success};
use crate::rest::Rest;
use crate::rest::hostname::hostname_of;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::series::SeriesSpec;
use serde::Serialize;

/// No further node is read once a response has this many points.
const POINTS_MAX: usize = 50_000;
const GROUP: &str = "groupname";

/// The processes of one name on a node, at one time. A value that was not collected is absent.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct ProcessPoint {
    /// Node name.
    node: String,
    /// Its hostname.
    hostname: String,
    /// The name of the process group.
    process_name: String,
    /// Time of the point.
    timestamp: String,
    /// Number of processes.
    processes: u64,
    /// Number of threads.
    #[serde(skip_serializing_if = "Option::is_none")]
    threads: Option<u64>,
    /// Mean CPU usage since the previous point, in percent of one CPU.
    #[serde(skip_serializing_if = "Option::is_none")]
    cpu_percent: Option<f64>,
    /// Resident memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    memory_bytes: Option<u64>,
    /// Resident memory, in percent of the host's memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    memory_percent: Option<f64>,
    /// Mean rate of reads from storage since the previous point.
    #[serde(skip_serializing_if = "Option::is_none")]
    read_bytes_per_second: Option<f64>,
    /// Mean rate of writes to storage since the previous point.
    #[serde(skip_serializing_if = "Option::is_none")]
    written_bytes_per_second: Option<f64>,
}

/// Reads the groups of each node, or only the one called `name`, sorted by node, name and time. May block.
///
/// # Errors
/// The request exceeds the read limit.
pub(crate) fn read(
    rest: &Rest,
    nodes: &[NodeVerdict],
    range: TimeRange,
    name: Option<&str>,
) -> Result<Success<Vec<ProcessPoint>>, Failure> {
    let mut reader = Reader::new(rest, range);
    let mut answer = Success::of(Vec::new());
    for (at, node) in nodes.iter().enumerate() {
        if answer.data.len() >= POINTS_MAX {
            let fix = "set `hostname` or `process_name`, or lower `limit`";
            answer.warnings.push(format!("{} more nodes were left out: {fix}", nodes.len() - at));
            break;
        }
        answer.data.extend(of_node(&mut reader, node, name)?);
    }
    Ok(answer)
}

fn of_node(
    reader: &mut Reader<'_>,
    node: &NodeVerdict,
    name: Option<&str>,
) -> Result<Vec<ProcessPoint>, Failure> {
    let wanted = |spec: &SeriesSpec| {
        name.is_none_or(|name| spec.labels.get(GROUP) == Some(name))
            && spec.labels.get("memtype").is_none_or(|kind| kind == "resident")
    };

    let mut level = |def: &MetricDef| reader.read(node, |it| it.level_by(GROUP, def.name, &wanted));
    let counts = level(&catalog::GROUP_NUM_PROCS)?;
    let threads = level(&catalog::GROUP_NUM_THREADS)?;
    let memory = level(&catalog::GROUP_MEMORY)?;
    let mut growth = |def: &MetricDef| reader.read(node, |it| it.growth_by(GROUP, def.name, &wanted));
    let cpu = growth(&catalog::GROUP_CPU_SECONDS)?;

    let read = growth(&catalog::GROUP_READ_BYTES)?;
    let written = growth(&catalog::GROUP_WRITE_BYTES)?;
    let total = reader.read(node, |it| it.level_by("", catalog::MEMORY_MEM_TOTAL.name, &|_| true))?;
    let point = |name: &str, step: u32, count: f64| {
        let value = |groups: &Groups, name: &str| groups.get(name)?.get(&step).copied();
        let bytes = value(&memory, name);
        let total = value(&total, "").filter(|total| *total > 0.0);
        ProcessPoint {
            node: node.member.name.to_string(),
            hostname: hostname_of(node),
            process_name: name.to_owned(),
            timestamp: reader.timestamp(step),
            processes: count as u64,
            threads: value(&threads, name).map(|threads| threads as u64),
            cpu_percent: value(&cpu, name).map(|cores| 100.0 * cores),
            memory_bytes: bytes.map(|bytes| bytes as u64),
            memory_percent: bytes.zip(total).map(|(bytes, total)| 100.0 * bytes / total),
            read_bytes_per_second: value(&read, name),
            written_bytes_per_second: value(&written, name),
        }
    };

    let steps =
        counts.iter().flat_map(|(name, steps)| steps.iter().map(move |(step, count)| (name, step, count)));
    Ok(steps.map(|(name, step, count)| point(name, *step, *count)).collect())
}
