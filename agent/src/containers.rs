//! Containers' names, health, restarts, OOM kills and network traffic, from the socket of Docker or Podman.

mod events;
mod host_kills;
mod runtime;
mod series;
mod units;

use crate::sample::{ContainerNames, HostPaths};
use quorate_common::appender::Appender;
use quorate_common::clock::Clock;
use runtime::{Api, Runtime};
use serde::{Deserialize, Serialize};
use series::State;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// As often as the cgroups are read.
pub(crate) const INTERVAL: Duration = Duration::from_secs(15);

/// The section `[containers]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// The socket of Docker or Podman, such as `/run/docker.sock`; empty for none. The agent only reads from it, but
    /// access to it amounts to root.
    pub socket: PathBuf,
    /// The containers that instances name.
    #[serde(skip)]
    pub(crate) saved: Vec<String>,
    /// The units of those containers.
    #[serde(skip)]
    pub(crate) units: BTreeMap<String, String>,
}

impl Config {
    pub(crate) fn check(&self) -> Result<(), String> {
        match self.socket.as_os_str().is_empty() || self.socket.is_absolute() {
            true => Ok(()),
            false => Err("`containers.socket` must be an absolute path, such as /run/docker.sock".to_owned()),
        }
    }
}

/// Polls the runtime until it is cancelled.
pub(crate) async fn run(
    config: &Config,
    paths: &HostPaths,
    names: &ContainerNames,
    samples: &mut dyn Appender,
    clock: &dyn Clock,
) -> Infallible {
    let Ok(mut runtime) = Runtime::new(config.socket.clone()) else { return std::future::pending().await };
    runtime.saved.clone_from(&config.saved);

    let Ok(api) = Api::new(config.socket.clone()) else { return std::future::pending().await };
    let events = Mutex::new(events::Events::default());
    let mut following = std::pin::pin!(events::follow(api, &events, clock));
    let mut state = State::default();
    let mut units = units::Units::default();
    let mut last_error = None;
    loop {
        let now_s = clock.now().wall.as_millis() / 1_000;
        let mut polled = tokio::select! {
            polled = runtime.poll(paths, now_s) => polled,
            never = &mut following => return never,
        };
        let mut error = polled.as_ref().err().map(ToString::to_string);
        if let Ok(found) = &mut polled {
            events.lock().unwrap_or_else(PoisonError::into_inner).apply(found, now_s);
            units.apply(found, &config.units, paths, now_s).await;
            names.replace(
                found
                    .containers
                    .iter()
                    .map(|it| (it.id.clone(), (it.name.clone(), it.image.clone())))
                    .collect(),
            );
            error.clone_from(&found.warning);
        }

        let (series, values) = state.update(polled.ok(), now_s);
        let error = samples.append(&series, &values).err().map(|error| error.to_string()).or(error);
        if let Some(error) = error.as_ref().filter(|error| last_error.as_ref() != Some(*error)) {
            tracing::warn!(class = "failure", error, "failed to read containers from `containers.socket`");
        }

        last_error = error;
        tokio::time::timeout(INTERVAL, &mut following).await.ok();
    }
}
