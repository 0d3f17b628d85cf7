//! The members of released types that have no public path, which the generator cannot check.
//!
//! Callers reach them through a public field, as in `config.ha.lease`. They cannot construct or destructure such a
//! type, so it may gain fields. Values are put in a tuple before their types are checked, which prevents coercion.

use quorate_aggregator::config::Config;
use quorate_alerting::state_history::RuleVersion;
use quorate_analysis::explain::{ConditionResult, Part};
use quorate_api::live::{Feed, Topic};
use quorate_common::model::alert::Severity;
use quorate_common::quantity::Period;
use quorate_promql::LabelSet;
use quorate_rules::NoData;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::Arc;

fn is_value(_: &(impl Clone + Debug + PartialEq + Send + Sync)) {}

fn is_stored(_: &(impl Clone + Debug + PartialEq + Serialize + DeserializeOwned)) {}

fn is_section(_: &(impl Clone + Debug + Default + Eq + Serialize + DeserializeOwned)) {}

fn is_handle(_: &(impl Clone + Default + Send + Sync)) {}

fn is_future(_: impl Future<Output = ()> + Send) {}

fn config_sections(config: Config) {
    is_section(&config.ha);
    is_section(&config.database);
    let fields = (config.ha.shard, config.ha.lease, config.database.url_file);
    let _: (String, Period, PathBuf) = fields;
}

fn rule_version_alert(version: RuleVersion) {
    let Some(alert) = version.alert else { return };
    is_stored(&alert);
    let timing = (alert.for_ms, alert.keep_firing_for_ms, alert.cooldown_ms, alert.recover);
    let _: (u64, u64, u64, Option<(Option<String>, u64)>) = timing;
    let rest = (alert.on_no_data, alert.severity, alert.severity_label, alert.labels);
    let _: (NoData, Severity, Arc<str>, Vec<(Arc<str>, String)>) = rest;
}

fn condition_result_parts(result: ConditionResult) {
    let parts: Vec<_> = result.parts;
    for measured in parts {
        is_value(&measured);
        let shared = &measured;
        let members = (shared.holds(), shared.text(), measured.part, measured.left, measured.right);
        let _: (bool, String, Part, Vec<(LabelSet, f64)>, Vec<(LabelSet, f64)>) = members;
    }
}

fn feed_demand(feed: &Feed, topic: Topic, topics: &[Topic]) {
    is_handle(&feed.demand);
    let _: Box<dyn Send + Sync> = Box::new(feed.demand.listen(topics));
    let _: ((), ()) = (feed.demand.forget(topic), feed.demand.fulfil(topic));
    is_future(feed.demand.heard(topic, true));
    is_future(feed.demand.current(topics));
}
