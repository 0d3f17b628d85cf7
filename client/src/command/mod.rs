//! One module per command, with its flags, requests and rendering.
//!
//! A command returns the process exit code or an error, and writes only through [`Output`].

pub mod ack;
pub mod admin;
pub mod aggregator;
pub mod alerts;
pub mod audit;
pub mod backup;
pub mod check;
pub mod check_config;
pub mod completions;
pub mod demo;
pub mod doctor;
pub mod enroll;
pub mod explain;
pub mod gaps;
pub mod logs;
pub mod node;
pub mod nodes;
pub mod notify;
pub mod plan;
pub mod presets;
pub mod processes;
pub mod query;
pub mod range;
pub mod rules;
pub mod services;
pub mod silence;
pub mod snapshot;
pub mod status;
mod status_votes;
pub mod token;
pub mod top;
pub mod users;
pub mod version;
pub mod watch;
pub mod web;

#[cfg(test)]
pub mod fake;

use crate::cli::{Cli, Command, Global};
use crate::config::{self, Targets};
use crate::conn::Connection;
use crate::output::Output;
use std::sync::OnceLock;

/// Runs the parsed command.
pub async fn run(cli: Cli, output: &mut Output) -> anyhow::Result<u8> {
    let opened = OnceLock::new();
    let result = dispatch(cli, &opened, output).await;
    opened.get().iter().flat_map(|conn| conn.warnings()).for_each(|warning| output.message(&warning));
    result
}

async fn dispatch(cli: Cli, opened: &OnceLock<Connection>, output: &mut Output) -> anyhow::Result<u8> {
    let connect = || connect(&cli.global, opened);
    match cli.command {
        Command::Status(args) => status::run(&args, &connect().await?, output).await,
        Command::Top(args) => top::run(args, &cli.global, output).await,
        Command::Nodes(args) => nodes::run(&args, &connect().await?, output).await,
        Command::Node(args) => node::run(&args, &connect().await?, output).await,
        Command::Services(args) => services::run(args, &connect().await?, output).await,
        Command::Watch(args) => {
            let target = target(&cli.global)?;
            watch::run(&args, &async || Ok(Connection::open_any(&target).await?), output).await
        }
        Command::Query(args) => query::run(&args, &connect().await?, output).await,
        Command::Logs(args) => logs::run(&args, &async || connect().await, output).await,
        Command::Gaps(args) => gaps::run(&args, &connect().await?, output).await,
        Command::Snapshot(args) => snapshot::run(&args, &connect().await?, output).await,
        Command::Ps(args) => processes::run(&args, &connect().await?, output).await,
        Command::Alerts(args) => alerts::run(&args, &connect().await?, output).await,
        Command::Ack(args) => ack::run(&args, &connect().await?, output).await,
        Command::Resolve(args) => ack::resolve(&args, &connect().await?, output).await,
        Command::Explain(args) => explain::run(&args, &connect().await?, output).await,
        Command::Plan(args) => plan::run(&args, &connect().await?, output).await,
        Command::Rules(args) => rules::run(&args, &connect().await?, output).await,
        Command::Silence(args) => silence::run(args, &connect().await?, output).await,
        Command::Notify(args) => notify::run(&args, &connect().await?, output).await,
        Command::Token(args) => {
            // Report usage errors before connecting.
            let request = token::Request::try_from(args)?;
            token::run(request, &connect().await?, output).await
        }
        Command::Users(args) => users::run(&args, &connect().await?, output).await,
        Command::Web(args) => web::run(args, &connect().await?, output).await,
        Command::Audit(args) => audit::run(&args, &connect().await?, output).await,
        Command::Backup(args) if args.verify => backup::verify(&args, output),
        Command::Backup(args) => backup::run(&args, &connect().await?, output).await,
        Command::Aggregator(args) => aggregator::run(&args, &connect().await?, output).await,
        Command::Demo(args) => demo::run(&args, output).await,
        Command::Check(args) => check::run(&args, cli.global.timeout, output).await,
        Command::Doctor => doctor::run(target(&cli.global), output).await,
        Command::Enroll(args) => enroll::run(&args, output).await,
        Command::CheckConfig(args) => check_config::run(&args, output),
        Command::Version => version::run(connect().await, output).await,
        Command::Completions { shell } => completions::run(shell, output),
    }
}

async fn connect(global: &Global, opened: &OnceLock<Connection>) -> anyhow::Result<Connection> {
    let conn = Connection::open_any(&target(global)?).await?;
    opened.get_or_init(|| conn.clone());
    Ok(conn)
}

fn target(global: &Global) -> anyhow::Result<Targets> {
    let file = global.config.as_deref();
    config::local::resolve(global.target(), file, config::directory().as_deref())
}
