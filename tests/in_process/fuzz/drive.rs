//! Runs a target on the committed inputs, then on mutated ones, and reports failures.
//!
//! ```text
//!   seeds, corpus ─→ pool ─→ mutate ─→ run ─→ ok ── new outcome ─→ added to the pool
//!                                       └─→ panic, too slow, too much memory ─→ minimised ─→ saved, reported
//! ```
//!
//! There is no coverage feedback. A target returns a number for how far it got, and an input with a new number joins
//! the pool.

use super::mutate::Mutator;
use super::target::Target;
use quorate_common::clock::{Clock, SystemClock};
use rustix::time::{ClockId, clock_gettime};
use std::collections::HashSet;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// CPU time limit per input for `make fuzz`, in a debug build.
pub const CPU_MAX: Duration = Duration::from_secs(1);
/// Wall time after which an input counts as hung. It cannot be interrupted, so the program exits.
const HANG: Duration = Duration::from_secs(60);
/// Peak memory limit per input.
const MEMORY_MAX_KIB: u64 = 192 * 1024;
/// The peak is that of the process, which `cargo test` shares between tests.
static MEMORY_PEAK: Mutex<()> = Mutex::new(());
/// Half the default thread stack, so that unbounded recursion shows up here before it does in production.
const STACK_BYTES: usize = 1 << 20;
/// Inputs between two memory checks.
const LOOK_EVERY: usize = 64;
/// Maximum size of the input pool.
const POOL_MAX: usize = 2_000;

/// When to stop: after a number of generated inputs or a time limit.
#[derive(Clone, Copy)]
pub struct Until {
    pub runs: u64,
    pub time: Duration,
    /// CPU time limit per input.
    pub cpu_max: Duration,
    /// Whether each input is saved before it is run.
    pub is_traced: bool,
}

/// The result of fuzzing a target.
pub struct Report {
    pub runs: u64,
    pub elapsed: Duration,
    /// Distinct outcomes.
    pub ways: usize,
}

/// A failing input.
pub struct Failure {
    pub target: &'static str,
    pub problem: String,
    pub input: Vec<u8>,
    /// The generator's seed; `None` for a committed input.
    pub seed: Option<u64>,
}

/// A target's initial inputs: valid examples and past failures.
pub fn pool(target: &Target) -> Vec<Vec<u8>> {
    let mut pool = (target.seeds)();
    let directory = corpus(target.name);
    let mut files: Vec<PathBuf> = std::fs::read_dir(&directory)
        .map(|entries| entries.map(|entry| entry.unwrap().path()).collect())
        .unwrap_or_default();
    files.sort();
    pool.extend(files.iter().map(|file| std::fs::read(file).unwrap()));
    pool.push(Vec::new());
    pool
}

/// The directory of a target's committed inputs.
pub fn corpus(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("in_process/fuzz/corpus").join(name)
}

/// Runs the committed inputs, then inputs generated from `seed`.
pub fn drive(target: &Target, seed: u64, until: Until) -> Result<Report, Box<Failure>> {
    let _measuring = MEMORY_PEAK.lock();
    on_small_stack(|| drive_here(target, seed, until))
}

/// A stack overflow aborts the program; only `--trace` then identifies the input.
fn on_small_stack<T: Send>(run: impl FnOnce() -> T + Send) -> T {
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    std::thread::scope(|scope| thread.spawn_scoped(scope, run).unwrap().join()).unwrap()
}

fn drive_here(target: &Target, seed: u64, until: Until) -> Result<Report, Box<Failure>> {
    let watch = Watch::begin(target.name, seed);
    let mut pool = pool(target);
    let (mut ways, mut batch) = (HashSet::new(), Vec::new());
    let once = |input: &[u8]| once(target, &watch, input, until.cpu_max);
    for input in &pool {
        ways.insert(once(input).map_err(|problem| failure(target, problem, input, None))?);
    }
    run_batch(target, &pool).map_err(|(problem, input)| failure(target, problem, &input, None))?;
    let (clock, mut mutator, mut runs) = (SystemClock, Mutator::new(seed), 0);
    let begin = clock.now().boot;
    while clock.now().boot.since(begin) < until.time && runs < until.runs {
        for _ in 0..LOOK_EVERY {
            let input = mutator.draw(&pool, target.words);
            if until.is_traced {
                std::fs::write(trace(target.name), &input).unwrap();
            }
            let way = once(&input).map_err(|problem| failure(target, problem, &input, Some(seed)))?;
            if ways.insert(way) && pool.len() < POOL_MAX {
                pool.push(input.clone());
            }
            batch.push(input);
            runs += 1;
        }
        run_batch(target, &batch).map_err(|(problem, input)| failure(target, problem, &input, Some(seed)))?;
        batch.clear();
    }
    Ok(Report { runs, elapsed: clock.now().boot.since(begin), ways: ways.len() })
}

/// Runs one input, for debugging.
pub fn replay(target: &Target, input: &[u8]) -> Result<u64, String> {
    on_small_stack(|| once(target, &Watch::begin(target.name, 0), input, CPU_MAX))
}

/// Where `--trace` leaves the input that is running.
pub fn trace(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/fuzz").join(format!("{name}-last"))
}

fn once(target: &Target, watch: &Watch, input: &[u8], cpu_max: Duration) -> Result<u64, String> {
    watch.running(Some(input));
    let begin = clock_gettime(ClockId::ThreadCPUTime);
    let ended = catch_unwind(AssertUnwindSafe(|| (target.run)(input)));
    let end = clock_gettime(ClockId::ThreadCPUTime);
    watch.running(None);
    let taken = Duration::from_millis(
        u64::try_from((end.tv_sec - begin.tv_sec) * 1000 + (end.tv_nsec - begin.tv_nsec) / 1_000_000)
            .unwrap_or(0),
    );
    match ended {
        Err(panic) => Err(format!("panics: {}", text(&*panic))),
        Ok(_) if taken > cpu_max => Err(format!("takes {taken:?}")),
        Ok(way) => Ok(way),
    }
}

fn text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
}

/// Checks peak memory since the last check, and finds the input responsible if it is too high.
fn run_batch(target: &Target, batch: &[Vec<u8>]) -> Result<(), (String, Vec<u8>)> {
    let taken = |peak: u64, resident: u64| peak.saturating_sub(resident);
    let (peak, resident) = memory();
    if taken(peak, resident) < MEMORY_MAX_KIB {
        return Ok(());
    }
    for input in batch {
        forget_peak();
        let (_, before) = memory();
        (target.run)(input);
        let peak = taken(memory().0, before);
        if peak >= MEMORY_MAX_KIB {
            return Err((format!("takes {} MiB", peak / 1024), input.clone()));
        }
    }
    forget_peak();
    Ok(())
}

/// This process's peak memory since the last reset, and its current memory, in KiB.
fn memory() -> (u64, u64) {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let field = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        line.trim().trim_end_matches(" kB").parse().unwrap()
    };
    (field("VmHWM:"), field("VmRSS:"))
}

/// Some sandboxes forbid this. The peak then covers the whole process lifetime, which weakens the check.
fn forget_peak() {
    std::fs::write("/proc/self/clear_refs", "5").ok();
}

fn failure(target: &Target, problem: String, input: &[u8], seed: Option<u64>) -> Box<Failure> {
    let still = |input: &[u8]| catch_unwind(AssertUnwindSafe(|| (target.run)(input))).is_err();
    let input = if problem.starts_with("panics") { smaller(input, still) } else { input.to_vec() };
    Box::new(Failure { target: target.name, problem, input, seed })
}

/// Shrinks an input by removing pieces, large ones first, while it still fails.
fn smaller(input: &[u8], still_fails: impl Fn(&[u8]) -> bool) -> Vec<u8> {
    let mut input = input.to_vec();
    let mut piece = input.len() / 2;
    while piece > 0 {
        let mut at = 0;
        while at < input.len() {
            let end = (at + piece).min(input.len());
            let without = [&input[..at], &input[end..]].concat();
            if still_fails(&without) {
                input = without;
            } else {
                at = end;
            }
        }
        piece /= 2;
    }
    input
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Report { runs, elapsed, ways } = self;
        write!(f, "{runs:>10} executions {:>9.0}/s {ways:>6} ways", *runs as f64 / elapsed.as_secs_f64())
    }
}

impl Failure {
    /// Saves the input and returns a description of the failure.
    pub fn report(&self) -> String {
        let mut hash = DefaultHasher::new();
        self.input.hash(&mut hash);
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/fuzz");
        let file = directory.join(format!("{}-{:016x}", self.target, hash.finish()));
        let written = std::fs::create_dir_all(&directory).and_then(|()| std::fs::write(&file, &self.input));
        let place = written.map_or_else(|error| error.to_string(), |()| file.display().to_string());
        let Failure { target, problem, input, seed } = self;
        let seed = seed.map_or_else(|| "committed".to_owned(), |seed| format!("seed {seed}"));
        format!(
            "{target} ({seed}): {problem}\n  input of {} bytes: {place}\n  mend it, and keep it as {}",
            input.len(),
            corpus(target).join("a-name-for-it").display()
        )
    }
}

/// A watchdog that exits the program when an input hangs.
struct Watch {
    now: Arc<Mutex<Option<Vec<u8>>>>,
    _end: SyncSender<()>,
}

impl Watch {
    fn begin(target: &'static str, seed: u64) -> Watch {
        let now = Arc::new(Mutex::new(None));
        let (end, ended) = sync_channel(0);
        let watched: Arc<Mutex<Option<Vec<u8>>>> = now.clone();
        std::thread::spawn(move || {
            let mut before = None;
            while ended.recv_timeout(HANG) == Err(RecvTimeoutError::Timeout) {
                let input = watched.lock().unwrap_or_else(PoisonError::into_inner).clone();
                // The same input at two checks means a hang; generating it twice is very unlikely.
                if let Some(input) = input.filter(|input| before.as_ref() == Some(input)) {
                    let problem = format!("hangs for {HANG:?}");
                    let failure = Failure { target, problem, input, seed: Some(seed) };
                    eprintln!("{}", failure.report());
                    std::process::exit(1);
                }
                before = watched.lock().unwrap_or_else(PoisonError::into_inner).clone();
            }
        });
        Watch { now, _end: end }
    }

    fn running(&self, input: Option<&[u8]>) {
        *self.now.lock().unwrap_or_else(PoisonError::into_inner) = input.map(<[u8]>::to_vec);
    }
}
