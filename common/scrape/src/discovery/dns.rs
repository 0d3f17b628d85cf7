//! `dns_sd_configs`: one target for each record of some names.

use super::TargetGroup;
use super::meta::{Meta, address};
use super::poll::{self, Parts, Poller};
use crate::config::fields::Fields;
use crate::config::node::Invalid;
use futures_util::future::join_all;
use quorate_fetch::FetchError;
use quorate_probe::client::{DnsRecord, DnsType, look_up};
use std::time::Duration;

const CONCURRENT_NAMES: usize = 32;

pub(super) struct Config {
    names: Vec<String>,
    /// In upper case.
    type_name: String,
    record_type: DnsType,
    port: u16,
    pub refresh_interval: Duration,
}

impl Config {
    pub(super) fn read(fields: &mut Fields) -> Result<Config, Invalid> {
        let names: Vec<String> = fields.texts("names")?.into_iter().map(String::from).collect();
        let type_name = fields.nonempty("type")?.unwrap_or("SRV").to_ascii_uppercase();
        let record_type = DnsType::parse(&type_name);
        let record_type =
            record_type.ok_or_else(|| fields.node.invalid("`type` must be SRV, A, AAAA, MX or NS"))?;
        let port = fields.port("port")?.unwrap_or(0);

        if names.is_empty() {
            return Err(fields.node.invalid("`names` must list at least one DNS name"));
        }
        if port == 0 && type_name != "SRV" {
            return Err(fields.node.invalid(format!("`port` is missing: {type_name} records have none")));
        }

        Ok(Config {
            names,
            type_name,
            record_type,
            port,
            refresh_interval: poll::refresh_interval(fields, 30)?,
        })
    }

    fn group(&self, name: &str, DnsRecord { host, port, .. }: DnsRecord) -> TargetGroup {
        let mut meta = Meta::new("__meta_dns_");
        meta.set("name", name);
        meta.set("srv_record_port", port.map(|port| port.to_string()).unwrap_or_default());
        if !self.type_name.starts_with('A') {
            meta.set(&format!("{}_record_target", self.type_name.to_ascii_lowercase()), format!("{host}."));
        }
        meta.at(address(&host, &port.unwrap_or(self.port).to_string()))
    }
}

impl Poller for &Config {
    async fn poll(&mut self) -> Result<Parts, FetchError> {
        let mut parts = Parts::new();

        // Together, because a silent server takes seconds for each name.
        for names in self.names.chunks(CONCURRENT_NAMES) {
            let answers = join_all(names.iter().map(|name| look_up(name, self.record_type))).await;
            for (name, answer) in names.iter().zip(answers) {
                let groups = answer.map(|mut records| {
                    // Servers rotate their answers.
                    records.sort_by(|one, other| (&one.host, one.port).cmp(&(&other.host, other.port)));
                    records.into_iter().map(|record| self.group(name, record)).collect()
                });
                parts.push((name.clone(), groups));
            }
        }
        Ok(parts)
    }
}
