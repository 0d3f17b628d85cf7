//! The cookies of one chain of redirects (RFC 6265). Pure.
//!
//! There is no public suffix list. A cookie for a top-level domain, or for one such as `co.uk`, is refused by its form.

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
const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// Cookies, oldest first.
#[derive(Debug, Default)]
pub(crate) struct CookieJar(Vec<Cookie>);

#[derive(Debug)]
struct Cookie {
    name: Vec<u8>,
    value: Vec<u8>,
    domain: String,
    has_subdomains: bool,
    path: String,
    is_secure: bool,
    /// In Unix seconds.
    expiry: i64,
}

impl CookieJar {
    /// Stores the cookies of a response from `url`.
    pub(crate) fn store(&mut self, url: &Url, response: &HeaderMap, now_s: i64) {
        let lines = response.get_all(SET_COOKIE).into_iter();
        for cookie in lines.filter_map(|line| Cookie::parse(line.as_bytes(), url, now_s)) {
            match self.0.iter().position(|old| old.key() == cookie.key()) {
                Some(index) => self.0[index] = cookie,
                None if self.0.len() < COOKIES_MAX => self.0.push(cookie),
                None => {}
            }
        }
    }

    pub(crate) fn values(&self) -> Vec<String> {
        self.0.iter().map(|cookie| String::from_utf8_lossy(&cookie.value).into_owned()).collect()
    }

    /// Adds the cookies for `url` to a request. They replace its own cookies of the same name.
    pub(crate) fn apply(&self, url: &Url, request: &mut HeaderMap, now_s: i64) {
        let mut cookies: Vec<_> = self.0.iter().filter(|it| it.expiry > now_s && it.is_for(url)).collect();
        if cookies.is_empty() {
            return;
        }
        cookies.sort_by_key(|cookie| Reverse(cookie.path.len()));
        let own = request.get_all(COOKIE).into_iter().flat_map(|line| items(line.as_bytes()));
        let own = own.filter(|item| cookies.iter().all(|cookie| cookie.name != pair(item).0));
        let stored = cookies.iter().map(|cookie| [&cookie.name[..], &cookie.value].join(&b'='));
        let pairs: Vec<Vec<u8>> = own.map(<[u8]>::to_vec).chain(stored).collect();
        if let Ok(line) = HeaderValue::from_bytes(&pairs.join(&b"; "[..])) {
            request.insert(COOKIE, line);
        }
    }
}

impl Cookie {
    /// `None` for a cookie that a browser would refuse.
    fn parse(line: &[u8], url: &Url, now_s: i64) -> Option<Cookie> {
        let mut items = items(line);
        let (name, value) =
            pair(items.next().filter(|it| it.len() <= COOKIE_BYTES_MAX && it.contains(&b'='))?);
        let (mut domain, mut path, mut is_secure, mut max_age, mut expires) = (None, None, false, None, None);
        for (key, text) in items.map(pair) {
            let text = String::from_utf8_lossy(text);
            match &key.to_ascii_lowercase()[..] {
                b"domain" if !text.is_empty() => domain = Some(text.trim_start_matches('.').to_lowercase()),
                b"path" => path = text.starts_with('/').then(|| text.into_owned()),
                b"secure" => is_secure = true,
                b"max-age" => max_age = text.parse::<i64>().ok().or(max_age),
                b"expires" => expires = date(&text).or(expires),
                _ => {}
            }
        }
        let host = url.host_str()?;
        let is_shared = |domain: &String| is_below(url, domain) && !is_public(domain);
        let needs_secure = name.starts_with(b"__Secure-") || name.starts_with(b"__Host-");
        let is_refused = name.is_empty()
            || domain.as_ref().is_some_and(|domain| domain != host && !is_shared(domain))
            || if is_secure { url.scheme() != "https" } else { needs_secure }
            || name.starts_with(b"__Host-") && (domain.is_some() || path.as_deref() != Some("/"));
        let directory = url.path().rsplit_once('/').map(|(start, _)| start).filter(|it| !it.is_empty());
        (!is_refused).then(|| Cookie {
            name: name.to_vec(),
            value: value.to_vec(),
            has_subdomains: domain.as_ref().is_some_and(|domain| !is_public(domain)),
            domain: domain.unwrap_or_else(|| host.to_owned()),
            path: path.unwrap_or_else(|| directory.unwrap_or("/").to_owned()),
            is_secure,
            expiry: max_age.map(|seconds| now_s.saturating_add(seconds)).or(expires).unwrap_or(i64::MAX),
        })
    }

    fn key(&self) -> (&[u8], &str, &str) {
        (&self.name, &self.domain, &self.path)
    }

    fn is_for(&self, url: &Url) -> bool {
        let has_host =
            url.host_str() == Some(&self.domain) || self.has_subdomains && is_below(url, &self.domain);
        let rest = url.path().strip_prefix(&self.path);
        let has_path =
            rest.is_some_and(|it| it.is_empty() || it.starts_with('/') || self.path.ends_with('/'));
        has_host && has_path && (!self.is_secure || url.scheme() == "https")
    }
}

fn items(line: &[u8]) -> impl Iterator<Item = &[u8]> {
    line.split(|byte| *byte == b';').map(<[u8]>::trim_ascii)
}

fn pair(item: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = item.splitn(2, |byte| *byte == b'=').map(<[u8]>::trim_ascii);
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}

/// Whether the URL's host is a name below `domain`.
fn is_below(url: &Url, domain: &str) -> bool {
    url.domain().and_then(|host| host.strip_suffix(domain)).is_some_and(|start| start.ends_with('.'))
}

fn is_public(domain: &str) -> bool {
    let labels = domain.trim_end_matches('.').split_once('.');
    labels.is_none_or(|(first, rest)| rest.len() == 2 && REGISTRIES.contains(&first))
}

/// The Unix seconds of a cookie date. Its parts may come in any order, with any separators.
fn date(text: &str) -> Option<i64> {
    let (mut time, mut day, mut month, mut year) = (None, None, None, None);
    for word in text.to_ascii_lowercase().split(|it: char| !it.is_ascii_alphanumeric() && it != ':') {
        let numbers: Option<Vec<i8>> = word.split(':').map(|part| part.parse().ok()).collect();
        match numbers.as_deref() {
            Some(&[hour, minute, second]) => time = time.or(Some((hour, minute, second))),
            Some(&[number]) if day.is_none() => day = Some(number),
            _ => {
                month = month.or((1..).zip(MONTHS).find(|(_, name)| word.starts_with(name)));
                year = year.or(word.parse::<i16>().ok());
            }
        }
    }
    let year = match year? {
        year @ 0..70 => year + 2000,
        year @ 70..100 => year + 1900,
        year => year,
    };
    let (hour, minute, second) = time?;
    let time = jiff::civil::DateTime::new(year, month?.0, day?, hour, minute, second, 0).ok()?;
    Some(jiff::tz::Offset::UTC.to_timestamp(time).ok()?.as_second())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-01-01 00:00 UTC.
    const NOW_S: i64 = 1_767_225_600;

    fn sent(from: &str, lines: &[&str], to: &str, own: Option<&str>) -> String {
        let (mut jar, header) = (CookieJar::default(), |line: &str| line.parse::<HeaderValue>().unwrap());
        jar.store(
            &from.parse().unwrap(),
            &lines.iter().map(|line| (SET_COOKIE, header(line))).collect(),
            NOW_S,
        );
        let mut request: HeaderMap = own.iter().map(|line| (COOKIE, header(line))).collect();
        jar.apply(&to.parse().unwrap(), &mut request, NOW_S);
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
            ("http://h/", "a=1; expires=Thu, 01-Jan-2026 00:00:01 GMT", "http://h/", true),
            ("http://h/", "a=1; expires=never", "http://h/", true),
        ] {
            assert_eq!(!sent(from, &[line], to, None).is_empty(), is_sent, "{from} {line} {to}");
        }
    }

    #[test]
    fn cookies_replace_and_delete_earlier_ones() {
        let lines = ["a=1; Path=/", "b=\"x=y\"", "a=2; Path=/", "c=1", "c=; Max-Age=-1"];
        assert_eq!(sent("http://h/x/y", &lines, "http://h/x/z", Some("a=0; own=1")), "own=1; b=\"x=y\"; a=2");
    }
}
