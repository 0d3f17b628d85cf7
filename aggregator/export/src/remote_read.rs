//! The section `[remote_read]`, and the HTTP transport of remote reads. It shares its options with the export.
//!
//! Queries run on threads of their own. Each request runs on the async runtime, while its thread polls for cancellation.

#[doc(hidden)]
pub use crate::compat::RemoteRead;

use crate::DestinationConfig;
use crate::config::named;
use crate::http_section::http_section;
use crate::logs::LIMIT_ERRORS;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, StatusCode};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use quorate_common::quantity::Period;
use quorate_fetch::{
    Authorization, BasicAuth, Dialer, FetchError, HttpClient, HttpOptions, HttpSettings, Request, SecretText,
    TlsOptions, Trace, reason, shape,
};
use quorate_promql::Budget;
use quorate_query::remote::{ApiRequest, RemoteError, Transport};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::runtime::Handle;

/// The largest response. Larger ranges are split.
const RESPONSE_BYTES_MAX: u64 = 32 << 20;
/// The same for log lines, of which a query holds one response at a time.
const LOG_RESPONSE_BYTES_MAX: u64 = 8 << 20;
const IDLE_CONNECTIONS_MAX: usize = 8;
/// How often a waiting query checks whether it was cancelled.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// After a timeout, requests fail at once for this long, so that a hung store does not occupy all query threads.
const PAUSE: Duration = Duration::from_secs(5);

http_section! {
    /// The section `[remote_read]`.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields)]
    #[non_exhaustive]
    pub struct RemoteReadConfig {
        /// The base URL of the store's Prometheus HTTP API, as for a Grafana data source, such as
        /// `http://victoria-metrics:8428`. If it is empty, queries read only the local history.
        pub url: SecretText,
        /// Basic authentication: `username`, and `password` or `password_file`.
        #[serde(deserialize_with = "shape::basic_auth", serialize_with = "shape::without_unset")]
        pub basic_auth: BasicAuth,
        /// The `Authorization` header: `type` (default `Bearer`), and `credentials` or `credentials_file`.
        #[serde(deserialize_with = "shape::authorization", serialize_with = "shape::without_unset")]
        pub authorization: Authorization,
        /// More request headers, such as `X-Scope-OrgID`.
        #[serde(deserialize_with = "shape::headers")]
        pub headers: BTreeMap<String, SecretText>,
        /// TLS options, as in Prometheus: `ca_file`, `cert_file`, `key_file`, `server_name` and others.
        pub tls_config: TlsOptions,
        /// The time limit for a request.
        pub remote_timeout: Period = Period::from_secs(10),
        /// Also read ranges that the local history covers, for queries and rules across shards.
        pub read_recent: bool,
    }
}

/// Sends remote reads over HTTP.
pub struct HttpTransport {
    runtime: Handle,
    shared: Arc<Shared>,
}

struct Shared {
    /// The section that has the URL.
    section: &'static str,
    /// A request to the base URL.
    base: Request,
    options: HttpOptions,
    settings: Arc<HttpSettings>,
    timeout: Duration,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    idle: Vec<HttpClient>,
    /// The last timeout, and from when and for how long no request is sent.
    paused: Option<(FetchError, BootTime, Duration)>,
    is_failing: bool,
}

impl RemoteReadConfig {
    /// The settings that it shares with the export.
    pub fn destination(&self) -> DestinationConfig {
        let RemoteReadConfig { url, headers, remote_timeout, .. } = self.clone();
        DestinationConfig {
            url,
            headers,
            remote_timeout,
            ..DestinationConfig::default().with_http_config(self.http_config())
        }
    }

    /// Each invalid key with a message that names it. Reads no files.
    pub fn problems(&self) -> Vec<(String, String)> {
        let destination = self.destination();
        let mut problems = destination.problems();
        if destination.request().is_ok_and(|request| request.url.path().contains("/api/v1")) {
            problems.push(("url", "expected the base URL, without `/api/v1/...`".to_owned()));
        }
        if self.read_recent && !destination.is_enabled() {
            problems.push(("read_recent", "needs `remote_read.url`".to_owned()));
        }
        named("remote_read", problems)
    }

    /// Each key whose file is unusable, for `check-config`.
    pub fn file_problems(&self) -> Vec<(String, String)> {
        named("remote_read", self.destination().file_problems())
    }
}

impl HttpTransport {
    /// Creates a transport on the current runtime. It connects on its first request.
    ///
    /// # Errors
    /// The section is invalid, as [`RemoteReadConfig::problems`] reports.
    pub fn from_config(config: &RemoteReadConfig) -> Result<HttpTransport, String> {
        HttpTransport::open(config, "remote_read", RESPONSE_BYTES_MAX)
    }

    /// A transport for Loki's API, whose paths are like those of Prometheus below `/loki`.
    pub(crate) fn for_logs(config: &RemoteReadConfig) -> Result<HttpTransport, String> {
        HttpTransport::open(config, "remote_read_logs", LOG_RESPONSE_BYTES_MAX)
    }

    fn open(
        config: &RemoteReadConfig,
        section: &'static str,
        body_bytes_max: u64,
    ) -> Result<HttpTransport, String> {
        let named = |(key, message)| format!("`{section}.{key}`: {message}");
        let destination = config.destination();
        let base = destination.request().map_err(named)?;
        let settings = destination.settings().map_err(named)?;

        let options = HttpOptions {
            tls: config.tls_config.clone(),
            keep_alive: true,
            gzip: true,
            body_bytes_max,
            ..HttpOptions::default()
        };

        let shared = Shared {
            section,
            base,
            options,
            settings,
            timeout: config.remote_timeout.duration(),
            state: Mutex::default(),
        };
        Ok(HttpTransport { runtime: Handle::current(), shared: Arc::new(shared) })
    }
}

impl Transport for HttpTransport {
    fn send(&self, request: ApiRequest, budget: &Budget<'_>) -> Result<Vec<u8>, RemoteError> {
        let (reply, outcome) = sync_channel(1);
        let shared = self.shared.clone();
        let task = self.runtime.spawn(async move { reply.send(shared.send(&request).await).ok() });
        loop {
            match outcome.recv_timeout(POLL_EVERY) {
                Ok(Ok(body)) => return Ok(body),
                Ok(Err(error)) if error.reason == reason::BODY_TOO_LARGE => {
                    return Err(RemoteError::TooLarge);
                }
                Ok(Err(error)) => return Err(RemoteError::Failed(error.message)),
                Err(RecvTimeoutError::Timeout) => budget.check().inspect_err(|_| task.abort())?,
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(RemoteError::Failed("the aggregator is stopping".to_owned()));
                }
            }
        }
    }
}

impl Shared {
    async fn send(&self, request: &ApiRequest) -> Result<Vec<u8>, FetchError> {
        let mut client = self.client()?;
        let mut trace = Trace::default();
        let request = self.request(request);
        let exchange = async {
            let mut response = client.send(&request, &mut trace).await?;
            let body = response.bytes().await?;
            if response.status.is_success() {
                Ok(body)
            } else {
                Err(refusal(response.status, &body, self.section))
            }
        };
        let outcome = tokio::time::timeout(self.timeout, exchange).await;
        let outcome = outcome.unwrap_or_else(|_| Err(trace.timed_out(self.timeout)));
        let failure = outcome.as_ref().err().filter(|error| error.reason != reason::BODY_TOO_LARGE);
        let mut state = self.state();
        let timeout = failure.filter(|error| error.reason == reason::TIMEOUT);
        state.paused = timeout.map(|error| (error.clone(), SystemClock.now().boot, PAUSE));

        if state.idle.len() < IDLE_CONNECTIONS_MAX {
            state.idle.push(client);
        }

        let was_failing = std::mem::replace(&mut state.is_failing, failure.is_some());
        drop(state);

        match (was_failing, failure) {
            (false, Some(error)) => tracing::warn!(class = "failure", %error, "remote read failed"),
            (true, None) => tracing::info!(class = "success", "remote reads succeed again"),
            _ => {}
        }
        outcome
    }

    /// After a pause, one request at a time tries the store.
    fn client(&self) -> Result<HttpClient, FetchError> {
        let mut state = self.state();
        let now = SystemClock.now().boot;
        match &mut state.paused {
            Some((error, from, length)) if now.since(*from) < *length => return Err(error.clone()),
            Some((_, from, length)) => {
                *from = now;
                *length = self.timeout;
            }
            None => {}
        }

        Ok(state.idle.pop().unwrap_or_else(|| {
            HttpClient::new(Dialer::default(), self.options.clone()).with_settings(self.settings.clone())
        }))
    }

    fn request(&self, ApiRequest { path, parameters, is_post }: &ApiRequest) -> Request {
        let mut request = self.base.clone();
        if let Ok(mut segments) = request.url.path_segments_mut() {
            segments.pop_if_empty().extend(["api", "v1"]).extend(path);
        }

        let mut with_parameters = request.url.clone();
        with_parameters.query_pairs_mut().extend_pairs(parameters);

        if !is_post {
            return Request { method: Method::GET, url: with_parameters, ..request };
        }

        // The URL's own parameters move to the form as well.
        request.url.set_query(None);
        request.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
        Request { body: with_parameters.query().unwrap_or_default().to_owned().into(), ..request }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Quotes only the `error` of the API's own format, and Loki's errors about limits. Other bodies may repeat the request's
/// credentials.
fn refusal(status: StatusCode, body: &[u8], section: &str) -> FetchError {
    let text = String::from_utf8_lossy(body);
    let advice = format!("check `{section}.url`");
    let limit = text.lines().next().filter(|line| LIMIT_ERRORS.iter().any(|phrase| line.contains(phrase)));
    let envelope: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    let detail = match (status.as_u16(), envelope.get("error").and_then(|error| error.as_str()).or(limit)) {
        (401 | 403 | 407, _) => "check the credentials",
        (_, Some(error)) => error,
        (400..500, None) if status != StatusCode::TOO_MANY_REQUESTS => &advice,
        _ => "try again later",
    };
    FetchError::new(reason::PROTOCOL, format!("the store answered {status}: {detail}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_promql::{Limits, Overrun, Stop};
    use serde_json::json;

    fn config(section: serde_json::Value) -> RemoteReadConfig {
        serde_json::from_value(section).unwrap()
    }

    fn values_of(label: &str, is_post: bool) -> ApiRequest {
        let path = ["label", label, "values"].map(str::to_owned).into();
        ApiRequest { path, parameters: vec![("match[]", "{a=\"&\"}".to_owned())], is_post }
    }

    #[test]
    fn problems_name_the_key_and_show_no_secret() {
        assert_eq!(RemoteReadConfig::default().problems(), []);
        for (key, section) in [
            ("remote_read.url", json!({"url": "https://ann:hunter2@store.example/api/v1/read"})),
            ("remote_read.url", json!({"url": "ann:hunter2@store.example"})),
            ("remote_read.read_recent", json!({"read_recent": true})),
        ] {
            let problems = config(section).problems();
            assert!(
                matches!(&*problems, [(own, text)] if own == key && !text.contains("hunter2")),
                "{problems:?}"
            );
        }
    }

    #[tokio::test]
    async fn names_and_parameters_are_escaped() {
        let transport =
            HttpTransport::from_config(&config(json!({"url": "https://store.example/prometheus/"}))).unwrap();
        let (get, post) = (
            transport.shared.request(&values_of("a/b", false)),
            transport.shared.request(&values_of("a", true)),
        );
        let form = "match%5B%5D=%7Ba%3D%22%26%22%7D";
        assert_eq!(
            get.url.as_str(),
            format!("https://store.example/prometheus/api/v1/label/a%2Fb/values?{form}")
        );
        assert_eq!((post.url.query(), &*post.body), (None, form.as_bytes()));
    }

    #[tokio::test]
    async fn hung_store_is_cancelled_or_times_out() {
        let hung = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let send = async |timeout: &str, stop: Option<Stop>| {
            let url = format!("http://{}", hung.local_addr().unwrap());
            let transport =
                HttpTransport::from_config(&config(json!({"url": url, "remote_timeout": timeout}))).unwrap();
            let send = move || {
                let sent = transport.send(values_of("a", false), &Budget::new(Limits::default(), &|| stop));
                (sent.unwrap_err(), transport.shared.state().paused.is_some())
            };
            tokio::task::spawn_blocking(send).await.unwrap()
        };
        assert_eq!(send("10m", Some(Stop::Cancelled)).await, (Overrun::Stop(Stop::Cancelled).into(), false));
        assert!(matches!(send("100ms", None).await, (RemoteError::Failed(_), true)));
    }
}
