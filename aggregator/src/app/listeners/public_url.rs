//! The URL under which users reach the HTTP listener, for login links, heartbeats, notifications and rule templates.

use super::Services;
use crate::config::AggregatorConfig;
use quorate_api::grpc::check::CheckHandler;
use quorate_api::http::cross_site::Hosts;
use quorate_api::http::session::Sessions;
use quorate_api::http::{config as http, ui};
use quorate_notify::receiver::DashboardUrl;
use std::net::SocketAddr;
use std::sync::Arc;

/// Resolves the public URL from the configuration and the listener's address.
#[derive(Clone)]
pub(crate) struct PublicUrl {
    /// The hosts and origins that the listener accepts.
    pub hosts: Hosts,
    /// The listener's own address, as a URL.
    listener: String,
}

/// Applies a new `http.url` on reload.
pub(crate) struct PublicUrlReloader {
    /// Resolves the URL.
    pub url: PublicUrl,
    sessions: Sessions,
    checks: CheckHandler,
}

impl PublicUrl {
    /// `names` are the aggregator's host names in order of preference.
    pub(crate) fn new(
        config: &http::Config,
        listen: SocketAddr,
        names: &[String],
        is_tls: bool,
    ) -> PublicUrl {
        let hosts = Hosts::new(names.iter().map(String::as_str)).with_url(&config.url);
        PublicUrl { hosts, listener: ui::address(&http::Config::default(), listen, (names, is_tls)) }
    }

    /// The base of login links and heartbeat URLs: `http.url`, or else the listener's address.
    pub(crate) fn base(&self, config: &http::Config) -> Arc<str> {
        if config.url.is_empty() { &self.listener } else { config.url.trim_end_matches('/') }.into()
    }

    /// Returns the URL that notifications link to, and makes it the default of `rules.external_url`.
    pub(crate) fn complete(&self, config: &mut AggregatorConfig) -> Option<DashboardUrl> {
        let candidates = [&config.http.url, &config.rules.external_url, &self.listener];
        let dashboard = candidates.into_iter().find_map(|url| DashboardUrl::parse(url))?;
        if config.rules.external_url.is_empty() {
            dashboard.as_str().clone_into(&mut config.rules.external_url);
        }
        Some(dashboard)
    }

    /// The handle for reloads.
    pub(crate) fn reloader(&self, services: &Services) -> PublicUrlReloader {
        PublicUrlReloader {
            url: self.clone(),
            sessions: services.sessions.clone(),
            checks: services.checks.clone(),
        }
    }
}

impl PublicUrlReloader {
    /// Makes the listener accept the URL, and new links use it.
    pub(crate) fn set(&self, config: &http::Config) {
        self.url.hosts.set_url(&config.url);
        self.sessions.set_base_url(self.url.base(config));
        self.checks.set_url(self.url.base(config));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notifications_use_the_first_usable_url() {
        let (listener, proxy, other) =
            ("https://agg.example:7444", "https://ops.example/q", "https://q.example");
        for (url, external_url, expect) in [
            ("", "", (listener, listener)),
            ("https://ops.example/q/", "", (proxy, proxy)),
            ("", other, (other, other)),
            (proxy, other, (proxy, other)),
            ("ops.example", "/q", (listener, "/q")),
        ] {
            let mut config = AggregatorConfig::default();
            (config.http.url, config.rules.external_url) = (url.into(), external_url.into());
            let names = ["agg.example".to_owned()];
            let public = PublicUrl::new(&config.http, "0.0.0.0:7444".parse().unwrap(), &names, true);
            let dashboard = public.complete(&mut config).unwrap();
            assert_eq!(
                (dashboard.as_str(), config.rules.external_url.as_str()),
                expect,
                "{url} {external_url}"
            );
        }
    }
}
