//! The cookies of one chain of redirects, in cookie_store, with the limits and refusals of browsers.
//!
//! There is no public suffix list. A cookie for a top-level domain, or for one such as `co.uk`, is refused by its form.

use cookie_store::{Cookie, CookieStore, RawCookie};
use http::header::{COOKIE, SET_COOKIE};
use http::{HeaderMap, HeaderValue};
use std::cmp::Reverse;
use url::Url;

/// The limits of browsers.
const COOKIES_MAX: usize = 180;
const COOKIE_BYTES_MAX: usize = 4096;
/// The labels below a country's domain under which unrelated sites register.
const REGISTRIES: [&str; 12] =
    ["ac", "co", "com", "edu", "go", "gob", "gov", "mil", "ne", "net", "or", "org"];

#[derive(Debug, Default)]
pub(crate) struct CookieJar(CookieStore);

impl CookieJar {
    /// Stores the cookies of a response from `url`.
    pub(crate) fn store(&mut self, url: &Url, response: &HeaderMap) {
        for cookie in response.get_all(SET_COOKIE).into_iter().filter_map(|line| parse(line, url)) {
            let is_known =
                |new: Cookie<'_>| self.0.contains_any(&String::from(&new.domain), &new.path, new.name());
            if self.0.iter_any().count() < COOKIES_MAX
                || Cookie::try_from_raw_cookie(&cookie, url).is_ok_and(is_known)
            {
                // It refuses one that has expired or is for another domain.
                self.0.insert_raw(&cookie, url).ok();
            }
        }
    }

    pub(crate) fn values(&self) -> Vec<String> {
        self.0
            .iter_any()
            .map(|cookie| String::from_utf8_lossy(&to_bytes(cookie.value())).into_owned())
            .collect()
    }

    /// Adds the cookies for `url` to a request. They replace its own cookies of the same name.
    pub(crate) fn apply(&self, url: &Url, request: &mut HeaderMap) {
        let mut cookies = self.0.matches(url);

        // The library takes loopback for secure.
        cookies.retain(|cookie| cookie.secure() != Some(true) || url.scheme() == "https");
        if cookies.is_empty() {
            return;
        }

        cookies.sort_by_key(|cookie| {
            (Reverse(cookie.path.len()), cookie.name().to_owned(), String::from(&cookie.domain))
        });
        let lines: Vec<String> = request.get_all(COOKIE).into_iter().map(to_text).collect();
        let is_replaced =
            |pair: &str| cookies.iter().any(|cookie| pair.split('=').next() == Some(cookie.name()));

        let own =
            lines.iter().flat_map(|line| line.split(';')).map(str::trim).filter(|pair| !is_replaced(pair));
        let stored = cookies.iter().map(|cookie| cookie.stripped().to_string());
        let pairs: Vec<String> = own.map(str::to_owned).chain(stored).collect();
        if let Ok(line) = HeaderValue::from_bytes(&to_bytes(&pairs.join("; "))) {
            request.insert(COOKIE, line);
        }
    }
}

/// `None` for a cookie that a browser would refuse.
fn parse(line: &HeaderValue, url: &Url) -> Option<RawCookie<'static>> {
    let line = to_text(line);
    let (pair, attributes) = line.split_once(';').unwrap_or((&line, ""));

    // The library ignores an expiry whose zone is not spelt GMT.
    let attributes = attributes.replace(" UTC", " GMT").replace(" -0000", " GMT").replace(" +0000", " GMT");
    let mut cookie = RawCookie::parse(format!("{pair};{attributes}")).ok()?;
    let is_host_bound = cookie.name().starts_with("__Host-");
    let needs_secure = is_host_bound || cookie.name().starts_with("__Secure-");
    let is_too_long = cookie.name().chars().chain(cookie.value().chars()).count() >= COOKIE_BYTES_MAX;
    let is_insecure = if cookie.secure() == Some(true) { url.scheme() != "https" } else { needs_secure };
    let breaks_host_binding = is_host_bound && (cookie.domain().is_some() || cookie.path() != Some("/"));
    let is_refused = is_too_long || is_insecure || breaks_host_binding;

    let domain = cookie.domain().map(|domain| domain.trim_start_matches(['.', ' ', '\t']).to_lowercase());
    if let Some(domain) = domain.filter(|domain| is_public(domain)) {
        if url.host_str() != Some(&domain) {
            return None;
        }
        cookie.unset_domain();
    }

    (!is_refused).then_some(cookie)
}

/// The library needs UTF-8, but a cookie may have any bytes. Those outside ASCII become private-use characters.
fn to_text(line: &HeaderValue) -> String {
    let code = |byte: &u8| u32::from(*byte) | if byte.is_ascii() { 0 } else { 0xe000 };
    line.as_bytes().iter().map(code).filter_map(char::from_u32).collect()
}

fn to_bytes(text: &str) -> Vec<u8> {
    text.chars().map(|character| character as u8).collect()
}

fn is_public(domain: &str) -> bool {
    let labels = domain.trim_end_matches('.').split_once('.');
    labels.is_none_or(|(first, rest)| rest.len() == 2 && REGISTRIES.contains(&first))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(from: &str, lines: &[&str], to: &str, own: Option<&str>) -> String {
        let (mut jar, header) = (CookieJar::default(), |line: &str| line.parse::<HeaderValue>().unwrap());
        jar.store(&from.parse().unwrap(), &lines.iter().map(|line| (SET_COOKIE, header(line))).collect());
        let mut request: HeaderMap = own.iter().map(|line| (COOKIE, header(line))).collect();
        jar.apply(&to.parse().unwrap(), &mut request);
        request.get(COOKIE).map_or("", |line| line.to_str().unwrap()).to_owned()
    }

    #[test]
    fn a_cookie_goes_only_where_its_attributes_allow() {
        for (from, line, to, is_sent) in [
            ("http://a.shop.test/", "a=1", "https://a.shop.test:8443/x", true),
            ("http://shop.test/", "a=1", "http://a.shop.test/", false),
            ("http://a.shop.test/", "a=1; Domain=.Shop.test", "http://b.shop.test/", true),
            ("http://a.shop.test/", "a=1; Domain=shop.test", "http://myshop.test/", false),
            ("http://a.shop.test/", "a=1; Domain=bank.test", "http://bank.test/", false),
            ("http://shop.test/", "a=1; Domain=test", "http://bank.test/", false),
            ("http://shop.co.uk/", "a=1; Domain=co.uk", "http://bank.co.uk/", false),
            ("http://intranet/", "a=1; Domain=intranet", "http://intranet/", true),
            ("http://10.0.0.1/", "a=1; Domain=0.0.1", "http://11.0.0.1/", false),
            ("http://10.0.0.1/", "a=1; Domain=10.0.0.1", "http://10.0.0.1/", true),
            ("http://h/app/login", "a=1", "http://h/app", true),
            ("http://h/app/login", "a=1", "http://h/apple", false),
            ("http://h/app/login", "a=1; path=/", "http://h/apple", true),
            ("https://h/", "a=1; Secure", "https://h/", true),
            ("https://h/", "a=1; Secure", "http://h/", false),
            ("http://h/", "a=1; Secure", "https://h/", false),
            ("https://h/", "__Host-a=1; Secure; Path=/", "https://h/", true),
            ("https://h/", "__Secure-a=1", "https://h/", false),
            ("http://h/", "a=1; Max-Age=0", "http://h/", false),
            ("http://h/", "a=1; Max-Age=5; Expires=Thu, 01 Jan 1970 00:00:00 GMT", "http://h/", true),
            ("http://h/", "a=1; expires=Wed, 31-Dec-25 23:59:59 GMT", "http://h/", false),
            ("http://h/", "a=1; expires=Wed Dec 31 23:59:59 2025", "http://h/", false),
            ("http://h/", "a=1; expires=Fri, 01-Jan-2100 00:00:01 GMT", "http://h/", true),
            ("http://h/", "a=1; expires=Thu, 01 Jan 1970 00:00:00 -0000", "http://h/", false),
            ("http://h/", "a=1; expires=never", "http://h/", true),
        ] {
            assert_eq!(!sent(from, &[line], to, None).is_empty(), is_sent, "{from} {line} {to}");
        }
    }

    #[test]
    fn a_value_keeps_its_bytes() {
        let url = "http://h/".parse().unwrap();
        assert_eq!(
            crate::fuzzing::cookie(&url, b"a=\xff%20\xa0", &url).unwrap().as_bytes(),
            b"a=\xff%20\xa0"
        );
    }

    #[test]
    fn cookies_replace_and_delete_earlier_ones() {
        let lines = ["a=1; Path=/", "b=\"x=y\"", "a=2; Path=/", "c=1", "c=; Max-Age=-1"];
        assert_eq!(sent("http://h/x/y", &lines, "http://h/x/z", Some("a=0; own=1")), "own=1; b=\"x=y\"; a=2");
    }
}
