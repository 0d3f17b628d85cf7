//! Warns that the user's certificate expires. It refuses nothing, because the local clock may be wrong.

use crate::conn::{CallError, OpenError};
use crate::output::Output;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use quorate_common::tls::{Validity, load_certificates, validity};
use std::path::Path;

const WARN_BEFORE_MS: i64 = 14 * 86_400_000;

/// Writes at most one warning about the certificate in `path`. `error` is the command's failure.
pub(super) fn warn(path: &Path, error: Option<&anyhow::Error>, output: &mut Output) {
    // A pipe can be read only once.
    if !path.is_file() {
        return;
    }
    let chain = load_certificates(path).unwrap_or_default();
    let dates: Vec<_> = chain.iter().filter_map(|one| validity(one).ok()).collect();
    let is_rejected = error.is_some_and(|error| {
        matches!(error.downcast_ref(), Some(OpenError::Expired(..)))
            || error.downcast_ref::<CallError>().is_some_and(CallError::is_certificate_expired)
    });
    output.warn(warning(path, &dates, is_rejected, SystemClock.now().wall).as_slice());
}

fn warning(path: &Path, chain: &[Validity], is_rejected: bool, now: WallTime) -> Option<String> {
    let leaf = chain.first()?;
    let end = chain.iter().take(2).map(|dates| dates.not_after).min()?;
    let life_ms = leaf.not_after.as_millis() - leaf.not_before.as_millis();
    let certificate = format!("the certificate `{}`", path.display());
    if end.as_millis() - now.as_millis() >= WARN_BEFORE_MS.min(life_ms / 3) {
        let start = leaf.not_before;
        let fix = "compare the clocks of this host and the aggregator";
        return is_rejected.then(|| format!("{certificate} is valid from {start} until {end}: {fix}"));
    }

    let fix = if path.ends_with("admin/admin.crt") {
        "start the aggregator, which renews it, or run `quorate-aggregator doctor`".to_owned()
    } else {
        let name = leaf.subject.rsplit('/').next()?;
        format!("ask an admin for a token for {name}, then run `quorate enroll --force`")
    };

    let verb = if end <= now { "expired" } else { "expires" };
    Some(format!("{certificate} {verb} at {end}: {fix}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_in_time_and_names_the_fix() {
        let day = |day: i64| WallTime(day * 86_400_000_000_000);
        let until = |end| Validity {
            subject: "spiffe://q/viewer/ann".into(),
            not_before: day(0),
            not_after: day(end),
        };
        let check = |path: &str, ends: [i64; 2], is_rejected, on| {
            warning(Path::new(path), &ends.map(until), is_rejected, day(on)).unwrap_or_default()
        };
        assert_eq!(check("a.crt", [90, 730], false, 10), "");
        assert_eq!(check("a.crt", [3, 730], false, 1), "");
        assert!(check("a.crt", [90, 730], true, 10).contains("compare the clocks"));
        assert!(check("a.crt", [90, 730], false, 88).contains("expires at 1970-04-01"));
        assert!(check("a.crt", [90, 20], true, 21).contains("expired at 1970-01-21"));
        assert!(check("a.crt", [90, 730], true, 91).contains("a token for ann"));
        assert!(check("state/admin/admin.crt", [90, 730], true, 91).contains("start the aggregator"));
    }
}
