//! The texts in a request that must not be shown if a server echoes them.

use crate::auth::is_secret_name;
use crate::client::{PUBLIC_HEADERS, Request};
use crate::settings::HttpSettings;
use crate::target::Target;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{
    ACCEPT_ENCODING, AUTHORIZATION, CACHE_CONTROL, COOKIE, HOST, ORIGIN, PROXY_AUTHORIZATION, REFERER,
};
use http::{HeaderName, HeaderValue};
use url::form_urlencoded;

/// Some services take a token as the user name. A shorter name, such as `postgres`, is worth showing.
const TOKEN_BYTES_MIN: usize = 20;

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
    if PUBLIC_HEADERS.contains(name) || [HOST, ACCEPT_ENCODING, CACHE_CONTROL, ORIGIN, REFERER].contains(name)
    {
        return Vec::new();
    }

    if *name == COOKIE {
        let own = |pair: &str| pair.split_once('=').map_or(pair, |(_, value)| value).trim().to_owned();
        return value.split(';').map(own).collect();
    }

    let is_authorization = *name == AUTHORIZATION || *name == PROXY_AUTHORIZATION;
    let (scheme, credentials) = match value.split_once(' ') {
        Some(parts) if is_authorization => parts,
        _ => return vec![value.to_string()],
    };

    let mut secrets = vec![credentials.to_owned()];
    if let Some(pair) = STANDARD.decode(credentials).ok()
        && scheme.eq_ignore_ascii_case("basic")
    {
        let pair = String::from_utf8_lossy(&pair);
        let (user, password) = pair.split_once(':').unwrap_or((&*pair, ""));
        if password.is_empty() || user.len() >= TOKEN_BYTES_MIN {
            secrets.push(user.to_owned());
        }
        secrets.push(password.to_owned());
    }
    secrets
}

/// The values with a secret-looking name in the query, and in a body that is a form, JSON or XML.
fn of_fields(request: &Request) -> Vec<String> {
    let body = String::from_utf8_lossy(&request.body);
    [of_form(request.url.query().unwrap_or_default()), of_form(&body), of_json(&body), of_xml(&body)].concat()
}

/// A server can echo a value as it was sent, or decoded.
fn of_form(form: &str) -> Vec<String> {
    let mut secrets = Vec::new();
    for field in form.split('&') {
        if let Some((_, raw)) = field.split_once('=')
            && let Some((name, decoded)) = form_urlencoded::parse(field.as_bytes()).next()
            && is_secret_name(&name)
        {
            secrets.extend([raw.to_owned(), decoded.into_owned()]);
        }
    }
    secrets.dedup();
    secrets
}

/// Strings and whole numbers.
fn of_json(body: &str) -> Vec<String> {
    let pieces: Vec<&str> = body.split('"').collect();
    let value_after = |at: usize| -> Option<String> {
        let rest = pieces.get(at + 1)?.trim().strip_prefix(':')?;
        if rest.is_empty() {
            return pieces.get(at + 2).map(|text| (*text).to_owned());
        }
        let number: String = rest.trim_start().chars().take_while(char::is_ascii_digit).collect();
        (!number.is_empty()).then_some(number)
    };
    (0..pieces.len()).filter(|at| is_secret_name(pieces[*at])).filter_map(value_after).collect()
}

/// The text of elements.
fn of_xml(body: &str) -> Vec<String> {
    let is_secret =
        |tag: &str| !tag.starts_with('/') && tag.split_whitespace().next().is_some_and(is_secret_name);
    let elements = body.split('<').skip(1).filter_map(|piece| piece.split_once('>'));
    elements.filter(|(tag, _)| is_secret(tag)).map(|(_, text)| text.trim().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_secret_fields_of_a_body() {
        for (body, expect) in [
            ("user=ada&password=S3cr%21t%40Pw%23x", "S3cr%21t%40Pw%23x S3cr!t@Pw#x"),
            (r#"{"user": "ada", "token": "wm55", "auth": true, "passcode": 4711}"#, "wm55 4711"),
            ("<a><user>ada</user><w:Password id>hunter2</w:Password>text</a>", "hunter2"),
        ] {
            let request = Request { body: body.into(), ..Request::get("http://a.example/".parse().unwrap()) };
            assert_eq!(of_fields(&request).join(" "), expect);
        }
    }

    #[test]
    fn user_name_is_secret_only_if_it_can_be_a_token() {
        for (pair, expect) in [
            ("postgres:hunter2", &["hunter2"][..]),
            ("k3J9:", &["k3J9", ""][..]),
            ("k3J9x8QwZr71LmPa0s5T:x", &["k3J9x8QwZr71LmPa0s5T", "x"][..]),
        ] {
            let value = HeaderValue::from_str(&format!("Basic {}", STANDARD.encode(pair))).unwrap();
            assert_eq!(&of_header(&AUTHORIZATION, &value)[1..], expect);
        }
    }

    #[test]
    fn standard_headers_are_not_secret() {
        for name in [CACHE_CONTROL, ORIGIN, REFERER] {
            assert!(of_header(&name, &HeaderValue::from_static("shop")).is_empty(), "{name}");
        }
    }
}
