//! systemd's notification protocol (`sd_notify`): datagrams of `NAME=value` lines.
//!
//! ```text
//!              all tasks started               SIGHUP                   SIGTERM
//!   starting ───────READY=1───────→ running ──RELOADING=1──→ reloading     │
//!                                     ↑  │ ↺ STATUS=…           │          ↓
//!                                     │  │   WATCHDOG=1         │      STOPPING=1, then
//!                                     └──┼──────READY=1─────────┘      EXTEND_TIMEOUT_USEC=… until done
//!                                        └─ no WATCHDOG=1 while a task is stalled
//! ```
//!
//! A slow start also sends `EXTEND_TIMEOUT_USEC`, for as long as it reads or writes data.
//!
//! Without a service manager nothing is sent, and behaviour is otherwise the same. The watchdog is pinged only while
//! tasks make progress: a plain timer would hide the hangs that it exists to detect.

mod progress;

pub use progress::{Progress, Pulse};

use crate::config::Environment;
use crate::error::chain;
use crate::shutdown::Shutdown;
use std::fmt::Write;
use std::future::Future;
use std::io;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::MissedTickBehavior;

/// Maximum interval between status updates.
const NOTIFY_EVERY_MAX: Duration = Duration::from_secs(5);
/// Minimum interval, however short the watchdog timeout is.
const NOTIFY_EVERY_MIN: Duration = Duration::from_millis(10);
/// Pings per watchdog timeout, so that one or two can be late.
const PINGS_PER_WATCHDOG: u32 = 4;
/// How often the status is checked for a change of state between reports.
const STATE_POLL: Duration = Duration::from_millis(500);
/// Send timeout. A working service manager drains its queue immediately.
const SEND_DEADLINE: Duration = Duration::from_millis(250);
/// How often a slow shutdown asks to extend the timeout, and by how much.
const EXTEND_EVERY: Duration = Duration::from_secs(1);
const EXTENSION: Duration = Duration::from_secs(5);
/// How often a slow start is checked for progress, and how long it may then take to make more.
const START_CHECK_EVERY: Duration = Duration::from_secs(2);
const START_EXTENSION: Duration = Duration::from_secs(90);
/// Less I/O than this between two checks is not progress: the check itself reads a few bytes.
const START_PROGRESS_BYTES: u64 = 4096;
/// Longer status lines are cut.
const STATUS_CHARS_MAX: usize = 500;

/// Why the notifier could not be created.
#[derive(Debug, thiserror::Error)]
pub enum NotifyError {
    /// The variable is not a supported socket address.
    #[error("`NOTIFY_SOCKET` is `{0}`, expected an absolute path or `@` and a name")]
    Address(String),
    /// The name of the socket is too long, or has a zero byte in it.
    #[error("`NOTIFY_SOCKET` is `{0}`, which is not a valid socket name")]
    Name(String, #[source] io::Error),
    /// The socket could not be created.
    #[error("failed to create a socket for the service manager")]
    Socket(#[source] io::Error),
}

/// One line of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State<'a> {
    /// Start-up or reload has finished.
    Ready,
    /// A human-readable status.
    Status(&'a str),
    /// Shutdown has started.
    Stopping,
    /// A watchdog ping.
    Watchdog,
    /// A reload has started; it ends with [`State::Ready`].
    Reloading {
        /// The current [`crate::clock::monotonic_us`]. systemd requires it in the same datagram.
        at_us: u64,
    },
    /// Extends the start or shutdown timeout to this long from now.
    ExtendTimeout(Duration),
}

/// Sends notifications to the service manager. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Notifier(Option<Arc<Line>>);

#[derive(Debug)]
struct Line {
    socket: UnixDatagram,
    address: SocketAddr,
    watchdog: Option<Duration>,
    is_broken: AtomicBool,
}

impl Notifier {
    /// Configures from `NOTIFY_SOCKET`, `WATCHDOG_USEC` and `WATCHDOG_PID`. Without the first, the notifier does
    /// nothing.
    ///
    /// # Errors
    /// The socket address is invalid, or the socket cannot be created.
    pub fn from_environment(environment: &Environment) -> Result<Notifier, NotifyError> {
        let Some(name) = environment.get("NOTIFY_SOCKET") else { return Ok(Notifier(None)) };
        let address = match name.strip_prefix('@') {
            #[cfg(target_os = "linux")]
            Some(name) => SocketAddr::from_abstract_name(name),
            // Only Linux has abstract sockets.
            #[cfg(not(target_os = "linux"))]
            Some(_) => return Err(NotifyError::Address(name.to_owned())),
            None if name.starts_with('/') => SocketAddr::from_pathname(name),
            None => return Err(NotifyError::Address(name.to_owned())),
        };
        let address = address.map_err(|error| NotifyError::Name(name.to_owned(), error))?;

        let socket = UnixDatagram::unbound().map_err(NotifyError::Socket)?;
        socket.set_write_timeout(Some(SEND_DEADLINE)).map_err(NotifyError::Socket)?;
        let watchdog = watchdog(environment, std::process::id());
        Ok(Notifier(Some(Arc::new(Line { socket, address, watchdog, is_broken: AtomicBool::new(false) }))))
    }

    /// Sends one datagram. A failure is logged once and otherwise ignored.
    pub fn notify(&self, states: &[State<'_>]) {
        let Some(line) = &self.0 else { return };
        let sent = line.socket.send_to_addr(datagram(states).as_bytes(), &line.address);
        let was_broken = line.is_broken.swap(sent.is_err(), Ordering::Relaxed);
        if let Err(error) = sent
            && !was_broken
        {
            tracing::warn!(class = "failure", error = chain(&error), "failed to notify the service manager");
        }
    }

    #[doc(hidden)]
    pub fn tell(&self, states: &[State<'_>]) {
        self.notify(states)
    }

    /// Sends READY once all tasks have started, then status updates, and watchdog pings while all tasks make progress.
    /// Returns on shutdown.
    pub async fn report(self, mut progress: Progress, status: impl Fn() -> String, shutdown: Shutdown) {
        let Some(line) = &self.0 else { return };
        tokio::select! {
            biased;
            () = shutdown.asked() => return,
            () = progress.begun() => self.notify(&[State::Ready, State::Status(&status())]),
        }

        let step = line.watchdog.map_or(NOTIFY_EVERY_MAX, |span| span / PINGS_PER_WATCHDOG);
        let step = step.clamp(NOTIFY_EVERY_MIN, NOTIFY_EVERY_MAX);
        let mut every = tokio::time::interval(step);
        every.set_missed_tick_behavior(MissedTickBehavior::Delay);

        let mut stalled = None;
        let mut sent = String::new();
        loop {
            tokio::select! {
                biased;
                () = shutdown.asked() => return,
                _ = every.tick() => {}
                () = state_changed(&status, &sent), if stalled.is_none() => {
                    sent = status();
                    self.notify(&[State::Status(&sent)]);
                    continue;
                }
            }

            sent = status();
            let was = std::mem::replace(&mut stalled, progress.stalled(step));

            match stalled {
                None if line.watchdog.is_some() => self.notify(&[State::Status(&sent), State::Watchdog]),
                None => self.notify(&[State::Status(&sent)]),
                Some(part) => self.notify(&[State::Status(&format!("{part} is stalled, {sent}"))]),
            }

            if stalled != was
                && let Some(part) = stalled
            {
                tracing::error!(class = "failure", part, "task stalled, withholding watchdog pings");
            }
        }
    }

    /// Extends the start timeout while `started` is pending and the process reads or writes data, as it does when it
    /// replays the WAL or migrates a database. A start that hangs still times out.
    pub async fn starting<T>(&self, started: impl Future<Output = T>) -> T {
        self.extend_on_progress(started, START_CHECK_EVERY, transferred_bytes).await
    }

    async fn extend_on_progress<T>(
        &self,
        started: impl Future<Output = T>,
        every: Duration,
        mut bytes: impl FnMut() -> u64,
    ) -> T {
        tokio::pin!(started);
        let mut before = bytes();
        loop {
            if let Ok(done) = tokio::time::timeout(every, &mut started).await {
                return done;
            }
            let now = bytes();
            if now.saturating_sub(std::mem::replace(&mut before, now)) >= START_PROGRESS_BYTES {
                self.notify(&[State::ExtendTimeout(START_EXTENSION), State::Status("loading stored data")]);
            }
        }
    }

    /// Sends STOPPING and extends the timeout until `finished` completes.
    pub async fn stopping<T>(&self, finished: impl Future<Output = T>) -> T {
        self.notify(&[State::Stopping, State::Status("stopping")]);
        tokio::pin!(finished);
        loop {
            match tokio::time::timeout(EXTEND_EVERY, &mut finished).await {
                Ok(done) => return done,
                Err(_) => self.notify(&[State::ExtendTimeout(EXTENSION)]),
            }
        }
    }
}

/// Completes when the first clause of the status, such as `not connected`, differs from that of `sent`. The other
/// clauses have counters that change all the time, and wait for the next regular report.
async fn state_changed(status: &impl Fn() -> String, sent: &str) {
    loop {
        tokio::time::sleep(STATE_POLL).await;
        if status().split(',').next() != sent.split(',').next() {
            return;
        }
    }
}

/// The bytes that this process has read and written; 0 where the kernel does not count them.
fn transferred_bytes() -> u64 {
    let counters = std::fs::read_to_string("/proc/self/io").unwrap_or_default();
    let counters = counters.lines().filter_map(|line| line.split_once(": "));
    counters
        .filter(|(name, _)| matches!(*name, "rchar" | "wchar"))
        .filter_map(|(_, bytes)| bytes.parse::<u64>().ok())
        .sum()
}

/// The watchdog timeout; `None` if it is disabled or meant for another process than `pid`.
fn watchdog(environment: &Environment, pid: u32) -> Option<Duration> {
    let is_ours = environment.get("WATCHDOG_PID").is_none_or(|text| text.parse() == Ok(pid));
    let span = Duration::from_micros(environment.get("WATCHDOG_USEC")?.parse().ok()?);
    (is_ours && !span.is_zero()).then_some(span)
}

fn datagram(states: &[State<'_>]) -> String {
    let mut text = String::new();
    for state in states {
        let done = match state {
            State::Ready => text.write_str("READY=1\n"),
            State::Status(status) => writeln!(text, "STATUS={}", one_line(status)),
            State::Stopping => text.write_str("STOPPING=1\n"),
            State::Watchdog => text.write_str("WATCHDOG=1\n"),
            State::Reloading { at_us } => writeln!(text, "RELOADING=1\nMONOTONIC_USEC={at_us}"),
            State::ExtendTimeout(more) => writeln!(text, "EXTEND_TIMEOUT_USEC={}", more.as_micros()),
        };
        debug_assert!(done.is_ok(), "writing to a String cannot fail");
    }
    text
}

/// Prevents a line break in the status from being parsed as another state.
fn one_line(status: &str) -> String {
    status.chars().take(STATUS_CHARS_MAX).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Long enough on a machine under load.
    const PATIENCE: Duration = Duration::from_secs(30);

    #[test]
    fn lines_are_what_systemd_reads() {
        for (states, expect) in [
            (&[State::Ready, State::Status("3/3 up")][..], "READY=1\nSTATUS=3/3 up\n"),
            (&[State::Stopping], "STOPPING=1\n"),
            (&[State::Status("a\nREADY=1\r"), State::Watchdog], "STATUS=a READY=1 \nWATCHDOG=1\n"),
            (&[State::Reloading { at_us: 77 }], "RELOADING=1\nMONOTONIC_USEC=77\n"),
            (&[State::ExtendTimeout(Duration::from_secs(5))], "EXTEND_TIMEOUT_USEC=5000000\n"),
        ] {
            assert_eq!(datagram(states), expect);
        }
        assert_eq!(datagram(&[State::Status(&"é".repeat(9000))]).chars().count(), STATUS_CHARS_MAX + 8);
    }

    #[test]
    fn the_watchdog_is_for_this_process_or_none() {
        for (usec, pid, expect_ms) in [
            (Some("30000000"), Some("7"), Some(30_000)),
            (Some("30000000"), None, Some(30_000)),
            (Some("30000000"), Some("8"), None),
            (Some("30000000"), Some("x"), None),
            (Some("0"), Some("7"), None),
            (Some("-1"), Some("7"), None),
            (None, Some("7"), None),
        ] {
            let pairs = [("WATCHDOG_USEC", usec), ("WATCHDOG_PID", pid)];
            let environment = pairs.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
            assert_eq!(watchdog(&environment, 7), expect_ms.map(Duration::from_millis), "{usec:?} {pid:?}");
        }
    }

    fn notifier(socket: &str, watchdog_usec: &str) -> Result<Notifier, NotifyError> {
        let pairs = [("NOTIFY_SOCKET", socket), ("WATCHDOG_USEC", watchdog_usec)];
        Notifier::from_environment(&pairs.into_iter().collect())
    }

    #[test]
    fn sockets_have_paths_or_abstract_names() {
        let refused = notifier("vsock:2:1234", "").unwrap_err().to_string();
        assert_eq!(refused, "`NOTIFY_SOCKET` is `vsock:2:1234`, expected an absolute path or `@` and a name");
        assert!(notifier(&format!("/{}", "a".repeat(200)), "").is_err());
        assert!(notifier("", "").unwrap().0.is_none());
        Notifier::default().notify(&[State::Ready]);

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let abstract_name = format!("quorate-test-{}", std::process::id());
        let bound = SocketAddr::from_abstract_name(&abstract_name).unwrap();
        let sockets = [
            (UnixDatagram::bind(&path).unwrap(), path.to_str().unwrap().to_owned()),
            (UnixDatagram::bind_addr(&bound).unwrap(), format!("@{abstract_name}")),
        ];
        for (socket, name) in sockets {
            socket.set_read_timeout(Some(PATIENCE)).unwrap();
            notifier(&name, "").unwrap().notify(&[State::Ready]);
            assert_eq!(receive(&socket), "READY=1\n", "{name}");
        }
        // The socket has closed; the program continues.
        notifier(path.to_str().unwrap(), "").unwrap().notify(&[State::Ready]);
    }

    fn receive(socket: &UnixDatagram) -> String {
        let mut bytes = [0; 2048];
        let length = socket.recv(&mut bytes).unwrap();
        String::from_utf8(bytes[..length].to_vec()).unwrap()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn pings_follow_progress() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        let notifier = notifier(path.to_str().unwrap(), "80000").unwrap();
        let (pulse, shutdown) = (Pulse::default(), Shutdown::new());
        let progress = Progress::default().with("work", &pulse, Duration::from_millis(50));
        shutdown.spawn("notify", notifier.clone().report(progress, || "fine".into(), shutdown.clone()));
        pulse.beat();
        assert_eq!(receive(&socket), "READY=1\nSTATUS=fine\n");
        assert_eq!(receive(&socket), "STATUS=fine\nWATCHDOG=1\n");
        // The task stalls, so watchdog pings stop after its timeout.
        let lines: Vec<String> = std::iter::repeat_with(|| receive(&socket)).take(8).collect();
        assert!(lines.len() - lines.iter().filter(|one| one.contains("WATCHDOG")).count() >= 4, "{lines:?}");
        assert_eq!(lines[7], "STATUS=work is stalled, fine\n");
        pulse.beat();
        while receive(&socket) != "STATUS=fine\nWATCHDOG=1\n" {}
        shutdown.ask();
        assert!(shutdown.finished(PATIENCE).await);
        assert_eq!(notifier.stopping(async { 7 }).await, 7);
        while receive(&socket) != "STOPPING=1\nSTATUS=stopping\n" {}
    }

    #[tokio::test]
    async fn only_a_change_of_state_is_reported_early() {
        let left = std::cell::RefCell::new(vec!["connected to a:1, spool 0", "not connected, spool 2"]);
        state_changed(&|| left.borrow_mut().pop().unwrap().to_owned(), "not connected, spool 1").await;
        assert!(left.borrow().is_empty());
    }

    #[tokio::test]
    async fn slow_start_extends_timeout_only_while_it_makes_progress() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        let notifier = notifier(path.to_str().unwrap(), "").unwrap();
        let (mut totals, done) =
            ([0, 10_000, 10_100, 10_200, 90_000].into_iter(), tokio::sync::Notify::new());
        let bytes = || {
            totals.next().unwrap_or_else(|| {
                done.notify_one();
                90_000
            })
        };
        notifier.extend_on_progress(done.notified(), Duration::from_millis(1), bytes).await;
        notifier.notify(&[State::Ready]);
        let extend = "EXTEND_TIMEOUT_USEC=90000000\nSTATUS=loading stored data\n";
        assert_eq!([(); 3].map(|()| receive(&socket)), [extend, extend, "READY=1\n"]);

        let before = transferred_bytes();
        std::fs::write(dir.path().join("data"), [0; 8192]).unwrap();
        assert!(transferred_bytes() >= before + 8192);
    }

    #[tokio::test]
    async fn slow_shutdown_extends_timeout() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        let notifier = notifier(path.to_str().unwrap(), "").unwrap();
        // Over once it has asked twice.
        let received = tokio::task::spawn_blocking(move || [(); 3].map(|()| receive(&socket)));
        let extend = "EXTEND_TIMEOUT_USEC=5000000\n";
        assert_eq!(
            notifier.stopping(received).await.unwrap(),
            ["STOPPING=1\nSTATUS=stopping\n", extend, extend]
        );
    }
}
