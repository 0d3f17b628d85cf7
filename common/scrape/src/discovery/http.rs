//! `http_sd_configs`: target groups from a URL, in the JSON form of a target file.

use super::TargetGroup;
use super::poll::{self, Parts, Poller};
use crate::config::client::ClientConfig;
use crate::config::fields::Fields;
use crate::config::node::Invalid;
use crate::relabel::LabelMap;
use http::{HeaderName, HeaderValue};
use quorate_fetch::{FetchError, JsonApi, Url, redact_url};
use std::path::Path;
use std::time::Duration;

const INTERVAL_HEADER: HeaderName = HeaderName::from_static("x-prometheus-refresh-interval-seconds");

pub(super) struct Config {
    url: Url,
    /// As it was written, without credentials.
    shown_url: String,
    client: ClientConfig,
    pub refresh_interval: Duration,
}

struct Endpoint<'a>(&'a Config, JsonApi);

#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct Group {
    targets: Option<Vec<String>>,
    labels: Option<LabelMap>,
}

impl Config {
    pub(super) fn read(fields: &mut Fields, dir: &Path) -> Result<Config, Invalid> {
        Ok(Config {
            url: fields.url("url")?.ok_or_else(|| fields.node.invalid("`url` is missing"))?,
            shown_url: redact_url(fields.required("url")?),
            client: ClientConfig::read_for_api(fields, dir)?,
            refresh_interval: poll::refresh_interval(fields, 60)?,
        })
    }

    pub(super) fn poller(&self) -> impl Poller {
        let interval = HeaderValue::from(self.refresh_interval.as_secs());
        Endpoint(self, self.client.api(self.url.clone()).with_header(INTERVAL_HEADER, interval))
    }
}

impl Poller for Endpoint<'_> {
    async fn poll(&mut self) -> Result<Parts, FetchError> {
        let groups: Option<Vec<Group>> = self.1.get(&[], &[]).await?;
        let group = |Group { targets, labels }| {
            let mut labels: LabelMap = labels.unwrap_or_default();
            labels.retain(|_, value| !value.is_empty());
            labels.insert("__meta_url".to_owned(), self.0.shown_url.clone());
            TargetGroup { addresses: targets.unwrap_or_default(), labels }
        };
        Ok(vec![(String::new(), Ok(groups.into_iter().flatten().map(group).collect()))])
    }
}
