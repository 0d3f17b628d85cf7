//! Shares a query's tasks between its own thread and helper threads.
//!
//! All queries together have one helper less than there are CPUs, and helpers run at low priority, so they use only
//! time that sessions and rules leave. The query's own thread keeps the budget and tells the helpers when to stop.

use quorate_promql::{Budget, Error, Limits, Stop};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::Duration;

const HELPER_NICE: i32 = 15;
const HELPERS_PER_QUERY_MAX: usize = 15;
/// Tasks that may be started but not collected. It bounds the results that wait for an earlier one.
const AHEAD_MAX: usize = 2 * HELPERS_PER_QUERY_MAX;
/// Waiting results are outside the budget. Beyond two per thread, they must fit this size.
const AHEAD_BYTES_MAX: usize = 256 << 20;
/// How often the query's thread checks its deadline while it waits for helpers.
const CHECK_EVERY: Duration = Duration::from_millis(10);

static FREE_HELPERS: LazyLock<AtomicUsize> =
    LazyLock::new(|| AtomicUsize::new(thread::available_parallelism().map_or(0, |cpus| cpus.get() - 1)));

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
    (tasks, result_bytes_max): (usize, usize),
    is_shared: bool,
    budget: &mut Budget<'_>,
    work: impl Fn(usize, &mut S, &Budget<'_>) -> Result<T, Error> + Sync,
    mut collect: impl FnMut(usize, T, &mut Budget<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let (taken, is_over) = (AtomicUsize::new(0), AtomicBool::new(false));
    let collected = AtomicUsize::new(0);
    let helpers = if is_shared { tasks.saturating_sub(1).min(HELPERS_PER_QUERY_MAX) } else { 0 };
    let permits: Vec<Permit> = std::iter::from_fn(Permit::take).take(helpers).collect();
    let ahead = (AHEAD_BYTES_MAX / result_bytes_max.max(1)).max(2 * (permits.len() + 1)).min(AHEAD_MAX);
    let next = || {
        let end = tasks.min(collected.load(Ordering::Relaxed) + ahead);
        taken.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |task| (task < end).then_some(task + 1)).ok()
    };
    thread::scope(|scope| {
        // Helpers pause when this thread does, as it may in the slow lane.
        let (sender, results) = sync_channel(AHEAD_MAX);
        let mut threads = Vec::new();
        for permit in permits {
            let (sender, work, is_over, next, taken) = (sender.clone(), &work, &is_over, &next, &taken);
            let help = move || {
                let (_permit, mut state) = (permit, S::default());
                // If this fails, the thread already has a lower priority.
                rustix::process::setpriority_process(None, HELPER_NICE).ok();
                let stop = || is_over.load(Ordering::Relaxed).then_some(Stop::Cancelled);
                let budget = Budget::new(Limits::default(), &stop);
                while stop().is_none() && taken.load(Ordering::Relaxed) < tasks {
                    match next() {
                        Some(task) => drop(sender.send((task, work(task, &mut state, &budget)))),
                        None => thread::park_timeout(CHECK_EVERY),
                    }
                }
            };
            // Without the helper, this thread does its share.
            threads.extend(thread::Builder::new().name("query-helper".to_owned()).spawn_scoped(scope, help));
        }
        drop(sender);
        let (mut state, mut due, mut waiting) = (S::default(), 0, BTreeMap::new());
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
                waiting.extend((task >= due).then_some((task, result?)));
                while let Some(result) = waiting.remove(&due) {
                    collect(due, result, budget)?;
                    due += 1;
                }
                collected.store(due, Ordering::Relaxed);
                threads.iter().for_each(|helper| helper.thread().unpark());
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
    use quorate_promql::Overrun;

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
        run((200, 0), true, &mut Budget::new(Limits::default(), &|| None), work, collect).unwrap();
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
            let done = run((500, usize::MAX), true, &mut budget, work, collect);
            done.map(|()| seen)
        };
        assert_eq!(outcome(500).unwrap(), (0..500).map(|task| (task, task * 2)).collect::<Vec<_>>());
        assert!(matches!(outcome(250), Err(Error::Overrun(Overrun::Absent))));
    }
}
