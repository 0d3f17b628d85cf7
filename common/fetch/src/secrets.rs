//! The texts in a request that must not be shown if a server echoes them.

use crate::auth::is_secret_name;
use crate::client::{PUBLIC_HEADERS, Request};
use crate::settings::HttpSettings;
use crate::target::Target;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{ACCEPT_ENCODING, AUTHORIZATION, COOKIE, HOST, PROXY_AUTHORIZATION};
use http::{HeaderName, HeaderValue};
use url::form_urlencoded;

/// A file that cannot be read is skipped, because no request was sent with it.
pub(crate) fn of_request(request: &Request, settings: Option<&HttpSettings>) -> Vec<String> {
    let configured = settings.and_then(|settings| settings.headers().ok()).unwrap_or_default();
    let of_proxy = settings.and_then(|settings| settings.proxy_authorization(&Target::from(&request.url)));
    let mut secrets = of_fields(request);
    for value in request.auth.header(&request.url).ok().flatten().into_iter().chain(of_proxy) {
        secrets.extend(of_header(&AUTHORIZATION, &value));
    }
    for (name, value) in request.headers.iter().chain(&configured) {
        secrets.extend(of_header(name, value));
    }
    secrets
}

/// The secret parts of a header's value.
fn of_header(name: &HeaderName, value: &HeaderValue) -> Vec<String> {
    let value = String::from_utf8_lossy(value.as_bytes());
    if PUBLIC_HEADERS.contains(name) || *name == HOST || *name == ACCEPT_ENCODING {
        return Vec::new();
    }
    if *name == COOKIE {
        let own = |pair: &str| pair.split_once('=').map_or(pair, |(_, value)| value).trim().to_owned();
        return value.split(';').map(own).collect();
    }
    let is_authorization = *name == AUTHORIZATION || *name == PROXY_AUTHORIZATION;
    let Some((scheme, credentials)) = value.split_once(' ').filter(|_| is_authorization) else {
        return vec![value.to_string()];
    };
    let mut secrets = vec![credentials.to_owned()];
    if let Some(pair) = STANDARD.decode(credentials).ok().filter(|_| scheme.eq_ignore_ascii_case("basic")) {
        // Some services take a token as the user name.
        secrets.extend(String::from_utf8_lossy(&pair).splitn(2, ':').map(str::to_owned));
    }
    secrets
}

/// The values with a secret-looking name in the query, and in a body that is a form or JSON.
fn of_fields(request: &Request) -> Vec<String> {
    let (mut secrets, body) = (Vec::new(), String::from_utf8_lossy(&request.body));
    for form in [request.url.query().unwrap_or_default(), &*body] {
        let fields = form_urlencoded::parse(form.as_bytes()).filter(|(name, _)| is_secret_name(name));
        secrets.extend(fields.map(|(_, value)| value.into_owned()));
    }
    let pieces: Vec<&str> = body.split('"').collect();
    let fields = pieces.windows(3).filter(|field| is_secret_name(field[0]) && field[1].trim() == ":");
    secrets.extend(fields.map(|field| field[2].to_owned()));
    secrets
}
