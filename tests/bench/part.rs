//! The benchmarks that `--part` selects.

/// A benchmark to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Part {
    /// Aggregator and codec under synthetic load.
    Ingest,
    /// The real agent on this host.
    Agent,
    /// Scraping, compared with vmagent, and an agent with checks and targets.
    Scrape,
    /// The built-in collectors for PostgreSQL, Redis and nginx, compared with their exporters.
    Collectors,
    /// A change among 5,000 pods in Kubernetes, compared with Prometheus.
    Discovery,
    /// Wire bytes of the agent's session.
    Wire,
    /// The committed host recording, sent by the agent's own code.
    Replay,
    /// Records this host's real agent; measures nothing.
    Record,
    /// Thousands of virtual agents in real time.
    Swarm,
    /// CPU and memory for 1,000 agents with 1,000 series each, across a seal.
    Steady,
    /// A fleet that joins at once with one token.
    Join,
    /// Time to detect a lost node.
    Detect,
    /// Time to react to a pause, a restart, a signal or a revocation. Fails if a goal is missed.
    Latency,
    /// Time to page, compared with Prometheus and Alertmanager.
    Page,
    /// Time to page across a failover, and the cost of exporting, with 1,000 agents.
    Ha,
    /// Backfill of a one-day outage from a node's journal.
    Outage,
    /// The embedded store, compared with Prometheus and VictoriaMetrics.
    Store,
    /// HTTP checks, compared with blackbox_exporter.
    Check,
    /// How the cost of adding settings grows, and the time to refuse an oversized route.
    Settings,
    /// Time to page for a lost etcd quorum, and the cost of 100 quorums.
    Quorum,
    /// The time to decide a stop, to plan a rollout and to pass a turn on, among 1,000 nodes.
    Stops,
    /// The PromQL evaluator alone.
    Promql,
    /// HTTP queries, compared with Prometheus and VictoriaMetrics.
    Query,
    /// First queries, remote write and disk use with a day of one-second samples, compared with VictoriaMetrics.
    History,
    /// First queries, refreshes and disk use of an application fleet, compared with VictoriaMetrics.
    Fleet,
    /// The same for scraped hosts: a whole dashboard, and alert expressions.
    Hosts,
    /// Rule evaluation, compared with Prometheus.
    Alert,
    /// Memory of ended series and queries over them, compared with VictoriaMetrics.
    Churn,
    /// The aggregator's memory over two hours of process churn, and in storms of new series.
    Memory,
    /// Logs from file to query, compared with zstd and grep.
    Logs,
    /// Bytes written to disk in a day by three agents, one small log and their aggregator.
    Flash,
    /// First log queries, ingest and disk use with pushed lines, compared with VictoriaLogs.
    LogQueries,
    /// The CPU time that the search for complaints adds to log ingest.
    Complaints,
    /// The web dashboard with 1,000 nodes.
    Web,
    /// Time to page while the public status page gets 1,000 requests a second.
    StatusPage,
    /// Ranking the causes of alerts: on a heavy node, its effect on the first page, and in a storm.
    Causes,
    /// Rankings and the first page in a dependency map of 1,000 nodes.
    Map,
    /// The map's cost to an agent with 50,000 sockets.
    Sockets,
    /// `quorate top` with 100 nodes, compared with btop.
    Top,
}
