//! Posts JSON over HTTP and classifies the response.
//!
//! ```text
//!   2xx: delivered      407, 408, 425, 429, 5xx, no response: retried      3xx and other 4xx: permanent failure
//! ```

use super::redact::{Secrets, is_quotable, without_secret_host};
use super::{Class, DeliveryError, FILE_TIMEOUT, Reason, escape};
use crate::egress::http::{EgressRequest, EgressResponse};
use crate::egress::{Egress, EgressError, Url};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use quorate_common::error::chain;
use quorate_common::secret::Secret;
use quorate_common::text::{is_utf16, strip_bom};
use quorate_fetch::{Auth, Credential, FetchError, HttpSettings};
use serde_json::Value;
use std::fmt::Display;
use std::future::Future;
use std::path::Path;
use std::time::Duration;

/// The longest wait that a receiver can ask for.
const AFTER_MAX: Duration = Duration::from_secs(3600);
/// How much of a response body an error quotes.
const QUOTED_CHARS_MAX: usize = 200;
/// Stable across retries of a page, so that the server can discard duplicates.
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// A response of any status.
pub(crate) struct Reply {
    /// As it was received.
    pub response: EgressResponse,
    /// Who answered, for error messages.
    origin: String,
    secrets: Secrets,
}

impl DeliveryError {
    /// A failure that a retry cannot fix.
    pub fn permanent(text: impl Into<Reason>) -> DeliveryError {
        DeliveryError { class: Class::Permanent, may_have_arrived: false, text: text.into() }
    }

    /// A temporary failure.
    pub fn retry(text: impl Into<Reason>) -> DeliveryError {
        DeliveryError { class: Class::Retry { after: None }, may_have_arrived: false, text: text.into() }
    }
}

impl From<EgressError> for DeliveryError {
    fn from(error: EgressError) -> DeliveryError {
        let is_permanent = matches!(error, EgressError::Denied { .. } | EgressError::Request { .. });
        let class = if is_permanent { Class::Permanent } else { Class::Retry { after: None } };
        DeliveryError { class, may_have_arrived: error.is_after_sending(), text: chain(&error).into() }
    }
}

/// Posts JSON with the page's key as `Idempotency-Key`, unless the key is empty.
///
/// # Errors
///
/// There was no response, or it was not 2xx.
pub(crate) async fn post(
    egress: &Egress,
    url: &Url,
    key: &str,
    authorization: Option<HeaderValue>,
    body: &(impl Display + Sync),
) -> Result<EgressResponse, DeliveryError> {
    let reply = try_post(egress, url, key, authorization, body).await?;
    reply.check(None).map(|()| reply.response)
}

/// As [`post`], for a service whose error responses need a closer look.
///
/// # Errors
///
/// There was no response.
pub(crate) async fn try_post(
    egress: &Egress,
    url: &Url,
    key: &str,
    authorization: Option<HeaderValue>,
    body: &(impl Display + Sync),
) -> Result<Reply, DeliveryError> {
    let mut headers = HeaderMap::new();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json; charset=utf-8"));
    let key = HeaderValue::from_str(key).ok().filter(|key| !key.is_empty());
    headers.extend(key.map(|key| (IDEMPOTENCY_KEY, key)));
    headers.extend(authorization.map(|value| (AUTHORIZATION, value)));
    ask(egress, url, EgressRequest { method: Method::POST, headers, body: body.to_string().into_bytes() })
        .await
}

/// Sends a GET request.
///
/// # Errors
///
/// There was no response, or it was not 2xx.
pub(crate) async fn get(egress: &Egress, url: &Url) -> Result<(), DeliveryError> {
    let request = EgressRequest { method: Method::GET, headers: HeaderMap::new(), body: Vec::new() };
    ask(egress, url, request).await?.check(None)
}

/// Sends a request with the headers and through the proxy of the receiver's `http_config`.
async fn ask(egress: &Egress, url: &Url, mut request: EgressRequest) -> Result<Reply, DeliveryError> {
    let settings = read_credentials(egress, url).await?;
    request.headers.extend(settings.headers().map_err(invalid)?);
    let route = settings.route(url).map_err(invalid)?;
    let secrets = Secrets::of(&url.path, request.headers.values().chain(route.proxy_headers().values()));
    let secrets = if is_quotable(egress, url) { secrets } else { Secrets::everything() };

    let response = egress.send(&route, request).await.map_err(|error| {
        let text = without_secret_host(&chain(&error), egress, url).into();
        DeliveryError { text, ..DeliveryError::from(error) }
    })?;

    // Without a tunnel, an error page may be the proxy's own.
    let origin = format!(
        "`{}`{}",
        without_secret_host(&url.host, egress, url),
        if route.proxy().is_some() && !url.is_tls { " or its proxy" } else { "" }
    );
    Ok(Reply { response, origin, secrets })
}

/// Reads the files of the settings. An empty one is an error to retry: a 401 during its rotation would lose the
/// notification.
async fn read_credentials(egress: &Egress, url: &Url) -> Result<HttpSettings, DeliveryError> {
    let mut settings = egress.http().clone();
    for credential in settings.credentials_mut() {
        if let Credential::File(file) = credential {
            *credential = Credential::Text(secret_text(egress, file).await?.as_str().into());
        }
    }
    for auth in settings.auth_mut(url).map_err(invalid)? {
        if let Auth::Basic { username, password: Credential::File(file) } = auth {
            *auth = Auth::basic(username.as_bytes(), secret(egress, file).await?.expose());
        }
    }
    Ok(settings)
}

fn invalid(error: FetchError) -> DeliveryError {
    DeliveryError::retry(error.message)
}

/// The configured URL, or else the one in `file`.
///
/// # Errors
/// As [`secret_text`], or the URL is invalid.
pub(crate) async fn address(egress: &Egress, url: Option<&Url>, file: &Path) -> Result<Url, DeliveryError> {
    if let Some(url) = url {
        return Ok(url.clone());
    }
    let wrong = |error| DeliveryError::retry(format!("the URL in `{}` {error}", file.display()));
    secret_text(egress, file).await?.parse().map_err(wrong)
}

impl Reply {
    /// The body as JSON; `null` if it is something else.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.response.body).unwrap_or_default()
    }

    /// Classifies the response by its status. `retry_after_s` is a delay that the service gave in the body.
    ///
    /// # Errors
    ///
    /// The status is not 2xx.
    pub(crate) fn check(&self, retry_after_s: Option<f64>) -> Result<(), DeliveryError> {
        let EgressResponse { status, retry_after, body } = &self.response;
        if status.is_success() {
            return Ok(());
        }

        let is_from_proxy = *status == StatusCode::PROXY_AUTHENTICATION_REQUIRED;
        let class = if is_from_proxy || status.is_server_error() || [408, 425, 429].contains(&status.as_u16())
        {
            let in_body = retry_after_s.and_then(|seconds| Duration::try_from_secs_f64(seconds.ceil()).ok());
            Class::Retry { after: in_body.max(*retry_after).map(|after| after.min(AFTER_MAX)) }
        } else {
            Class::Permanent
        };

        let body = self.secrets.redact(&String::from_utf8_lossy(body));
        let message = match escape::cut(&escape::line(&body), QUOTED_CHARS_MAX) {
            _ if status.is_redirection() => ": redirects are not followed".to_owned(),
            _ if is_from_proxy => ": check the proxy's user name and password".to_owned(),
            message if message.is_empty() => String::new(),
            message => format!(": {message}"),
        };

        let status = status.as_u16();
        let text = Reason::new(Some(status), format!("{} answered {status}{message}", self.origin));
        Err(DeliveryError { class, may_have_arrived: false, text })
    }
}

/// Sends with a timeout. After a timeout the page may have arrived.
pub(crate) async fn within<T>(
    limit: Duration,
    sending: impl Future<Output = Result<T, DeliveryError>>,
) -> Result<T, DeliveryError> {
    let late = |_| DeliveryError {
        may_have_arrived: true,
        ..DeliveryError::retry(format!("timed out after {} ms", limit.as_millis()))
    };
    tokio::time::timeout(limit, sending).await.map_err(late)?
}

/// Reads a secret from a file without white space or a byte order mark. It is read on every use, so that it can be
/// rotated.
///
/// # Errors
/// The file is unreadable or empty. This is retryable, since an operator can fix it.
pub(crate) async fn secret(egress: &Egress, file: &Path) -> Result<Secret, DeliveryError> {
    let fail = |why: String| DeliveryError::retry(format!("failed to read `{}`: {why}", file.display()));
    if let Some(stored) = egress.stored_secrets() {
        let text = stored.get(&*file.to_string_lossy()).ok_or_else(|| fail("it is not stored".to_owned()))?;
        return Ok(Secret::new(text.as_bytes().to_vec()));
    }

    let read = tokio::time::timeout(FILE_TIMEOUT, tokio::fs::read(file)).await;
    let read = read.map_err(|_| fail(format!("timed out after {} s", FILE_TIMEOUT.as_secs())))?;
    let whole = Secret::new(read.map_err(|error| fail(error.to_string()))?);
    if is_utf16(whole.expose()) {
        return Err(fail("it is UTF-16, expected UTF-8".to_owned()));
    }

    let inner = strip_bom(whole.expose()).trim_ascii();
    if inner.is_empty() { Err(fail("it is empty".to_owned())) } else { Ok(Secret::new(inner.to_vec())) }
}

/// A secret as text.
///
/// # Errors
///
/// As [`secret`], or the secret is not UTF-8.
pub(crate) async fn secret_text(
    egress: &Egress,
    file: &Path,
) -> Result<zeroize::Zeroizing<String>, DeliveryError> {
    let secret = secret(egress, file).await?;
    let text = std::str::from_utf8(secret.expose());
    let text = text.map_err(|_| DeliveryError::retry(format!("`{}` is not valid UTF-8", file.display())))?;
    Ok(zeroize::Zeroizing::new(text.to_owned()))
}

/// `Authorization: Bearer …` from a file; none if the path is empty.
///
/// # Errors
///
/// As [`secret_text`].
pub(crate) async fn bearer(egress: &Egress, file: &Path) -> Result<Option<HeaderValue>, DeliveryError> {
    if file.as_os_str().is_empty() {
        return Ok(None);
    }
    let token = Credential::Text(secret_text(egress, file).await?.as_str().into());
    Auth::bearer(token)
        .value()
        .map_err(|_| DeliveryError::retry(format!("`{}` is not a valid token", file.display())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_fetch::HttpConfig;

    #[tokio::test]
    async fn passwords_need_not_be_utf8() {
        let dir = tempfile::tempdir().unwrap();
        let (user, password) = (dir.path().join("user"), dir.path().join("password"));
        std::fs::write(&user, "a\n").unwrap();
        std::fs::write(&password, b"\xff\n").unwrap();
        let config = serde_json::json!({
            "basic_auth": {"username_file": user, "password_file": password},
            "proxy_url": "a@proxy", "proxy_password_file": password,
        });
        let settings = serde_json::from_value::<HttpConfig>(config).unwrap().strict_settings().unwrap();
        let url = "http://hook.test/".parse().unwrap();
        let egress = Egress::new(&crate::egress::Config::default()).unwrap();
        let egress = egress.with_options(egress.timeout(), Default::default(), settings.clone());
        for settings in [read_credentials(&egress, &url).await.unwrap(), settings] {
            assert_eq!(settings.headers().unwrap()[AUTHORIZATION], "Basic YTr/");
            assert_eq!(settings.route(&url).unwrap().proxy_headers()["proxy-authorization"], "Basic YTr/");
        }
    }
}
