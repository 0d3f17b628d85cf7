//! One module per command, with its flags, requests and rendering.
//!
//! A command returns the process exit code or an error, and writes only through [`Output`].

pub(crate) mod ack;
pub(crate) mod admin;
pub(crate) mod aggregator;
pub(crate) mod alerts;
pub(crate) mod audit;
pub(crate) mod backup;
mod blind_spots;
pub(crate) mod check;
pub(crate) mod check_config;
pub(crate) mod completions;
pub(crate) mod dashboards;
pub(crate) mod demo;
pub(crate) mod doctor;
pub(crate) mod enroll;
pub(crate) mod events;
mod expiry;
pub(crate) mod explain;
pub(crate) mod gaps;
pub(crate) mod incidents;
pub(crate) mod logs;
pub(crate) mod maintenance;
pub(crate) mod map;
pub(crate) mod mcp;
pub(crate) mod node;
pub(crate) mod nodes;
pub(crate) mod notices;
pub(crate) mod notify;
pub(crate) mod plan;
pub(crate) mod presets;
pub(crate) mod processes;
pub(crate) mod query;
pub(crate) mod quorum;
pub(crate) mod range;
pub(crate) mod rollout;
pub(crate) mod rules;
pub(crate) mod services;
pub(crate) mod settings;
pub(crate) mod silence;
pub(crate) mod snapshot;
pub(crate) mod status;
mod status_votes;
pub(crate) mod stops;
pub(crate) mod targets;
mod thresholds;
pub(crate) mod token;
pub(crate) mod top;
mod unknown_node;
pub(crate) mod users;
pub(crate) mod version;
pub(crate) mod watch;
pub(crate) mod web;
pub(crate) mod why;

#[cfg(test)]
pub(crate) mod fake;

use crate::cli::{Cli, Command, Global};
use crate::config::{self, Targets};
use crate::conn::Connection;
use crate::output::Output;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

/// Runs the parsed command.
pub(crate) async fn run(cli: Cli, output: &mut Output) -> anyhow::Result<u8> {
    let opened = Arc::new(OnceLock::new());
    let shard_warnings = {
        let opened = opened.clone();
        move || opened.get().map(Connection::warnings).unwrap_or_default()
    };
    output.set_shard_warnings(shard_warnings.clone());

    let certificate = OnceLock::new();
    let result = dispatch(cli, &opened, &certificate, output).await;
    if let Some(path) = certificate.get() {
        expiry::warn(path, result.as_ref().err(), output);
    }

    for warning in &shard_warnings() {
        output.message(&format!("warning: {warning}"));
    }
    result
}

async fn dispatch(
    cli: Cli,
    opened: &OnceLock<Connection>,
    certificate: &OnceLock<PathBuf>,
    output: &mut Output,
) -> anyhow::Result<u8> {
    let connect = || connect(&cli.global, opened, certificate);
    match cli.command {
        Command::Status(args) => status::run(&args, &connect().await?, output).await,
        Command::Top(args) => top::run(args, &cli.global, output).await,
        Command::Nodes(args) => nodes::run(&args, &async || connect().await, output).await,
        Command::Node(args) => node::run_or_list(&args, &connect().await?, output).await,
        Command::Services(args) => services::run(args, &connect().await?, output).await,
        Command::Map(args) => map::run(args, &connect().await?, output).await,
        Command::Quorum(args) => quorum::run(args, &connect().await?, output).await,
        Command::Stops(args) => stops::run(args, &connect().await?, output).await,
        Command::Rollout(args) => rollout::run(args, &async || connect().await, output).await,
        Command::Targets(args) => targets::run(args, &connect().await?, output).await,
        Command::Watch(args) => {
            let target = target(&cli.global)?;
            expiry::warn(&target.first.cert, None, output);
            watch::run(&args, &async || Ok(Connection::open_any(&target).await?), output).await
        }
        Command::Query(args) => query::run(&args, &connect().await?, output).await,
        Command::Logs(args) => logs::run(&args, &async || connect().await, output).await,
        Command::Events(args) => events::run(args, &connect().await?, output).await,
        Command::Gaps(args) => gaps::run(&args, &connect().await?, output).await,
        Command::Snapshot(args) => snapshot::run(&args, &connect().await?, output).await,
        Command::Ps(args) => processes::run(&args, &connect().await?, output).await,
        Command::Alerts(args) => alerts::run(&args, &connect().await?, output).await,
        Command::Why(args) => why::run(args, &connect().await?, output).await,
        Command::Incidents(args) => incidents::run(args, &connect().await?, output).await,
        Command::Ack(args) => ack::run(&args, &connect().await?, output).await,
        Command::Resolve(args) => ack::resolve(&args, &connect().await?, output).await,
        Command::Explain(args) => explain::run(&args, &connect().await?, output).await,
        Command::Plan(args) => plan::run(&args, &connect().await?, output).await,
        Command::Rules(args) => rules::run(&args, &connect().await?, output).await,
        Command::Silence(args) => silence::run(args, &connect().await?, output).await,
        Command::Notify(args) => notify::run(&args, &connect().await?, output).await,
        Command::Routes(args) => settings::routes(args, &connect().await?, output).await,
        Command::StatusPage(args) => settings::status_page(args, &connect().await?, output).await,
        Command::Token(args) => {
            // Report usage errors before connecting.
            let request = token::Request::try_from(args)?;
            token::run(request, &connect().await?, output).await
        }
        Command::Users(args) => users::run(&args, &connect().await?, output).await,
        Command::Dashboards(args) => dashboards::run(args, &connect().await?, output).await,
        Command::Maintenance(args) => maintenance::run(args, &connect().await?, output).await,
        Command::Notices(args) => notices::run(args, &connect().await?, output).await,
        Command::Web(args) => web::run(args, &connect().await?, output).await,
        Command::Mcp => mcp::run(&cli.global, output).await,
        Command::Audit(args) => audit::run(&args, &connect().await?, output).await,
        Command::Backup(args) if args.verify => backup::verify(&args, output),
        Command::Backup(args) => backup::run(&args, &connect().await?, output).await,
        Command::Aggregator(args) => aggregator::run(&args, &connect().await?, output).await,
        Command::Demo(args) => demo::run(&args, output).await,
        Command::Check(args) => check::run(&args, cli.global.timeout, output).await,
        Command::Doctor => doctor::run(target(&cli.global), output).await,
        Command::Enroll(args) => enroll::run(&args, cli.global.config.as_deref(), output).await,
        Command::CheckConfig(args) => check_config::run(&args, output),
        Command::Version => version::run(connect().await, output).await,
        Command::Completions { shell } => completions::run(shell, output),
    }
}

async fn connect(
    global: &Global,
    opened: &OnceLock<Connection>,
    certificate: &OnceLock<PathBuf>,
) -> anyhow::Result<Connection> {
    let targets = target(global)?;
    certificate.get_or_init(|| targets.first.cert.clone());
    let conn = Connection::open_any(&targets).await?;
    opened.get_or_init(|| conn.clone());
    Ok(conn)
}

fn target(global: &Global) -> anyhow::Result<Targets> {
    let file = global.config.as_deref();
    config::local::resolve(global.settings(), global.address.clone(), file, config::directory().as_deref())
}
