//! Calls the standard gRPC health service, `grpc.health.v1.Health/Check`.

use super::{Failure, Run, excerpt};
use crate::check::CheckConfig;
use crate::endpoint::{Endpoint, decode};
use crate::report::reason;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, TE};
use http::{HeaderMap, Request, Uri};
use prost::Message;
use quorate_fetch::{Auth, TlsOptions};
use quorate_servers::client::grpc::{call_once, frame, message_of};
use url::Position;

/// By their number in the protocol.
const STATUSES: [&str; 4] = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];

#[derive(Message)]
struct HealthRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Message)]
struct HealthResponse {
    #[prost(uint32, tag = "1")]
    status: u32,
}

pub(crate) struct GrpcProbe {
    endpoint: Endpoint,
    tls: Option<TlsOptions>,
    auth: Auth,
    uri: Uri,
    body: Bytes,
}

impl GrpcProbe {
    pub(crate) fn new(url: &str, check: &CheckConfig) -> Result<GrpcProbe, String> {
        let is_secure = url.get(..6).is_some_and(|start| start.eq_ignore_ascii_case("grpcs:"));
        let endpoint = Endpoint::parse(url, is_secure.then_some(443))?;
        let scheme = if is_secure { "https" } else { "http" };
        let authority = &endpoint.url[Position::BeforeHost..Position::AfterPort];
        let uri = format!("{scheme}://{authority}/grpc.health.v1.Health/Check");
        Ok(GrpcProbe {
            tls: is_secure.then(|| check.tls.clone()),
            auth: endpoint.auth(&check.client_options()),
            uri: uri.parse().map_err(|_| "the host is invalid")?,
            body: frame(&HealthRequest { service: endpoint.path() }),
            endpoint,
        })
    }

    pub(crate) async fn run(&mut self, run: &mut Run<'_>) -> Result<(), Failure> {
        run.gauges.set("probe_grpc_ssl", f64::from(self.tls.is_some()));
        let mut request =
            Request::post(&self.uri).header(CONTENT_TYPE, "application/grpc").header(TE, "trailers");
        if let Some(value) = self.auth.header(&self.endpoint.url)? {
            request = request.header(AUTHORIZATION, value);
        }

        let request = request.body(()).map_err(|error| Failure::new(reason::CONFIG, error.to_string()))?;
        let stream = run.connect(&self.endpoint, self.tls.as_ref(), Some("h2")).await?;

        let (trailers, body) = call_once(stream, request, self.body.clone(), &mut run.failure.status).await?;
        let code = trailers.get("grpc-status").and_then(|code| code.to_str().ok()?.parse::<u8>().ok());
        let code = code.ok_or_else(|| Failure::new(reason::PROTOCOL, "the response has no gRPC status"))?;
        run.gauges.set("probe_grpc_status_code", f64::from(code));
        verify_code(code, &trailers)?;

        let status = serving_status(&body)?;
        for name in STATUSES {
            run.gauges.set_labelled(
                "probe_grpc_healthcheck_response",
                ("serving_status", name),
                f64::from(name == status),
            );
        }

        match status {
            "SERVING" => Ok(()),
            _ => Err(Failure::new(reason::NOT_SERVING, format!("the health service reports {status}"))),
        }
    }
}

/// Decodes the body of a response.
pub(crate) fn serving_status(body: &[u8]) -> Result<&'static str, Failure> {
    let response: HealthResponse =
        message_of(body).ok_or_else(|| Failure::new(reason::PROTOCOL, "the health response is invalid"))?;
    Ok(STATUSES.get(response.status as usize).unwrap_or(&STATUSES[0]))
}

fn verify_code(code: u8, trailers: &HeaderMap) -> Result<(), Failure> {
    let (reason, meaning) = match code {
        0 => return Ok(()),
        5 => (reason::NOT_SERVING, "the health service does not know this service name"),
        7 | 16 => (reason::AUTH, "the call was denied"),
        12 => (reason::SERVER_ERROR, "the server does not implement grpc.health.v1.Health"),
        14 => (reason::NOT_READY, "the server is unavailable"),
        _ => (reason::SERVER_ERROR, "the call failed"),
    };

    // A denial may quote the token.
    let detail = if reason != reason::AUTH {
        trailers.get("grpc-message").and_then(|text| text.to_str().ok())
    } else {
        None
    };
    let detail = detail.map(|text| format!(": {}", excerpt(decode(text).as_bytes()))).unwrap_or_default();
    Err(Failure::new(reason, format!("{meaning} (gRPC status {code}{detail})")))
}
