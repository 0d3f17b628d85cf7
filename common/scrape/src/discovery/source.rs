//! One entry of a job's `*_sd_configs`, other than `file_sd_configs`.

use super::discoverer::Publisher;
use super::{consul, dns, docker, http, kubernetes, poll};
use crate::config::JobTable;
use crate::config::fields::Fields;
use crate::config::node::{Invalid, Node};
use std::path::{Path, PathBuf};
use std::sync::Arc;

type Read = fn(&mut Fields, &Path) -> Result<Mechanism, Invalid>;

const MECHANISMS: [(&str, Read); 5] = [
    ("consul_sd_configs", |fields, dir| consul::Config::read(fields, dir).map(Mechanism::Consul)),
    ("dns_sd_configs", |fields, _| dns::Config::read(fields).map(Mechanism::Dns)),
    ("docker_sd_configs", |fields, dir| docker::Config::read(fields, dir).map(Mechanism::Docker)),
    ("http_sd_configs", |fields, dir| http::Config::read(fields, dir).map(Mechanism::Http)),
    ("kubernetes_sd_configs", |fields, dir| kubernetes::Config::read(fields, dir).map(Mechanism::Kubernetes)),
];

/// A valid source of targets.
pub(crate) struct Source {
    /// Its place in the job, such as `dns_sd_configs[0]`.
    pub name: String,
    pub(super) mechanism: Mechanism,
    written: (JobTable, PathBuf),
}

pub(super) enum Mechanism {
    Consul(consul::Config),
    Dns(dns::Config),
    Docker(docker::Config),
    Http(http::Config),
    Kubernetes(kubernetes::Config),
}

impl Source {
    /// Reads the sources of a job whose relative paths start at `dir`.
    pub(crate) fn read_all(job: &mut Fields, dir: &Path) -> Result<Vec<Arc<Source>>, Invalid> {
        let mut sources = Vec::new();
        for (key, read) in MECHANISMS {
            for (at, node) in job.list(key)?.iter().enumerate() {
                let mut fields = Fields::of(node, &format!("an entry of `{key}`"))?;
                let mechanism = read(&mut fields, dir)?;
                fields.finish()?;
                let written = (JobTable(Node::clone(node)), dir.to_owned());
                sources.push(Arc::new(Source { name: format!("{key}[{at}]"), mechanism, written }));
            }
        }
        Ok(sources)
    }

    pub(super) fn has_settings_of(&self, other: &Source) -> bool {
        std::mem::discriminant(&self.mechanism) == std::mem::discriminant(&other.mechanism)
            && self.written == other.written
    }

    /// Publishes its targets until it is cancelled.
    pub(super) async fn run(self: Arc<Source>, publisher: Publisher) {
        match &self.mechanism {
            Mechanism::Consul(config) => poll::run(config.poller(), config.refresh_interval, publisher).await,
            Mechanism::Dns(config) => poll::run(config, config.refresh_interval, publisher).await,
            Mechanism::Docker(config) => poll::run(config.poller(), config.refresh_interval, publisher).await,
            Mechanism::Http(config) => poll::run(config.poller(), config.refresh_interval, publisher).await,
            Mechanism::Kubernetes(config) => kubernetes::run(config, publisher).await,
        }
    }
}
