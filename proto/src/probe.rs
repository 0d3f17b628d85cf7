//! Tests the connection to an aggregator for `doctor`, timing each step: DNS, TCP, TLS and one call.
//!
//! ```text
//!   host:port ─resolve→ addresses ─dial→ TCP ─handshake→ TLS ─Health/Check→ accepted, and the server's time
//! ```
//!
//! It stops at the first failure, and opens no session, which would replace that of a running agent. The server's time
//! comes from the response's `Date` header, in whole seconds, so skew is reported with an error of half a second plus
//! half the round trip.

use crate::connect::{self, Options};
use crate::v1;
use crate::v1::enrolment_service_client::EnrolmentServiceClient;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::time::{BootTime, WallTime};
use quorate_common::net::dial;
use quorate_common::net::resolve::Resolver;
use quorate_common::terminal::finding::Finding;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::fmt::{self, Display};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

pub use crate::compat::{Probe, Step, probe};

/// For the handshake and the call. Resolving and dialling have their own timeouts.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// Clocks that differ more than this make a node degraded.
pub const SKEW_MAX: Duration = Duration::from_secs(2);

/// A stage of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// DNS resolution.
    Name,
    /// The TCP connection.
    Tcp,
    /// The TLS handshake, which authenticates the aggregator.
    Tls,
    /// A call, which shows whether the aggregator accepts the client certificate.
    Accepted,
}

impl Part {
    const fn word(self) -> &'static str {
        match self {
            Part::Name => "name",
            Part::Tcp => "tcp",
            Part::Tls => "tls",
            Part::Accepted => "certificate",
        }
    }

    /// What to do when the step failed with this cause.
    fn advice(self, cause: &Cause) -> &'static str {
        match self {
            Part::Name => "check the address, and the resolver of this machine",
            Part::Tcp if cause.fault == Fault::Refused => "start the aggregator there, or correct the port",
            Part::Tcp => "check network and firewalls between here and there",
            Part::Tls if cause.fault == Fault::Validity => {
                "check the clocks of both machines; then the aggregator's certificate"
            }
            Part::Tls if cause.fault == Fault::Name => "use a name listed in the aggregator's certificate",
            Part::Tls if cause.fault == Fault::Issuer => {
                "the server's certificate is from another CA: enrol again, or correct the address"
            }
            Part::Tls => "check that a Quorate aggregator listens there, with no proxy in between",
            Part::Accepted if cause.fault == Fault::Unavailable => "check the aggregator's log",
            Part::Accepted if cause.fault == Fault::Validity => {
                "check the clocks of both machines; then when this node's certificate expires"
            }
            Part::Accepted => "the certificate is revoked, expired or from another cluster: enrol again",
        }
    }
}

/// Why a stage failed.
#[derive(Clone, Debug)]
pub(crate) struct Cause {
    pub text: String,
    pub fault: Fault,
}

/// The failures that have their own advice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The aggregator did not respond in time, or responded that it cannot serve.
    Unavailable,
    Refused,
    /// A certificate is outside its validity period.
    Validity,
    Name,
    Issuer,
    Other,
}

impl Cause {
    fn of(error: &(dyn std::error::Error + 'static)) -> Cause {
        use rustls::AlertDescription::{BadCertificate, CertificateExpired};
        use rustls::CertificateError as Invalid;

        let is_refused = matches!(error.downcast_ref::<dial::DialError>(),
            Some(dial::DialError::Failed { source, .. }) if source.kind() == std::io::ErrorKind::ConnectionRefused);
        let fault = match connect::tls_error(error) {
            Some(rustls::Error::AlertReceived(CertificateExpired | BadCertificate)) => Fault::Validity,
            Some(rustls::Error::InvalidCertificate(invalid)) => match invalid {
                Invalid::Expired
                | Invalid::ExpiredContext { .. }
                | Invalid::NotValidYet
                | Invalid::NotValidYetContext { .. } => Fault::Validity,
                Invalid::NotValidForName | Invalid::NotValidForNameContext { .. } => Fault::Name,
                Invalid::UnknownIssuer | Invalid::BadSignature => Fault::Issuer,
                _ => Fault::Other,
            },
            _ if is_refused => Fault::Refused,
            _ => Fault::Other,
        };

        Cause { text: chain(error), fault }
    }
}

impl From<String> for Cause {
    fn from(text: String) -> Cause {
        Cause { text, fault: Fault::Other }
    }
}

/// The outcome of one stage.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub part: Part,
    pub took_ms: u64,
    /// Details on success.
    pub result: Result<String, Cause>,
}

/// The difference of two clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Skew {
    /// The local clock minus the aggregator's.
    pub ms: i64,
    /// The measurement error, in either direction.
    pub error_ms: u64,
}

/// The result of probing one aggregator.
#[derive(Debug)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The aggregator's `host:port`.
    pub(crate) address: String,
    /// The stages that were attempted.
    pub(crate) steps: Vec<Outcome>,
    /// The skew, if the last step gave it.
    pub skew: Option<Skew>,
}

impl Diagnosis {
    /// One finding for each step, and one for the clock.
    pub fn findings(&self) -> Vec<Finding> {
        let step = |step: &Outcome| {
            let name = format!("{} {}", self.address, step.part.word());
            let ms = step.took_ms;
            match &step.result {
                Ok(text) => Finding::ok(name, format!("{text} ({ms} ms)")),
                Err(cause) => Finding::failed(name, format!("{} (after {ms} ms)", cause.text))
                    .advise(step.part.advice(cause)),
            }
        };
        let clock = self.skew.map(|skew| skew.finding(&self.address));
        self.steps.iter().map(step).chain(clock).collect()
    }
}

impl Skew {
    /// Whether the skew exceeds the limit even allowing for the measurement error.
    pub fn is_sure(self) -> bool {
        Duration::from_millis(self.ms.unsigned_abs().saturating_sub(self.error_ms)) > SKEW_MAX
    }

    /// Warns only if the skew certainly exceeds the limit.
    fn finding(self, address: &str) -> Finding {
        let name = format!("{address} clock");
        let text = format!("{self} (from the response's Date header)");
        if self.is_sure() {
            return Finding::warning(name, text).advise("synchronize both machines with NTP");
        }
        Finding::ok(name, text)
    }
}

impl Display for Skew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let direction = if self.ms < 0 { "behind" } else { "ahead of" };
        let seconds = self.ms.unsigned_abs() as f64 / 1000.0;
        let error = self.error_ms as f64 / 1000.0;
        write!(f, "{seconds:.1} s {direction} the aggregator, within {error:.1} s")
    }
}

/// Checks clock skew through the enrolment listener, which works even if the client certificate is rejected. `None` if
/// it does not respond.
pub async fn clock_finding(enrolment: &str, tls: Arc<ClientConfig>, clock: &dyn Clock) -> Option<Finding> {
    clock_of(enrolment, tls, clock).await.map(|skew| skew.finding(enrolment))
}

/// Measures clock skew through an aggregator's enrolment listener.
pub async fn clock_of(enrolment: &str, tls: Arc<ClientConfig>, clock: &dyn Clock) -> Option<Skew> {
    let channel = connect::channel(enrolment, tls, Options::CALL).await.ok()?;
    let ask = async {
        let start = clock.now();
        // A challenge is cheap and can be left unanswered.
        let answer = EnrolmentServiceClient::new(channel).challenge(v1::ChallengeRequest {}).await.ok()?;
        let end = clock.now();
        skew(answer.metadata(), (start.boot, end.boot), end.wall)
    };
    tokio::time::timeout(STEP_TIMEOUT, ask).await.ok().flatten()
}

/// Probes the aggregator at `address`, stopping at the first failure.
pub async fn diagnose(address: &str, tls: Arc<ClientConfig>, clock: &dyn Clock) -> Diagnosis {
    let mut walk =
        Walk { clock, probe: Diagnosis { address: address.to_owned(), steps: Vec::new(), skew: None } };
    // The list of steps records any failure.
    walk.go(tls).await;
    walk.probe
}

struct Walk<'a> {
    clock: &'a dyn Clock,
    probe: Diagnosis,
}

impl Walk<'_> {
    async fn go(&mut self, tls: Arc<ClientConfig>) -> Option<()> {
        let address = self.probe.address.clone();
        let resolved =
            async { Resolver::system().resolve_address(&address).await.map_err(|error| error.to_string()) };
        let found = self.step(Part::Name, resolved, |all| join(all)).await?;
        let dialled =
            async { dial::connect(&found, None, dial::TIMEOUT).await.map_err(|error| Cause::of(&error)) };
        let stream = self.step(Part::Tcp, dialled, peer).await?;
        let handshake = in_time(handshake(&address, stream, tls.clone()));
        self.step(Part::Tls, handshake, Clone::clone).await?;
        let call = in_time(call(&address, tls, self.clock));
        self.probe.skew = self.step(Part::Accepted, call, |_| "accepted".to_owned()).await?;
        Some(())
    }

    async fn step<T, E: Into<Cause>>(
        &mut self,
        part: Part,
        work: impl Future<Output = Result<T, E>>,
        report: impl FnOnce(&T) -> String,
    ) -> Option<T> {
        let start = self.clock.now().boot;
        let result: Result<T, Cause> = work.await.map_err(Into::into);
        let took_ms = millis(self.clock.now().boot.since(start));
        let outcome = result.as_ref().map(report).map_err(Clone::clone);
        self.probe.steps.push(Outcome { part, took_ms, result: outcome });
        result.ok()
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

async fn in_time<T>(work: impl Future<Output = Result<T, Cause>>) -> Result<T, Cause> {
    let late =
        |_| Cause { text: format!("not within {} s", STEP_TIMEOUT.as_secs()), fault: Fault::Unavailable };
    tokio::time::timeout(STEP_TIMEOUT, work).await.map_err(late)?
}

fn join(all: &[SocketAddr]) -> String {
    all.iter().map(|one| one.ip().to_string()).collect::<Vec<_>>().join(", ")
}

fn peer(stream: &TcpStream) -> String {
    stream.peer_addr().map_or_else(|error| error.to_string(), |peer| format!("connected to {peer}"))
}

/// Returns the TLS version and the subject of the aggregator's certificate.
async fn handshake(address: &str, stream: TcpStream, tls: Arc<ClientConfig>) -> Result<String, Cause> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let server = ServerName::try_from(host.to_owned()).map_err(|error| error.to_string())?;
    let stream = TlsConnector::from(tls).connect(server, stream).await.map_err(|error| Cause::of(&error))?;
    let (_, session) = stream.get_ref();
    let leaf = session.peer_certificates().and_then(<[_]>::first);
    let subject = leaf.and_then(|leaf| quorate_common::tls::validity(leaf).ok());
    let subject = subject.map_or_else(|| "an unnamed server".to_owned(), |read| read.subject);
    let version = session.protocol_version().and_then(|version| version.as_str()).unwrap_or("TLS");
    Ok(format!("{version} with {subject}"))
}

async fn call(address: &str, tls: Arc<ClientConfig>, clock: &dyn Clock) -> Result<Option<Skew>, Cause> {
    let channel = connect::channel(address, tls, Options::CALL).await.map_err(|error| Cause::of(&error))?;
    let start = clock.now();
    let answer = HealthClient::new(channel).check(HealthCheckRequest::default()).await;
    let end = clock.now();
    match answer {
        Ok(answer) => Ok(skew(answer.metadata(), (start.boot, end.boot), end.wall)),
        // Permission denied still means that the certificate was recognized, and a server without the service has
        // responded too.
        Err(status)
            if matches!(status.code(), Code::PermissionDenied | Code::NotFound | Code::Unimplemented) =>
        {
            Ok(skew(status.metadata(), (start.boot, end.boot), end.wall))
        }
        Err(status) => Err(describe(&status)),
    }
}

fn describe(status: &Status) -> Cause {
    match std::error::Error::source(status) {
        Some(cause) => Cause::of(cause),
        None => Cause {
            text: format!("{}: {}", status.code(), status.message()),
            fault: if status.code() == Code::Unavailable { Fault::Unavailable } else { Fault::Other },
        },
    }
}

/// Local time at the middle of the call, minus the middle of the second in the `Date` header.
fn skew(answer: &MetadataMap, (start, end): (BootTime, BootTime), wall: WallTime) -> Option<Skew> {
    let theirs = parse_date(answer.get("date")?.to_str().ok()?)?.as_millis() + 500;
    let half_trip_ms = millis(end.since(start)) / 2;
    let ours = wall.as_millis() - half_trip_ms.cast_signed();
    Some(Skew { ms: ours - theirs, error_ms: 500 + half_trip_ms })
}

/// Parses an HTTP date such as `Fri, 20 Nov 2026 19:06:05 GMT`. Obsolete formats are not supported.
fn parse_date(text: &str) -> Option<WallTime> {
    const MONTHS: &str = "JanFebMarAprMayJunJulAugSepOctNovDec";
    let (_, rest) = text.split_once(", ")?;
    let [day, month, year, time, "GMT"] = rest.split(' ').collect::<Vec<_>>()[..] else { return None };
    let month = i64::try_from(MONTHS.find(month).filter(|at| at % 3 == 0 && month.len() == 3)? / 3).ok()? + 1;
    let [hour, minute, second] = time.split(':').collect::<Vec<_>>()[..] else { return None };
    let number = |text: &str, max: i64| text.parse::<i64>().ok().filter(|number| (0..=max).contains(number));
    let days = days_since_epoch(number(year, 9999)?, month, number(day, 31)?);
    let in_day = number(hour, 23)? * 3600 + number(minute, 59)? * 60 + number(second, 60)?;
    Some(WallTime((days * 86_400 + in_day).checked_mul(1_000_000_000)?))
}

/// Years begin in March here, so that the leap day is the last of its year.
fn days_since_epoch(year: i64, month: i64, day: i64) -> i64 {
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    year * 365 + leap_days + (153 * month + 2) / 5 + day - 719_469
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::clock::SystemClock;
    use quorate_common::terminal::finding::Level;
    use quorate_common::tls;
    use tokio::net::TcpListener;

    #[test]
    fn parses_http_dates() {
        for (text, expect) in [
            ("Fri, 20 Nov 2026 19:06:05 GMT", Some("2026-11-20T19:06:05.000Z")),
            ("Thu, 01 Jan 1970 00:00:00 GMT", Some("1970-01-01T00:00:00.000Z")),
            ("Tue, 29 Feb 2000 00:00:00 GMT", Some("2000-02-29T00:00:00.000Z")),
            ("Wed, 31 Dec 2098 23:59:59 GMT", Some("2098-12-31T23:59:59.000Z")),
            ("Fri, 20 Nov 2026 19:06:05 CET", None),
            ("Fri, 20 anF 2026 19:06:05 GMT", None),
            ("Fri, 20 Nov 2026 25:06:05 GMT", None),
            ("yesterday", None),
            ("", None),
        ] {
            assert_eq!(parse_date(text).map(|time| time.to_string()).as_deref(), expect, "{text}");
        }
    }

    #[test]
    fn warns_only_on_certain_skew() {
        for (ms, error_ms, level, text) in [
            (-400, 500, Level::Ok, "0.4 s behind the aggregator, within 0.5 s"),
            (2300, 500, Level::Ok, "2.3 s ahead of the aggregator, within 0.5 s"),
            (2600, 500, Level::Warning, "2.6 s ahead of the aggregator, within 0.5 s"),
            (-90_000, 700, Level::Warning, "90.0 s behind the aggregator, within 0.7 s"),
        ] {
            let finding = Skew { ms, error_ms }.finding("a:1");
            assert_eq!(finding.level, level, "{ms}");
            assert!(finding.text.starts_with(text), "{}", finding.text);
        }
    }

    #[test]
    fn advice_follows_the_status_code() {
        let advice = |status: Status| Part::Accepted.advice(&describe(&status));
        assert_eq!(advice(Status::unavailable("stopping")), "check the aggregator's log");
        assert!(advice(Status::unauthenticated("node unavailable-1 is revoked")).ends_with("enrol again"));
    }

    #[test]
    fn skew_uses_midpoints() {
        let mut answer = MetadataMap::new();
        assert_eq!(skew(&answer, (BootTime(0), BootTime(0)), WallTime(0)), None);
        answer.insert("date", "Thu, 01 Jan 1970 00:00:10 GMT".parse().unwrap());
        let trip = (BootTime(0), BootTime(200_000_000));
        let skew = skew(&answer, trip, WallTime(13_600_000_000)).unwrap();
        assert_eq!(skew, Skew { ms: 3000, error_ms: 600 });
    }

    #[tokio::test]
    async fn stops_at_first_failure() {
        let check = async |address: &str, parts: &[Part], reports: &str| {
            let config = Arc::new(tls::pinned_config([0; 32]).unwrap());
            let probe = diagnose(address, config, &SystemClock).await;
            assert_eq!(probe.steps.iter().map(|step| step.part).collect::<Vec<_>>(), parts, "{probe:?}");
            let last = probe.findings().pop().unwrap();
            assert_eq!(last.level, Level::Failed);
            assert!(last.text.contains(reports) && last.advice.is_some(), "{last:?}");
        };
        check("no port", &[Part::Name], "invalid socket address").await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let hang_up = async {
            drop(listener.accept().await.unwrap());
        };
        let no_tls = check(&address, &[Part::Name, Part::Tcp, Part::Tls], "");
        tokio::join!(no_tls, hang_up);
        drop(listener);
        check(&address, &[Part::Name, Part::Tcp], "refused").await;
    }

    #[test]
    fn advice_follows_the_type_of_a_tls_error() {
        let time = rustls::pki_types::UnixTime::since_unix_epoch(Duration::ZERO);
        let expired = rustls::CertificateError::ExpiredContext { time, not_after: time };
        let error = std::io::Error::other(rustls::Error::InvalidCertificate(expired));
        assert!(Part::Tls.advice(&Cause::of(&error)).starts_with("check the clocks"));
        assert_eq!(Cause::of(&std::io::Error::other("CertificateExpired")).fault, Fault::Other);
    }
}
