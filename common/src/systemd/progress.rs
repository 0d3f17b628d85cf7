//! Detects stalled tasks for the watchdog.
//!
//! Each task beats its [`Pulse`] once per unit of work. The monitor counts beats and reads no clock.

use std::time::Duration;
use tokio::sync::watch;

/// A task's progress counter, which the task increments for each unit of work.
#[derive(Clone, Debug, Default)]
pub struct Pulse(watch::Sender<u64>);

impl Pulse {
    /// Records one unit of work.
    pub fn beat(&self) {
        self.0.send_modify(|beats| *beats = beats.wrapping_add(1));
    }
}

/// The tasks that must all make progress for the program to count as alive.
#[derive(Debug, Default)]
pub struct Progress {
    parts: Vec<Part>,
}

#[derive(Debug)]
struct Part {
    name: &'static str,
    beats: watch::Receiver<u64>,
    counted: u64,
    /// Maximum time without progress.
    patience: Duration,
    /// Time since its last progress.
    quiet: Duration,
}

impl Progress {
    /// Adds a task, which counts as stalled after `patience` without progress.
    #[must_use]
    pub fn with(mut self, name: &'static str, pulse: &Pulse, patience: Duration) -> Progress {
        let beats = pulse.0.subscribe();
        self.parts.push(Part { name, beats, counted: 0, patience, quiet: Duration::ZERO });
        self
    }

    /// Waits, without a timeout, until every task has made progress once.
    pub async fn begun(&mut self) {
        for part in &mut self.parts {
            if part.beats.wait_for(|beats| *beats > 0).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Advances by `step` and returns the first stalled task. Only steps count as elapsed time, so a suspended host
    /// does not look like a hang.
    pub fn stalled(&mut self, step: Duration) -> Option<&'static str> {
        for part in &mut self.parts {
            let beats = *part.beats.borrow();
            part.quiet = if beats == part.counted { part.quiet.saturating_add(step) } else { Duration::ZERO };
            part.counted = beats;
        }
        self.parts.iter().find(|part| part.quiet > part.patience).map(|part| part.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stalled_task() {
        let (health_task, sample, step) = (Pulse::default(), Pulse::default(), Duration::from_secs(1));
        let mut progress =
            Progress::default().with("judge", &health_task, step * 2).with("sample", &sample, step * 4);
        // One letter per step for the task that made progress, and the tasks expected to be stalled.
        for (at, (beats, expect)) in [
            ("", None),
            ("j", None),
            ("", None),
            ("", None),
            ("", Some("judge")),
            ("j", Some("sample")),
            ("s", None),
            ("", None),
            ("", Some("judge")),
            ("js", None),
        ]
        .into_iter()
        .enumerate()
        {
            beats.chars().for_each(|part| if part == 'j' { health_task.beat() } else { sample.beat() });
            assert_eq!(progress.stalled(step), expect, "step {at}");
        }
        drop(health_task);
        assert_eq!([(); 3].map(|()| progress.stalled(step)), [None, None, Some("judge")], "it is gone");
    }
}
