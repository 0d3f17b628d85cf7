//! The series that the aggregator writes about itself.

pub(crate) mod broken_settings;
pub(crate) mod cert_metrics;
pub(crate) mod churn_series;
pub(crate) mod config_series;
pub(crate) mod damaged_files;
pub(crate) mod durations;
pub(crate) mod empty_files;
pub(crate) mod failing_rules;
pub(crate) mod periodic_series;
