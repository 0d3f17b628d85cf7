//! How to reach the API server: at `api_server`, as a kubeconfig file says, or as the pod's service account.

use super::plugin::Plugin;
use crate::config::client::ClientConfig;
use crate::config::fields::Fields;
use crate::config::node::{self, Invalid};
use crate::discovery::meta::address;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kube::config::{AuthInfo, Cluster, Kubeconfig, KubeconfigError};
use quorate_common::config::Environment;
use quorate_fetch::{FetchError, HttpConfig, JsonApi, Url, reason};
use secrecy::{ExposeSecret, SecretString};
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
        let (server, kubeconfig) = (fields.url("api_server")?, fields.nonempty("kubeconfig_file")?);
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
            Access::Kubeconfig(file, plugin) => {
                kubeconfig(file, plugin).await.map_err(|error| format!("{}: {error}", file.display()))
            }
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
    let (mut http, account) = (HttpConfig::default(), Path::new(SERVICE_ACCOUNT));
    (http.bearer_token_file, http.tls_config.ca_file) = (account.join("token"), Some(account.join("ca.crt")));
    Ok((url, http))
}

/// The server and the credentials of a kubeconfig's current context.
async fn kubeconfig(file: &Path, plugin: &Plugin) -> Result<(Url, HttpConfig), String> {
    let (cluster, user) = current_context(&node::read_text(file).map_err(|error| error.message)?)?;
    let url = Url::parse(cluster.server.as_deref().ok_or("`server` is missing")?).ok();
    let url = url.filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or("`server` must be an http or https URL")?;
    let (mut http, dir) = (HttpConfig::default(), file.parent().unwrap_or(Path::new("")));
    let path = |file: &Option<String>| nonempty(file).map(|file| dir.join(file));
    http.proxy_url = nonempty(&cluster.proxy_url).unwrap_or_default().into();
    let token_file = path(&user.token_file);
    http.bearer_token = exposed(&user.token).filter(|_| token_file.is_none()).map(Into::into);
    let has_token = token_file.is_some() || http.bearer_token.is_some();
    http.bearer_token_file = token_file.unwrap_or_default();
    let tls = &mut http.tls_config;
    tls.ca = decoded("certificate-authority-data", nonempty(&cluster.certificate_authority_data))?;
    tls.ca_file = path(&cluster.certificate_authority);
    tls.server_name = nonempty(&cluster.tls_server_name).map(String::from);
    tls.insecure_skip_verify = cluster.insecure_skip_tls_verify.unwrap_or(false);
    tls.cert = decoded("client-certificate-data", nonempty(&user.client_certificate_data))?;
    tls.key = decoded("client-key-data", exposed(&user.client_key_data))?.map(Into::into);
    (tls.cert_file, tls.key_file) = (path(&user.client_certificate), path(&user.client_key));
    // As in kubectl, credentials in the file take precedence.
    if let Some(exec) =
        user.exec.as_ref().filter(|_| !has_token && tls.cert.is_none() && tls.cert_file.is_none())
    {
        let certificate_authority = tls.ca_file.as_ref().map(|file| file.display().to_string());
        let issued = plugin.credential(exec, &Cluster { certificate_authority, ..cluster }, dir).await?;
        tls.cert = nonempty(&issued.client_certificate_data).map(String::from);
        tls.key = nonempty(&issued.client_key_data).map(Into::into);
        http.bearer_token = nonempty(&issued.token).map(Into::into);
    }
    Ok((url, http))
}

/// `kube::Config` would apply `HTTPS_PROXY`, and treat a misspelt user as anonymous.
fn current_context(text: &str) -> Result<(Cluster, AuthInfo), String> {
    let config = Kubeconfig::from_yaml(text).map_err(|error| match error {
        // The parser's message quotes the file, which holds credentials.
        KubeconfigError::Parse(error) => {
            let line = error.location().map(|at| format!(" at line {}", at.line()));
            format!("invalid kubeconfig{}", line.unwrap_or_default())
        }
        error => error.to_string(),
    })?;
    let missing = |list: &str, name: &str| format!("`{list}` has no entry named {name:?}");
    let name = config.current_context.ok_or("`current-context` is missing")?;
    let context = config.contexts.into_iter().find(|it| it.name == name).and_then(|it| it.context);
    let context = context.ok_or_else(|| missing("contexts", &name))?;
    let cluster = config.clusters.into_iter().find(|it| it.name == context.cluster).and_then(|it| it.cluster);
    let cluster = cluster.ok_or_else(|| missing("clusters", &context.cluster))?;
    let Some(name) = nonempty(&context.user) else { return Ok((cluster, AuthInfo::default())) };
    let user = config.auth_infos.into_iter().find(|it| it.name == name).and_then(|it| it.auth_info);
    let user = user.ok_or_else(|| missing("users", name))?;
    let unsupported = [
        user.auth_provider.as_ref().map(|_| "auth-provider"),
        user.username.as_ref().map(|_| "username"),
        user.impersonate.as_ref().map(|_| "as"),
        user.impersonate_groups.as_ref().map(|_| "as-groups"),
        user.other.keys().next().map(String::as_str),
    ];
    if let Some(key) = unsupported.iter().flatten().next() {
        return Err(format!(
            "`{key}` is not supported; give the user a token, a client certificate or `exec`"
        ));
    }
    Ok((cluster, user))
}

fn nonempty(text: &Option<String>) -> Option<&str> {
    text.as_deref().filter(|text| !text.is_empty())
}

fn exposed(secret: &Option<SecretString>) -> Option<&str> {
    let text: &str = secret.as_ref()?.expose_secret();
    (!text.is_empty()).then_some(text)
}

fn decoded(key: &str, text: Option<&str>) -> Result<Option<String>, String> {
    let decode = |text: &str| String::from_utf8(STANDARD.decode(text).ok()?).ok();
    text.map(|text| decode(text).ok_or_else(|| format!("`{key}` must be PEM in base64"))).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kubeconfig_errors_name_the_fault_but_no_secret() {
        let head = "current-context: c\ncontexts: [{name: c, context: {cluster: k, user: u}}]\n\
                    clusters: [{name: k, cluster: {}}]";
        for (user, expected) in [
            ("{name: u, user: {token: [secret]}}", "invalid kubeconfig at line 4"),
            ("{name: v, user: {token: secret}}", "`users` has no entry named \"u\""),
            ("{name: u, user: {token: secret, as: admin}}", "`as` is not supported"),
        ] {
            let error = current_context(&format!("{head}\nusers: [{user}]")).unwrap_err();
            assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        }
    }
}
