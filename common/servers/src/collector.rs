//! The collector of a kind of server writes what its exporter would, and its findings. `quorate-scrape` schedules it.
//!
//! The result is a body in the text format, so targets, relabelling, limits and staleness are those of any job. As
//! with an exporter, a server that fails has `up` 1 and its own `*_up` 0.

mod collected;
pub(crate) mod finding;
mod options;
mod replicas;
mod server;

pub use collected::Collected;
pub(crate) use collected::ReplicaCount;
pub(crate) use finding::Finding;
pub use options::{CollectorOptions, Key, KeyType, OptionValue};
pub use server::ServerCollector;

use crate::setup::{self, LocalServer, Setup};
use quorate_fetch::{FetchError, HttpClient, Trace, Url};
use std::time::Duration;

/// Declares the collector of a kind.
#[non_exhaustive]
pub struct CollectorKind {
    /// The metric that says whether the server answers.
    pub(crate) up: &'static str,
    /// How its targets are reached.
    pub transport: Transport,
    /// The keys of its table in a job, besides `findings_only` and the credentials.
    pub keys: &'static [Key],
    /// Prefixes of its series that the rules on findings read, and that no exporter has.
    pub(crate) finding_series: &'static [&'static str],
    /// Whether the server cannot tell replicas from other readers of its log.
    pub(crate) counts_tools_as_replicas: bool,
    /// Proposes the job for a server on the agent's host, or says why there is none.
    pub setup: fn(&LocalServer<'_>) -> Result<Setup, &'static str>,
    pub(crate) start: fn(Target<'_>) -> Box<dyn server::Running>,
}

/// How a collector reaches its targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Transport {
    /// The job's HTTP options apply. This is the default of its `metrics_path`.
    Http(&'static str),
    /// The server's own protocol, without credentials.
    Tcp,
    /// The same, and its table takes `username`, `password` and `password_file`.
    TcpWithLogin {
        /// Whether `username` is required.
        needs_username: bool,
        /// Whether a target can be `unix:/path`.
        has_unix_targets: bool,
    },
}

/// The server that a collector asks.
pub(crate) struct Target<'a> {
    /// `KIND://HOST:PORT`, or the URL of an HTTP page. The port is optional.
    pub url: &'a Url,
    pub options: &'a CollectorOptions,
    /// A client with the job's HTTP options.
    pub http: HttpClient,
}

/// What one run may use, and where it writes.
pub(crate) struct Run<'a> {
    pub interval: Duration,
    /// The run is cancelled after this time.
    pub timeout: Duration,
    pub trace: &'a mut Trace,
    pub out: &'a mut Collected,
}

/// Asks one server. It is replaced every few minutes, so that a login that no longer works is noticed.
pub(crate) trait Collector: Sized + Send + 'static {
    /// What outlives the collector and a reload, such as the counters of the last run.
    type History: Default + Send;

    /// Validates the options. It does not connect yet.
    fn new(target: Target<'_>) -> Result<Self, String>;

    /// Writes the metrics and findings of one run. After an error, only the findings are kept.
    fn collect(
        &mut self,
        history: &mut Self::History,
        run: Run<'_>,
    ) -> impl Future<Output = Result<(), FetchError>> + Send;
}

impl CollectorKind {
    /// Whether a collector writes this metric to say that its server answers.
    pub fn is_up_metric(name: &str) -> bool {
        crate::KINDS.iter().filter_map(|kind| kind.collector.as_ref()).any(|collector| collector.up == name)
    }

    /// A collector without options or credentials.
    pub(crate) const fn new<C: Collector>(up: &'static str) -> CollectorKind {
        CollectorKind {
            up,
            transport: Transport::Tcp,
            keys: &[],
            finding_series: &[],
            counts_tools_as_replicas: false,
            setup: setup::without_login,
            start: server::start::<C>,
        }
    }

    /// Whether `findings_only` keeps a series.
    pub fn supports_findings(&self, series: &str) -> bool {
        series.starts_with("quorate_") || self.finding_series.iter().any(|prefix| series.starts_with(prefix))
    }
}

#[cfg(test)]
mod tests {
    use crate::KINDS;

    #[test]
    fn findings_only_keeps_what_the_built_in_rules_read() {
        for kind in KINDS {
            let Some(collector) = &kind.collector else { continue };
            let prefix = collector.up.trim_end_matches("up");
            assert!(!collector.supports_findings(collector.up));
            assert!(kind.rules.contains("quorate_finding"), "{} has no rule on its findings", kind.name);

            let rules = kind.rules.split("[[rule]]").skip(1);
            let rules = rules.filter_map(|rule| rule.split("[rule.annotations]").next());
            for rule in rules.filter(|rule| rule.contains("quorate_finding")) {
                let code = rule.lines().filter(|line| !line.starts_with('#'));
                let words = code.flat_map(|line| line.split([' ', '(', ')', '\'']));
                for name in words.filter(|word| word.starts_with(prefix) || word.ends_with("_next_replica")) {
                    let has_substitute = name == collector.up && rule.contains("scrape_duration_seconds");
                    assert!(collector.supports_findings(name) || has_substitute, "{name} in {rule}");
                }
            }
        }
    }
}
