//! `http.url`, the address of the listener behind a reverse proxy: its origin is trusted, and its path is removed from
//! requests if the proxy has not done so.

use super::access::{self, Denied};
use axum::http::{Request, Uri, header};

/// The parts of `http.url`. Both are empty if it is not set.
#[derive(Clone, Debug, Default)]
pub(super) struct PublicUrl {
    /// Host and port as in an `Origin` header: lower case, without the default port.
    authority: String,
    /// The path, without a trailing slash.
    prefix: String,
}

/// What to do with a request.
pub(super) enum Routed<B> {
    /// Serve it. Its path has no prefix.
    Request(Request<B>),
    /// Redirect to this path.
    Redirect(String),
}

impl PublicUrl {
    /// Parses an absolute HTTP or HTTPS URL.
    pub(super) fn parse(text: &str) -> Option<PublicUrl> {
        let uri: Uri = text.parse().ok()?;
        let default_port = match uri.scheme_str()? {
            "http" => 80,
            "https" => 443,
            _ => return None,
        };
        let host = uri.host().filter(|host| !host.is_empty())?.to_ascii_lowercase();
        let port = uri.port_u16().filter(|port| *port != default_port);
        let authority = port.map(|port| format!("{host}:{port}")).unwrap_or(host);
        Some(PublicUrl { authority, prefix: uri.path().trim_end_matches('/').to_owned() })
    }

    pub(super) fn authority(&self) -> Option<&str> {
        Some(&*self.authority).filter(|authority| !authority.is_empty())
    }

    /// Removes the prefix, unless that would hide a route that starts with the same text, such as `/api/v1/query` under
    /// the prefix `/api`.
    pub(super) fn route<B>(&self, mut request: Request<B>) -> Routed<B> {
        let is_route = |path| access::least(request.method(), path) != Err(Denied::Path);
        let path = request.uri().path();
        let Some(rest) = path.strip_prefix(&self.prefix) else {
            return Routed::Request(request);
        };
        if self.prefix.is_empty() {
            return Routed::Request(request);
        }

        let has_credential = request.headers().contains_key(header::AUTHORIZATION);

        // The page's relative links need the trailing slash.
        if rest.is_empty() && !(has_credential && is_route(path)) {
            return Routed::Redirect(format!("{path}/"));
        }
        if rest.starts_with('/') && (is_route(rest) || !is_route(path)) {
            *request.uri_mut() = with_path(request.uri(), rest).unwrap_or_else(|| request.uri().clone());
        }
        Routed::Request(request)
    }
}

fn with_path(uri: &Uri, path: &str) -> Option<Uri> {
    let target = uri.query().map_or_else(|| path.to_owned(), |query| format!("{path}?{query}"));
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(target.parse().ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalises_the_origin() {
        for (url, expect) in [
            ("https://Q.example:443/a/", Some("q.example")),
            ("http://q.example:443", Some("q.example:443")),
            ("http://[fd00::1]:8080/a", Some("[fd00::1]:8080")),
            ("q.example", None),
            ("ftp://q.example", None),
        ] {
            assert_eq!(PublicUrl::parse(url).as_ref().and_then(PublicUrl::authority), expect, "{url}");
        }
    }

    #[test]
    fn removes_the_prefix_without_hiding_routes() {
        for (prefix, target, expect) in [
            ("/ops/q/", "/ops/q/api/v1/query?query=/ops/q", "/api/v1/query?query=/ops/q"),
            ("/q", "/api/v1/query", "/api/v1/query"),
            ("/q", "/q/", "/"),
            ("/q", "/q", "redirect /q/"),
            ("/q", "/query", "/query"),
            ("/q", "/q/alertmanager/-/ready", "/alertmanager/-/ready"),
            ("/q", "http://a.example/q/ws?ticket=1", "http://a.example/ws?ticket=1"),
            ("/api", "/api/v1/nodes", "/api/v1/nodes"),
            ("/api", "/api/api/v1/nodes", "/api/v1/nodes"),
            ("/prometheus", "/prometheus/page/page.js", "/page/page.js"),
            ("/metrics", "/metrics", "/metrics"),
            ("/", "/", "/"),
        ] {
            let url = PublicUrl::parse(&format!("https://q.example{prefix}")).unwrap();
            let request = Request::get(target).header(header::AUTHORIZATION, "Bearer x").body(()).unwrap();
            let routed = match url.route(request) {
                Routed::Request(request) => request.uri().to_string(),
                Routed::Redirect(path) => format!("redirect {path}"),
            };
            assert_eq!(routed, expect, "{prefix} {target}");
        }
    }
}
