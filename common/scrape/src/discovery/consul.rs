//! `consul_sd_configs`: one target for each instance of the selected services in Consul's catalog.

use super::TargetGroup;
use super::meta::{Meta, address, items, text};
use super::poll::{self, Parts, Poller};
use crate::config::client::ClientConfig;
use crate::config::fields::{self, Fields};
use crate::config::node::Invalid;
use http::{HeaderName, HeaderValue};
use quorate_common::config::Environment;
use quorate_fetch::{FetchError, JsonApi, Url, reason};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

const TOKEN_HEADER: HeaderName = HeaderName::from_static("x-consul-token");

type Query = Vec<(&'static str, String)>;

pub(super) struct Config {
    url: Url,
    client: ClientConfig,
    token: Option<HeaderValue>,
    services: Vec<String>,
    tags: Vec<String>,
    tag_separator: String,
    /// The parameters of all requests.
    query: Query,
    filter: String,
    health_filter: String,
    pub refresh_interval: Duration,
}

struct Catalog<'a> {
    config: &'a Config,
    api: JsonApi,
    /// The services that have timed out, oldest first. They are asked last, so that they delay no other.
    slow: Vec<String>,
}

impl Config {
    pub(super) fn read(fields: &mut Fields, dir: &Path) -> Result<Config, Invalid> {
        let mut query = Query::new();
        for (key, parameter) in [("datacenter", "dc"), ("namespace", "ns"), ("partition", "partition")] {
            query.extend(fields.nonempty(key)?.map(|value| (parameter, value.to_owned())));
        }

        if fields.flag("allow_stale")?.unwrap_or(true) {
            query.push(("stale", "true".to_owned()));
        }

        for (name, node) in fields.pairs("node_meta")? {
            query.push(("node-meta", format!("{name}:{}", fields::text(&node, &name)?)));
        }

        let mut list = |key| Ok(fields.texts(key)?.into_iter().map(String::from).collect());
        let services: Result<_, Invalid> = list("services");
        let tags = list("tags");
        Ok(Config {
            url: url(fields)?,
            client: ClientConfig::read_for_api(fields, dir)?,
            token: token(fields)?,
            services: services?,
            tags: tags?,
            tag_separator: fields.text("tag_separator")?.unwrap_or(",").to_owned(),
            query,
            filter: fields.text("filter")?.unwrap_or_default().to_owned(),
            health_filter: fields.text("health_filter")?.unwrap_or_default().to_owned(),
            refresh_interval: poll::refresh_interval(fields, 30)?,
        })
    }

    pub(super) fn poller(&self) -> impl Poller {
        let api = self.client.api(self.url.clone());
        let api = self.token.iter().fold(api, |api, token| api.with_header(TOKEN_HEADER, token.clone()));
        Catalog { config: self, api, slow: Vec::new() }
    }

    fn query<'a>(&'a self, filter: &'a str) -> Vec<(&'a str, &'a str)> {
        self.query.iter().map(|(name, value)| (*name, value.as_str())).chain([("filter", filter)]).collect()
    }

    fn group(&self, name: &str, instance: &Value) -> TargetGroup {
        let node = &instance["Node"];
        let service = &instance["Service"];
        let mut meta = Meta::new("__meta_consul_");
        let tags = items(&service["Tags"]).map(text).collect::<Vec<_>>();
        let separator = &self.tag_separator;
        meta.set("service", name);
        meta.set("tags", format!("{separator}{}{separator}", tags.join(separator)));
        meta.set("health", health(&instance["Checks"]));
        meta.copy(node, &[("address", "Address"), ("node", "Node"), ("dc", "Datacenter")]);
        meta.copy_all("metadata_", &node["Meta"]);
        meta.copy_all("tagged_address_", &node["TaggedAddresses"]);
        meta.copy(service, &[("service_address", "Address"), ("service_port", "Port"), ("service_id", "ID")]);
        meta.copy(service, &[("namespace", "Namespace"), ("partition", "Partition")]);
        meta.copy_all("service_metadata_", &service["Meta"]);

        let host = [service, node].map(|it| text(&it["Address"])).into_iter().find(|host| !host.is_empty());
        meta.at(address(&host.unwrap_or_default(), &text(&service["Port"])))
    }
}

impl Catalog<'_> {
    async fn service_names(&mut self) -> Result<Vec<String>, FetchError> {
        let Config { services, tags, filter, .. } = self.config;
        if !services.is_empty() && filter.is_empty() {
            return Ok(services.clone());
        }
        let all: BTreeMap<String, Value> =
            self.api.get(&["v1", "catalog", "services"], &self.config.query(filter)).await?;
        let has_tags = |own: &Value| tags.iter().all(|tag| items(own).any(|own| own == tag));
        let selected = self
            .unless_hidden(Vec::from_iter(all))?
            .into_iter()
            .filter(|(name, own)| (services.is_empty() || services.contains(name)) && has_tags(own));
        Ok(selected.map(|(name, _)| name).collect())
    }

    /// Consul answers a token with too few rights with status 200. A partial view may be deliberate.
    fn unless_hidden<T>(&self, results: Vec<T>) -> Result<Vec<T>, FetchError> {
        if results.is_empty() && self.api.last_header("x-consul-results-filtered-by-acls") == Some("true") {
            let message = "Consul's ACLs hide all results: give the token `service:read` and `node:read`";
            return Err(FetchError::new(reason::CONFIG, message));
        }
        Ok(results)
    }
}

impl Poller for Catalog<'_> {
    async fn poll(&mut self) -> Result<Parts, FetchError> {
        let config = self.config;
        let mut parts = Parts::new();
        let mut query = config.query(&config.health_filter);
        query.extend(config.tags.iter().map(|tag| ("tag", tag.as_str())));

        let mut names = self.service_names().await?;
        let mut timeout = None::<String>;
        self.slow.retain(|name| names.contains(name));
        names.sort_by_cached_key(|name| self.slow.iter().position(|slow| slow == name));

        for name in names {
            // If Consul hangs, each further service would take as long.
            if let Some(message) = &timeout {
                parts.push((name, Err(FetchError::new(reason::TIMEOUT, message))));
                continue;
            }

            let instances = self.api.get::<Value>(&["v1", "health", "service", &name], &query).await;
            timeout =
                instances.as_ref().err().filter(|it| it.reason == reason::TIMEOUT).map(ToString::to_string);
            self.slow.retain(|slow| *slow != name);

            if timeout.is_some() {
                self.slow.push(name.clone());
            }

            let groups =
                instances.map(|all| items(&all).map(|instance| config.group(&name, instance)).collect());
            parts.push((name, groups.and_then(|groups| self.unless_hidden(groups))));
        }
        Ok(parts)
    }
}

fn url(fields: &mut Fields) -> Result<Url, Invalid> {
    let scheme = fields.nonempty("scheme")?;
    let server = fields.nonempty("server")?.unwrap_or("localhost:8500");
    let text = if server.contains("://") {
        server.to_owned()
    } else {
        format!("{}://{server}", scheme.unwrap_or("http"))
    };
    let url = Url::parse(&text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let mut url =
        url.ok_or_else(|| fields.node.invalid("`server` must be `host:port`, and `scheme` http or https"))?;
    if let Some(prefix) = fields.nonempty("path_prefix")? {
        url.set_path(prefix);
    }

    // `Url` escapes everything else.
    let escaped = |text: &str| text.replace('%', "%25");
    if let Some(name) = fields.nonempty("username")? {
        _ = url.set_username(&escaped(name));
    }

    if let Some(text) = fields.nonempty("password")? {
        _ = url.set_password(Some(&escaped(text)));
    }
    Ok(url)
}

fn token(fields: &mut Fields) -> Result<Option<HeaderValue>, Invalid> {
    let environment = Environment::capture();
    let Some(token) = fields.nonempty("token")?.or(environment.get("CONSUL_HTTP_TOKEN")) else {
        return Ok(None);
    };
    let mut value =
        HeaderValue::from_str(token).map_err(|_| fields.node.invalid("`token` has a control character"))?;
    value.set_sensitive(true);
    Ok(Some(value))
}

/// The worst status of an instance's checks.
fn health(checks: &Value) -> &'static str {
    let is_maintenance = |id: String| id == "_node_maintenance" || id.starts_with("_service_maintenance:");
    if items(checks).any(|check| is_maintenance(text(&check["CheckID"]))) {
        return "maintenance";
    }
    let is_reported = |status: &&str| items(checks).any(|check| check["Status"] == **status);
    ["critical", "warning"].into_iter().find(is_reported).unwrap_or("passing")
}

#[cfg(test)]
mod tests {
    use crate::config::Jobs;
    use crate::discovery::source::Mechanism;

    #[tokio::test]
    async fn results_that_acls_hide_are_an_error() {
        use super::Poller;
        use std::io::{BufRead, BufReader, Write};
        for (services, body, is_filtered, fails) in [
            ("web", "[]", true, true),
            ("", "{}", true, true),
            ("", r#"{"untagged":[]}"#, true, false),
            ("web", "[]", false, false),
            ("web", "[{}]", true, false),
        ] {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            let source = format!(
                "{{server: '{}', tags: [a], services: [{services}]}}",
                listener.local_addr().unwrap()
            );
            std::thread::spawn(move || {
                let (mut stream, _) = listener.accept().unwrap();
                BufReader::new(&stream).lines().map(Result::unwrap).find(String::is_empty).unwrap();
                let header = format!("X-Consul-Results-Filtered-By-ACLs: {is_filtered}");
                write!(stream, "HTTP/1.1 200 OK\r\n{header}\r\n\r\n{body}").unwrap();
            });
            let jobs =
                Jobs::parse(&format!("scrape_configs: [{{job_name: j, consul_sd_configs: [{source}]}}]"))
                    .unwrap();
            let Mechanism::Consul(config) = &jobs.valid[0].sources[0].mechanism else { panic!() };
            let error = config
                .poller()
                .poll()
                .await
                .and_then(|parts| parts.into_iter().try_for_each(|(_, part)| part.map(drop)))
                .err();
            assert_eq!(
                error.map(|error| error.message.contains("node:read")),
                fails.then_some(true),
                "{body}"
            );
        }
    }

    #[test]
    fn keeps_a_password_and_labels_a_namespace() {
        let job = "scrape_configs: [{job_name: j, consul_sd_configs: [{username: u, password: a%41b}]}]";
        let jobs = Jobs::parse(job).unwrap();
        let Mechanism::Consul(config) = &jobs.valid[0].sources[0].mechanism else { panic!() };
        assert_eq!(config.url.password(), Some("a%2541b"));
        let labels =
            config.group("s", &serde_json::json!({"Service": {"Namespace": "n", "Partition": "p"}})).labels;
        assert_eq!([&labels["__meta_consul_namespace"], &labels["__meta_consul_partition"]], ["n", "p"]);
    }
}
