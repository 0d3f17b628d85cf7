//! Validates check definitions.

use crate::adapter::{Adapter, TLS_SUFFIX};
use crate::check::Check;
use crate::endpoint::{SCHEMES, Scheme};
use crate::options::is_default;
use crate::protocol::Protocol;
use quorate_common::model::label::Labels;
use quorate_common::quantity::Period;
use quorate_common::terminal::text::{clean, steers};
use quorate_fetch::{Credential, Dialer, HttpConfig};
use std::collections::BTreeSet;

const NAME_BYTES_MAX: usize = 128;
const URL_BYTES_MAX: usize = 2000;
const URLS_MAX: usize = 100;
const LABELS_MAX: usize = 24;
/// All labels together. Every report repeats them.
const LABEL_BYTES_MAX: usize = 4096;
/// The labels that the runner sets.
const RESERVED_LABELS: [&str; 4] = ["job", "instance", "service", "phase"];
const INTERVAL_MIN: Period = Period::from_secs(1);
pub(crate) const INTERVAL_MAX: Period = Period::from_secs(400 * 86_400);
const TIMEOUT_MAX: Period = Period::from_secs(300);

/// Why a check is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("check `{check}`: {message}")]
pub struct CheckError {
    /// The name of the check.
    pub check: String,
    /// The problem and its fix, without secrets.
    pub message: String,
}

/// Validates each check, and that their names differ.
///
/// # Errors
/// The first problem.
pub fn validate_all(checks: &[Check]) -> Result<(), CheckError> {
    let mut names = BTreeSet::new();
    checks.iter().try_for_each(|check| {
        check.validate()?;
        let fix = "the name is used twice: rename one, or list both endpoints in `urls`";
        names.insert(&check.name).then_some(()).ok_or_else(|| check.error(fix))
    })
}

impl Check {
    /// Validates the definition, except for the syntax of `locations`. It reads no files.
    ///
    /// # Errors
    /// The first problem.
    pub fn validate(&self) -> Result<(), CheckError> {
        let steps = [name, times, labels, urls, credentials, applicable];
        steps.into_iter().try_for_each(|step| step(self)).map_err(|message| self.error(&message))
    }

    /// Validates a check that comes from another host, and so may not read files.
    ///
    /// # Errors
    /// The first problem.
    pub fn validate_assigned(&self) -> Result<(), CheckError> {
        // Whether patterns match would reveal a password on a command line, one character at a time.
        if self.process.pid_file.is_some() || self.process.cmdline.is_some() {
            return Err(self.error(
                "`process.pid_file` and `process.cmdline` are only allowed in the configuration of the host that \
                 runs the check: match by name and `process.user`, or use a systemd check",
            ));
        }
        if self.files().next().is_some() {
            return Err(self.error(
                "`*_file` options are only allowed in the configuration of the host that runs the check: use \
                 `password`, `bearer_token`, `tls.ca`, `tls.cert` and `tls.key`",
            ));
        }
        self.validate()
    }

    /// Reads the files that the check names, for `check-config`.
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    pub fn verify_files(&self) -> Result<(), CheckError> {
        let mut secrets = [&self.password_file, &self.bearer_token_file].into_iter().flatten();
        let read = secrets.try_for_each(|path| Credential::File(path.clone()).read().map(drop));
        read.and_then(|()| self.tls.verify_files()).map_err(|error| self.error(&error.message))
    }

    /// An error about this check.
    pub fn error(&self, message: &str) -> CheckError {
        let name = if self.name.is_empty() { "(unnamed)" } else { &self.name };
        CheckError {
            check: clean(&name.chars().take(NAME_BYTES_MAX).collect::<String>()),
            message: clean(message),
        }
    }
}

fn ensure(holds: bool, message: impl Into<String>) -> Result<(), String> {
    if holds { Ok(()) } else { Err(message.into()) }
}

fn name(check: &Check) -> Result<(), String> {
    let name = &check.name;
    ensure(!name.is_empty(), "`name` is missing")?;
    ensure(name.len() <= NAME_BYTES_MAX, format!("`name` is longer than {NAME_BYTES_MAX} bytes"))?;
    let is_plain = !name.contains(steers) && name.trim() == name;
    ensure(is_plain, "`name` has a control character, or starts or ends with a space")?;
    let is_cluster = |name: &String| (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.contains(steers);
    ensure(check.cluster.iter().all(is_cluster), "`cluster` is not the name of a cluster")?;
    ensure(check.min_failing != Some(0), "`min_failing` must be at least 1")
}

fn times(check: &Check) -> Result<(), String> {
    let within = |key: &str, value: Period, min: Period, max: Period| {
        ensure((min..=max).contains(&value), format!("`{key}` is {value}, expected {min} to {max}"))
    };
    let shortest = Period::from_millis(1);
    within("interval", check.interval, INTERVAL_MIN, INTERVAL_MAX)?;
    within("down_after", check.down_after, shortest, TIMEOUT_MAX)?;
    within("degraded_after", check.degraded_after, shortest, TIMEOUT_MAX)?;
    within("timeout", check.effective_timeout(), shortest, TIMEOUT_MAX)?;
    within("for", check.for_duration.unwrap_or_default(), Period::default(), INTERVAL_MAX)?;
    within("grace", check.grace.unwrap_or_default(), Period::default(), INTERVAL_MAX)
}

fn labels(check: &Check) -> Result<(), String> {
    ensure(check.labels.len() <= LABELS_MAX, format!("more than {LABELS_MAX} labels"))?;
    let bytes: usize = check.labels.iter().map(|(name, value)| name.len() + value.len()).sum();
    ensure(bytes <= LABEL_BYTES_MAX, format!("the labels are longer than {LABEL_BYTES_MAX} bytes in total"))?;
    if let Some(name) = RESERVED_LABELS.iter().find(|name| check.labels.contains_key(**name)) {
        return Err(format!("the label `{name}` is set by Quorate: choose another name"));
    }
    let pairs = check.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    Labels::legacy(pairs).map(drop).map_err(|error| error.to_string())
}

fn urls(check: &Check) -> Result<(), String> {
    ensure(check.url.is_none() || check.urls.is_empty(), "set only one of `url` and `urls`")?;
    let count = check.all_urls().count();
    ensure(count > 0, "`url` is missing")?;
    ensure(count <= URLS_MAX, format!("more than {URLS_MAX} URLs: split the service"))?;
    ensure(count == 1 || !check.is_push(), "a push check has no other URLs")?;
    let mut seen = BTreeSet::new();
    for (index, (url, shown)) in check.all_urls().zip(check.endpoints()).enumerate() {
        let key =
            if check.url.is_some() { "`url`".to_owned() } else { format!("URL {} of `urls`", index + 1) };
        ensure(
            url.len().max(shown.len()) <= URL_BYTES_MAX,
            format!("{key} is longer than {URL_BYTES_MAX} bytes"),
        )?;
        ensure(
            !url.contains(steers) && url.trim() == url,
            format!("{key} has a control character or outer space"),
        )?;
        let scheme = Scheme::of(url).ok_or_else(|| format!("{key} must start with a scheme: {SCHEMES}"))?;
        if scheme != Scheme::Push {
            let problem = |problem: String| {
                if problem.starts_with('`') { problem } else { format!("{key}: {problem}") }
            };
            Protocol::new(url, check, &HttpConfig::default(), &Dialer::default()).map_err(problem)?;
        }
        ensure(seen.insert(shown), format!("{key} repeats an earlier one, apart from its credentials"))?;
    }
    Ok(())
}

fn credentials(check: &Check) -> Result<(), String> {
    let passwords = usize::from(check.password.is_some()) + usize::from(check.password_file.is_some());
    let tokens = usize::from(check.bearer_token.is_some()) + usize::from(check.bearer_token_file.is_some());
    let message = "set only one of `password`, `password_file`, `bearer_token` and `bearer_token_file`";
    ensure(passwords + tokens <= 1, message)?;
    check.tls.validate().map_err(|problem| format!("`tls`: {problem}"))
}

/// An option that no endpoint uses would be a condition that is silently never checked.
fn applicable(check: &Check) -> Result<(), String> {
    let secure = ["https", "tls", "grpcs", "rediss", "postgres", "postgresql", "mysql+tls"];
    let mail = ["smtp", "smtps", "imap", "imaps", "pop3", "pop3s"];
    // An `http` endpoint may redirect to `https`.
    let maybe_secure = [&secure[..], &mail, &["http"]].concat();
    let web = ["http", "https", "grpc", "grpcs"];
    let login = [&web[..], &["postgres", "postgresql", "redis", "rediss", "mysql", "mysql+tls"]].concat();
    let options: [(&str, bool, &[&str]); 11] = [
        ("http", !is_default(&check.http), &["http", "https"]),
        ("tcp", !is_default(&check.tcp), &["tcp", "tls"]),
        ("dns", !is_default(&check.dns), &["dns"]),
        ("process", !is_default(&check.process), &["process"]),
        ("systemd", !is_default(&check.systemd), &["systemd"]),
        ("grace", check.grace.is_some(), &["push"]),
        ("tls", !is_default(&check.tls), &maybe_secure),
        ("cert_validity_min", check.cert_validity_min.is_some(), &maybe_secure),
        ("username", check.username.is_some(), &login),
        ("password", check.password.is_some() || check.password_file.is_some(), &login),
        ("bearer_token", check.bearer_token.is_some() || check.bearer_token_file.is_some(), &web),
    ];
    let used: Vec<String> =
        check.all_urls().filter_map(|url| Some(url.split_once(':')?.0.to_ascii_lowercase())).collect();
    for (key, is_set, schemes) in options {
        let applies = used.iter().any(|scheme| schemes.contains(&scheme.as_str()))
            || check.all_urls().filter_map(Adapter::of_url).any(|adapter| adapter.options.contains(&key))
            || key == "tls" && used.iter().any(|scheme| scheme.ends_with(TLS_SUFFIX));
        ensure(
            !is_set || applies,
            format!("`{key}` applies only to these URL schemes: {}", schemes.join(", ")),
        )?;
    }
    Ok(())
}
