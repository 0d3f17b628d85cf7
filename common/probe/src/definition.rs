//! A [`Check`] together with its added keys, as one table of keys.
//!
//! Only options that are set are serialised. An agent that lacks one refuses the check, instead of ignoring the option.

use crate::added::AddedCheck;
use crate::check::Check;
use crate::endpoint::Scheme;
use crate::job::AssignedCheck;
use crate::restart::RestartOptions;
use crate::validate::{CheckError, INTERVAL_MAX};
use quorate_common::quantity::Period;
use quorate_common::records::Record;
use quorate_fetch::{HttpConfig, HttpSettings, Target, Url};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};
use std::fmt;
use std::ops::Deref;

/// All keys of a `[[check]]`. It holds secrets: show only [`CheckDefinition::redacted`].
#[derive(Clone, PartialEq)]
pub struct CheckDefinition {
    pub(crate) check: Check,
    pub(crate) client: HttpConfig,
    /// The added keys that are not in `client`.
    added: AddedCheck,
}

/// A check that the aggregator asks an agent to run. It supersedes [`AssignedCheck`], in the same format.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Assignment {
    pub(crate) check: CheckDefinition,
    #[serde(default)]
    pub(crate) store_series: bool,
}

impl Record for Assignment {
    const KIND: &'static str = AssignedCheck::KIND;
}

impl Assignment {
    /// An assignment whose series the agent stores.
    pub fn new(check: CheckDefinition) -> Assignment {
        Assignment { check, store_series: true }
    }

    /// The check.
    pub fn check(&self) -> &CheckDefinition {
        &self.check
    }
}

impl CheckDefinition {
    /// Pairs checks with their added keys. Checks from the environment come last, and have none.
    pub fn zip(checks: &[Check], added: &[AddedCheck]) -> Vec<CheckDefinition> {
        let added = added.iter().cloned().chain(std::iter::repeat_with(AddedCheck::default));
        checks.iter().zip(added).map(|(check, added)| CheckDefinition::new(check.clone(), added)).collect()
    }

    fn new(check: Check, added: AddedCheck) -> CheckDefinition {
        let (client, added) = added.split();
        CheckDefinition { check, client, added }
    }

    /// When the job of a push check starts. The aggregator validates the syntax.
    pub fn schedule(&self) -> Option<&str> {
        self.added.schedule.as_deref()
    }

    /// The time zone of the schedule.
    pub fn time_zone(&self) -> Option<&str> {
        self.added.time_zone.as_deref()
    }

    /// How long a scheduled job may run.
    pub fn run_time(&self) -> Period {
        self.added.run_time.unwrap_or_default()
    }

    /// Removes the restart options. Only the agent that defines the check does so; validation refuses them elsewhere.
    pub fn take_restart(&mut self) -> Option<RestartOptions> {
        self.added.restart.take()
    }

    /// As [`Check::validate`].
    ///
    /// # Errors
    /// The first problem.
    pub fn validate(&self) -> Result<(), CheckError> {
        self.check.validate()?;
        self.validate_schedule()?;
        if self.added.restart.is_some() {
            return Err(
                self.error("`restart` is only allowed in the `agent.toml` of the host that runs the unit")
            );
        }
        let settings = self
            .client
            .strict_settings()
            .map_err(|(key, problem)| self.error(&format!("`{key}` {problem}")))?;
        let is_http = self.all_urls().any(|url| Scheme::of(url) == Some(Scheme::Http));
        if let Some(key) = self.client.keys().keys().next().filter(|_| !is_http) {
            return Err(self.error(&format!("`{key}` applies only to these URL schemes: http, https")));
        }
        let Check { username, password, password_file, bearer_token, bearer_token_file, .. } = &self.check;
        let has_login = username.is_some() || password.is_some() || password_file.is_some();
        if self.client.authenticates() && (has_login || bearer_token.is_some() || bearer_token_file.is_some())
        {
            return Err(self.error("set only one of `basic_auth`, `authorization`, `bearer_token`, and `username` with `password`"));
        }
        self.http.headers.keys().try_for_each(|name| self.validate_header(name, &settings))
    }

    fn validate_schedule(&self) -> Result<(), CheckError> {
        let AddedCheck { schedule, time_zone, run_time, .. } = &self.added;
        let problem = match schedule {
            None if time_zone.is_some() || run_time.is_some() => "`time_zone` and `run_time` need `schedule`",
            Some(_) if !self.is_push() => "`schedule` applies only to these URL schemes: push",
            Some(_) if self.interval != Check::default().interval => {
                "set only one of `interval` and `schedule`"
            }
            Some(_) if self.run_time() > INTERVAL_MAX => {
                &format!("`run_time` must be at most {INTERVAL_MAX}")
            }
            _ => return Ok(()),
        };
        Err(self.error(problem))
    }

    /// Refuses a header of `http.headers` that would not reach the server.
    fn validate_header(&self, name: &str, settings: &HttpSettings) -> Result<(), CheckError> {
        let is_forwarded = |url: Url| url.scheme() == "http" && settings.proxy(&Target::from(&url)).is_some();
        let problem = if self.client.has_header(name) {
            "is also in `http_headers`: remove one"
        } else if name.eq_ignore_ascii_case("authorization") && self.client.authenticates() {
            "cannot be combined with `basic_auth` or `authorization`: remove one"
        } else if name.eq_ignore_ascii_case("host") && self.all_urls().flat_map(Url::parse).any(is_forwarded)
        {
            "is replaced by the proxy of an http:// URL: write that host in the URL, use https://, or list the \
             URL's host in `no_proxy`"
        } else {
            return Ok(());
        };
        Err(self.error(&format!("`http.headers.{name}` {problem}")))
    }

    /// As [`Check::validate_assigned`].
    ///
    /// # Errors
    /// The first problem.
    pub fn validate_assigned(&self) -> Result<(), CheckError> {
        if self.client.files().next().is_some() || self.client.proxy_from_environment {
            return Err(self.error(
                "`*_file` options, `files` and `proxy_from_environment` are only allowed in the configuration of the \
                 host that runs the check: write the values in the check",
            ));
        }
        self.check.validate_assigned().and_then(|()| self.validate())
    }

    /// As [`Check::verify_files`].
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    pub fn verify_files(&self) -> Result<(), CheckError> {
        self.check.verify_files()?;
        self.client.file_problems().first().map_or(Ok(()), |(_, error)| Err(self.error(&error.message)))
    }

    /// A copy that is safe to show.
    pub fn redacted(&self) -> CheckDefinition {
        CheckDefinition {
            check: self.check.redacted(),
            client: self.client.redacted(),
            added: self.added.clone(),
        }
    }
}

impl From<Check> for CheckDefinition {
    fn from(check: Check) -> CheckDefinition {
        CheckDefinition::new(check, AddedCheck::default())
    }
}

impl Deref for CheckDefinition {
    type Target = Check;

    fn deref(&self) -> &Check {
        &self.check
    }
}

impl fmt::Debug for CheckDefinition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Check {}", serde_json::to_string(&self.redacted()).map_err(|_| fmt::Error)?)
    }
}

impl Serialize for CheckDefinition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Keys<'a> {
            #[serde(flatten)]
            check: &'a Check,
            #[serde(flatten)]
            client: Map<String, Value>,
            #[serde(flatten)]
            added: &'a AddedCheck,
        }
        Keys { check: &self.check, client: self.client.keys(), added: &self.added }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for CheckDefinition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<CheckDefinition, D::Error> {
        let keys = Map::<String, Value>::deserialize(deserializer)?;
        let (added, check): (Map<_, _>, Map<_, _>) =
            keys.into_iter().partition(|(key, _)| AddedCheck::KEYS.contains(&key.as_str()));
        Ok(CheckDefinition::new(
            serde_json::from_value(check.into()).map_err(D::Error::custom)?,
            serde_json::from_value(added.into()).map_err(D::Error::custom)?,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Job;
    use quorate_fetch::Dialer;
    use serde_json::json;

    #[test]
    fn http_options_are_validated_hidden_and_refused_by_an_old_agent() {
        for (key, value, refusal) in [
            ("basic_auth", json!({"username": "a", "password": "hunter2"}), None),
            ("authorization", json!({"credentials": "hunter2"}), None),
            ("http_headers", json!({"A": {"values": ["hunter2"], "secrets": ["hunter2"]}}), None),
            ("proxy_url", json!("a:hunter2@proxy"), None),
            ("proxy_connect_header", json!({"A": ["hunter2"]}), Some("needs `proxy_url`")),
            ("no_proxy", json!("a"), Some("needs `proxy_url`")),
            ("basic_auth", json!({"username_file": "/f"}), Some("only allowed")),
            ("basic_auth", json!({"password_file": "/f"}), Some("only allowed")),
            ("authorization", json!({"credentials_file": "/f"}), Some("only allowed")),
            ("http_headers", json!({"A": {"files": ["/f"]}}), Some("only allowed")),
            ("proxy_password_file", json!("/f"), Some("only allowed")),
            ("proxy_from_environment", json!(true), Some("only allowed")),
        ] {
            let check = serde_json::from_value(json!({"name": "a", "url": "http://a", key: value})).unwrap();
            let assignment = Assignment::new(check);
            let found = Job::from_assignment("a", &assignment, &Dialer::default()).refusal;
            assert_eq!(found.is_some(), refusal.is_some(), "{key}: {found:?}");
            assert!(found.unwrap_or_default().contains(refusal.unwrap_or_default()), "{key}");
            assert!(!format!("{assignment:?}").contains("hunter2"), "{key}");
            let sent = serde_json::to_string(&assignment).unwrap();
            assert_eq!(serde_json::from_str::<Assignment>(&sent).unwrap(), assignment);
            let old = serde_json::from_str::<AssignedCheck>(&sent).unwrap_err().to_string();
            assert!(old.starts_with(&format!("unknown field `{key}`")), "{old}");
        }
        let plain = AssignedCheck { check: Check::new("a", "http://a"), store_series: true };
        let sent = serde_json::to_string(&Assignment::new(plain.check.clone().into())).unwrap();
        assert_eq!(sent, serde_json::to_string(&plain).unwrap());
    }

    #[test]
    fn a_header_that_would_be_replaced_is_refused() {
        for (header, mut check, refusal) in [
            (
                "X-A",
                json!({"url": "http://a", "http_headers": {"x-a": {"values": ["b"]}}}),
                Some("remove one"),
            ),
            (
                "Authorization",
                json!({"url": "http://a", "basic_auth": {"username": "a"}}),
                Some("remove one"),
            ),
            ("Authorization", json!({"url": "http://a", "bearer_token": "a"}), None),
            ("Host", json!({"url": "http://a", "proxy_url": "p"}), Some("`no_proxy`")),
            ("Host", json!({"url": "http://a", "proxy_url": "p", "no_proxy": "a"}), None),
            ("Host", json!({"url": "https://a", "proxy_url": "p"}), None),
        ] {
            (check["name"], check["http"]) = (json!("a"), json!({"headers": {header: "b"}}));
            let found = serde_json::from_value::<CheckDefinition>(check.clone()).unwrap().validate().err();
            assert_eq!(found.is_some(), refusal.is_some(), "{check}: {found:?}");
            assert!(found.zip(refusal).is_none_or(|(found, fix)| found.message.contains(fix)), "{check}");
        }
    }
}
