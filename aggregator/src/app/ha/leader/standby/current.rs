//! What a standby derives from its last valid configuration.

use super::{Compiled, name};
use crate::app::alerting::{pages, settings_copy};
use crate::app::configuration::made;
use crate::app::ha::leader::campaign::StandbyStatus;
use crate::app::ha::leader::outage::OutageSettings;
use crate::app::ha::leader::peers::Peers;
use crate::app::ha::shards;
use crate::app::listeners::Listeners;
use crate::config::AggregatorConfig;
use quorate_api::shard::TlsSource;
use quorate_common::config::Loaded;
use quorate_common::error::chain;
use quorate_common::program::Failure;
use quorate_identity::init::StatePaths;
use quorate_notify::standby::{LeaderLookup, SettingsSource};
use quorate_promql::LabelSet;
use std::sync::Arc;
use tokio::sync::watch;

/// The parts, each for one consumer.
pub(super) struct Current {
    /// For the leader's start.
    pub(super) compiled: Compiled,
    pub(super) receivers: watch::Sender<SettingsSource>,
    pub(super) outage: watch::Sender<OutageSettings>,
}

impl Current {
    pub(super) fn new(
        loaded: &mut Loaded<AggregatorConfig>,
        listeners: &Listeners,
    ) -> Result<Current, Failure> {
        let dashboard = listeners.public_url.complete(&mut loaded.value);
        let compiled = made(loaded, dashboard.as_ref()).map_err(|error| Failure::configuration(&error))?;
        let config = &loaded.value;
        let copy = loaded.clone();
        let fallback = compiled.1.clone();

        // A file of a receiver may have become unreadable since. The templates are not read again.
        let receivers: SettingsSource = Arc::new(move || {
            let settings = match pages::settings(&copy, dashboard.as_ref()) {
                Ok(settings) => fallback.terms.templates().apply(settings),
                Err(_) => fallback.clone(),
            };
            settings_copy::add_to(settings, &copy.value, dashboard.as_ref())
        });

        let mut labels = LabelSet::new(&config.rules.external_labels);
        labels.set("aggregator", &name(listeners));

        if !config.shard.is_empty() {
            labels.set("shard", &config.ha.shard);
        }

        let peers = Peers { addresses: shards::own_addresses(config).to_vec(), tls: client_tls(config) };
        let outage = watch::Sender::new(OutageSettings { peers, labels });
        Ok(Current { compiled, receivers: watch::Sender::new(receivers), outage })
    }

    /// Asks the configured aggregators, and the last leader that the database showed.
    pub(super) fn leader_lookup(&self, status: watch::Receiver<StandbyStatus>) -> LeaderLookup {
        let settings = self.outage.subscribe();
        Box::new(move || {
            let peers = settings.borrow().peers.clone();
            let holder = status.borrow().holder.clone();
            Box::pin(async move { peers.open_alerts(holder.as_slice()).await })
        })
    }

    /// Passes a reloaded configuration to the consumers.
    pub(super) fn replace(&mut self, new: Current) {
        self.receivers.send_replace(new.receivers.borrow().clone());
        self.outage.send_replace(new.outage.borrow().clone());
        self.compiled = new.compiled;
    }
}

/// Reads the files for each connection, because they are renewed while the aggregator runs.
fn client_tls(config: &AggregatorConfig) -> TlsSource {
    let paths = StatePaths::below(&config.state_dir);
    Arc::new(move || {
        let authority =
            quorate_identity::ca::Authority::load(&paths.authority).map_err(|error| chain(&error))?;
        shards::client_tls(&paths, &authority).map_err(|error| chain(&error))
    })
}
