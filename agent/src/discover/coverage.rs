//! Compares the services of a host with the agent's own configuration.

use super::Service;
use super::program::Kind;
use crate::config::AgentConfig;
use crate::sample::{HostPaths, hostname};
use quorate_fetch::{Url, host_of};
use quorate_probe::ListeningService;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// What a configuration monitors.
pub(crate) struct Coverage<'a> {
    pub(super) config: &'a AgentConfig,
    hostname: String,
    checked: Vec<Url>,
    /// Each with the name of its built-in collector.
    scraped: Vec<(Url, Option<&'static str>)>,
}

impl Coverage<'_> {
    /// Blocks, to read target files.
    pub(crate) fn of(config: &AgentConfig) -> Coverage<'_> {
        let urls = config.check.iter().flat_map(|check| check.all_urls());
        let (checked, scraped) =
            (urls.filter_map(|url| Url::parse(url).ok()).collect(), config.scrape.jobs().listed_targets());
        Coverage { config, hostname: hostname(&config.path), checked, scraped }
    }

    pub(crate) fn describe(&self, service: &Service) -> ListeningService {
        let mut row = ListeningService::default();
        row.program = service.name().to_owned();
        row.addresses = service.addresses.iter().map(ToString::to_string).collect();
        row.check = self.checked.iter().any(|url| self.leads_to(url, service) || names(url, service));
        row.metrics =
            self.scraped.iter().any(|(url, collector)| self.is_scraped_at(url, *collector, service));
        row.logs = service
            .log_directory(&self.config.path)
            .map(|directory| self.collects(&directory) || self.has_source_for(service));
        let has_collector = service.kind().is_some_and(|kind| kind != Kind::Other);
        row.built_in = service.program.is_some()
            && (!row.check || row.logs == Some(false) || has_collector && !row.metrics);
        row
    }

    fn is_scraped_at(&self, url: &Url, collector: Option<&str>, service: &Service) -> bool {
        let exporter = service.program.and_then(|program| program.exporter);
        let is_elsewhere = match collector {
            // The status page usually has a port of its own.
            Some("nginx") => service.kind() == Some(Kind::Nginx),
            Some(_) => false,
            None => exporter.is_some() && url.port() == exporter,
        };
        self.leads_to(url, service) || is_elsewhere && self.is_local(url, service)
    }

    fn leads_to(&self, url: &Url, service: &Service) -> bool {
        let port = url.port_or_known_default().or(match url.scheme() {
            "postgres" | "postgresql" => Some(5432),
            "mysql" | "mysql+tls" => Some(3306),
            "redis" | "rediss" => Some(6379),
            _ => None,
        });
        self.is_local(url, service) && service.addresses.iter().any(|address| Some(address.port()) == port)
    }

    fn is_local(&self, url: &Url, service: &Service) -> bool {
        let is_own =
            |ip: IpAddr| ip.is_loopback() || service.addresses.iter().any(|address| address.ip() == ip);
        let host = host_of(url);
        host == "localhost" || host.eq_ignore_ascii_case(&self.hostname) || host.parse().is_ok_and(is_own)
    }

    /// Whether a log source has the name that `discover` gives it. Its paths may have been edited.
    fn has_source_for(&self, service: &Service) -> bool {
        let names = [service.name().to_owned(), format!("{}-{}", service.name(), service.port())];
        self.config.logs.file.iter().any(|source| names.contains(&source.name))
    }

    /// Whether a log source reads files in a directory, or in all directories below one of its parents.
    fn collects(&self, directory: &Path) -> bool {
        let covers = |pattern: &String| match pattern.split_once("/**/").or_else(|| pattern.split_once("/*/"))
        {
            Some((parent, _)) if directory.starts_with(parent) => true,
            _ => Path::new(pattern).starts_with(directory),
        };
        self.config.logs.file.iter().flat_map(|source| &source.paths).any(covers)
    }
}

impl Service {
    /// The directory of its log files, as the agent sees it.
    pub(super) fn log_directory(&self, paths: &HostPaths) -> Option<PathBuf> {
        self.program?.logs.iter().map(|name| paths.join(format!("var/log/{name}"))).find(|path| path.is_dir())
    }
}

/// Whether a process or systemd check is about a service.
fn names(url: &Url, service: &Service) -> bool {
    let name = url.as_str().split_once(':').map_or("", |(_, name)| name.trim_start_matches('/'));
    let stem = name.split(['.', '@']).next().filter(|stem| !stem.is_empty());
    matches!(url.scheme(), "process" | "systemd")
        && stem.is_some_and(|stem| [service.name(), &service.process].contains(&stem))
}
