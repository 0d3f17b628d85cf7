//! Endpoints that format an expression or return its syntax tree.

use super::ast::tree_of;
use super::parameter::Parameters;
use super::query::parse;
use crate::http::envelope::{Failure, Success};
use serde_json::Value;

/// `GET` and `POST /api/v1/format_query`.
pub(crate) async fn pretty(parameters: Parameters) -> Result<Success<String>, Failure> {
    let query = parse(parameters.get("query").unwrap_or(""))?;
    Ok(Success::of(query.expr().prettify()))
}

/// `GET` and `POST /api/v1/parse_query`.
pub(crate) async fn tree(parameters: Parameters) -> Result<Success<Value>, Failure> {
    let query = parse(parameters.get("query").unwrap_or(""))?;
    Ok(Success::of(tree_of(query.expr())))
}
