//! `quorate top`: the terminal dashboard.
//!
//! ```text
//!   keys, ticks, responses ──→ state ──→ draw ──→ terminal
//!              ↑                 │ requests
//!              └───── client ←───┘
//! ```
//!
//! Only `event_loop`, `client`, `feed` and `terminal` do I/O. The state takes time as an argument, and drawing only reads it.

mod cause;
mod client;
mod draw;
mod event_loop;
mod feed;
mod keys;
mod lines;
mod log;
mod log_view;
mod metric;
mod past;
mod receive;
mod request;
mod rows;
mod schedule;
pub(crate) mod settings;
mod state;
mod terminal;
#[cfg(test)]
mod tests;

use crate::cli::Global;
use crate::config::{self, Address, Target};
use crate::output::Output;
use crate::quantity::parse_duration;
use crate::time_arg::Moment;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::identity::Role;
use quorate_common::tls::{load_certificates, peer_identity};
use settings::Settings;
use state::{Options, State, View};
use std::path::{Path, PathBuf};
use std::time::Duration;

const HTTP_PORT: u16 = 7444;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Time between updates, in seconds or as a duration: 0.5, 2, 500ms
    #[arg(long, value_name = "SECONDS", default_value = "1", value_parser = parse_refresh)]
    refresh: Duration,
    /// Start in the past: "2h ago", 19:06, "2026-11-20 19:06", or an RFC 3339 or Unix time
    #[arg(long, value_name = "TIME", value_parser = crate::time_arg::parse_moment, allow_hyphen_values = true)]
    at: Option<Moment>,
    /// The node whose metrics and processes are shown first [default: the least healthy]
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// The view that is shown first
    #[arg(long, value_name = "VIEW", default_value = "dashboard")]
    view: View,
    /// The aggregator's gRPC address; like --address, but a scheme is allowed
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    url: Option<Address>,
    /// File with thresholds and additional metrics [default: top.toml beside the configuration file]
    #[arg(long, value_name = "FILE")]
    settings: Option<PathBuf>,
}

/// Runs the dashboard until the user quits or a permanent error occurs.
pub(crate) async fn run(args: Args, global: &Global, output: &mut Output) -> anyhow::Result<u8> {
    let global = Global { address: args.url.map(Into::into).or(global.address.clone()), ..global.clone() };
    let settings = match &args.settings {
        Some(file) => Settings::load(file)?,
        None => {
            let beside_config = global.config.as_deref().and_then(Path::parent).map(Path::to_owned);
            Settings::load_from(beside_config.or_else(config::directory).as_deref())?
        }
    };

    terminal::require()?;
    let target = super::target(&global)?;
    let options = Options {
        address: target.to_string(),
        refresh: args.refresh,
        may_act: may_act(&target.first),
        metrics: metric::all(&settings),
        at: args.at,
        node: args.node,
        view: args.view,
    };

    let theme =
        draw::Theme { color: output.has_color(), marks: output.marks(), zone: jiff::tz::TimeZone::system() };
    event_loop::run(State::new(options, SystemClock.now()), &target, &theme).await?;
    Ok(0)
}

/// Whether the certificate's role may change alerts. An unusable certificate is reported when connecting.
fn may_act(target: &Target) -> bool {
    let own = load_certificates(&target.cert).ok().and_then(|chain| peer_identity(&chain).ok());
    own.is_some_and(|own| matches!(own.identity.role, Role::Operator | Role::Admin))
}

fn parse_refresh(text: &str) -> Result<Duration, String> {
    let refresh = match text.parse::<f64>() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).unwrap_or_default(),
        Err(_) => parse_duration(text)?,
    };
    let allowed = Duration::from_millis(100)..=Duration::from_secs(60);
    allowed.contains(&refresh).then_some(refresh).ok_or_else(|| "must be from 0.1 to 60 seconds".to_owned())
}

fn parse_url(text: &str) -> Result<Address, String> {
    let rest = text.split_once("://").map_or(text, |(_, rest)| rest);
    let address: Address = rest.split('/').next().unwrap_or_default().parse()?;
    if address.port == HTTP_PORT {
        let grpc = Address { port: config::PORT, ..address };
        return Err(format!("{HTTP_PORT} is the HTTP port, but top uses the gRPC port: try --url {grpc}"));
    }
    Ok(address)
}
