//! The web UI: static files embedded in the binary, which contain no secrets. The UI fetches its data from the regular
//! APIs, using the session from a login link.
//!
//! ```text
//!   GET / ─ from a browser ─────→ UI ─ link in URL fragment ─→ session ─→ /ws, /api/v1/…
//!         └ with a credential ──→ service description in JSON
//! ```

mod dashboard;

use super::config::Config;
use axum::Router;
use axum::http::{HeaderMap, Method, Request, Uri, header};
use axum::routing::get;
use std::net::{IpAddr, SocketAddr};

/// Path of the fallback page, which stands in for the dashboard in builds without Node.js, and prefix of all assets.
const PAGE: &str = "/page";

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Path, content type and contents of each file.
const FILES: [(&str, &str, &str); 6] = [
    (PAGE, HTML, include_str!("ui/page.html")),
    ("/page/page.css", CSS, include_str!("ui/page.css")),
    ("/page/page.js", SCRIPT, include_str!("ui/page.js")),
    ("/page/session.js", SCRIPT, include_str!("ui/session.js")),
    ("/page/draw.js", SCRIPT, include_str!("ui/draw.js")),
    ("/page/icon.svg", "image/svg+xml", include_str!("ui/icon.svg")),
];

/// Serves the static files.
pub fn router() -> Router {
    let file = |router: Router, (path, kind, text): (&'static str, &'static str, &'static str)| {
        router.route(path, get(async move || ([(header::CONTENT_TYPE, kind)], text)))
    };
    FILES.into_iter().fold(dashboard::router(), file)
}

/// Rewrites a browser's request for `/` to the UI. API clients send a credential and are not affected.
pub fn opened<B>(mut request: Request<B>) -> Request<B> {
    if is_opened(request.method(), request.uri().path(), request.headers()) {
        *request.uri_mut() = with_path(request.uri(), dashboard::index().unwrap_or(PAGE));
    }
    request
}

fn is_opened(method: &Method, path: &str, headers: &HeaderMap) -> bool {
    let wants_page = |accept: &axum::http::HeaderValue| {
        accept.to_str().is_ok_and(|accept| accept.split([',', ';']).any(|kind| kind.trim() == "text/html"))
    };
    path == "/"
        && matches!(*method, Method::GET | Method::HEAD)
        && !headers.contains_key(header::AUTHORIZATION)
        && headers.get(header::ACCEPT).is_some_and(wants_page)
}

/// Keeps the URI's host, which is validated later.
fn with_path(uri: &Uri, path: &'static str) -> Uri {
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(axum::http::uri::PathAndQuery::from_static(path));
    Uri::from_parts(parts).unwrap_or_else(|_| Uri::from_static(path))
}

/// Returns the UI's base URL: the configured one, or else the external address of the listener. `hosts` are the
/// aggregator's hostnames in order of preference.
pub fn address(config: &Config, listen: SocketAddr, (hosts, is_tls): (&[String], bool)) -> String {
    if !config.url.is_empty() {
        return config.url.trim_end_matches('/').to_owned();
    }

    let scheme = if is_tls { "https" } else { "http" };
    let host = match hosts.first() {
        Some(host) if !listen.ip().is_loopback() => host.clone(),
        _ if listen.ip().is_unspecified() => "localhost".to_owned(),
        _ => listen.ip().to_string(),
    };
    match host.parse::<IpAddr>() {
        Ok(IpAddr::V6(_)) => format!("{scheme}://[{host}]:{}", listen.port()),
        _ => format!("{scheme}://{host}:{}", listen.port()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn rewrites_root_only_for_browsers() {
        let check = |line: (&str, &str), headers: &[(&str, &str)], expect: &str| {
            let mut request = Request::builder().method(line.0).uri(line.1);
            for (name, value) in headers {
                request = request.header(*name, *value);
            }
            assert_eq!(opened(request.body(()).unwrap()).uri(), expect, "{line:?} {headers:?}");
        };
        let browser = ("accept", "text/html,application/xhtml+xml;q=0.9,*/*;q=0.8");
        let page = dashboard::index().unwrap_or(PAGE);
        check(("GET", "/"), &[browser], page);
        check(("HEAD", "/?x=1"), &[browser], page);
        check(("GET", "http://localhost:1/"), &[browser], &format!("http://localhost:1{page}"));
        check(("GET", "/"), &[browser, ("authorization", "Bearer x")], "/");
        check(("GET", "/"), &[("accept", "*/*")], "/");
        check(("POST", "/"), &[browser], "/");
        check(("GET", "/metrics"), &[browser], "/metrics");
    }

    #[test]
    fn derives_ui_address_from_config_or_listener() {
        let check = |url: &str, listen: &str, hosts: &[&str], is_tls: bool, expect: &str| {
            let config = Config { url: url.to_owned(), ..Config::default() };
            let hosts: Vec<String> = hosts.iter().map(|&host| host.to_owned()).collect();
            assert_eq!(address(&config, listen.parse().unwrap(), (&hosts, is_tls)), expect);
        };
        check("", "127.0.0.1:7444", &["agg.example"], false, "http://127.0.0.1:7444");
        check("", "[::1]:7444", &[], false, "http://[::1]:7444");
        check("", "0.0.0.0:7444", &["agg.example", "10.0.0.1"], true, "https://agg.example:7444");
        check("", "10.0.0.1:7444", &["fd00::1"], true, "https://[fd00::1]:7444");
        check("", "0.0.0.0:7444", &[], true, "https://localhost:7444");
        check("https://q.example/", "127.0.0.1:7444", &[], false, "https://q.example");
    }

    /// The CSP blocks inline scripts and styles, and every referenced asset must be served.
    #[test]
    fn has_no_inline_code_or_missing_assets() {
        let served: BTreeSet<&str> = FILES.iter().map(|(path, ..)| *path).collect();
        let page = FILES[0].2;
        for inline in ["<style", " style=", " onclick=", " onload=", "javascript:"] {
            assert!(!page.contains(inline), "{inline}");
        }
        let named = |text: &'static str, before: &str| -> Vec<&'static str> {
            text.split(before).skip(1).filter_map(|rest| rest.split('"').next()).collect()
        };
        let (links, scripts) = (named(page, "href=\""), named(page, "src=\""));
        let own = FILES.iter().flat_map(|(_, _, text)| named(text, "from \"./"));
        // Links are relative, so that the page works under a sub-path.
        let paths = links.into_iter().chain(scripts).map(|link| format!("/{link}"));
        let paths: Vec<String> = paths.chain(own.map(|name| format!("/page/{name}"))).collect();
        let all: BTreeSet<&str> = paths.iter().map(String::as_str).collect();
        assert_eq!(all.len(), FILES.len() - 1, "every file is named: {all:?}");
        assert!(all.is_subset(&served), "{all:?}");
    }
}
