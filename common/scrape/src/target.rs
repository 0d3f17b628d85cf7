//! Derives a target's URL and labels from its discovered labels, as Prometheus does.

use crate::collector;
use crate::config::fields::duration;
use crate::config::job::{Job, RESERVED_JOB, check_timing};
use crate::relabel::{self, LabelMap};
use crate::report::TargetReport;
use quorate_common::model::label::Labels;
use quorate_common::quantity::Period;
use quorate_servers::collector::CollectorOptions;
use std::sync::Arc;
use std::time::Duration;
use url::Url;

const ADDRESS: &str = "__address__";
const SCHEME: &str = "__scheme__";
const PATH: &str = "__metrics_path__";
const INTERVAL: &str = "__scrape_interval__";
const TIMEOUT: &str = "__scrape_timeout__";
const PARAM: &str = "__param_";
/// Parts of the names of URL parameters whose values are not shown.
const SECRET_WORDS: [&str; 7] = ["token", "secret", "pass", "key", "auth", "sig", "credential"];
/// An annotation in Kubernetes may hold a whole manifest.
const SHOWN_BYTES_MAX: usize = 512;
const SHOWN_TOTAL_BYTES_MAX: usize = 4_096;
const HIDDEN: &str = "xxxxx";

/// One endpoint to scrape.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub job: Arc<Job>,
    pub url: Url,
    /// Valid, and sorted by name.
    pub labels: Vec<(String, String)>,
    pub interval: Duration,
    pub timeout: Duration,
    /// Set if every scrape must fail.
    pub refusal: Option<String>,
    /// As the API shows them.
    pub discovered: LabelMap,
}

/// The labels of an address before relabelling.
pub(crate) fn discovered_labels(job: &Job, address: &str, group: &LabelMap) -> LabelMap {
    let mut labels = group.clone();
    relabel::set(&mut labels, ADDRESS, address.to_owned());

    let defaults = [
        ("job", job.name.clone()),
        (SCHEME, job.scheme.clone()),
        (PATH, job.metrics_path.clone()),
        (INTERVAL, period(job.settings.interval).to_string()),
        (TIMEOUT, period(job.settings.timeout).to_string()),
    ];

    let params =
        job.params.iter().filter_map(|(name, all)| Some((format!("{PARAM}{name}"), all.first()?.clone())));
    for (name, value) in defaults.into_iter().map(|(name, value)| (name.to_owned(), value)).chain(params) {
        labels.entry(name).or_insert(value);
    }
    labels
}

/// The labels without credentials, for the API.
pub(crate) fn shown_labels(labels: &LabelMap) -> LabelMap {
    let shown = |name: &str, value: &str| match name.strip_prefix(PARAM) {
        Some(param) => shown_param(param, value),
        None if name == ADDRESS => value.rsplit('@').next().unwrap_or_default().to_owned(),
        None if value.len() > SHOWN_BYTES_MAX => {
            format!("{}...", &value[..value.floor_char_boundary(SHOWN_BYTES_MAX)])
        }
        None => value.to_owned(),
    };
    let mut all: Vec<_> = labels.iter().map(|(name, value)| (name.clone(), shown(name, value))).collect();

    // An agent sends them after every scrape, so their size is bounded. Annotations are left out first.
    all.sort_by_key(|(name, _)| (name.starts_with("__meta_"), name.contains("_annotation")));
    let mut bytes = 0;
    all.retain(|(name, value)| {
        bytes += name.len() + value.len();
        bytes <= SHOWN_TOTAL_BYTES_MAX || !name.starts_with("__meta_")
    });
    all.into_iter().collect()
}

fn period(duration: Duration) -> Period {
    Period::from_millis(duration.as_millis() as u64)
}

impl Target {
    /// Relabels a target; `None` if that drops it.
    pub(crate) fn new(job: &Arc<Job>, discovered: &LabelMap) -> Result<Option<Target>, String> {
        let mut labels = discovered.clone();
        if !relabel::apply(&job.relabel, &mut labels) {
            return Ok(None);
        }

        let url = url(job, &labels)?;
        let time = |name| labels.get(name).and_then(|text| duration(text)).ok_or(format!("invalid `{name}`"));
        let interval = time(INTERVAL)?;
        let timeout = time(TIMEOUT)?;
        check_timing(interval, timeout)?;

        let address = labels.remove(ADDRESS).unwrap_or_default();
        let on_this_host = job.collector.as_ref().and_then(|_| collector::local_instance(&url));
        labels.entry("instance".to_owned()).or_insert(on_this_host.unwrap_or(address));

        if labels.get("job").is_some_and(|job| job == RESERVED_JOB) {
            return Err(format!(
                "the job `{RESERVED_JOB}` is reserved for host metrics: use another `job` label"
            ));
        }

        let public = labels.into_iter().filter(|(name, _)| !name.starts_with("__"));
        let is_legacy = job.settings.limits.needs_legacy_names;
        let labels = if is_legacy { Labels::legacy(public) } else { Labels::new(public) };
        let labels = labels.map_err(|error| error.to_string())?;
        let labels = labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Ok(Some(Target {
            job: job.clone(),
            url,
            labels,
            interval,
            timeout,
            refusal: None,
            discovered: shown_labels(discovered),
        }))
    }

    /// Whether a target with the same labels differs at most in its discovered labels.
    pub(crate) fn is_scraped_like(&self, other: &Target) -> bool {
        (Arc::ptr_eq(&self.job, &other.job) || self.job == other.job)
            && (&self.url, self.interval, self.timeout) == (&other.url, other.interval, other.timeout)
            && self.refusal == other.refusal
    }

    /// Its state before the first scrape.
    pub(crate) fn report(&self) -> TargetReport {
        let mut url = self.url.clone();
        if url.query().is_some() {
            let pairs =
                self.url.query_pairs().map(|(name, value)| (name.clone(), shown_param(&name, &value)));
            url.query_pairs_mut().clear().extend_pairs(pairs);
        }

        TargetReport {
            pool: self.job.name.clone(),
            url: url.into(),
            discovered_labels: self.discovered.clone(),
            labels: self.labels.iter().cloned().collect(),
            interval: period(self.interval).to_string(),
            timeout: period(self.timeout).to_string(),
            ..TargetReport::default()
        }
    }
}

fn shown_param(name: &str, value: &str) -> String {
    if SECRET_WORDS.iter().any(|word| name.to_lowercase().contains(word)) {
        return HIDDEN.to_owned();
    }
    // Multi-target exporters take a URL, which may have a password.
    let with_password = Url::parse(value).ok().filter(|url| url.password().is_some());
    let hidden = with_password.and_then(|mut url| url.set_password(Some(HIDDEN)).ok().map(|()| url.into()));
    hidden.unwrap_or_else(|| value.to_owned())
}

fn url(job: &Job, labels: &LabelMap) -> Result<Url, String> {
    let get = |name| labels.get(name).map_or("", String::as_str);
    let scheme = get(SCHEME);
    let address = get(ADDRESS);
    if job.collector.as_ref().is_some_and(collector::config::has_unix_targets)
        && address.starts_with("unix:/")
    {
        let url = Url::parse(address).ok().filter(|url| !url.has_host() && !address.contains(['?', '#']));
        return url.ok_or_else(|| "a socket must be `unix:/path`".to_owned());
    }

    if address.is_empty() || address.contains(['/', '@', '?', '#', '\\']) {
        let keys = job.collector.as_ref().and_then(collector::config::login_keys);
        let keys = keys.as_deref().unwrap_or("`scheme`, `metrics_path` and `basic_auth` in the job");
        return Err(format!("a target must be `host:port`: set {keys}"));
    }

    let parse = |scheme| {
        Url::parse(&format!("{scheme}://{address}")).map_err(|error| format!("invalid address: {error}"))
    };
    if let Some(scheme) = job.collector.as_ref().and_then(CollectorOptions::scheme) {
        return parse(scheme);
    }
    if !["http", "https"].contains(&scheme) {
        return Err(format!("`{SCHEME}` must be `http` or `https`"));
    }

    let mut url = parse(scheme)?;
    url.set_path(&get(PATH).replace('%', "%25"));

    let mut params = job.params.clone();
    for (name, value) in labels.iter().filter_map(|(name, value)| Some((name.strip_prefix(PARAM)?, value))) {
        let values = params.entry(name.to_owned()).or_default();
        values.splice(..values.len().min(1), [value.clone()]);
    }

    for (name, value) in params.iter().flat_map(|(name, all)| all.iter().map(move |value| (name, value))) {
        url.query_pairs_mut().append_pair(name, value);
    }
    Ok(url)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Jobs;

    fn check(job: &str, address: &str) -> String {
        let jobs = Jobs::parse(&format!("scrape_configs: [{{job_name: j, {job}}}]")).unwrap();
        match Target::new(&jobs.valid[0], &discovered_labels(&jobs.valid[0], address, &LabelMap::new())) {
            Ok(Some(target)) => {
                let report = target.report();
                assert!(!format!("{report:?}").contains("hunter2"));
                format!("{} {} {}", report.url, Labels::new(target.labels).unwrap(), report.interval)
            }
            Ok(None) => "dropped".to_owned(),
            Err(error) => error,
        }
    }

    #[test]
    fn derives_url_and_labels() {
        let blackbox = "metrics_path: /probe, params: {module: [a, b]}, relabel_configs: [\
            {source_labels: [__address__], target_label: __param_target}, \
            {source_labels: [__param_target], target_label: instance}, \
            {target_label: __address__, replacement: 'box:9115'}, {target_label: __scrape_interval__, replacement: 20s}]";
        for (job, address, expect) in [
            ("", "a:1", r#"http://a:1/metrics {instance="a:1",job="j"} 1m"#),
            ("scheme: https", "[::1]", r#"https://[::1]/metrics {instance="[::1]",job="j"} 1m"#),
            (
                blackbox,
                "https://x/",
                r#"http://box:9115/probe?module=a&module=b&target=https%3A%2F%2Fx%2F {instance="https://x/",job="j"} 20s"#,
            ),
            (
                "params: {api_key: [hunter2], t: ['redis://u:hunter2@h']}",
                "a",
                "http://a/metrics?api_key=xxxxx&t=redis%3A%2F%2Fu%3Axxxxx%40h",
            ),
            ("relabel_configs: [{action: drop}]", "a:1", "dropped"),
            ("", "http://a:1/metrics", "a target must be `host:port`"),
            ("redis: {}", "redis://a:1", "a target must be `host:port`: set `username`, `password_file`"),
            ("", "a:99999", "invalid address: invalid port number"),
            (
                "relabel_configs: [{target_label: job, replacement: quorate}]",
                "a:1",
                "the job `quorate` is reserved",
            ),
        ] {
            let found = check(job, address);
            assert!(found.starts_with(expect), "{found}");
        }
    }
}
