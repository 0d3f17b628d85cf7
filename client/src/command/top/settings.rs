//! `top.toml`: thresholds and additional metric rows.

use super::metric::Unit;
use crate::config::ConfigError;
use quorate_common::config::{self, Environment};
use serde::Deserialize;
use std::path::Path;

/// The name of the file in the client's configuration directory.
pub(crate) const FILE: &str = "top.toml";

/// The contents of the file.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Settings {
    pub(super) thresholds: Thresholds,
    pub(super) metric: Vec<Row>,
}

/// The values at which a built-in row turns red: percentages, and milliseconds for the response time.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Thresholds {
    pub cpu_high: f64,
    pub memory_high: f64,
    pub disk_high: f64,
    pub response_time_high: f64,
    pub error_rate_high: f64,
}

/// A user's metric row. It replaces the built-in row of the same name.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Row {
    pub name: String,
    pub expr: String,
    pub unit: Option<Unit>,
    pub threshold: Option<f64>,
}

impl Default for Thresholds {
    fn default() -> Thresholds {
        Thresholds {
            cpu_high: 80.0,
            memory_high: 85.0,
            disk_high: 90.0,
            response_time_high: 1000.0,
            error_rate_high: 5.0,
        }
    }
}

impl Settings {
    /// Reads a file and reports all its problems at once.
    pub(crate) fn load(path: &Path) -> Result<Settings, ConfigError> {
        Ok(config::load("top", Some(path), &Environment::default())?.value)
    }

    /// Reads the file in `directory`, if there is one.
    pub(super) fn load_from(directory: Option<&Path>) -> Result<Settings, ConfigError> {
        match directory.map(|directory| directory.join(FILE)) {
            Some(path) if path.try_exists().unwrap_or(false) => Settings::load(&path),
            _ => Ok(Settings::default()),
        }
    }
}
