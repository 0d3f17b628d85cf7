//! The label name and label value endpoints.

use super::api::{JsonResponse, Prometheus};
use super::parameter::Parameters;
use super::query::TRUNCATED;
use crate::http::envelope::{Failure, Success};
use crate::scheduler::Weight;
use axum::extract::{Path, State};
use quorate_promql::{Budget, Error};
use quorate_query::selector::{Owner, seen};
use std::collections::BTreeSet;

/// `GET` and `POST /api/v1/labels`.
pub(crate) async fn names(
    State(api): State<Prometheus>,
    parameters: Parameters,
) -> Result<JsonResponse, Failure> {
    list(&api, &parameters, None, |(name, _)| name).await
}

/// `GET /api/v1/label/{name}/values`.
pub(crate) async fn values(
    State(api): State<Prometheus>,
    Path(name): Path<String>,
    parameters: Parameters,
) -> Result<JsonResponse, Failure> {
    let name = unescaped(&name).unwrap_or(name);
    if name.is_empty() {
        return Err(Failure::bad(format!("invalid label name: {name:?}")));
    }
    list(&api, &parameters, Some(name), |(_, value)| value).await
}

/// Lists the names or values of matching labels, sorted and deduplicated.
async fn list(
    api: &Prometheus,
    parameters: &Parameters,
    label: Option<String>,
    take: impl for<'a> Fn((&'a str, &'a str)) -> &'a str + Send + 'static,
) -> Result<JsonResponse, Failure> {
    let selectors = parameters.selectors()?;
    let span_ms = parameters.span_ms()?;
    let limit = parameters.limit("limit")?;
    api.answer(Weight::Light, parameters, move |work| {
        let mut found: BTreeSet<String> = BTreeSet::new();
        let gather = |owner: Owner<'_>, spec: &_, budget: &mut Budget<'_>| {
            for (name, value) in
                seen(owner, spec).filter(|(name, _)| label.as_deref().is_none_or(|label| label == name))
            {
                let text = take((&name, value));
                if !found.contains(text) {
                    budget.take(size_of::<String>() + text.len())?;
                    found.insert(text.to_owned());
                }
            }
            Ok::<(), Error>(())
        };

        let outcome =
            work.stored.each_distinct((&selectors, label.as_deref()), span_ms, &mut work.budget, gather);
        outcome.map_err(|error| work.fail(&error, "match[]"))?;

        let (remote, warning) =
            work.list_remote(span_ms, |part, budget| part.labels((&selectors, label.as_deref()), budget))?;
        found.extend(remote);

        let is_cut = found.len() > limit;
        let mut success = Success::of(found.into_iter().take(limit).collect::<Vec<_>>());
        success.warnings.extend(warning.into_iter().chain(is_cut.then(|| TRUNCATED.to_owned())));
        Ok(success)
    })
    .await
}

/// Decodes a `U__`-escaped label name. Returns `None` if it is not validly escaped.
fn unescaped(name: &str) -> Option<String> {
    let mut plain = String::new();
    let mut rest = name.strip_prefix("U__")?;
    while let Some(first) = rest.chars().next() {
        rest = rest.get(first.len_utf8()..)?;
        if first != '_' {
            plain.push(first);
        } else if let Some(after) = rest.strip_prefix('_') {
            plain.push('_');
            rest = after;
        } else {
            let (digits, after) =
                rest.split_once('_').filter(|(digits, _)| (1..=6).contains(&digits.len()))?;
            plain.push(char::from_u32(u32::from_str_radix(digits, 16).ok()?)?);
            rest = after;
        }
    }
    Some(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unescaped() {
        for (escaped, plain) in [
            ("U__http_2e_status", Some("http.status")),
            ("U__a__b", Some("a_b")),
            ("U___20ac_", Some("€")),
            ("U__a_zz_", None),
            ("U__a_", None),
            ("U___d800_", None),
            ("instance", None),
        ] {
            assert_eq!(unescaped(escaped).as_deref(), plain, "{escaped}");
        }
    }
}
