//! The commands `rollout` and `guard`. Unlike the agent, they keep root's rights.

use super::configuration::configure;
use crate::cli::{RolloutCommand, TurnFlags};
use crate::turn::{self, GuardArgs, Host};
use quorate_common::config::Environment;
use quorate_common::lock::StateLock;
use quorate_common::program::{FAILURE, Failure};
use quorate_common::telemetry;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

pub(super) fn rollout(command: &RolloutCommand) -> Result<(), Failure> {
    match command {
        RolloutCommand::Enable { switchover, needrestart, flags } => {
            turn::enable(&host(flags)?, *switchover, *needrestart).map_err(Failure::Failed)
        }
        RolloutCommand::Disable => turn::disable().map_err(Failure::Failed),
        RolloutCommand::Check(flags) => {
            let is_clear = turn::check(&host(flags)?).map_err(Failure::Configuration)?;
            if is_clear { Ok(()) } else { Err(Failure::Verdict(FAILURE)) }
        }
        RolloutCommand::Run(flags) => serve(flags),
    }
}

pub(super) fn guard(args: &GuardArgs, flags: &TurnFlags) -> Result<(), Failure> {
    args.pass_through()?;
    configure(&flags.common)?;
    super::runtime()?.block_on(turn::guard(&host(flags)?, args))
}

fn serve(flags: &TurnFlags) -> Result<(), Failure> {
    let config = configure(&flags.common)?;
    telemetry::start(config.log, &Environment::capture()).map_err(|error| Failure::failed(&error))?;

    let host = host(flags)?;
    let _lock = StateLock::take(&host.directory).map_err(|error| Failure::failed(&error))?;
    super::runtime()?.block_on(turn::serve(&host)).map_err(Failure::Failed)
}

fn host(flags: &TurnFlags) -> Result<Host, Failure> {
    let directory = flags.turn_dir.clone();
    if directory == Path::new(turn::DEFAULT_DIRECTORY) && !rustix::process::geteuid().is_root() {
        return Err(Failure::Failed("this needs root: run it with `sudo`".to_owned()));
    }
    let created = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&directory);
    created
        .map_err(|error| Failure::Failed(format!("failed to create `{}`: {error}", directory.display())))?;

    let common = flags.common.clone();
    let agent_config = move || {
        configure(&common).map_err(|failure| match failure {
            Failure::Configuration(text) | Failure::Failed(text) => text,
            Failure::Verdict(_) => "the agent's configuration is invalid".to_owned(),
        })
    };
    Ok(Host { agent_config: Box::new(agent_config), settings: flags.rollout_config.clone(), directory })
}
