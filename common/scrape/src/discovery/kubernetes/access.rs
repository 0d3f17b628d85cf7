//! How to reach the API server: at `api_server`, as a kubeconfig file says, or as the pod's service account.

use super::plugin::{Exec, Plugin};
use crate::config::client::ClientConfig;
use crate::config::fields::Fields;
use crate::config::node::{self, Invalid, Node};
use crate::discovery::meta::address;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_common::config::Environment;
use quorate_fetch::{FetchError, HttpConfig, JsonApi, Url, reason};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

pub(super) enum Access {
    Server(Box<(Url, ClientConfig)>),
    Kubeconfig(PathBuf, Box<Plugin>),
    InCluster,
}

impl Access {
    pub(super) fn read(fields: &mut Fields, dir: &Path) -> Result<Access, Invalid> {
        let server = fields.url("api_server")?;
        let kubeconfig = fields.nonempty("kubeconfig_file")?;
        let client = ClientConfig::read_for_api(fields, dir)?;
        match (server, kubeconfig) {
            (Some(_), Some(_)) => {
                Err(fields.node.invalid("set only one of `api_server` and `kubeconfig_file`"))
            }
            (Some(url), None) => Ok(Access::Server(Box::new((url, client)))),
            (None, _) if client.has_request_options || client.tls != Default::default() => {
                Err(fields.node.invalid("credentials, `tls_config` and proxy options need `api_server`"))
            }
            (None, Some(file)) => Ok(Access::Kubeconfig(dir.join(file), Box::default())),
            (None, None) => Ok(Access::InCluster),
        }
    }

    pub(super) fn own_namespace(&self) -> Result<String, String> {
        if !matches!(self, Access::InCluster) {
            return Err(
                "`own_namespace` cannot be combined with `api_server` or `kubeconfig_file`".to_owned()
            );
        }
        let text = node::read_text(&Path::new(SERVICE_ACCOUNT).join("namespace"));
        text.map(|text| text.trim().to_owned())
            .map_err(|error| format!("`own_namespace` needs a pod: {}", error.message))
    }

    pub(super) fn plugin(&self) -> Option<&Plugin> {
        if let Access::Kubeconfig(_, plugin) = self { Some(&**plugin) } else { None }
    }

    /// A client with the current kubeconfig. Token and certificate files are read again when they are used.
    pub(super) async fn api(&self) -> Result<JsonApi, FetchError> {
        let found = match self {
            Access::Server(server) => return Ok(server.1.api(server.0.clone())),
            Access::Kubeconfig(file, plugin) => kubeconfig(file, plugin).await.map_err(|error| {
                format!("{}: {}", node::place(&error, &file.display().to_string()), error.message)
            }),
            Access::InCluster => in_cluster(&Environment::capture()),
        };
        let invalid = |message: String| FetchError::new(reason::CONFIG, message);
        let (url, http) = found.map_err(invalid)?;
        let settings = http.settings().map_err(|(key, problem)| invalid(format!("`{key}` {problem}")))?;
        Ok(JsonApi::new(url, Arc::new(settings), http.tls_config, true))
    }
}

fn in_cluster(environment: &Environment) -> Result<(Url, HttpConfig), String> {
    let server = environment.get("KUBERNETES_SERVICE_HOST").zip(environment.get("KUBERNETES_SERVICE_PORT"));
    let url = server.and_then(|(host, port)| Url::parse(&format!("https://{}", address(host, port))).ok());
    let url = url.ok_or("this program does not run in a pod: set `api_server` or `kubeconfig_file`")?;
    let mut http = HttpConfig::default();
    let account = Path::new(SERVICE_ACCOUNT);
    http.bearer_token_file = account.join("token");
    http.tls_config.ca_file = Some(account.join("ca.crt"));
    Ok((url, http))
}

/// The server and the credentials of a kubeconfig's current context.
async fn kubeconfig(file: &Path, plugin: &Plugin) -> Result<(Url, HttpConfig), Invalid> {
    let root = node::from_yaml(&node::read_text(file)?)?;
    let mut context =
        entry(&root, ("contexts", "context"), Fields::of(&root, "the file")?.required("current-context")?)?;
    let mut cluster = entry(&root, ("clusters", "cluster"), context.required("cluster")?)?;
    let url = cluster.url("server")?.ok_or_else(|| cluster.node.invalid("`server` is missing"))?;

    let mut http = HttpConfig::default();
    let dir = file.parent().unwrap_or(Path::new(""));
    let path = |fields: &mut Fields, key| fields.nonempty(key).map(|file| file.map(|file| dir.join(file)));
    http.proxy_url = cluster.text("proxy-url")?.unwrap_or_default().into();

    let tls = &mut http.tls_config;
    tls.ca = decoded(&mut cluster, "certificate-authority-data")?;
    tls.ca_file = path(&mut cluster, "certificate-authority")?;
    tls.server_name = cluster.nonempty("tls-server-name")?.map(String::from);
    tls.insecure_skip_verify = cluster.flag("insecure-skip-tls-verify")?.unwrap_or(false);

    if let Some(name) = context.nonempty("user")? {
        let mut user = entry(&root, ("users", "user"), name)?;
        tls.cert = decoded(&mut user, "client-certificate-data")?;
        tls.cert_file = path(&mut user, "client-certificate")?;
        tls.key = decoded(&mut user, "client-key-data")?.map(Into::into);
        tls.key_file = path(&mut user, "client-key")?;

        let token_file = path(&mut user, "tokenFile")?;
        let token = user.nonempty("token")?;
        http.bearer_token = if token_file.is_none() { token.map(Into::into) } else { None };
        let has_token = token_file.is_some() || http.bearer_token.is_some();

        // As in kubectl, credentials in the file take precedence.
        let has_credentials = has_token || tls.cert.is_some() || tls.cert_file.is_some();
        let exec = user.table("exec")?;
        let exec = if has_credentials { None } else { exec };
        http.bearer_token_file = token_file.unwrap_or_default();
        user.get("extensions");
        user.finish().map_err(|error| Invalid {
            message: format!("{}; give the user a token, a client certificate or `exec`", error.message),
            ..error
        })?;

        if let Some(mut fields) = exec {
            let exec = Exec::read(&mut fields, dir, || cluster_info(&mut cluster, dir))?;
            let issued = plugin.credential(exec).await.map_err(|error| fields.node.invalid(error))?;
            tls.cert = issued.client_certificate_data.filter(|pem| !pem.is_empty());
            tls.key = issued.client_key_data.filter(|pem| !pem.is_empty()).map(Into::into);
            http.bearer_token = issued.token.filter(|token| !token.is_empty()).map(Into::into);
        }
    }
    Ok((url, http))
}

/// What `provideClusterInfo` passes to a plugin.
fn cluster_info(cluster: &mut Fields, dir: &Path) -> Result<Value, Invalid> {
    let is_insecure = cluster.flag("insecure-skip-tls-verify")?.unwrap_or(false);
    let mut info = json!({"insecure-skip-tls-verify": is_insecure});
    if let Some(file) = cluster.nonempty("certificate-authority")? {
        let pem = node::read_text(&dir.join(file))
            .map_err(|error| cluster.node.invalid(format!("{file}: {error}")))?;
        info["certificate-authority-data"] = STANDARD.encode(pem).into();
    }

    for key in ["server", "tls-server-name", "proxy-url", "certificate-authority-data"] {
        if let Some(text) = cluster.nonempty(key)? {
            info[key] = text.into();
        }
    }
    Ok(info)
}

/// The settings of the entry with a name, in one of a kubeconfig's lists.
fn entry<'a>(
    root: &'a Node,
    (list, key): (&'static str, &'static str),
    name: &str,
) -> Result<Fields<'a>, Invalid> {
    for node in Fields::of(root, "the file")?.list(list)? {
        let mut entry = Fields::of(node, &format!("an entry of `{list}`"))?;
        if entry.text("name")? == Some(name) {
            return entry.table(key)?.ok_or_else(|| node.invalid(format!("`{key}` is missing")));
        }
    }
    Err(root.invalid(format!("`{list}` has no entry named {name:?}")))
}

fn decoded(fields: &mut Fields, key: &'static str) -> Result<Option<String>, Invalid> {
    let pem =
        fields.parsed(key, "PEM in base64", |text| String::from_utf8(STANDARD.decode(text).ok()?).ok())?;
    Ok(pem.filter(|pem| !pem.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn kubeconfig_errors_are_short_and_name_the_line_but_no_secret() {
        let head = "current-context: c\ncontexts: [{name: c, context: {cluster: k, user: u}}]\n\
                    clusters: [{name: k, cluster: {server: 'http://127.0.0.1'}}]";
        let file = tempfile::NamedTempFile::new().unwrap();
        for (user, expected) in [
            ("token: [secret]", "`token`: expected a single value"),
            ("token: secret, as: admin", "`as` is not supported"),
            ("exec: {}", "`command` is missing"),
            ("exec: {command: sh, interactiveMode: Always}", "there is no terminal"),
            ("exec: {command: /no/plugin, args: null, env: null, installHint: get it}", "; get it"),
            (r#"exec: {command: sh, args: [-c, 'printf "\033%09000d" 0 >&2; exit 1']}"#, r"\u{1b}000"),
            (
                "exec: {command: sh, provideClusterInfo: true, \
                 args: [-c, 'printenv KUBERNETES_EXEC_INFO | grep -o http.* >&2; exit 1']}",
                "http://127.0.0.1",
            ),
        ] {
            std::fs::write(file.path(), format!("{head}\nusers: [{{name: u, user: {{{user}}}}}]")).unwrap();
            let access = Access::Kubeconfig(file.path().to_owned(), Box::default());
            let error = access.api().await.map(drop).unwrap_err().to_string();
            assert!(error.contains(":4: ") && error.contains(expected), "{error}");
            assert!(error.len() < 2000 && !error.contains("secret"), "{error}");
        }
    }
}
