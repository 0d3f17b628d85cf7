//! The states of systemd units, from the system bus, under node_exporter's names.
//!
//! A run waits briefly for its poll. If that is late or fails, the previous states are reported once more, so a
//! `daemon-reload` leaves no gap. A second run without a result fails.

mod crash_loop;
mod exits;
mod poll;
mod transitions;

use super::error::SampleError;
use super::transient::TransientSeries;
use super::{ChangeFeed, Config, HostPaths, Sampler, Sink};
use poll::{Poller, STATES, Snapshot};
use quorate_common::catalog;
use quorate_common::error::chain;
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;
use quorate_probe::dbus::{BusError, SYSTEM_BUS};
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::watch;

/// Reports the selected units.
pub(super) struct Systemd {
    socket: PathBuf,
    interval_ms: u32,
    /// How long a run waits for its poll.
    patience: Duration,
    config: watch::Receiver<Config>,
    changes: ChangeFeed,
    /// Started once the socket exists.
    poller: Option<Poller>,
    is_polling: bool,
    /// The last result, and whether it was already reported in place of a newer one.
    last: Option<(Snapshot, bool)>,
    /// Whether the bus was logged as unavailable.
    is_unavailable: bool,
    series: TransientSeries,
}

impl Systemd {
    /// Uses the system bus below `root`, every `interval_ms`.
    pub(crate) fn new(
        root: &HostPaths,
        interval_ms: u32,
        patience: Duration,
        config: watch::Receiver<Config>,
        changes: ChangeFeed,
    ) -> Systemd {
        Systemd {
            socket: root.join(SYSTEM_BUS),
            interval_ms,
            patience,
            config,
            changes,
            poller: None,
            is_polling: false,
            last: None,
            is_unavailable: false,
            series: TransientSeries::default(),
        }
    }

    /// The newest result since the previous run; `None` if there is none yet.
    fn poll(&mut self, now: Now) -> Option<Result<Snapshot, BusError>> {
        if self.poller.is_none() {
            let start = |_| Poller::start(self.socket.clone(), self.config.clone(), self.changes.clone());
            match std::fs::metadata(&self.socket).and_then(start) {
                Ok(poller) => self.poller = Some(poller),
                Err(error) => return Some(Err(BusError::Connect(error))),
            }
        }

        let poller = self.poller.as_ref()?;

        // While an earlier poll is outstanding, the round is not delayed again.
        let late = if self.is_polling { Some(poller.results.try_recv().ok()?) } else { None };
        poller.requests.try_send(now).ok()?;
        let fresh = poller.results.recv_timeout(self.patience).ok();
        self.is_polling = fresh.is_none();
        fresh.or(late)
    }

    fn report(&mut self, out: &mut Sink) {
        let Some((snapshot, _)) = &self.last else { return };
        let no_labels = Labels::default();
        let mut totals = self.series.object(&no_labels, out);
        totals.set(&catalog::SYSTEMD_RUNNING, f64::from(snapshot.is_running));
        totals.set(&catalog::SYSTEMD_UNITS_OMITTED, snapshot.omitted as f64);

        for (state, count) in STATES.into_iter().zip(snapshot.counts) {
            totals.set_with(&catalog::SYSTEMD_UNITS, "state", state, count as f64);
        }

        for unit in &snapshot.units {
            for (finding, value) in unit.findings() {
                self.series.finding(finding, unit.name.get("name").unwrap_or_default(), value as f64, out);
            }

            let mut series = self.series.object(&unit.name_and_type, out);
            for state in STATES {
                series.set_with(&catalog::SYSTEMD_UNIT_STATE, "state", state, f64::from(unit.state == state));
            }

            let mut series = self.series.object(&unit.name, out);
            if let Some(restarts) = unit.restarts {
                series.set(&catalog::SYSTEMD_RESTARTS, restarts as f64);
            }
            if let Some(us) = unit.start_us {
                series.set(&catalog::SYSTEMD_UNIT_START, us as f64 / 1e6);
            }
            if let Some(us) = unit.last_trigger_us {
                series.set(&catalog::SYSTEMD_TIMER_TRIGGER, us as f64 / 1e6);
            }
        }
        self.series.finish(out);
    }
}

impl Sampler for Systemd {
    fn name(&self) -> &'static str {
        "systemd"
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::Other
    }

    fn sample(&mut self, now: Now, out: &mut Sink) -> Result<(), SampleError> {
        match (self.poll(now), &mut self.last) {
            (Some(Ok(snapshot)), last) => *last = Some((snapshot, false)),
            (_, Some((_, is_repeated @ false))) => *is_repeated = true,
            (Some(Err(error)), None) if error.is_unavailable() => {
                if !std::mem::replace(&mut self.is_unavailable, true) {
                    let path = self.socket.display();
                    let reason = chain(&error);
                    tracing::info!(%path, reason, "systemd is not available, skipping");
                }
            }
            (Some(Err(error)), _) => {
                return Err(SampleError::read(&self.socket, std::io::Error::other(error)));
            }
            (None, _) => return Err(SampleError::Timeout { deadline_ms: self.patience.as_millis() as u32 }),
        }

        self.report(out);
        Ok(())
    }
}
