//! A member's HTTP API, over a connection that stays open.

use super::access::{Access, unreadable};
use crate::client::{excerpt, header_map};
use crate::reason;
use http::{HeaderMap, Method};
use quorate_fetch::{FetchError, HttpClient, HttpOptions, Request, Trace, Url};
use serde::de::DeserializeOwned;

const BODY_BYTES_MAX: u64 = 32 << 20;

/// A client. It connects on its first request, and after one that was cancelled.
#[derive(Default)]
pub(crate) struct HttpApi(Option<HttpClient>);

/// A whole response.
pub(crate) struct Answer {
    path: String,
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl HttpApi {
    /// Returns the response, whatever its status.
    pub(crate) async fn get(
        &mut self,
        access: &Access,
        path: &str,
        trace: &mut Trace,
    ) -> Result<Answer, FetchError> {
        self.send(access, Method::GET, path, String::new(), trace).await
    }

    /// Sends one `POST` over a new connection, so that it is never repeated.
    pub(crate) async fn post(access: &Access, path: &str, body: String) -> Result<Answer, FetchError> {
        HttpApi::default().send(access, Method::POST, path, body, &mut Trace::default()).await
    }

    async fn send(
        &mut self,
        access: &Access,
        method: Method,
        path: &str,
        body: String,
        trace: &mut Trace,
    ) -> Result<Answer, FetchError> {
        let invalid = |cause: String| FetchError::new(reason::CONFIG, cause);
        let url = Url::parse(&access.http_url(path)).map_err(|error| invalid(error.to_string()))?;
        let path = url.path().to_owned();

        let request = Request {
            headers: header_map(&access.options.headers).map_err(invalid)?,
            auth: access.endpoint.auth(&access.options),
            method,
            url,
            body: body.into(),
        };

        let client = self.0.get_or_insert_with(|| {
            let options = HttpOptions {
                tls: access.options.tls.clone(),
                keep_alive: true,
                follow_redirects: false,
                body_bytes_max: BODY_BYTES_MAX,
                ..HttpOptions::default()
            };
            HttpClient::new(access.dialer.clone(), options)
        });
        let mut response = client.send(&request, trace).await?;
        let body = response.bytes().await?;
        Ok(Answer {
            path,
            status: response.status.as_u16(),
            headers: std::mem::take(&mut response.headers),
            body,
        })
    }
}

impl Answer {
    /// Decodes a successful response. `login` says which credentials the request needs.
    pub(crate) fn json<T: DeserializeOwned>(&self, login: &str) -> Result<T, FetchError> {
        let Answer { path, status, .. } = self;
        let reason = match status {
            200 => return self.decode(),
            // A denial may quote the token.
            401 | 403 => {
                return Err(FetchError::new(
                    reason::AUTH,
                    format!("{path} is denied (HTTP {status}): {login}"),
                ));
            }
            500.. => reason::SERVER_ERROR,
            _ => reason::PROTOCOL,
        };

        Err(FetchError::new(reason, format!("{path} answers HTTP {status}: {}", excerpt(&self.body))))
    }

    /// As [`Answer::json`], for a response whose body does not matter.
    pub(crate) fn verify(&self, login: &str) -> Result<(), FetchError> {
        if matches!(self.status, 200 | 204) { Ok(()) } else { self.json(login) }
    }

    /// Decodes the body, whatever the status.
    pub(crate) fn decode<T: DeserializeOwned>(&self) -> Result<T, FetchError> {
        serde_json::from_slice(&self.body).map_err(|error| unreadable(&self.path, error))
    }
}
