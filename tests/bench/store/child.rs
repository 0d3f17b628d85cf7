//! Two subprocess modes: one stores the messages on its standard input, the other opens what the first left when it
//! was killed. Their memory use and startup time are almost entirely the store's.
//!
//! ```text
//!   parent ── (node u32, length u32, message) … ──→ load ── "loaded" ──→ parent ── kill -9
//!   parent ─────────────────────────────────────→ open ── "answered" ──→ parent
//! ```

use super::words::Word;
use super::writer::{self, Standing, StoreWriter};
use anyhow::{Context, ensure};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use quorate_proto::convert::{RegisterLimits, SessionReader, SessionWriter};
use quorate_tests::usage;
use serde::{Deserialize, Serialize};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

/// The arguments that select a subprocess mode.
pub const LOAD: &str = "store-load";
pub const OPEN: &str = "store-open";
/// More than any registration here has.
const LIMITS: RegisterLimits = RegisterLimits { series_max: 1 << 20 };

/// The loading process's report, once everything is durable.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Loaded {
    /// Samples stored.
    pub samples: u64,
    /// Its memory before the first of them.
    pub empty_bytes: u64,
    /// Its memory after the last.
    pub full_bytes: u64,
}

/// The opening process's report.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Answered {
    /// The samples of the queried series, as milliseconds and value.
    pub samples: Vec<(i64, f64)>,
    /// How long opening took.
    pub open_ms: f64,
    pub open_cpu_ms: f64,
    /// Frames in the WAL.
    pub frames: u64,
}

/// Runs a subprocess mode if the arguments select one.
pub fn run(arguments: &[String]) -> Option<anyhow::Result<()>> {
    match arguments.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        [LOAD, directory, wall] => Some(load(Path::new(directory), wall)),
        [OPEN, directory, wall, node, slot] => Some(answer(Path::new(directory), wall, node, slot)),
        _ => None,
    }
}

fn load(directory: &Path, wall: &str) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let me = std::process::id();
    let mut writer = StoreWriter::begin(directory, WallTime(wall.parse()?))?;
    let mut input = BufReader::with_capacity(1 << 16, io::stdin().lock());
    let mut readers: Vec<SessionReader> = Vec::new();
    let empty_bytes = usage::resident_bytes(me)?;
    runtime.block_on(async {
        while let Some((node, bytes)) = next(&mut input)? {
            readers.resize_with(readers.len().max(node + 1), || SessionReader::new(LIMITS));
            let reader = readers.get_mut(node).context("no such node")?;
            for message in reader.all(&bytes)? {
                writer.take(&(node, message)).await?;
            }
        }
        writer.durable().await
    })?;
    write_line(&Loaded { samples: writer.samples(), empty_bytes, full_bytes: usage::resident_bytes(me)? })?;
    // Wait to be killed. End of input means that the parent has exited.
    input.read_to_end(&mut Vec::new())?;
    writer.stop();
    Ok(())
}

/// The next message and its node; `None` at the end.
fn next(input: &mut impl Read) -> anyhow::Result<Option<(usize, Vec<u8>)>> {
    let mut head = [[0; 4]; 2];
    input.read_exact(head.as_flattened_mut())?;
    let [node, length] = head.map(u32::from_le_bytes);
    let mut bytes = vec![0; length as usize];
    input.read_exact(&mut bytes)?;
    Ok((length > 0).then_some((node as usize, bytes)))
}

fn answer(directory: &Path, wall: &str, node: &str, slot: &str) -> anyhow::Result<()> {
    let begin = SystemClock.now().boot;
    let (store, report) = writer::open(directory, Arc::new(Standing::at(WallTime(wall.parse()?))))?;
    let open_ms = SystemClock.now().boot.since(begin).as_secs_f64() * 1e3;
    let open_cpu_ms = writer::cpu().as_secs_f64() * 1e3;
    let all = WallTime(0)..=WallTime(i64::MAX);
    let samples = writer::read(&store, node.parse()?, &|spec| spec.labels.get("slot") == Some(slot), all);
    let samples = samples.iter().map(|one| (one.at.0 / 1_000_000, one.value)).collect();
    write_line(&Answered { samples, open_ms, open_cpu_ms, frames: report.frames })
}

fn write_line(what: &impl Serialize) -> anyhow::Result<()> {
    let mut out = io::stdout().lock();
    serde_json::to_writer(&mut out, what)?;
    out.write_all(b"\n")?;
    Ok(out.flush()?)
}

/// The loading process, idle after storing everything. Killed on drop.
pub struct Loader {
    child: Child,
    /// Its report.
    pub loaded: Loaded,
}

impl Loader {
    /// Starts it and feeds it the messages.
    pub fn run(
        directory: &Path,
        wall: WallTime,
        words: impl Iterator<Item = anyhow::Result<Word>>,
    ) -> anyhow::Result<Loader> {
        let program = std::env::current_exe()?;
        let arguments = [LOAD.as_ref(), directory.as_os_str()];
        let mut command = Command::new(program);
        command.args(arguments).arg(wall.0.to_string()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn()?;
        let stdout = BufReader::new(child.stdout.take().context("no stdout pipe")?);
        let loaded = send_all(&mut child, words).and_then(|()| read_line(stdout));
        match loaded {
            Ok(loaded) => Ok(Loader { child, loaded }),
            Err(error) => {
                child.kill()?;
                Err(error).context(format!("the loading process ended with {:?}", child.wait()?))
            }
        }
    }

    /// Kills it.
    pub fn kill(mut self) -> anyhow::Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }
}

impl Drop for Loader {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

fn send_all(child: &mut Child, words: impl Iterator<Item = anyhow::Result<Word>>) -> anyhow::Result<()> {
    let stdin = child.stdin.as_mut().context("no stdin pipe")?;
    let mut out = BufWriter::with_capacity(1 << 16, stdin);
    let mut writers: Vec<SessionWriter> = Vec::new();
    for word in words {
        let (node, message) = word?;
        writers.resize_with(writers.len().max(node + 1), SessionWriter::default);
        let bytes = writers.get_mut(node).context("no such node")?.bytes(message);
        out.write_all([(node as u32).to_le_bytes(), (bytes.len() as u32).to_le_bytes()].as_flattened())?;
        out.write_all(&bytes)?;
    }
    out.write_all(&[0; 8])?;
    Ok(out.flush()?)
}

fn read_line<T: serde::de::DeserializeOwned>(mut from: impl BufRead) -> anyhow::Result<T> {
    let mut line = String::new();
    from.read_line(&mut line)?;
    serde_json::from_str(&line).with_context(|| format!("invalid report `{line}`"))
}

/// Runs the opening process on a directory. Returns its report and the time since its start.
pub fn restart(
    directory: &Path,
    wall: WallTime,
    node: usize,
    slot: usize,
) -> anyhow::Result<(Answered, Duration)> {
    let begin = SystemClock.now().boot;
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(OPEN).arg(directory).args([wall.0.to_string(), node.to_string(), slot.to_string()]);
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let answered = read_line(BufReader::new(child.stdout.take().context("no stdout pipe")?))?;
    let took = SystemClock.now().boot.since(begin);
    let status = child.wait()?;
    ensure!(status.success(), "opening ended with {status}");
    Ok((answered, took))
}
