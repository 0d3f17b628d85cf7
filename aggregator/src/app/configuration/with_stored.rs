//! Checks the file's receivers and routes together with the stored ones, as the aggregator will run them.

use super::route_warnings;
use crate::app::alerting::settings_copy;
use crate::config::AggregatorConfig;
use quorate_common::config::Loaded;
use quorate_common::terminal::finding::Finding;
use quorate_notify::routing::RoutingConfig;
use quorate_notify::task::Settings;
use std::sync::Arc;

const CHECK: &str = "stored settings";

/// The routing of both sources.
pub(crate) struct MergedRouting {
    routing: Arc<RoutingConfig>,
    /// Why the stored settings are missing from it.
    read_error: Option<std::io::Error>,
}

impl MergedRouting {
    /// Adds the state directory's copy of the stored settings to those of the file.
    pub(crate) fn new(config: &AggregatorConfig, file: &Settings) -> MergedRouting {
        match settings_copy::try_read(&config.state_dir) {
            Ok(stored) => {
                let merged = stored.add_to(file.clone(), &config.notify, None);
                MergedRouting { routing: merged.settings.terms, read_error: None }
            }
            Err(error) => MergedRouting { routing: file.terms.clone(), read_error: Some(error) },
        }
    }

    /// The stored settings that are broken, or that none could be checked.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        if let Some(error) = &self.read_error {
            let text = format!("stored receivers and routes were not checked: {error}");
            return vec![
                Finding::warning(CHECK, text).advise("run this command as root or as the aggregator's user"),
            ];
        }
        let broken = self.routing.broken_settings().iter();
        broken.map(|setting| Finding::warning(CHECK, setting.to_string()).advise(setting.advice())).collect()
    }

    /// The likely mistakes in the routes, each with its location.
    pub(crate) fn route_warnings(&self, loaded: &Loaded<AggregatorConfig>) -> Vec<String> {
        let mut found = route_warnings::find(&self.routing, &loaded.value.rules.external_labels);
        // A stored route that could not be read may name the receiver.
        if self.read_error.is_none() {
            found.extend(route_warnings::unused_receivers(&self.routing));
        }
        found.iter().map(|(key, text)| loaded.problem("aggregator", key, text).to_string()).collect()
    }
}
