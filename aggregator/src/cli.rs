//! The aggregator's command line.

use crate::app::command::test_routes::{parse_annotation, parse_labels, parse_time};
use clap::{Args, Parser, Subcommand};
use quorate_common::model::time::WallTime;
use quorate_common::telemetry::{Format, Level};
use quorate_promql::LabelSet;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Receives and stores metrics from agents, evaluates health and alerts, and serves the APIs.
#[derive(Debug, Parser)]
#[command(name = "quorate-aggregator", version, args_conflicts_with_subcommands = true)]
pub(crate) struct Cli {
    /// The command; defaults to `run`.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Flags of `run`.
    #[command(flatten)]
    pub run: Run,
}

/// A subcommand.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Runs the aggregator (the default).
    Run(Run),
    /// Creates the CA and the admin credential, starts the service, and prints the `enroll` command for nodes.
    Init(Init),
    /// Rotates the root CA, or copies the CA to another aggregator.
    #[command(subcommand)]
    Ca(CaCommand),
    /// Restores a backup into the state directory; the aggregator must be stopped.
    Restore(Restore),
    /// Copies the SQLite state into the empty PostgreSQL database of `DATABASE_URL` or `database.url_file`, and verifies
    /// it; the aggregator must be stopped.
    MigrateDatabase {
        /// Flags shared by all commands.
        #[command(flatten)]
        common: Common,
    },
    /// Returns to the system time after the clock was in the future; the aggregator must be stopped.
    ResetClock {
        /// Resets even if no recorded clock jump explains the difference.
        #[arg(long)]
        force: bool,
        /// Flags shared by all commands.
        #[command(flatten)]
        common: Common,
    },
    /// Runs rule unit tests, like `promtool test rules`, whose files work unchanged.
    TestRules {
        /// Test files. A file without `rule_files` tests the built-in rules.
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
    },
    /// Shows the routes and receivers of an alert with these labels, like `amtool config routes test`.
    TestRoutes(TestRoutes),
    /// Converts another program's configuration.
    #[command(subcommand)]
    Import(Import),
    /// Checks the configuration, state files and certificates; exits with 0 (ok), 1 (warnings) or 2 (failures).
    Doctor {
        /// Prints one JSON object.
        #[arg(long)]
        json: bool,
        /// Flags shared by all commands.
        #[command(flatten)]
        common: Common,
    },
    /// Validates the configuration and the rules, and lists their files.
    CheckConfig {
        /// Flags shared by all commands.
        #[command(flatten)]
        common: Common,
    },
}

/// A `ca` subcommand.
#[derive(Debug, Subcommand)]
pub(crate) enum CaCommand {
    /// A step of a rotation.
    #[command(flatten)]
    Rotate(Ca),
    /// Writes the CA, without its root key, and the admin credential to a file for `ca import`.
    Export(CaExport),
    /// Sets up this host as a further aggregator, or updates its CA after a rotation.
    Import(CaImport),
}

/// Flags of `ca export`.
#[derive(Args, Clone, Debug)]
pub(crate) struct CaExport {
    /// The file to create, or `-` for standard output.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Flags shared by all commands.
    #[command(flatten)]
    pub common: Common,
}

/// Flags of `ca import`.
#[derive(Args, Clone, Debug)]
pub(crate) struct CaImport {
    /// A file created by `ca export`, or `-` for standard input.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// The name of this aggregator, in its certificate.
    #[arg(long, default_value = "aggregator")]
    pub name: String,
    /// Host names and IP addresses, without port, that agents and clients use to reach this host [default: its IP
    /// addresses and names].
    #[arg(long, value_delimiter = ',')]
    pub address: Vec<String>,
    /// Flags shared by all commands.
    #[command(flatten)]
    pub common: Common,
}

/// CA rotation commands. A running aggregator applies the change on reload.
#[derive(Debug, Subcommand)]
pub(crate) enum Ca {
    /// Creates a new root CA that signs from then on; the old root stays trusted.
    Roll {
        /// Flags shared by all commands.
        #[command(flatten)]
        common: Common,
    },
    /// Stops trusting the old root CA, once no certificate issued under it is in use.
    Retire {
        /// Retires the old root even if certificates issued under it are still in use.
        #[arg(long)]
        force: bool,
        /// Flags shared by all commands.
        #[command(flatten)]
        common: Common,
    },
}

/// Flags of `run`.
#[derive(Args, Clone, Debug)]
pub(crate) struct Run {
    /// Listen address for agents and clients (gRPC).
    #[arg(long, value_name = "ADDRESS")]
    pub listen_grpc: Option<SocketAddr>,
    /// Listen address for enrolment.
    #[arg(long, visible_alias = "listen-enroll", value_name = "ADDRESS")]
    pub listen_enrol: Option<SocketAddr>,
    /// Listen address for HTTP.
    #[arg(long, value_name = "ADDRESS")]
    pub listen_http: Option<SocketAddr>,
    /// Writes the bound addresses and the process id to this file once listening.
    #[arg(long, value_name = "FILE")]
    pub ready_file: Option<PathBuf>,
    /// Stops when standard input is closed.
    #[arg(long)]
    pub stop_on_stdin_eof: bool,
    /// Flags shared by all commands.
    #[command(flatten)]
    pub common: Common,
}

/// Flags of `init`.
#[derive(Args, Clone, Debug)]
pub(crate) struct Init {
    /// The name of this aggregator, in its certificate.
    #[arg(long, default_value = "aggregator")]
    pub name: String,
    /// Host names and IP addresses, without port, that agents and clients use to reach the aggregator [default: this
    /// host's IP addresses and names].
    #[arg(long, value_delimiter = ',')]
    pub address: Vec<String>,
    /// The trust domain of the CA, as in `spiffe://DOMAIN/`.
    #[arg(long, default_value = "quorate")]
    pub trust_domain: String,
    /// Only issues a new admin credential; the previous one stops working.
    #[arg(long, conflicts_with = "address")]
    pub recover: bool,
    /// Does not enable and start the systemd unit.
    #[arg(long)]
    pub no_start: bool,
    /// Does not create a join token.
    #[arg(long)]
    pub no_token: bool,
    /// Flags shared by all commands.
    #[command(flatten)]
    pub common: Common,
}

/// What to import.
#[derive(Debug, Subcommand)]
pub(crate) enum Import {
    /// Converts an Alertmanager configuration, and lists what it cannot convert; exits with 1 if that needs action.
    Alertmanager(ImportAlertmanager),
}

/// Flags of `import alertmanager`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ImportAlertmanager {
    /// The file, such as /etc/alertmanager/alertmanager.yml.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Adds the result to the configuration, and writes its secrets to files beside it. Otherwise the result is only
    /// printed, without the secrets.
    #[arg(long)]
    pub write: bool,
    /// The configuration file or directory that the result is for [default: /etc/quorate/aggregator.toml].
    #[arg(long, value_name = "PATH")]
    pub config: Option<PathBuf>,
}

/// Flags of `test-routes`.
#[derive(Args, Clone, Debug)]
pub(crate) struct TestRoutes {
    /// The alert's labels, such as alertname=NodeDown severity=critical.
    #[arg(value_name = "LABEL=VALUE", value_parser = parse_labels)]
    pub labels: Vec<LabelSet>,
    /// The time for time intervals and maintenance windows, in RFC 3339 [default: now].
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub at: Option<WallTime>,
    /// Fails unless the routes have exactly these receivers, separated by commas, or `nobody`.
    #[arg(long, value_name = "RECEIVERS")]
    pub expect: Option<String>,
    /// Also prints what the templates of each receiver give. Fails if one of them does.
    #[arg(long)]
    pub preview: bool,
    /// An annotation of the previewed alert, such as 'summary=Disk is full'. May be repeated.
    #[arg(long, value_name = "NAME=TEXT", value_parser = parse_annotation, requires = "preview")]
    pub annotation: Vec<(String, String)>,
    /// Previews the notification of the alert's end.
    #[arg(long, requires = "preview")]
    pub resolved: bool,
    /// Flags shared by all commands.
    #[command(flatten)]
    pub common: Common,
}

/// Flags of `restore`.
#[derive(Args, Clone, Debug)]
pub(crate) struct Restore {
    /// A file created by `quorate backup`.
    #[arg(value_name = "FILE")]
    pub from: PathBuf,
    /// Moves existing state into `before-restore-N` in the state directory. With PostgreSQL, also replaces the
    /// database's contents, after saving them in `before-restore-database-N`.
    #[arg(long, conflicts_with = "check")]
    pub force: bool,
    /// Restores only the files, such as the CA and history, and leaves PostgreSQL as it is.
    #[arg(long, conflicts_with = "check")]
    pub keep_database: bool,
    /// Verifies the backup without restoring it.
    #[arg(long)]
    pub check: bool,
    /// Flags shared by all commands.
    #[command(flatten)]
    pub common: Common,
}

/// Flags shared by all commands.
#[derive(Args, Clone, Debug)]
pub(crate) struct Common {
    /// Configuration file, or a directory of `*.toml` files [default: /etc/quorate/aggregator.toml, if it exists].
    #[arg(long, value_name = "PATH")]
    pub config: Option<PathBuf>,
    /// State directory, which holds the CA, certificates, databases and history.
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Minimum level of log messages.
    #[arg(long, value_name = "LEVEL")]
    pub log_level: Option<Level>,
    /// Log format: auto, text or json.
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<Format>,
}
