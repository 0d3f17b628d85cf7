//! The superseded functions that take a check in two parts.

#![allow(missing_docs, reason = "each item is documented under its current name")]

use crate::{ApiConfig, Checks, Dependencies, ServiceTask, validate_central};
use quorate_common::clock::Clock;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::time::WallTime;
use quorate_common::records::FleetRecords;
use quorate_identity::registry::Registry;
use quorate_identity::registry::RegistryError;
use quorate_ingest::samples::Intake;
use quorate_probe::{AddedCheck, Check, CheckConfig, CheckDefinition, CheckError};
use std::sync::Arc;
use tokio::sync::watch;

#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Settings {
    pub checks: Vec<Check>,
    pub api: ApiConfig,
}

#[doc(hidden)]
pub struct Inputs {
    pub settings: Settings,
    pub registry: Registry,
    pub records: FleetRecords,
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    pub intake: Arc<Intake>,
    pub clock: Arc<dyn Clock>,
    pub stopped: Option<WallTime>,
}

#[doc(hidden)]
pub fn validate(check: &Check) -> Result<(), CheckError> {
    validate_central(&check.clone().into())
}

#[doc(hidden)]
pub fn validate_definition(check: &CheckDefinition) -> Result<(), CheckError> {
    validate_central(&check.clone().into())
}

impl Checks {
    #[doc(hidden)]
    pub fn configure(&self, settings: Settings) {
        self.configure_with(settings, &[]);
    }

    #[doc(hidden)]
    pub fn configure_with(&self, settings: Settings, added: &[AddedCheck]) {
        self.set_config(join(&settings.checks, added), settings.api);
    }
}

impl ServiceTask {
    #[doc(hidden)]
    pub async fn open(inputs: Inputs) -> Result<(Checks, ServiceTask), RegistryError> {
        ServiceTask::open_with(inputs, &[]).await
    }

    #[doc(hidden)]
    pub async fn open_with(
        inputs: Inputs,
        added: &[AddedCheck],
    ) -> Result<(Checks, ServiceTask), RegistryError> {
        let Inputs { settings, registry, records, snapshots, intake, clock, stopped } = inputs;
        let dependencies = Dependencies { registry, records, snapshots, intake, clock };
        ServiceTask::start(dependencies, join(&settings.checks, added), settings.api, stopped).await
    }
}

fn join(checks: &[Check], added: &[AddedCheck]) -> Vec<CheckConfig> {
    CheckDefinition::zip(checks, added).into_iter().map(Into::into).collect()
}
