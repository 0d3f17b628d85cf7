//! The section `[status_page]`.

use std::collections::BTreeSet;

const SERVICES_MAX: usize = 200;

/// The section `[status_page]`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// Whether the HTTP listener serves the page at `/public/`, without a login.
    pub enabled: bool,
    /// The page's heading.
    pub title: String,
    /// The services to show, in order: each has the `name` of a check, and may have a `title` that visitors see instead.
    pub service: Vec<PublicService>,
    /// The sites that may show the page in a frame, such as `https://www.example.com` or `https://*.example.com`.
    pub embed_origins: Vec<String>,
}

/// A `[[status_page.service]]`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PublicService {
    /// The name of its check.
    pub name: String,
    /// The name that visitors see. Default: `name`.
    #[serde(default)]
    pub title: String,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            enabled: false,
            title: "Service status".to_owned(),
            service: Vec::new(),
            embed_origins: Vec::new(),
        }
    }
}

impl Config {
    /// Each invalid key with a message that names it.
    pub fn problems(&self) -> Vec<(String, String)> {
        let mut problems = Vec::new();
        let mut ids = BTreeSet::new();

        if self.enabled && self.service.is_empty() {
            problems.push("is empty: add a `[[status_page.service]]` with the `name` of a check".to_owned());
        } else if self.service.len() > SERVICES_MAX {
            problems.push(format!("has {} services, and the limit is {SERVICES_MAX}", self.service.len()));
        }

        for service in &self.service {
            let name = &service.name;
            if service.title.trim().is_empty() && name.contains([':', '/']) {
                problems.push(format!("would publish the address `{name}`: give it a `title`"));
            } else if service.id().is_empty() || !ids.insert(service.id()) {
                problems.push(format!(
                    "needs a `title` for `{name}` whose letters and digits differ from the others'"
                ));
            }
        }

        let key = "status_page.service";
        let origins = self.embed_origins.iter().filter(|origin| !is_origin(origin)).map(|origin| {
            (
                "status_page.embed_origins",
                format!("has `{origin}`, expected a site such as https://example.com, without a path"),
            )
        });
        let all = problems.into_iter().map(|problem| (key, problem)).chain(origins);
        all.map(|(key, problem)| (key.to_owned(), format!("`{key}` {problem}"))).collect()
    }
}

/// Whether it is a scheme, a host and an optional port, and so can add nothing else to a security policy.
pub(crate) fn is_origin(text: &str) -> bool {
    let Some(("http" | "https", address)) = text.split_once("://") else { return false };
    let (host, port) = address.split_once(':').unwrap_or((address, "443"));
    let is_label =
        |label: &str| !label.is_empty() && label.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-');
    host.strip_prefix("*.").unwrap_or(host).split('.').all(is_label)
        && is_label(port)
        && port.parse::<u16>().is_ok()
}

impl PublicService {
    pub(crate) fn title(&self) -> &str {
        Some(self.title.trim()).filter(|title| !title.is_empty()).unwrap_or(&self.name)
    }

    /// Its part in the address of a badge. It comes from the title, because the name may be private.
    pub(crate) fn id(&self) -> String {
        let title = self.title().to_lowercase();
        title
            .split(|it: char| !it.is_alphanumeric())
            .filter(|word| !word.is_empty())
            .collect::<Vec<_>>()
            .join("-")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_whole_origins_may_embed() {
        assert!(["https://example.com", "http://*.example.com:8080"].into_iter().all(is_origin));
        for wrong in ["*", "https://*", "example.com", "https://example.com/a", "https://a; img-src *"] {
            let config = Config { embed_origins: vec![wrong.to_owned()], ..Config::default() };
            assert_eq!(config.problems()[0].0, "status_page.embed_origins", "{wrong}");
        }
    }

    #[test]
    fn refuses_services_that_would_collide_or_reveal_an_address() {
        for (services, expect) in [
            (json!([{"name": "a"}, {"name": "tcp://db:5432", "title": "Größe & API"}]), None),
            (json!([]), Some("is empty")),
            (json!([{"name": "tcp://db:5432"}]), Some("would publish the address")),
            (
                json!([{"name": "web-shop"}, {"name": "b", "title": "Web Shop!"}]),
                Some("needs a `title` for `b`"),
            ),
            (json!([{"name": "a", "title": "…"}]), Some("needs a `title` for `a`")),
        ] {
            let config: Config =
                serde_json::from_value(json!({"enabled": true, "service": services})).unwrap();
            let problem = config.problems().pop().map(|(_, text)| text);
            assert_eq!(problem.is_some(), expect.is_some(), "{problem:?}");
            assert!(problem.clone().unwrap_or_default().contains(expect.unwrap_or_default()), "{problem:?}");
        }
    }
}
