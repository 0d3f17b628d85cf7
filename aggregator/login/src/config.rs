//! The section `[login]`.

use quorate_common::model::identity::Role;
use quorate_fetch::{Credential, HttpConfig, Network, SecretText, TlsOptions, Url};
use std::net::IpAddr;
use std::path::PathBuf;

/// The section `[login]`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// The networks of reverse proxies. Behind them, login attempts are limited and audited by the client's address in
    /// `X-Forwarded-For`.
    pub trusted_proxies: Vec<Network>,
    /// Login through an OpenID Connect provider. Its redirect URI is `http.url` with a trailing slash.
    pub oidc: OidcConfig,
}

/// The section `[login.oidc]`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct OidcConfig {
    /// The provider's issuer URL, exactly as in its tokens. If it is empty, this login is off.
    pub issuer: String,
    /// The client ID that the provider gave Quorate.
    pub client_id: String,
    /// The client secret. A public client has none.
    pub client_secret: SecretText,
    /// A file containing the client secret, which is read at each login.
    pub client_secret_file: PathBuf,
    /// The provider's name on the login button.
    pub label: String,
    /// The scopes to request besides `openid`. Some providers need `groups` here.
    pub scopes: Vec<String>,
    /// The claim that names a new user. Without it, `preferred_username`, `email` or `sub` does.
    pub name_claim: String,
    /// The claim with the user's groups: a list or one string. Dots select a nested claim, as in `realm_access.roles`.
    pub groups_claim: String,
    /// The groups whose members are admins. A user gets the highest role of any group.
    pub admin_groups: Vec<String>,
    /// The groups whose members are operators.
    pub operator_groups: Vec<String>,
    /// The groups whose members are viewers. `*` admits every user of the provider.
    pub viewer_groups: Vec<String>,
    /// An HTTP or HTTPS proxy for requests to the provider; empty for none.
    pub proxy_url: SecretText,
    /// TLS options for requests to the provider, as in Prometheus: `ca_file`, `server_name` and others.
    pub tls_config: TlsOptions,
}

impl Default for Config {
    fn default() -> Config {
        let loopback = ["127.0.0.0/8", "::1"].iter().filter_map(|network| network.parse().ok());
        Config { trusted_proxies: loopback.collect(), oidc: OidcConfig::default() }
    }
}

impl Default for OidcConfig {
    fn default() -> OidcConfig {
        OidcConfig {
            issuer: String::new(),
            client_id: String::new(),
            client_secret: SecretText::default(),
            client_secret_file: PathBuf::new(),
            label: "single sign-on".to_owned(),
            scopes: vec!["profile".to_owned(), "email".to_owned()],
            name_claim: "preferred_username".to_owned(),
            groups_claim: "groups".to_owned(),
            admin_groups: Vec::new(),
            operator_groups: Vec::new(),
            viewer_groups: Vec::new(),
            proxy_url: SecretText::default(),
            tls_config: TlsOptions::default(),
        }
    }
}

impl Config {
    /// The address of the client: the last one in `X-Forwarded-For` that a trusted proxy added and that is not one.
    pub fn client_address(&self, peer: IpAddr, forwarded_for: &str) -> IpAddr {
        let is_proxy =
            |address: IpAddr| self.trusted_proxies.iter().any(|it| it.contains(address.to_canonical()));
        let parse =
            |text: &str| text.parse().or_else(|_| text.parse::<std::net::SocketAddr>().map(|it| it.ip()));
        let mut hops = forwarded_for.rsplit(',').map_while(|hop| parse(hop.trim()).ok());
        let mut client = peer;
        while is_proxy(client)
            && let Some(earlier) = hops.next()
        {
            client = earlier;
        }
        client
    }
}

impl OidcConfig {
    /// Each invalid key with a message that names it. Reads no files.
    pub fn problems(&self) -> Vec<(String, String)> {
        if self.issuer.is_empty() {
            let is_unused = *self == OidcConfig::default();
            return Vec::from_iter((!is_unused).then(|| named("issuer", "is missing")));
        }

        let is_valid = |url: Url| is_secure(&url) && url.query().is_none() && url.fragment().is_none();
        let has_secrets =
            !self.client_secret.expose().is_empty() && !self.client_secret_file.as_os_str().is_empty();
        let problems = [
            (!self.issuer.parse().is_ok_and(is_valid), "issuer", "must be an https URL, or http on loopback"),
            (self.issuer.contains("/.well-known/"), "issuer", "must not include `/.well-known/…`"),
            (self.client_id.is_empty(), "client_id", "is missing"),
            (has_secrets, "client_secret", "cannot be combined with `client_secret_file`"),
            (self.groups_claim.is_empty(), "groups_claim", "is empty"),
            (
                self.roles().iter().all(|(_, groups)| groups.is_empty()),
                "viewer_groups",
                "is empty, as are `operator_groups` and `admin_groups`, so no user could log in",
            ),
            (self.admin_groups.iter().any(|it| it == "*"), "admin_groups", "cannot have `*`: name a group"),
            (
                self.operator_groups.iter().any(|it| it == "*"),
                "operator_groups",
                "cannot have `*`: name a group",
            ),
        ];

        let own =
            problems.into_iter().filter(|(applies, ..)| *applies).map(|(_, key, text)| named(key, text));
        own.chain(self.http().settings().err().map(|(key, text)| named(key, &text))).collect()
    }

    /// Each key whose file is unusable, for `check-config`.
    pub fn file_problems(&self) -> Vec<(String, String)> {
        let secret = self.secret().and_then(|it| it.read().err()).map(|error| ("client_secret_file", error));
        let errors = secret.into_iter().chain(self.http().file_problems());
        errors.map(|(key, error)| named(key, &format!("cannot be used: {error}"))).collect()
    }

    /// The highest role that these groups have.
    pub(crate) fn role(&self, groups: &[&str]) -> Option<Role> {
        let is_same =
            |a: &str, b: &str| a == b || (self.groups_claim == "email" && a.eq_ignore_ascii_case(b));
        let is_member = |group: &String| group == "*" || groups.iter().any(|own| is_same(own, group));
        self.roles().into_iter().find(|(_, allowed)| allowed.iter().any(is_member)).map(|(role, _)| role)
    }

    pub(crate) fn secret(&self) -> Option<Credential> {
        let text = Some(&self.client_secret).filter(|it| !it.expose().is_empty());
        Credential::from_options(
            text,
            Some(&*self.client_secret_file).filter(|it| !it.as_os_str().is_empty()),
        )
    }

    pub(crate) fn http(&self) -> HttpConfig {
        let mut http = HttpConfig::default();
        http.proxy_url = self.proxy_url.clone();
        http.tls_config = self.tls_config.clone();
        http
    }

    fn roles(&self) -> [(Role, &[String]); 3] {
        [
            (Role::Admin, &self.admin_groups),
            (Role::Operator, &self.operator_groups),
            (Role::Viewer, &self.viewer_groups),
        ]
    }
}

/// Whether secrets and keys are safe on the way to this URL.
pub(crate) fn is_secure(url: &Url) -> bool {
    let is_loopback = match url.host() {
        Some(url::Host::Domain(name)) => name == "localhost",
        Some(url::Host::Ipv4(address)) => address.is_loopback(),
        Some(url::Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    };
    url.scheme() == "https" || url.scheme() == "http" && is_loopback
}

fn named(key: &str, problem: &str) -> (String, String) {
    (format!("login.oidc.{key}"), format!("`login.oidc.{key}` {problem}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_trusted_proxy_names_the_client() {
        for (peer, header, expect) in [
            ("192.0.2.1", "198.51.100.7", "192.0.2.1"),
            ("127.0.0.1", "", "127.0.0.1"),
            ("127.0.0.1", "203.0.113.9, 198.51.100.7", "198.51.100.7"),
            ("::ffff:127.0.0.1", "198.51.100.7:4711, 127.0.0.2", "198.51.100.7"),
            ("127.0.0.1", "198.51.100.7, unknown", "127.0.0.1"),
        ] {
            assert_eq!(Config::default().client_address(peer.parse().unwrap(), header).to_string(), expect);
        }
    }

    #[test]
    fn names_each_invalid_key() {
        let check = |change: serde_json::Value, expect: &[&str]| {
            let mut keys = json!({"issuer": "https://id.example", "client_id": "q", "viewer_groups": ["*"]});
            keys.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
            let problems = serde_json::from_value::<OidcConfig>(keys).unwrap().problems();
            let keys: Vec<&str> = problems.iter().map(|(key, _)| &key["login.oidc.".len()..]).collect();
            assert_eq!(keys, expect, "{change}");
        };
        assert_eq!(OidcConfig::default().problems(), []);
        check(json!({"issuer": "http://127.0.0.1:9000/realm"}), &[]);
        check(json!({"issuer": ""}), &["issuer"]);
        check(json!({"issuer": "http://id.example"}), &["issuer"]);
        check(json!({"issuer": "https://id.example/.well-known/openid-configuration"}), &["issuer"]);
        check(json!({"client_id": "", "viewer_groups": []}), &["client_id", "viewer_groups"]);
        check(json!({"client_secret": "a", "client_secret_file": "b"}), &["client_secret"]);
        check(json!({"admin_groups": ["*"], "proxy_url": "socks5://a"}), &["admin_groups", "proxy_url"]);
    }
}
