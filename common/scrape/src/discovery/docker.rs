//! `docker_sd_configs`: one target for each TCP port of each running container of Docker or Podman.

use super::TargetGroup;
use super::meta::{Meta, address, items, members, text};
use super::poll::{self, Parts, Poller};
use crate::config::client::ClientConfig;
use crate::config::fields::Fields;
use crate::config::node::Invalid;
use quorate_fetch::{FetchError, JsonApi, Url};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// The most containers in a row that share the network of another.
const SHARING_DEPTH_MAX: usize = 8;

pub(super) struct Config {
    host: Url,
    client: ClientConfig,
    /// As the API takes them; empty for none.
    filters: String,
    port: u16,
    host_networking_host: String,
    match_first_network: bool,
    pub refresh_interval: Duration,
}

struct Daemon<'a>(&'a Config, Result<JsonApi, FetchError>);

impl Config {
    pub(super) fn read(fields: &mut Fields, dir: &Path) -> Result<Config, Invalid> {
        let expected = "a URL such as unix:///var/run/docker.sock or https://host:2376";
        let host = fields.parsed("host", expected, |text| {
            let url = Url::parse(&text.replacen("tcp://", "http://", 1)).ok()?;
            let is_socket = url.scheme() == "unix" && !url.has_host() && url.path().starts_with('/');
            (is_socket || matches!(url.scheme(), "http" | "https")).then_some(url)
        })?;

        let mut filters: BTreeMap<&str, BTreeMap<&str, bool>> = BTreeMap::new();
        for node in fields.list("filters")? {
            let mut filter = Fields::of(node, "an entry of `filters`")?;
            let values = filters.entry(filter.required("name")?).or_default();
            values.extend(filter.texts("values")?.into_iter().map(|value| (value, true)));
            filter.finish()?;
        }

        Ok(Config {
            host: host.ok_or_else(|| fields.node.invalid("`host` is missing"))?,
            client: ClientConfig::read_for_api(fields, dir)?,
            filters: if filters.is_empty() {
                String::new()
            } else {
                serde_json::to_string(&filters).unwrap_or_default()
            },
            port: fields.port("port")?.unwrap_or(80),
            host_networking_host: fields.nonempty("host_networking_host")?.unwrap_or("localhost").to_owned(),
            match_first_network: fields.flag("match_first_network")?.unwrap_or(true),
            refresh_interval: poll::refresh_interval(fields, 60)?,
        })
    }

    pub(super) fn poller(&self) -> impl Poller {
        match self.host.scheme() {
            "unix" => Daemon(self, JsonApi::at_socket(self.host.path().into())),
            _ => Daemon(self, Ok(self.client.api(self.host.clone()))),
        }
    }

    fn groups(&self, containers: &[Value], networks: &[Value]) -> Vec<TargetGroup> {
        let mut groups = Vec::new();
        for container in containers.iter().filter(|container| container["Names"][0].is_string()) {
            let mut attached = attachments(container, containers);
            attached.truncate(if self.match_first_network { 1 } else { attached.len() });
            for attachment in attached {
                let network = networks.iter().find(|network| network["Id"] == attachment["NetworkID"]);
                groups.extend(self.groups_in_network(container, attachment, network.unwrap_or(&Value::Null)));
            }
        }
        groups
    }

    fn groups_in_network(&self, container: &Value, attachment: &Value, network: &Value) -> Vec<TargetGroup> {
        let mut meta = Meta::new("__meta_docker_");
        let mode = text(&container["HostConfig"]["NetworkMode"]);
        let addresses = ["IPAddress", "GlobalIPv6Address"].map(|key| text(&attachment[key]));
        let ip = addresses.into_iter().find(|ip| !ip.is_empty()).unwrap_or_default();
        meta.copy(
            container,
            &[("container_id", "Id"), ("container_image", "Image"), ("container_image_id", "ImageID")],
        );
        meta.set("container_name", text(&container["Names"][0]));
        meta.set("container_network_mode", &mode);
        meta.copy_all("container_label_", &container["Labels"]);
        meta.set("network_ip", &ip);
        meta.copy(network, &[("network_id", "Id"), ("network_name", "Name"), ("network_scope", "Scope")]);
        meta.copy(network, &[("network_internal", "Internal"), ("network_ingress", "Ingress")]);
        meta.copy_all("network_label_", &network["Labels"]);

        let of_port = |port: &Value| {
            let mut meta = meta.clone();
            meta.copy(port, &[("port_private", "PrivatePort")]);
            if port["PublicPort"].as_u64() > Some(0) {
                meta.copy(port, &[("port_public", "PublicPort"), ("port_public_ip", "IP")]);
            }
            meta.at(address(&ip, &text(&port["PrivatePort"])))
        };
        let groups: Vec<_> =
            items(&container["Ports"]).filter(|port| port["Type"] == "tcp").map(of_port).collect();
        match () {
            () if !groups.is_empty() => groups,
            () if mode == "host" => vec![meta.at(self.host_networking_host.clone())],
            () => vec![meta.at(address(&ip, &self.port.to_string()))],
        }
    }
}

/// A container's settings in each of its networks, by the network's name.
fn attachments<'a>(container: &'a Value, all: &'a [Value]) -> Vec<&'a Value> {
    let owner = |container: &&Value| {
        let id = container["HostConfig"]["NetworkMode"].as_str()?.strip_prefix("container:")?;
        all.iter().find(|other| other["Id"] == id)
    };
    let own = |container: &'a Value| -> BTreeMap<&String, &Value> {
        members(&container["NetworkSettings"]["Networks"]).filter(|(_, it)| it.is_object()).collect()
    };
    let mut chain = std::iter::successors(Some(container), owner).take(SHARING_DEPTH_MAX).map(own);
    chain.find(|networks| !networks.is_empty()).unwrap_or_default().into_values().collect()
}

impl Poller for Daemon<'_> {
    async fn poll(&mut self) -> Result<Parts, FetchError> {
        let api = self.1.as_mut().map_err(|error| error.clone())?;
        // Paths without a version are deprecated. They remain for a proxy that hides `/version`.
        let daemon: Value = api.get(&["version"], &[]).await.unwrap_or_default();
        let version = daemon["ApiVersion"].as_str().map(|number| format!("v{number}"));
        let path = |rest: &[&'static str]| [version.as_deref().as_slice(), rest].concat();
        let containers: Vec<Value> =
            api.get(&path(&["containers", "json"]), &[("filters", &self.0.filters)]).await?;
        let networks: Vec<Value> = api.get(&path(&["networks"]), &[]).await?;
        Ok(vec![(String::new(), Ok(self.0.groups(&containers, &networks)))])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::node::from_yaml;
    use serde_json::json;

    #[test]
    fn the_address_follows_the_network_mode() {
        let container = |id: &str, mode: &str, networks: Value| json!({"Id": id, "Names": [id], "HostConfig": {"NetworkMode": mode}, "NetworkSettings": {"Networks": networks}});
        let two =
            json!({"z": {"IPAddress": "10.0.0.2"}, "a": {"GlobalIPv6Address": "fd00::2", "NetworkID": "n"}});
        let containers = [
            container("two", "bridge", two),
            container("sidecar", "container:two", json!({})),
            container("host", "host", json!({"host": {}})),
            container("circle", "container:circle", Value::Null),
        ];
        let groups = |settings: &str| {
            let node = from_yaml(&format!("{{host: 'unix:///s', port: 9, {settings}}}")).unwrap();
            let config = Config::read(&mut Fields::of(&node, "").unwrap(), Path::new("")).unwrap();
            config.groups(&containers, &[json!({"Id": "n", "Name": "a", "Internal": false})])
        };
        let first = groups("");
        let addresses: Vec<_> = first.iter().map(|group| &group.addresses[0]).collect();
        assert_eq!(addresses, ["[fd00::2]:9", "[fd00::2]:9", "localhost"]);
        assert_eq!(first[1].labels["__meta_docker_network_internal"], "false");
        assert_eq!(groups("match_first_network: false")[1].addresses, ["10.0.0.2:9"]);
    }
}
