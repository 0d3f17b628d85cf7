//! Command-line syntax: subcommands and global options. Parsing only.

pub(crate) mod forms;
pub(crate) mod help;

use crate::config::{Addresses, Partial};
use crate::quantity::parse_duration;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use quorate_common::telemetry::Colour;
use std::path::PathBuf;
use std::time::Duration;

/// Check the quorum, health and alerts of your clusters through a Quorate aggregator
#[derive(Debug, Parser)]
#[command(name = "quorate", version, propagate_version = true, max_term_width = 110)]
#[command(
    after_help = "Before you stop a node: `quorate nodes ok-to-stop db-1`. For many: `quorate rollout plan`.\n\
                        Nouns take `list` and `show`, in singular or plural: `quorate nodes show db-1`.\n\
                        Exit codes: 0 success, 1 failure, 2 usage error, 78 invalid configuration."
)]
pub(crate) struct Cli {
    /// Options shared by all commands.
    #[command(flatten)]
    pub global: Global,
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: Command,
}

/// Options shared by all commands.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// Configuration file [default: ~/.config/quorate/client.toml]
    #[arg(long, global = true, value_name = "FILE", env = "QUORATE_CONFIG")]
    pub config: Option<PathBuf>,
    /// Aggregator address; for a leader and its standbys, several with commas [default: 127.0.0.1:7443]
    #[arg(long, global = true, value_name = "HOST:PORT", env = "QUORATE_ADDRESS")]
    pub address: Option<Addresses>,
    /// CA certificates that verify the aggregator, in PEM format
    #[arg(long, global = true, value_name = "FILE", env = "QUORATE_CA")]
    pub ca: Option<PathBuf>,
    /// Client certificate, in PEM format
    #[arg(long, global = true, value_name = "FILE", env = "QUORATE_CERT")]
    pub cert: Option<PathBuf>,
    /// Private key of the client certificate, in PEM format
    #[arg(long, global = true, value_name = "FILE", env = "QUORATE_KEY")]
    pub key: Option<PathBuf>,
    /// Timeout for each request [default: 10s]
    #[arg(long, global = true, value_name = "DURATION", env = "QUORATE_TIMEOUT", value_parser = parse_duration)]
    pub timeout: Option<Duration>,
    /// Output format
    #[arg(short, long, global = true, value_name = "FORMAT", default_value = "table")]
    pub output: Format,
    /// When to use color; auto uses it on a terminal and honours NO_COLOR, CLICOLOR_FORCE and TERM=dumb
    #[arg(long, visible_alias = "colour", global = true, value_name = "WHEN", default_value = "auto", value_parser = colours())]
    pub color: Colour,
}

impl Global {
    /// The connection settings given by flags or environment variables, except the addresses.
    pub(crate) fn settings(&self) -> Partial {
        let Global { ca, cert, key, timeout, .. } = self.clone();
        Partial { address: None, ca, cert, key, timeout }
    }
}

/// Parses [`Colour`] and exposes its values to completions and error messages.
fn colours() -> impl TypedValueParser<Value = Colour> {
    let words = Colour::ALL.iter().map(|colour| colour.as_str());
    PossibleValuesParser::new(words).try_map(|word| word.parse::<Colour>())
}

/// Output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    #[default]
    Table,
    /// JSON, with the field names of the API.
    Json,
    /// A header, then one row per item.
    Csv,
    /// YAML, with the same fields as JSON.
    Yaml,
}

/// A subcommand.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the health and quorum of all clusters, with the reasons for any problem
    Status(crate::command::status::Args),
    /// Show a live dashboard of nodes, metrics, processes, services and alerts
    Top(crate::command::top::Args),
    /// List, show, edit, revoke or forget nodes; ask `ok-to-stop`, and set maintenance
    Nodes(crate::command::nodes::Args),
    /// Show a node's host facts, components, resources and sample delivery
    #[command(after_help = "`quorate node` also takes the subcommands of `quorate nodes`, such as `list`.")]
    Node(crate::command::node::Args),
    /// List services with their uptime; add and remove checks; send heartbeats
    #[command(visible_alias = "service")]
    Services(crate::command::services::Args),
    /// List, show, add and remove the quorums of clustered services
    #[command(visible_alias = "quorums")]
    Quorum(crate::command::quorum::Args),
    /// Declare which services a stop may interrupt, and which instances replace each other
    Stops(crate::command::stops::Args),
    /// Patch or reboot many nodes without an outage: plan, start, follow and resume
    #[command(visible_alias = "rollouts")]
    Rollout(crate::command::rollout::Args),
    /// List scrape targets and why they fail
    #[command(visible_alias = "target")]
    Targets(crate::command::targets::Args),
    /// Show the current state, then stream changes
    Watch(crate::command::watch::Args),
    /// List alerts, or show one alert and its history
    #[command(visible_alias = "alert")]
    Alerts(crate::command::alerts::Args),
    /// List incidents, or show one and its timeline
    Incidents(crate::command::incidents::Args),
    /// Show what depends on what, and which connections fail
    Map(crate::command::map::Args),
    /// Show the probable cause of an alert, with the evidence
    Why(crate::command::why::Args),
    /// Acknowledge an alert
    Ack(crate::command::ack::Args),
    /// Resolve an alert manually
    Resolve(crate::command::ack::ResolveArgs),
    /// Explain why a notification was or was not sent at a given time
    Explain(crate::command::explain::Args),
    /// Replay history against changed rules to preview their alerts and pages
    Plan(crate::command::plan::Args),
    /// List alert rules and presets; export, add and delete API-created rules
    #[command(visible_alias = "rule")]
    Rules(crate::command::rules::Args),
    /// List, show, add and end silences
    #[command(visible_alias = "silences")]
    Silence(crate::command::silence::Args),
    /// List, add, test and remove notification receivers
    #[command(visible_aliases = ["receivers", "receiver"])]
    Notify(crate::command::notify::Args),
    /// List, add and remove the stored routes from alerts to receivers
    #[command(visible_alias = "route")]
    Routes(crate::command::settings::RouteArgs),
    /// Turn the public status page on or off, and choose its services
    StatusPage(crate::command::settings::PageArgs),
    /// Evaluate PromQL, or query samples
    Query(crate::command::query::Args),
    /// Search and follow logs, by text or with LogQL
    #[command(visible_alias = "log")]
    Logs(Box<crate::command::logs::Args>),
    /// List and record changes, such as deploys, restarts and reboots
    #[command(visible_aliases = ["event", "changes", "change"])]
    Events(crate::command::events::Args),
    /// List gaps in sample collection and their causes
    #[command(visible_alias = "gap")]
    Gaps(crate::command::gaps::Args),
    /// List a node's processes, fetched live from its agent
    #[command(visible_aliases = ["processes", "process"])]
    Ps(crate::command::processes::Args),
    /// Show a node's current and recent activity and its bottlenecks
    Snapshot(crate::command::snapshot::Args),
    /// Create, list, show and revoke enrolment and API tokens
    #[command(visible_alias = "tokens")]
    Token(crate::command::token::Args),
    /// List, show, invite or revoke users
    #[command(visible_alias = "user")]
    Users(crate::command::users::Args),
    /// List, import, export and remove dashboards
    #[command(visible_alias = "dashboard")]
    Dashboards(crate::command::dashboards::Args),
    /// List, publish and resolve the notices of the public status page
    #[command(visible_alias = "notice")]
    Notices(crate::command::notices::Args),
    /// Plan, list and end maintenance windows of nodes and services
    Maintenance(crate::command::maintenance::Args),
    /// Print a one-time login link for the web UI
    Web(crate::command::web::Args),
    /// Give an AI assistant read-only tools, over the Model Context Protocol
    #[command(after_help = crate::command::mcp::SETUP)]
    Mcp,
    /// Show the audit log of changes and denied requests
    Audit(crate::command::audit::Args),
    /// Back up a running aggregator, for restoring on another host
    Backup(crate::command::backup::Args),
    /// Show the aggregator's status: configuration, certificates, listeners and limits reached
    #[command(visible_alias = "aggregators")]
    Aggregator(crate::command::aggregator::Args),
    /// Run a temporary aggregator and agents on this machine
    Demo(crate::command::demo::Args),
    /// Check services from this machine, once or continuously; needs no aggregator
    Check(Box<crate::command::check::Args>),
    /// Diagnose client, connection and node problems
    #[command(after_help = "Exits with 0 (ok), 1 (warnings) or 2 (failures).")]
    Doctor,
    /// Exchange a token for a client certificate and save the connection settings
    #[command(visible_alias = "enrol")]
    Enroll(crate::command::enroll::Args),
    /// Validate client configuration files
    CheckConfig(crate::command::check_config::Args),
    /// Print the version of this CLI and, if it is reachable, of the aggregator
    Version,
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
}

impl Command {
    /// The exit code on failure. It is 3 (unknown) if 1 is an answer, as with `--exit-code`, so that a script does
    /// not mistake a failed request for a degraded state.
    pub(crate) fn failure_code(&self) -> u8 {
        match self {
            Command::Status(args) if args.exit_code => 3,
            Command::Alerts(args) if args.list().exit_code => 3,
            Command::Explain(args) if args.exit_code => 3,
            Command::Plan(args) if args.exit_code => 3,
            Command::Nodes(args) if args.is_conditional() => 3,
            _ => 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;
    use clap::error::ErrorKind;

    #[test]
    fn clap_definition_is_valid() {
        Cli::command().debug_assert();
    }

    fn error(line: &str) -> ErrorKind {
        let error = Cli::try_parse_from(line.split(' ')).unwrap_err();
        let usage = !matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
        assert_eq!(error.exit_code(), if usage { 2 } else { 0 });
        error.kind()
    }

    #[test]
    fn rejects_invalid_usage() {
        for (line, kind) in [
            ("quorate", ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand),
            ("quorate statsu", ErrorKind::InvalidSubcommand),
            ("quorate status -o xml", ErrorKind::InvalidValue),
            ("quorate status --address a:0", ErrorKind::ValueValidation),
            ("quorate status --timeout 5", ErrorKind::ValueValidation),
            ("quorate node", ErrorKind::MissingRequiredArgument),
            ("quorate query recent up --seconds 0", ErrorKind::ValueValidation),
            ("quorate query recent up --seconds 901", ErrorKind::ValueValidation),
            ("quorate query recorder n1", ErrorKind::MissingRequiredArgument),
            ("quorate query recorder n1 node_load1 --last 2h", ErrorKind::ValueValidation),
            ("quorate query range", ErrorKind::MissingRequiredArgument),
            ("quorate query range up --start yesterday", ErrorKind::ValueValidation),
            ("quorate query range up --resolution 5m", ErrorKind::InvalidValue),
            ("quorate gaps -n 0", ErrorKind::ValueValidation),
            ("quorate logs -f --until now", ErrorKind::ArgumentConflict),
            ("quorate logs --raw -o json", ErrorKind::ArgumentConflict),
            ("quorate logs --level loud", ErrorKind::InvalidValue),
            ("quorate logs --patterns -f", ErrorKind::ArgumentConflict),
            ("quorate events add", ErrorKind::MissingRequiredArgument),
            ("quorate events -n 100001", ErrorKind::ValueValidation),
            ("quorate why --at noon", ErrorKind::ValueValidation),
            ("quorate snapshot", ErrorKind::MissingRequiredArgument),
            ("quorate alerts --state burning", ErrorKind::ValueValidation),
            ("quorate alerts show", ErrorKind::MissingRequiredArgument),
            ("quorate ack", ErrorKind::MissingRequiredArgument),
            ("quorate ack 00ff --for 2", ErrorKind::ValueValidation),
            ("quorate explain", ErrorKind::MissingRequiredArgument),
            ("quorate plan", ErrorKind::MissingRequiredArgument),
            ("quorate plan a.toml --since yesterday", ErrorKind::ValueValidation),
            ("quorate rules add", ErrorKind::MissingRequiredArgument),
            ("quorate silence add --for 2h", ErrorKind::MissingRequiredArgument),
            ("quorate silence add node=a", ErrorKind::MissingRequiredArgument),
            ("quorate notify test", ErrorKind::MissingRequiredArgument),
            ("quorate nodes maintenance n1", ErrorKind::MissingRequiredArgument),
            ("quorate nodes maintenance n1 maybe", ErrorKind::InvalidValue),
            ("quorate audit -n 0", ErrorKind::ValueValidation),
            ("quorate audit --since yesterday", ErrorKind::ValueValidation),
            ("quorate backup", ErrorKind::MissingRequiredArgument),
            ("quorate backup a.tar --verify --without-keys", ErrorKind::ArgumentConflict),
            ("quorate token create", ErrorKind::MissingRequiredArgument),
            ("quorate token create --node a --user b --role admin", ErrorKind::ArgumentConflict),
            ("quorate token create --user b", ErrorKind::MissingRequiredArgument),
            ("quorate token create --user b --role admin --zone z", ErrorKind::ArgumentConflict),
            ("quorate users revoke", ErrorKind::MissingRequiredArgument),
            ("quorate status --color maybe", ErrorKind::InvalidValue),
            ("quorate enroll", ErrorKind::MissingRequiredArgument),
            ("quorate demo --agents 0", ErrorKind::ValueValidation),
            ("quorate --version", ErrorKind::DisplayVersion),
        ] {
            assert_eq!(error(line), kind, "{line}");
        }
    }

    #[test]
    fn failure_exits_unknown_with_exit_code_flag() {
        for (line, code) in [
            ("quorate status", 1),
            ("quorate status --exit-code", 3),
            ("quorate nodes", 1),
            ("quorate alerts --exit-code", 3),
            ("quorate alerts list --exit-code", 3),
            ("quorate alerts list", 1),
        ] {
            assert_eq!(Cli::try_parse_from(line.split(' ')).unwrap().command.failure_code(), code);
        }
    }

    #[test]
    fn accepts_global_flags_in_any_position() {
        for line in ["quorate -o json --address a:1 status", "quorate status --address a:1 -o json"] {
            let cli = Cli::try_parse_from(line.split(' ')).unwrap();
            assert_eq!((cli.global.output, cli.global.address), (Format::Json, Some("a:1".parse().unwrap())));
        }
    }
}
