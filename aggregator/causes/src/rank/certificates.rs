//! Candidates from a service's certificate that expired or was replaced.

use crate::candidate::{Candidate, SERIES, wall_time};
use crate::gather::{Facts, Series};
use crate::names::has_any;
use crate::subject::SAME_SERVICE;
use crate::text::cut;
use crate::window::Reach;

const REACH: Reach = Reach { half_life: 60.0, delay: 10.0 };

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
    let (expiry, name) = (seen.last()?.value, cut(facts.subject.names.first()?, 80));
    let replaced =
        seen.windows(2).rfind(|pair| pair[0].value != pair[1].value).map(|pair| pair[0].at..pair[1].at);
    let is_blamed = has_any(&facts.subject.summary, &["certificate", "tls"]);
    let (text, when, strength) = if expiry <= window.focus().end {
        let date = wall_time(expiry).to_string().replace(".000Z", "Z");
        match replaced.filter(|when| when.end > expiry && when.start < window.since) {
            Some(when) => (format!("was replaced by one that expired at {date}"), when, 0.98),
            None => (format!("expired at {date}"), expiry..expiry, 0.98),
        }
    } else {
        let when = replaced?;
        (format!("was replaced {}", window.timing(when.end)), when, if is_blamed { 0.95 } else { 0.6 })
    };
    let at = when.end.max(window.observed);
    let closeness =
        window.closeness(when, REACH).max(if is_blamed && expiry <= window.since { 1.0 } else { 0.0 });
    let found =
        Candidate::new(SERIES, format!("The certificate of {name} {text}"), at, series.link(at, facts));
    Some(found.scored(strength, closeness, SAME_SERVICE))
}
