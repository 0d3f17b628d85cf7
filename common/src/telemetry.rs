//! Logging: one line per event, on standard error.
//!
//! ```text
//!   on a terminal:  2026-11-20T19:06:00.123Z INFO  session began node=db-3
//!   otherwise:      {"timestamp":"2026-11-20T19:06:00.123Z","level":"info","event":"session began","node":"db-3"}
//! ```
//!
//! A field `class` of `success`, `failure`, `action` or `health` colours the line on a terminal.
//! Control characters are escaped, so an event cannot span lines or move the cursor.

mod line;
mod queue;

#[doc(hidden)]
pub use crate::compat::telemetry_aliases::*;

use crate::clock::{Clock, SystemClock};
use crate::config::Environment;
use crate::model::words;
use line::{Fields, Style};
use queue::Queue;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::cell::Cell;
use std::io::{IsTerminal, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::{Context, Filter, Layer, SubscriberExt};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::{Registry, reload};

words! {
    /// The minimum log level.
    Level {
        /// Failures.
        Error = "error",
        /// Conditions that may lead to a failure.
        Warn = "warn",
        /// State changes.
        Info = "info",
        /// Details behind state changes.
        Debug = "debug",
        /// Everything, including events from libraries.
        Trace = "trace",
    }
}

words! {
    /// The log format.
    Format {
        /// Text on a terminal, JSON otherwise.
        Auto = "auto",
        /// Human-readable text.
        Text = "text",
        /// One JSON object per line.
        Json = "json",
    }
}

words! {
    /// Whether output is coloured.
    Colour {
        /// On a terminal, unless `NO_COLOR` or `TERM=dumb` is set; or where `CLICOLOR_FORCE` is.
        Auto = "auto",
        /// Always coloured.
        Always = "always",
        /// Never coloured.
        Never = "never",
    }
}

/// Logging: the `[log]` section of every program's configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Minimum log level.
    pub level: Level,
    /// Log format.
    pub format: Format,
    /// Whether text is coloured.
    #[serde(alias = "color")]
    pub colour: Colour,
}

impl Default for Config {
    fn default() -> Config {
        Config { level: Level::Info, format: Format::Auto, colour: Colour::Auto }
    }
}

/// Why logging could not be initialized.
#[derive(Debug, thiserror::Error)]
pub enum TelemetryError {
    /// Logging is already initialized.
    #[error("failed to initialize logging")]
    Started(#[source] tracing::subscriber::SetGlobalDefaultError),
}

/// Changes the log level at runtime. Cheap to clone.
#[derive(Clone, Debug)]
pub struct LogLevelHandle(reload::Handle<Targets, Registry>);

impl LogLevelHandle {
    /// Sets the minimum log level.
    pub fn set_level(&self, level: Level) {
        // Fails only if the subscriber is gone.
        self.0.reload(targets(level)).ok();
    }
}

/// Starts logging to standard error. Call it once per process.
pub fn start(config: Config, environment: &Environment) -> Result<LogLevelHandle, TelemetryError> {
    let (filter, handle) = reload::Layer::new(targets(config.level));
    let subscriber = subscriber(filter, style_of(config, environment), SystemClock, Stderr);
    tracing::subscriber::set_global_default(subscriber).map_err(TelemetryError::Started)?;
    Ok(LogLevelHandle(handle))
}

fn style_of(config: Config, environment: &Environment) -> Style {
    let terminal = std::io::stderr().is_terminal();
    match is_json(config.format) {
        true => Style::Json,
        false => Style::Text { coloured: colour_choice(config.colour, environment, terminal) },
    }
}

/// Set in a daemon.
static QUEUE: OnceLock<Arc<Queue>> = OnceLock::new();
/// Short, because a deposed leader flushes before it restarts.
const FLUSH_MAX: Duration = Duration::from_millis(250);

thread_local! {
    static EXITS_ON_PANIC: Cell<bool> = const { Cell::new(false) };
}

/// Moves the writing of log lines and panic messages to a new thread, so that a hung reader cannot stop a daemon.
pub fn write_in_background(config: Config, environment: &Environment) -> std::io::Result<()> {
    QUEUE.set(Queue::start(style_of(config, environment), std::io::stderr())?).ok();
    std::panic::set_hook(Box::new(|panic| {
        let thread = std::thread::current();
        let trace = Backtrace::capture();
        let trace =
            if trace.status() == BacktraceStatus::Captured { trace.to_string() } else { String::new() };
        let text = format!("thread '{}' {panic}\n{trace}", thread.name().unwrap_or("<unnamed>"));
        Stderr.write_all(text.as_bytes()).ok();
        flush();
        if EXITS_ON_PANIC.get() {
            std::process::exit(crate::program::FAILURE.into());
        }
    }));
    Ok(())
}

/// Makes a panic of the calling thread end a daemon, for a thread whose end nothing else would notice.
pub fn exit_on_panic() {
    EXITS_ON_PANIC.set(true);
}

/// Waits briefly for queued lines. Call it before the process exits or replaces itself.
pub fn flush() {
    if let Some(queue) = QUEUE.get() {
        queue.flush(FLUSH_MAX);
    }
}

/// Standard error, through the queue if there is one. Each write is one line.
pub(crate) struct Stderr;

impl Write for Stderr {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        match QUEUE.get() {
            Some(queue) => queue.push(line),
            None => std::io::stderr().write_all(line)?,
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Starts logging for a command that prints its own summary. On a terminal, that replaces the `info` lines.
pub fn start_quietly(
    mut config: Config,
    environment: &Environment,
) -> Result<LogLevelHandle, TelemetryError> {
    if config.level == Level::Info && !is_json(config.format) {
        config.level = Level::Warn;
    }
    start(config, environment)
}

/// Whether the error that ends the program is printed as JSON.
static IS_FATAL_JSON: AtomicBool = AtomicBool::new(false);

/// Makes the error that ends the program follow the log format: `flag`, or else the configured one, which is found
/// even if the rest of the configuration is invalid. Only a daemon's errors are JSON under `auto`, because those of
/// other commands are read by people even when they are piped.
pub fn format_fatal_errors(program: &str, config: Option<&Path>, flag: Option<Format>, is_daemon: bool) {
    #[derive(Default, serde::Deserialize)]
    #[serde(default)]
    struct Document {
        log: Section,
    }

    #[derive(Default, serde::Deserialize)]
    #[serde(default)]
    struct Section {
        format: Option<Format>,
    }

    let configured =
        || crate::config::survey::<Document>(program, config, &Environment::capture()).0?.value.log.format;
    let format = flag.or_else(configured).unwrap_or(Format::Auto);
    IS_FATAL_JSON.store(format == Format::Json || is_daemon && is_json(format), Ordering::Relaxed);
}

/// One line of a fatal error as a log event; `None` if such errors are plain text.
pub(crate) fn fatal_json(error: &str, exit_code: u8) -> Option<String> {
    let fields = || Fields::of("fatal error", vec![("error", error.into()), ("exit_code", exit_code.into())]);
    let write = || line::write(Style::Json, SystemClock.now().wall, tracing::Level::ERROR, &fields());
    IS_FATAL_JSON.load(Ordering::Relaxed).then(write)
}

fn is_json(format: Format) -> bool {
    format == Format::Json || format == Format::Auto && !std::io::stderr().is_terminal()
}

/// Decides whether to colour output, from the setting, the environment and whether the output is a terminal.
pub fn colour_choice(asked: Colour, environment: &Environment, terminal: bool) -> bool {
    let forced = environment.get("CLICOLOR_FORCE").is_some_and(|value| value != "0");
    match asked {
        Colour::Always => true,
        Colour::Never => false,
        Colour::Auto if environment.get("NO_COLOR").is_some() => false,
        Colour::Auto if forced => true,
        Colour::Auto => terminal && environment.get("TERM") != Some("dumb"),
    }
}

fn targets(level: Level) -> Targets {
    let (ours, libraries) = match level {
        Level::Error => (LevelFilter::ERROR, LevelFilter::ERROR),
        Level::Warn => (LevelFilter::WARN, LevelFilter::WARN),
        Level::Info => (LevelFilter::INFO, LevelFilter::WARN),
        Level::Debug => (LevelFilter::DEBUG, LevelFilter::WARN),
        Level::Trace => (LevelFilter::TRACE, LevelFilter::TRACE),
    };
    Targets::new().with_default(libraries).with_target("quorate", ours)
}

fn subscriber<F, W>(filter: F, style: Style, clock: impl Clock, output: W) -> impl Subscriber + Send + Sync
where
    F: Filter<Registry> + Send + Sync + 'static,
    W: Write + Send + 'static,
{
    tracing_subscriber::registry()
        .with(Lines { style, clock, output: Mutex::new(output) }.with_filter(filter))
}

struct Lines<C, W> {
    style: Style,
    clock: C,
    output: Mutex<W>,
}

impl<S, C, W> Layer<S> for Lines<C, W>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    C: Clock,
    W: Write + Send + 'static,
{
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        if let Some(span) = context.span(id) {
            let mut fields = Fields::default();
            attributes.record(&mut fields);
            span.extensions_mut().insert(fields);
        }
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        if let Some(span) = context.span(id)
            && let Some(fields) = span.extensions_mut().get_mut::<Fields>()
        {
            values.record(fields);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        for span in context.event_scope(event).into_iter().flatten() {
            if let Some(around) = span.extensions().get::<Fields>() {
                fields.inherit(around);
            }
        }
        let line = line::write(self.style, self.clock.now().wall, *event.metadata().level(), &fields);
        let mut output = self.output.lock().unwrap_or_else(PoisonError::into_inner);
        // There is nowhere to report a failure to log.
        output.write_all(line.as_bytes()).ok();
    }
}

#[cfg(test)]
mod tests;
