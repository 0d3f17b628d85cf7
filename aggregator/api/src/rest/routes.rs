//! Router builder that records its routes, so that tests can compare them with the OpenAPI document.

use super::Rest;
use crate::http::envelope::{Failure, FailureKind};
use axum::Router;
use axum::handler::Handler;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, on};

/// A router under construction.
#[derive(Default)]
pub(crate) struct Routes {
    router: Router<Rest>,
    #[cfg(test)]
    paths: Vec<(&'static str, &'static str)>,
}

impl Routes {
    /// Adds a GET route.
    #[must_use]
    pub(crate) fn get<H: Handler<T, Rest>, T: 'static>(self, path: &'static str, handler: H) -> Routes {
        self.also(MethodFilter::GET, path, handler).record("get", path)
    }

    /// Adds a POST route.
    #[must_use]
    pub(crate) fn post<H: Handler<T, Rest>, T: 'static>(self, path: &'static str, handler: H) -> Routes {
        self.also(MethodFilter::POST, path, handler).record("post", path)
    }

    /// Adds a PUT route.
    #[must_use]
    pub(crate) fn put<H: Handler<T, Rest>, T: 'static>(self, path: &'static str, handler: H) -> Routes {
        self.also(MethodFilter::PUT, path, handler).record("put", path)
    }

    /// Adds a PATCH route.
    #[must_use]
    pub(crate) fn patch<H: Handler<T, Rest>, T: 'static>(self, path: &'static str, handler: H) -> Routes {
        self.also(MethodFilter::PATCH, path, handler).record("patch", path)
    }

    /// Adds a DELETE route.
    #[must_use]
    pub(crate) fn delete<H: Handler<T, Rest>, T: 'static>(self, path: &'static str, handler: H) -> Routes {
        self.also(MethodFilter::DELETE, path, handler).record("delete", path)
    }

    /// Adds a route that the generated OpenAPI document leaves out.
    #[must_use]
    pub(crate) fn also<H: Handler<T, Rest>, T: 'static>(
        mut self,
        method: MethodFilter,
        path: &'static str,
        handler: H,
    ) -> Routes {
        self.router = self.router.route(path, on(method, handler));
        self
    }

    #[cfg(test)]
    fn record(mut self, method: &'static str, path: &'static str) -> Routes {
        self.paths.push((method, path));
        self
    }

    #[cfg(not(test))]
    fn record(self, _: &'static str, _: &'static str) -> Routes {
        self
    }

    /// The recorded methods and paths.
    #[cfg(test)]
    pub(crate) fn paths(&self) -> &[(&'static str, &'static str)] {
        &self.paths
    }

    /// Builds the router, without fallbacks.
    pub(crate) fn router(self, rest: Rest) -> Router {
        self.router.with_state(rest)
    }
}

/// Adds 404 and 405 fallbacks that use the JSON envelope. Call this after all routers are merged.
pub fn close(router: Router) -> Router {
    router.fallback(unknown).method_not_allowed_fallback(wrong_method)
}

async fn unknown(uri: Uri) -> Failure {
    let path: String = uri.path().chars().take(200).collect();
    Failure::new(FailureKind::NotFound, format!("path `{path}` not found"))
}

/// Responds 204 to OPTIONS and 405 otherwise; axum adds `Allow`.
async fn wrong_method(method: Method) -> Response {
    if method == Method::OPTIONS {
        return StatusCode::NO_CONTENT.into_response();
    }
    let failure = Failure::bad(format!("method {method} is not allowed for this path"));
    (StatusCode::METHOD_NOT_ALLOWED, axum::Json(failure)).into_response()
}
