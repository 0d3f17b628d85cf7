//! Writes a series for each stored receiver or route that is not fully in effect.

use super::periodic_series;
use crate::app::listeners::Services;
use quorate_common::catalog::STORED_SETTING_BROKEN;
use quorate_common::model::label::Labels;
use quorate_common::shutdown::Shutdown;
use quorate_ingest::samples::Value;
use quorate_notify::stored::BrokenSetting;

/// Spawns the task.
pub(crate) fn start(services: &Services, shutdown: &Shutdown) {
    let stored = services.stored.clone();
    periodic_series::spawn("broken settings", services, shutdown, move || {
        let routing = stored.merged().settings.terms;
        routing.broken_settings().iter().filter_map(value).collect()
    });
}

fn value(setting: &BrokenSetting) -> Option<Value> {
    let labels = Labels::new([("kind", setting.kind), ("name", setting.name.as_str())]).ok()?;
    Some(Value { metric: STORED_SETTING_BROKEN.name.into(), labels, value: 1.0 })
}
