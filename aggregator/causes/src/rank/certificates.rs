//! Candidates from a service's certificate that expired or was replaced.

use super::weights::{self, CERTIFICATE_REACH, Relation};
use crate::candidate::{Candidate, Role, SERIES, wall_time};
use crate::gather::{Facts, Series};
use crate::text::cut;

/// Whether a metric's value is the time at which a certificate expires.
pub(super) fn is_expiry(name: &str) -> bool {
    name.ends_with("_cert_expiry") || name.ends_with("_cert_not_after")
}

pub(super) fn candidates(facts: &Facts) -> Vec<Candidate> {
    let own = facts.series.iter().filter(|series| series.is_own && is_expiry(series.name()));
    own.filter_map(|series| candidate(facts, series)).collect()
}

fn candidate(facts: &Facts, series: &Series) -> Option<Candidate> {
    let window = &facts.window;
    let seen = &series.points[..series.points.partition_point(|point| point.at <= window.focus().end)];
    let expiry = seen.last()?.value;
    let name = cut(facts.subject.names.first()?, 80);

    let replaced =
        seen.windows(2).rfind(|pair| pair[0].value != pair[1].value).map(|pair| pair[0].at..pair[1].at);
    let is_blamed = facts.subject.reason.starts_with("tls")
        || facts.subject.labels.get("problem") == "certificate"
        || facts.subject.metrics().any(is_expiry);
    let (text, when, strength) = if expiry <= window.focus().end {
        let date = wall_time(expiry).to_string().replace(".000Z", "Z");
        match replaced.filter(|when| when.end > expiry && when.start < window.since) {
            Some(when) => (format!("was replaced by one that expired at {date}"), when, weights::EXPIRED),
            None => (format!("expired at {date}"), expiry..expiry, weights::EXPIRED),
        }
    } else {
        let when = replaced?;
        (
            format!("was replaced {}", window.timing(when.end)),
            when,
            if is_blamed { weights::REPLACED } else { weights::AMBIGUOUS },
        )
    };

    let at = when.end.max(window.observed);
    let closeness = window.closeness(when, CERTIFICATE_REACH).max(if is_blamed && expiry <= window.since {
        1.0
    } else {
        0.0
    });

    let found =
        Candidate::new(SERIES, format!("The certificate of {name} {text}"), at, series.link(at, facts));
    let served = facts.scope.proxies.first().or(facts.scope.own.first());
    Some(found.placed(served.cloned().unwrap_or_default(), Role::Fault).scored(
        strength,
        closeness,
        Relation::Own,
    ))
}
