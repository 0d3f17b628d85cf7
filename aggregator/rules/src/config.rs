//! The `[rules]` config section.

#[doc(hidden)]
pub use crate::compat::AddedConfig;
pub use crate::usage_thresholds::Percent;

use quorate_common::config_subset;
use quorate_common::quantity::Period;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Where rule files are, and which rules are enabled.
#[derive(Clone, Debug, PartialEq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct RulesConfig {
    /// Rule files: Quorate TOML, Prometheus YAML, or simple rules in JSON. Paths may contain `*`, `?` and `[a-z]`.
    /// A rule with the same name as a built-in rule overrides it.
    pub files: Vec<String>,
    /// Rule files whose expressions are LogQL, such as those of Loki's ruler. Same formats and wildcards as `files`.
    pub log_files: Vec<String>,
    /// Evaluation interval for rules that do not set their own.
    pub interval: Period,
    /// Presets of built-in rules to enable: `cluster`, `host`, `quorate`, `checks`, `host-extra`, `service`, `http`,
    /// `coverage`, `chat`, `scrape`, a kind of server such as `postgresql`, or `all`. `default` stands for all but
    /// `host-extra`, `service`, `http`, `chat` and the rule `LowCacheHitRate`, or for all if the state directory was created
    /// by version 0.1.0.
    pub presets: Vec<String>,
    /// Names of built-in rules to enable in addition to the presets.
    pub enabled: Vec<String>,
    /// Names of rules to disable. Takes precedence over `presets` and `enabled`.
    #[serde(alias = "disabled")]
    pub off: Vec<String>,
    /// The value of `externalURL` in templates: this aggregator's public URL, such as `https://quorate.example.org`.
    /// If empty, the URL of the web dashboard. Notifications link to it unless `http.url` is set.
    pub external_url: String,
    /// The value of `$externalLabels` in templates: labels that distinguish this aggregator from others.
    pub external_labels: BTreeMap<String, String>,
    /// How long resolved alerts and their history are retained.
    #[serde(alias = "alert_retention")]
    pub alerts_kept: Period,
    /// How long a node may stay down after a clean shutdown before the built-in rule `NodeStopped` fires.
    pub stop_grace: Period,
    /// CPU usage above which the built-in rule `CpuUsageHigh` fires. Also set by `CPU_ALERT_THRESHOLD`.
    pub cpu_threshold: Percent,
    /// Memory usage above which the built-in rule `HighMemoryUsage` fires. Also set by `MEMORY_ALERT_THRESHOLD`.
    pub memory_threshold: Percent,
    /// Filesystem usage above which the built-in rule `DiskUsageHigh` fires. Also set by `DISK_ALERT_THRESHOLD`.
    pub disk_threshold: Percent,
    /// Thresholds of built-in rules for the nodes or series with certain labels, `[[rules.threshold]]`. Each has
    /// `rule`, `value` and, unless it is for all series, `match`. See docs/reference/alerts.md.
    pub threshold: Vec<crate::LabelThreshold>,
}

config_subset! {
    /// The keys that a [`RuleSet`](crate::RuleSet) is compiled with, and keeps. New keys go in [`RulesConfig`].
    #[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config: RulesConfig {
        pub files: Vec<String>,
        pub log_files: Vec<String>,
        pub interval: Period,
        pub presets: Vec<String>,
        pub enabled: Vec<String>,
        #[serde(alias = "disabled")]
        pub off: Vec<String>,
        pub external_url: String,
        pub external_labels: BTreeMap<String, String>,
        #[serde(alias = "alert_retention")]
        pub alerts_kept: Period,
        pub stop_grace: Period,
        pub cpu_threshold: Percent,
        pub memory_threshold: Percent,
        pub disk_threshold: Percent,
    }
}

const DAY_S: u64 = 86_400;

impl Default for RulesConfig {
    fn default() -> RulesConfig {
        RulesConfig {
            files: vec!["/etc/quorate/rules.d/*".to_owned()],
            log_files: Vec::new(),
            interval: Period::from_secs(15),
            presets: vec![crate::preset::DEFAULT.to_owned()],
            enabled: Vec::new(),
            off: Vec::new(),
            external_url: String::new(),
            external_labels: BTreeMap::new(),
            alerts_kept: Period::from_secs(730 * DAY_S),
            stop_grace: Period::from_secs(180),
            cpu_threshold: Percent::CPU,
            memory_threshold: Percent::MEMORY,
            disk_threshold: Percent::DISK,
            threshold: Vec::new(),
        }
    }
}

impl RulesConfig {
    /// The keys that rules are compiled with.
    pub fn for_rule_set(&self) -> Config {
        self.clone().into()
    }
}

impl Config {
    /// Each duration setting in milliseconds, with its valid range: 100 ms to a day for the interval, and a day to
    /// twenty years for alert retention.
    pub fn bounds(&self) -> [(&'static str, u64, RangeInclusive<u64>); 2] {
        let day_ms = DAY_S * 1_000;
        [
            ("rules.interval", self.interval.as_millis(), 100..=day_ms),
            ("rules.alerts_kept", self.alerts_kept.as_millis(), day_ms..=20 * 365 * day_ms),
        ]
    }

    /// The interval, assumed to be validated already.
    pub(super) fn interval_ms(&self) -> u32 {
        u32::try_from(self.interval.as_millis()).unwrap_or(u32::MAX)
    }
}
