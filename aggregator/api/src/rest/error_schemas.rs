//! Common error responses, for the OpenAPI document.

use crate::http::envelope::Failure;

/// Errors that any endpoint can return.
#[derive(utoipa::IntoResponses)]
#[allow(dead_code, reason = "only read by the OpenAPI macros")]
pub(crate) enum CommonErrors {
    /// Invalid parameter; the error names it.
    #[response(status = 400)]
    Bad(Failure),
    /// Too many concurrent requests.
    #[response(status = 429)]
    TooMuch(Failure),
    /// Internal error.
    #[response(status = 500)]
    Internal(Failure),
}

/// Errors of endpoints that look up a resource.
#[derive(utoipa::IntoResponses)]
#[allow(dead_code, reason = "only read by the OpenAPI macros")]
pub(crate) enum LookupErrors {
    /// Not found.
    #[response(status = 404)]
    NotFound(Failure),
    /// Several nodes have this hostname; the error lists them.
    #[response(status = 409)]
    Ambiguous(Failure),
}

/// Errors of endpoints that depend on an agent.
#[derive(utoipa::IntoResponses)]
#[allow(dead_code, reason = "only read by the OpenAPI macros")]
pub(crate) enum UnavailableErrors {
    /// The node is not connected or did not respond in time.
    #[response(status = 503)]
    Unavailable(Failure),
}

/// Errors of endpoints that modify a resource.
#[derive(utoipa::IntoResponses)]
#[allow(dead_code, reason = "only read by the OpenAPI macros")]
pub(crate) enum MutationErrors {
    /// Not found.
    #[response(status = 404)]
    NotFound(Failure),
    /// The resource's state forbids the change, or it is managed elsewhere; the error says where.
    #[response(status = 409)]
    Conflict(Failure),
    /// The change could not be written to disk; try again.
    #[response(status = 503)]
    Unavailable(Failure),
}

/// Errors of endpoints that send a notification.
#[derive(utoipa::IntoResponses)]
#[allow(dead_code, reason = "only read by the OpenAPI macros")]
pub(crate) enum DeliveryErrors {
    /// No such receiver.
    #[response(status = 404)]
    NotFound(Failure),
    /// The receiver rejected the notification; the error gives the cause.
    #[response(status = 409)]
    Rejected(Failure),
    /// The receiver is unreachable or failed temporarily; the error gives the cause.
    #[response(status = 503)]
    Unavailable(Failure),
}
