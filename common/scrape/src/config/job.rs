//! One entry of `scrape_configs`.

use super::client::ClientConfig;
use super::fields::{Fields, list, text};
use super::job_table::JobTable;
use super::node::{Invalid, Node};
use crate::discovery::{FileDiscovery, Source, TargetGroup};
use crate::json::JsonMetric;
use crate::relabel::Rule;
use crate::{collector, protobuf};
use quorate_servers::collector::CollectorOptions;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The job of host series.
pub(crate) const RESERVED_JOB: &str = "quorate";
/// An agent samples once a second, and could not carry more.
pub(crate) const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Classic buckets are always stored, and native ones are converted to fixed bounds, so these change nothing.
const WITHOUT_EFFECT: [&str; 5] = [
    "always_scrape_classic_histograms",
    "scrape_classic_histograms",
    "native_histogram_bucket_limit",
    "native_histogram_min_bucket_factor",
    "scrape_failure_log_file",
];
const PROTOCOLS: [(&str, &str); 5] = [
    ("OpenMetricsText1.0.0", "application/openmetrics-text;version=1.0.0"),
    ("OpenMetricsText0.0.1", "application/openmetrics-text;version=0.0.1"),
    ("PrometheusText1.0.0", "text/plain;version=1.0.0"),
    ("PrometheusText0.0.4", "text/plain;version=0.0.4"),
    ("PrometheusProto", protobuf::MEDIA_TYPE),
];
const ESCAPING_SCHEMES: [&str; 4] = ["allow-utf-8", "underscores", "dots", "values"];

/// The settings that `global` can supply.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Defaults {
    pub interval: Duration,
    pub timeout: Duration,
    /// The media types of `scrape_protocols`, best first.
    media_types: Option<Vec<&'static str>>,
    native_histograms: bool,
    pub honor_timestamps: bool,
    pub track_timestamps_staleness: bool,
    /// How targets are asked to write UTF-8 names; by default as the validation scheme needs them.
    escaping: Option<&'static str>,
    pub limits: Limits,
    pub target_limit: Option<usize>,
    pub keep_dropped_targets: Option<usize>,
}

/// Limits on one scrape.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Limits {
    pub body_bytes: Option<u64>,
    pub samples: Option<usize>,
    pub labels: Option<usize>,
    pub label_name_bytes: Option<usize>,
    pub label_value_bytes: Option<usize>,
    /// Whether a name that needs quotes fails the scrape.
    pub needs_legacy_names: bool,
}

/// A valid job.
pub(crate) struct Job {
    pub name: String,
    pub settings: Defaults,
    pub scheme: String,
    pub metrics_path: String,
    pub params: BTreeMap<String, Vec<String>>,
    pub honor_labels: bool,
    pub client: ClientConfig,
    pub static_groups: Vec<Arc<TargetGroup>>,
    pub files: Vec<FileDiscovery>,
    pub sources: Vec<Arc<Source>>,
    /// Set if the targets are servers that a built-in collector queries.
    pub collector: Option<CollectorOptions>,
    /// Whether the collector leaves out the series that an exporter has.
    pub findings_only: bool,
    pub relabel: Vec<Rule>,
    pub metric_relabel: Vec<Rule>,
    /// Not empty if the targets return JSON.
    pub json: Vec<JsonMetric>,
    /// With `settings`, everything that the job was made from.
    source: (JobTable, PathBuf),
}

impl Default for Defaults {
    fn default() -> Defaults {
        Defaults {
            interval: Duration::from_secs(60),
            timeout: Duration::from_secs(10),
            media_types: None,
            native_histograms: false,
            honor_timestamps: true,
            track_timestamps_staleness: false,
            escaping: None,
            limits: Limits::default(),
            target_limit: None,
            keep_dropped_targets: None,
        }
    }
}

impl Defaults {
    /// These settings, except for those that `fields` sets.
    pub(crate) fn overridden(&self, fields: &mut Fields) -> Result<Defaults, Invalid> {
        let interval = fields.duration("scrape_interval")?.unwrap_or(self.interval);
        let timeout = fields.duration("scrape_timeout")?.unwrap_or(self.timeout.min(interval));
        check_timing(interval, timeout).map_err(|message| fields.node.invalid(message))?;

        for key in WITHOUT_EFFECT {
            fields.get(key);
        }

        let expected = format!("one of {}", ESCAPING_SCHEMES.join(", "));
        let escaping = fields.parsed("metric_name_escaping_scheme", &expected, |text| {
            ESCAPING_SCHEMES.into_iter().find(|scheme| *scheme == text)
        })?;

        let is_legacy = fields.parsed("metric_name_validation_scheme", "`utf8` or `legacy`", |text| {
            ["utf8", "legacy"].contains(&text).then_some(text == "legacy")
        })?;
        let limits = Limits {
            body_bytes: fields.size("body_size_limit")?.or(self.limits.body_bytes),
            samples: fields.count("sample_limit")?.or(self.limits.samples),
            labels: fields.count("label_limit")?.or(self.limits.labels),
            label_name_bytes: fields.count("label_name_length_limit")?.or(self.limits.label_name_bytes),
            label_value_bytes: fields.count("label_value_length_limit")?.or(self.limits.label_value_bytes),
            needs_legacy_names: is_legacy.unwrap_or(self.limits.needs_legacy_names),
        };

        Ok(Defaults {
            interval,
            timeout,
            media_types: protocols(fields)?.or_else(|| self.media_types.clone()),
            native_histograms: fields.flag("scrape_native_histograms")?.unwrap_or(self.native_histograms),
            honor_timestamps: fields.flag("honor_timestamps")?.unwrap_or(self.honor_timestamps),
            track_timestamps_staleness: fields
                .flag("track_timestamps_staleness")?
                .unwrap_or(self.track_timestamps_staleness),
            escaping: escaping.or(self.escaping),
            limits,
            target_limit: fields.count("target_limit")?.or(self.target_limit),
            keep_dropped_targets: fields.count("keep_dropped_targets")?.or(self.keep_dropped_targets),
        })
    }

    /// The `Accept` header. Only version 1.0.0 of each format has quoted names.
    pub(crate) fn accept(&self) -> String {
        let escaping = self.escaping.unwrap_or(if self.limits.needs_legacy_names {
            "underscores"
        } else {
            "allow-utf-8"
        });

        let types = self.media_types.clone().unwrap_or_else(|| {
            let text = PROTOCOLS[..4].iter().map(|(_, media_type)| *media_type);
            self.native_histograms.then_some(protobuf::MEDIA_TYPE).into_iter().chain(text).collect()
        });
        let all = types.iter().chain(&["*/*"]).zip((1..=types.len() + 1).rev());

        let range = |(media_type, weight): (&&str, usize)| match media_type.ends_with("version=1.0.0") {
            true => format!("{media_type};escaping={escaping};q=0.{weight}"),
            false => format!("{media_type};q=0.{weight}"),
        };
        all.map(range).collect::<Vec<_>>().join(",")
    }
}

impl Job {
    /// Reads a job whose relative paths start at `dir`.
    pub(crate) fn read(node: &Node, dir: &Path, defaults: &Defaults) -> Result<Job, Invalid> {
        let mut fields = Fields::of(node, "a job")?;
        let name = fields.required("job_name")?.to_owned();
        if name == RESERVED_JOB {
            return Err(node.invalid("this name is reserved for host metrics: choose another `job_name`"));
        }

        fields.parsed("fallback_scrape_protocol", "a PrometheusText protocol", |text| {
            text.starts_with("PrometheusText").then_some(())
        })?;
        let scheme = fields.parsed("scheme", "`http` or `https`", |text| {
            ["http", "https"].contains(&text).then_some(text)
        })?;

        let mut client = ClientConfig::read(&mut fields, dir)?;
        let (collector, findings_only) = collector::config::read(&mut fields, dir, &mut client)?.unzip();
        let default_path = collector::config::default_path(collector.as_ref());
        let job = Job {
            name,
            settings: defaults.overridden(&mut fields)?,
            scheme: scheme.unwrap_or("http").to_owned(),
            metrics_path: fields.nonempty("metrics_path")?.unwrap_or(default_path).to_owned(),
            params: fields.pairs("params")?.iter().map(param).collect::<Result<_, _>>()?,
            honor_labels: fields.flag("honor_labels")?.unwrap_or(false),
            client,
            collector,
            findings_only: findings_only.unwrap_or(false),
            static_groups: each(&mut fields, "static_configs", |node| TargetGroup::read(node).map(Arc::new))?,
            sources: Source::read_all(&mut fields, dir)?,
            files: each(&mut fields, "file_sd_configs", |node| FileDiscovery::read(node, dir))?,
            relabel: each(&mut fields, "relabel_configs", Rule::read)?,
            metric_relabel: each(&mut fields, "metric_relabel_configs", Rule::read)?,
            json: each(&mut fields, "json_metrics", JsonMetric::read)?,
            source: (JobTable(node.clone()), dir.to_owned()),
        };

        fields.finish().map(|()| job)
    }
}

/// Other fields may hold credentials.
impl std::fmt::Debug for Job {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Job").field(&self.name).finish()
    }
}

impl PartialEq for Job {
    fn eq(&self, other: &Job) -> bool {
        self.source == other.source && self.settings == other.settings
    }
}

pub(crate) fn check_timing(interval: Duration, timeout: Duration) -> Result<(), &'static str> {
    match () {
        () if interval < INTERVAL_MIN => Err("`scrape_interval` must be at least 1s"),
        () if timeout > interval => Err("`scrape_timeout` must not exceed `scrape_interval`"),
        () if timeout.is_zero() => Err("`scrape_timeout` must not be zero"),
        () => Ok(()),
    }
}

fn each<T>(
    fields: &mut Fields,
    key: &'static str,
    read: impl Fn(&Node) -> Result<T, Invalid>,
) -> Result<Vec<T>, Invalid> {
    fields.list(key)?.iter().map(read).collect()
}

fn param((name, node): &(String, Node)) -> Result<(String, Vec<String>), Invalid> {
    let values = list(node, name)?.iter().map(|value| text(value, name).map(String::from));
    Ok((name.clone(), values.collect::<Result<_, _>>()?))
}

/// The media types of `scrape_protocols`.
fn protocols(fields: &mut Fields) -> Result<Option<Vec<&'static str>>, Invalid> {
    let names = fields.list("scrape_protocols")?;
    let mut types = Vec::new();
    for node in names {
        let name = text(node, "scrape_protocols")?;
        let known = PROTOCOLS.iter().find(|(known, _)| *known == name);
        let (_, media_type) = known.ok_or_else(|| node.invalid(format!("unknown protocol {name:?}")))?;
        if !types.contains(media_type) {
            types.push(*media_type);
        }
    }
    Ok((!types.is_empty()).then_some(types))
}
