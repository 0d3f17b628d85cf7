//! Shares a query's tasks between its own thread and helper threads.
//!
//! All queries together have one helper less than there are CPUs. A query must wait for its helpers to end, so they
//! have its priority, never a lower one. The query's own thread keeps the budget and tells the helpers when to stop.

use quorate_promql::{Budget, Error, Limits, Overrun, Stop};
use rustix::process::{getpriority_process, setpriority_process};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::Duration;

/// The nice value that the scheduler gives to slow queries.
const SLOW_NICE: i32 = 19;
/// Tasks that a slow query does without helpers after another query has started.
const PAUSED_TASKS: usize = 4;
const HELPERS_PER_QUERY_MAX: usize = 15;
/// Tasks that may be started but not collected. It bounds the results that wait for an earlier one.
const AHEAD_MAX: usize = 2 * HELPERS_PER_QUERY_MAX;
/// Beyond one per thread, waiting results must fit this size.
const AHEAD_BYTES_MAX: usize = 32 << 20;
/// How often the query's thread checks its deadline while it waits for helpers.
const CHECK_EVERY: Duration = Duration::from_millis(10);

static FREE_HELPERS: LazyLock<AtomicUsize> =
    LazyLock::new(|| AtomicUsize::new(thread::available_parallelism().map_or(0, |cpus| cpus.get() - 1)));

static STARTED_QUERIES: AtomicUsize = AtomicUsize::new(0);

/// Pauses the helpers of slow queries. On busy CPUs, even threads of the lowest priority delay a short query.
pub(crate) fn note_query_start() {
    STARTED_QUERIES.fetch_add(1, Ordering::Relaxed);
}

/// What a query's thread allows its helpers.
#[derive(Default)]
struct Throttle {
    nice: AtomicI32,
    /// The count of started queries at the last update.
    started: AtomicUsize,
    /// Updates until the helpers resume.
    paused: AtomicUsize,
}

impl Throttle {
    fn new() -> Throttle {
        let throttle =
            Throttle { started: STARTED_QUERIES.load(Ordering::Relaxed).into(), ..Throttle::default() };
        throttle.follow_query();
        throttle
    }

    /// Runs on the query's thread.
    fn follow_query(&self) {
        self.update(getpriority_process(None).unwrap_or(0), STARTED_QUERIES.load(Ordering::Relaxed));
    }

    fn update(&self, nice: i32, started: usize) {
        let yields = self.started.swap(started, Ordering::Relaxed) != started && nice >= SLOW_NICE;
        let left = self.paused.load(Ordering::Relaxed).saturating_sub(1);
        self.paused.store(if yields { PAUSED_TASKS } else { left }, Ordering::Relaxed);
        self.nice.store(nice, Ordering::Relaxed);
    }

    fn is_open(&self) -> bool {
        self.paused.load(Ordering::Relaxed) == 0
    }
}

/// Reserves memory for results of this size, and returns how many tasks may be started but not collected. A lack of
/// memory reduces parallelism, and does not fail the query.
fn reserve_ahead(result_bytes: usize, threads: usize, budget: &Budget<'_>) -> Result<usize, Error> {
    let mut ahead = (AHEAD_BYTES_MAX / result_bytes.max(1)).max(threads).min(AHEAD_MAX);
    while ahead > 1 {
        match budget.clone().take(result_bytes.saturating_mul(ahead)) {
            Ok(()) => break,
            Err(stop @ Overrun::Stop(_)) => return Err(stop.into()),
            Err(_) => ahead /= 2,
        }
    }
    Ok(ahead)
}

/// The tasks of a query.
#[derive(Clone, Copy)]
pub(crate) struct Tasks {
    pub count: usize,
    /// Whether helpers may take some.
    pub is_shared: bool,
}

/// The right to run one helper.
struct Permit;

impl Permit {
    fn take() -> Option<Permit> {
        let taken =
            FREE_HELPERS.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |free| free.checked_sub(1));
        taken.ok().map(|_| Permit)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        FREE_HELPERS.fetch_add(1, Ordering::Relaxed);
    }
}

/// Stops the helpers, even if the query's thread panics.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Runs `work` for each of some tasks, and `collect` on this thread for each result, in task order. Each thread has
/// its own state `S`. Stops at the first error. A task may run twice, but is collected once.
pub(crate) fn run<S: Default, T: Send>(
    Tasks { count: tasks, is_shared }: Tasks,
    budget: &mut Budget<'_>,
    work: impl Fn(usize, &mut S, &Budget<'_>) -> Result<T, Error> + Sync,
    bytes_of: impl Fn(&T) -> usize,
    mut collect: impl FnMut(usize, T, &mut Budget<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let taken = AtomicUsize::new(0);
    let is_over = AtomicBool::new(false);
    let helpers = if is_shared { tasks.saturating_sub(1).min(HELPERS_PER_QUERY_MAX) } else { 0 };
    let permits: Vec<Permit> = std::iter::from_fn(Permit::take).take(helpers).collect();
    let allowed = AtomicUsize::new(2 * permits.len() + 1);

    let throttle = &Throttle::new();
    let next = || {
        let end = tasks.min(allowed.load(Ordering::Relaxed));
        taken.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |task| (task < end).then_some(task + 1)).ok()
    };
    thread::scope(|scope| {
        // Helpers pause when this thread does, as it may in the slow lane.
        let (sender, results) = sync_channel(AHEAD_MAX);
        let mut threads = Vec::new();
        for permit in permits {
            let sender = sender.clone();
            let work = &work;
            let is_over = &is_over;
            let next = &next;
            let taken = &taken;
            let help = move || {
                let _permit = permit;
                let mut state = S::default();
                let stop = || is_over.load(Ordering::Relaxed).then_some(Stop::Cancelled);
                let budget = Budget::new(Limits::default(), &stop);
                while stop().is_none() && taken.load(Ordering::Relaxed) < tasks {
                    // If this fails, the thread already has a lower priority.
                    setpriority_process(None, throttle.nice.load(Ordering::Relaxed)).ok();
                    match throttle.is_open().then(next).flatten() {
                        Some(task) => drop(sender.send((task, work(task, &mut state, &budget)))),
                        None => thread::park_timeout(CHECK_EVERY),
                    }
                }
            };

            // Without the helper, this thread does its share.
            threads.extend(thread::Builder::new().name("query-helper".to_owned()).spawn_scoped(scope, help));
        }

        drop(sender);
        let mut state = S::default();
        let mut due = 0;
        let mut waiting = BTreeMap::new();
        let mut largest = 0_usize;
        let mut lead = || {
            while due < tasks {
                let ready = results.try_recv().ok();
                let own = || next().map(|task| (task, work(task, &mut state, budget)));
                let (task, result) =
                    match ready.or_else(own).map_or_else(|| results.recv_timeout(CHECK_EVERY), Ok) {
                        Ok(done) => done,
                        Err(RecvTimeoutError::Timeout) => {
                            budget.check()?;
                            if taken.load(Ordering::Relaxed) == tasks {
                                continue;
                            }
                            // A helper that is starved or has panicked holds up all further tasks.
                            (due, work(due, &mut state, budget))
                        }
                        // A helper panicked, and the scope passes that on.
                        Err(RecvTimeoutError::Disconnected) => break,
                    };

                largest = largest.max(result.as_ref().map_or(0, &bytes_of));
                let result = result?;
                if task >= due {
                    waiting.insert(task, result);
                }

                while let Some(result) = waiting.remove(&due) {
                    collect(due, result, budget)?;
                    due += 1;
                }

                let ahead =
                    if threads.is_empty() { 1 } else { reserve_ahead(largest, threads.len() + 1, budget)? };
                allowed.store(due + ahead, Ordering::Relaxed);
                throttle.follow_query();

                for helper in &threads {
                    helper.thread().unpark();
                }
            }
            Ok(())
        };

        let _end = SetOnDrop(&is_over);
        lead()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_promql::Memory;

    #[test]
    fn waiting_results_fit_the_limits_and_hold_shared_memory() {
        let (memory, limits) = (Memory::default(), Limits { bytes_max: 1_000, ..Limits::default() });
        let shares = [(); 3].map(|()| memory.share(1_100));
        let ahead = shares
            .each_ref()
            .map(|share| reserve_ahead(100, 2, &Budget::new(limits, &|| None).sharing(share)).unwrap());
        assert_eq!(ahead, [7, 3, 1]);
    }

    #[test]
    fn only_helpers_of_slow_queries_pause_for_new_queries() {
        let throttle = Throttle::default();
        let open = [(0, 1), (19, 1), (19, 2), (19, 2), (19, 2), (19, 2), (19, 2)].map(|(nice, started)| {
            throttle.update(nice, started);
            throttle.is_open()
        });
        assert_eq!(open, [true, true, false, false, false, false, true]);
    }

    #[test]
    fn a_stalled_helper_does_not_hold_up_later_tasks() {
        let (lead, count) = (thread::current().id(), AtomicUsize::new(0));
        let work = |task, (): &mut (), _: &Budget<'_>| {
            while thread::current().id() != lead && task < 100 && count.load(Ordering::Relaxed) < 150 {
                thread::park_timeout(CHECK_EVERY);
            }
            // Gives a helper time to start.
            thread::park_timeout(Duration::from_micros(100));
            Ok(task)
        };
        let collect = |_, task, _: &mut Budget<'_>| {
            assert_eq!(count.fetch_add(1, Ordering::Relaxed), task);
            Ok(())
        };
        run(
            Tasks { count: 200, is_shared: true },
            &mut Budget::new(Limits::default(), &|| None),
            work,
            |_| 0,
            collect,
        )
        .unwrap();
        assert_eq!(count.into_inner(), 200);
    }

    #[test]
    fn collects_every_task_in_order_or_stops_at_an_error() {
        let outcome = |failing: usize| {
            let (mut seen, mut budget) = (Vec::new(), Budget::new(Limits::default(), &|| None));
            let work = |task, (): &mut (), _: &Budget<'_>| match task == failing {
                true => Err(Overrun::Absent.into()),
                false => Ok(task * 2),
            };
            let collect = |task, double, _: &mut Budget<'_>| {
                seen.push((task, double));
                Ok(())
            };
            let done = run(Tasks { count: 500, is_shared: true }, &mut budget, work, |_| usize::MAX, collect);
            done.map(|()| seen)
        };
        assert_eq!(outcome(500).unwrap(), (0..500).map(|task| (task, task * 2)).collect::<Vec<_>>());
        assert!(matches!(outcome(250), Err(Error::Overrun(Overrun::Absent))));
    }
}
