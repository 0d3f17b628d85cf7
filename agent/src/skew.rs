//! Detects possible clock skew from a rejected certificate, so that the log points at the clock: enrolling again would
//! not help.
//!
//! This is only a hint, because TLS does not reveal the peer's time. [`crate::doctor`] measures skew from a response's
//! `Date` header.

#[doc(hidden)]
pub use crate::compat::skew_aliases::*;

use crate::identity::ValidityPeriod;
use quorate_common::model::time::WallTime;
use quorate_proto::connect::tls_error;
use rustls::AlertDescription::{BadCertificate, CertificateExpired};
use rustls::CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
use rustls::Error::{AlertReceived, InvalidCertificate};
use rustls::pki_types::UnixTime;
use std::error::Error;
use std::fmt;

/// Suspected clock skew: which certificate was rejected, its validity period, and the local time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SkewHint {
    whose: &'static str,
    from: Option<WallTime>,
    until: Option<WallTime>,
    now: WallTime,
}

impl SkewHint {
    /// Extracts a skew hint from an error. `own` is the validity period of the node's certificate.
    pub fn of(error: &(dyn Error + 'static), own: ValidityPeriod, now: WallTime) -> Option<SkewHint> {
        let theirs = |from, until| Some(SkewHint { whose: "the aggregator's certificate", from, until, now });
        match tls_error(error)? {
            // If it has expired by the local clock too, it needs renewal. Otherwise one of the clocks is wrong.
            AlertReceived(CertificateExpired) if now >= own.ends => None,
            // TLS has no alert for "not yet valid", the likely cause of `BadCertificate` here.
            AlertReceived(CertificateExpired | BadCertificate) => {
                let from = Some(own.begins);
                let until = Some(own.ends);
                Some(SkewHint { whose: "this node's certificate", from, until, now })
            }
            InvalidCertificate(NotValidYetContext { not_before, .. }) => {
                theirs(Some(wall(*not_before)), None)
            }
            InvalidCertificate(ExpiredContext { not_after, .. }) => theirs(None, Some(wall(*not_after))),
            InvalidCertificate(NotValidYet | Expired) => theirs(None, None),
            _ => None,
        }
    }
}

impl fmt::Display for SkewHint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SkewHint { whose, from, until, now } = self;
        write!(f, "{whose} was rejected as outside its validity period: valid")?;

        if let Some(from) = from {
            write!(f, " from {from}")?;
        }
        if let Some(until) = until {
            write!(f, " until {until}")?;
        }

        write!(f, ", local time {now}")?;
        if until.is_some_and(|until| until < *now) {
            write!(f, "; if the local time is right, run `quorate-aggregator doctor`")?;
        }
        Ok(())
    }
}

fn wall(time: UnixTime) -> WallTime {
    WallTime(i64::try_from(time.as_secs()).unwrap_or(i64::MAX).saturating_mul(1_000_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::AlertDescription::UnknownCA;
    use std::io;
    use std::time::Duration;

    fn check(fault: rustls::Error, now_s: i64, expect: Option<&str>) {
        let at = |seconds: i64| WallTime(seconds * 1_000_000_000);
        let own = ValidityPeriod { begins: at(1000), ends: at(2000) };
        let error = io::Error::new(io::ErrorKind::InvalidData, fault);
        let reported = SkewHint::of(&error, own, at(now_s)).map(|doubt| doubt.to_string());
        assert_eq!(reported.as_deref(), expect);
    }

    #[test]
    fn suspects_skew_on_validity_errors() {
        let ours = "this node's certificate was rejected as outside its validity period: valid from 1970-01-01T00:16:40.000Z until \
                    1970-01-01T00:33:20.000Z, local time 1970-01-01T00:25:00.000Z";
        check(AlertReceived(CertificateExpired), 1500, Some(ours));
        check(AlertReceived(BadCertificate), 1500, Some(ours));
        check(AlertReceived(CertificateExpired), 2000, None);
        check(AlertReceived(UnknownCA), 1500, None);
        let at = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let early = NotValidYetContext { time: at(1500), not_before: at(1600) };
        check(
            InvalidCertificate(early),
            1500,
            Some(
                "the aggregator's certificate was rejected as outside its validity period: valid from \
                 1970-01-01T00:26:40.000Z, local time 1970-01-01T00:25:00.000Z",
            ),
        );
        let late = ExpiredContext { time: at(1500), not_after: at(1400) };
        check(
            InvalidCertificate(late),
            1500,
            Some(
                "the aggregator's certificate was rejected as outside its validity period: valid until \
                 1970-01-01T00:23:20.000Z, local time 1970-01-01T00:25:00.000Z; if the local time is right, run \
                 `quorate-aggregator doctor`",
            ),
        );
        check(InvalidCertificate(rustls::CertificateError::UnknownIssuer), 1500, None);
        let plain = io::Error::from(io::ErrorKind::ConnectionReset);
        let life = ValidityPeriod { begins: WallTime(0), ends: WallTime(1) };
        assert_eq!(SkewHint::of(&plain, life, WallTime(0)), None);
    }
}
