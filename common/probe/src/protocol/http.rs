//! Checks an HTTP response. Each run opens a new connection, as a new client would.

pub(crate) mod charset;
pub(crate) mod coding;
pub(crate) mod error_page;

use super::json::JsonMatcher;
use super::{Failure, Run, compile, excerpt};
use crate::check::CheckConfig;
use crate::endpoint::Endpoint;
use crate::options::{HttpOptions, StatusRange};
use crate::report::reason;
use crate::run_report::FailureDetail;
use bytes::Bytes;
use coding::Coding;
use error_page::ErrorPage;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, HeaderMap, HeaderName, HeaderValue, LOCATION};
use http::uri::Authority;
use http::{Method, StatusCode, Version};
use quorate_common::quantity::Size;
use quorate_fetch::{Dialer, HttpClient, HttpConfig, Phase, Request};
use quorate_servers::client::{header_map, header_name};
use regex::bytes::Regex;
use std::borrow::Cow;

const BODY_BYTES_DEFAULT: u64 = 10 << 20;
/// Parsed JSON takes many times the size of its text.
const JSON_BYTES_DEFAULT: u64 = 1 << 20;
const BODY_BYTES_MAX: u64 = 256 << 20;
const REDIRECTS: [u16; 5] = [301, 302, 303, 307, 308];
const PHASES: [(Phase, &str); 5] = [
    (Phase::Resolve, "resolve"),
    (Phase::Connect, "connect"),
    (Phase::Tls, "tls"),
    (Phase::Processing, "processing"),
    (Phase::Transfer, "transfer"),
];

pub(crate) struct HttpProbe {
    client: HttpClient,
    request: Request,
    conditions: Conditions,
    body_bytes_max: u64,
}

struct Conditions {
    status: Vec<StatusRange>,
    headers: Vec<(HeaderName, Regex)>,
    body: Vec<BodyCondition>,
    json: Vec<JsonMatcher>,
}

struct BodyCondition {
    pattern: Regex,
    must_match: bool,
    /// The message if it does not hold.
    failure: String,
}

impl HttpProbe {
    pub(crate) fn new(
        url: &str,
        check: &CheckConfig,
        config: &HttpConfig,
        dialer: &Dialer,
    ) -> Result<HttpProbe, String> {
        let endpoint = Endpoint::parse(url, None)?;
        let options = &check.http;
        let request = Request {
            method: method(options)?,
            headers: header_map(&options.headers)?,
            body: options.body.as_ref().map(|body| Bytes::from(body.expose().to_owned())).unwrap_or_default(),
            auth: endpoint.auth(&check.client_options()),
            url: endpoint.url,
        };

        let conditions = Conditions::new(options)?;
        if request.method == Method::HEAD && conditions.needs_body() {
            return Err("`http.method` is HEAD, so there is no body for the conditions on it".to_owned());
        }

        let mut tls = check.tls.clone();
        let host = request.headers.get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
        tls.server_name =
            tls.server_name.or(host.map(|host| host.host().trim_matches(['[', ']']).to_owned()));

        let expects_redirect = REDIRECTS.iter().any(|status| conditions.accepts(*status));
        let body_bytes_max = body_limit(options)?;
        let client = quorate_fetch::HttpOptions {
            tls,
            follow_redirects: options.follow_redirects.unwrap_or(!expects_redirect),
            body_bytes_max,
            body_limit_setting: "`http.body_size_max`",
            ..quorate_fetch::HttpOptions::default()
        };

        let settings = config.settings().map_err(|(key, problem)| format!("`{key}` {problem}"))?;
        let client = HttpClient::new(dialer.clone(), client).with_settings(settings.into()).with_cookies();
        Ok(HttpProbe { client, request, conditions, body_bytes_max })
    }

    pub(crate) async fn run(&mut self, run: &mut Run<'_>) -> Result<(), Failure> {
        let Run { trace, gauges, failure: detail, error_page, .. } = run;
        for name in ["probe_http_status_code", "probe_http_version", "probe_http_content_length"] {
            gauges.set(name, 0.0);
        }

        gauges.set("probe_failed_due_to_regex", 0.0);
        let mut response = self.client.send(&self.request, trace).await?;
        let length =
            response.headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
        gauges.set("probe_http_status_code", f64::from(response.status.as_u16()));
        gauges.set("probe_http_version", if response.version == Version::HTTP_10 { 1.0 } else { 1.1 });
        gauges.set("probe_http_content_length", length.map_or(-1.0, |length| length as f64));

        if let Err(mut failure) = self.conditions.verify_status(response.status) {
            if response.status.is_redirection() {
                failure.message.extend(redirect_note(&self.request, &response.headers));
            }
            detail.status = Some(response.status.as_u16());
            *error_page = ErrorPage::new(response).map(Box::new);
            if let Some(page) = error_page {
                page.secrets = self.client.secrets(&self.request);
            }
            return Err(failure);
        }

        let mut mismatch = |_: &Failure| gauges.set("probe_failed_due_to_regex", 1.0);
        self.conditions.verify_headers(&response.headers).inspect_err(&mut mismatch)?;
        let codings =
            if response.is_decompressed() { Ok(Vec::new()) } else { Coding::list(&response.headers) };

        // An unknown coding matters only to conditions on the body.
        if !self.conditions.needs_body() && !codings.as_ref().is_ok_and(|all| !all.is_empty()) {
            while response.chunk().await?.is_some() {}
            return Ok(());
        }

        let codings = codings?;
        let content_type = response.headers.remove(CONTENT_TYPE);
        let mut body = response.bytes().await?;
        drop(response);

        if !codings.is_empty() {
            body = coding::decode(&codings, &body, self.body_bytes_max).await?;
            trace.body_bytes = body.len() as u64;
        }

        if !self.conditions.needs_body() {
            return Ok(());
        }

        let readings = charset::readings(&body, content_type.as_ref().map_or(&[][..], HeaderValue::as_bytes));
        self.conditions.verify_body(&readings, detail).inspect_err(mismatch)
    }
}

/// Where a redirect leads. Its credentials, parameters and query may be secrets.
fn redirect_note(request: &Request, headers: &HeaderMap) -> Option<String> {
    let mut from = request.url.clone();
    if let Some(host) = request.headers.get(HOST).and_then(|it| Authority::try_from(it.as_bytes()).ok()) {
        from.set_host(Some(host.host())).ok()?;
    }

    let to = from.join(headers.get(LOCATION)?.to_str().ok()?).ok().filter(|it| it.has_host())?;
    let is_same = to.host() == from.host() && to.path() == from.path() && to.query() == from.query();
    let remark = match (is_same, to.origin() == from.origin()) {
        (true, true) => ", which is a loop",
        (true, false) => ", which is a loop if that address leads back here",
        (false, _) => "",
    };

    let origin = if to.origin() == from.origin() { String::new() } else { to.origin().ascii_serialization() };
    let shown = format!("{origin}{}", to.path().split(';').next()?);
    Some(format!("; redirects to {}{remark}", excerpt(shown.as_bytes())))
}

pub(super) fn finish(run: &mut Run<'_>) {
    let Run { trace, gauges, .. } = run;
    gauges.set("probe_http_redirects", f64::from(trace.redirects));
    gauges.set("probe_http_ssl", f64::from(trace.tls_version.is_some()));
    gauges.set("probe_http_uncompressed_body_length", trace.body_bytes as f64);
    for (phase, name) in PHASES {
        gauges.set_labelled("probe_http_duration_seconds", ("phase", name), trace.spent(phase).as_secs_f64());
    }
}

impl Conditions {
    fn new(options: &HttpOptions) -> Result<Conditions, String> {
        let lists = [
            ("http.body_contains", &options.body_contains, true, true, "does not contain"),
            ("http.body_not_contains", &options.body_not_contains, true, false, "contains"),
            ("http.body_matches", &options.body_matches, false, true, "does not match"),
            ("http.body_not_matches", &options.body_not_matches, false, false, "matches"),
        ];

        let mut body = Vec::new();
        for (key, texts, is_literal, must_match, verb) in lists {
            for text in texts {
                let pattern = compile(key, &if is_literal { regex::escape(text) } else { text.clone() })?;
                let failure = format!("the body {verb} `{}`", excerpt(text.as_bytes()));
                body.push(BodyCondition { pattern, must_match, failure });
            }
        }

        let key = "http.response_headers";
        let header =
            |(name, pattern): (&String, &String)| Ok((header_name(key, name)?, compile(key, pattern)?));
        Ok(Conditions {
            status: if options.status.is_empty() {
                vec![StatusRange::SUCCESS]
            } else {
                options.status.clone()
            },
            headers: options.response_headers.iter().map(header).collect::<Result<_, String>>()?,
            body,
            json: options.json.iter().map(JsonMatcher::new).collect::<Result<_, _>>()?,
        })
    }

    fn accepts(&self, status: u16) -> bool {
        self.status.iter().any(|range| range.contains(status))
    }

    fn needs_body(&self) -> bool {
        !self.body.is_empty() || !self.json.is_empty()
    }

    fn verify_status(&self, status: StatusCode) -> Result<(), Failure> {
        if self.accepts(status.as_u16()) {
            return Ok(());
        }
        let expected = self.status.iter().map(StatusRange::to_string).collect::<Vec<_>>().join(" or ");
        let text = status.canonical_reason().map(|text| format!(" {text}")).unwrap_or_default();
        Err(Failure::new(reason::STATUS, format!("HTTP {}{text}, expected {expected}", status.as_u16())))
    }

    /// The value is not quoted, because it may be a session cookie.
    fn verify_headers(&self, headers: &HeaderMap) -> Result<(), Failure> {
        for (name, pattern) in &self.headers {
            if !headers.contains_key(name) {
                return Err(Failure::new(reason::HEADER, format!("the header `{name}` is missing")));
            }
            if !headers.get_all(name).iter().any(|value| pattern.is_match(value.as_bytes())) {
                return Err(Failure::new(
                    reason::HEADER,
                    format!("the header `{name}` does not match `{pattern}`"),
                ));
            }
        }
        Ok(())
    }

    /// A pattern matches if it does in any reading of the body.
    fn verify_body(&self, readings: &[Cow<'_, [u8]>], detail: &mut FailureDetail) -> Result<(), Failure> {
        let is_match = |pattern: &Regex| readings.iter().any(|text| pattern.is_match(text));
        if let Some(broken) = self.body.iter().find(|one| is_match(&one.pattern) != one.must_match) {
            return Err(Failure::new(reason::BODY, &broken.failure));
        }
        if self.json.is_empty() {
            return Ok(());
        }

        let not_json = |error| Failure::new(reason::JSON, format!("the body is not JSON: {error}"));
        let text = readings.iter().find(|text| str::from_utf8(text).is_ok());
        let document = serde_json::from_slice(text.map_or(&[][..], |text| &text[..])).map_err(not_json)?;
        for matcher in &self.json {
            if let Err(message) = matcher.verify(&document) {
                detail.json_path = Some(matcher.condition.path.clone());
                return Err(Failure::new(reason::JSON, message));
            }
        }
        Ok(())
    }
}

fn method(options: &HttpOptions) -> Result<Method, String> {
    let name = options.method.as_deref().unwrap_or(if options.body.is_some() { "POST" } else { "GET" });
    let method =
        Method::from_bytes(name.to_ascii_uppercase().as_bytes()).ok().filter(|it| *it != Method::CONNECT);
    method.ok_or_else(|| format!("`http.method`: `{}` is not a method such as GET", excerpt(name.as_bytes())))
}

fn body_limit(options: &HttpOptions) -> Result<u64, String> {
    let default = if options.json.is_empty() { BODY_BYTES_DEFAULT } else { JSON_BYTES_DEFAULT };
    match options.body_size_max.map_or(default, Size::bytes) {
        limit @ 1..=BODY_BYTES_MAX => Ok(limit),
        _ => Err(format!("`http.body_size_max` must be 1B to {}", Size::from_bytes(BODY_BYTES_MAX))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_is_named_without_secrets() {
        let mut request = Request::get("http://127.0.0.1/a".parse().unwrap());
        request.headers.insert(HOST, HeaderValue::from_static("shop.test"));
        for (location, expected) in [
            ("http://shop.test/a", "/a, which is a loop"),
            ("https://shop.test/a", "https://shop.test/a, which is a loop if that address leads back here"),
            ("https://u:p@sso.test/a;id=1?key=2#3", "https://sso.test/a"),
        ] {
            let headers = HeaderMap::from_iter([(LOCATION, HeaderValue::from_static(location))]);
            assert_eq!(redirect_note(&request, &headers), Some(format!("; redirects to {expected}")));
        }
    }
}
