//! `quorate check URL...`: runs service checks from this machine, without an aggregator.

use crate::cli::Format;
use crate::config::ConfigError;
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::{parse_duration, span};
use crate::table::{Table, left, right};
use crate::text::{Style, Text};
use crate::view::Stamp;
use quorate_common::config::Environment;
use quorate_common::model::time::WallTime;
use quorate_common::program::{SUCCESS, USAGE};
use quorate_common::quantity::Period;
use quorate_probe::{CheckConfig, CheckReport, JsonCondition, RunResult, State, StatusRange};
use serde::Serialize;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Services that are checked at the same time.
const CONCURRENCY: usize = 64;
const EXAMPLES: &str = "\
Exits with 0 if every endpoint is UP or DEGRADED, otherwise with 1. --timeout defaults to --down-after.

Examples:
  quorate check https://example.com/health tcp://db:5432 dns://10.0.0.53/example.com
  quorate check http://127.0.0.1:2379/health --json-path '$.health=true'
  quorate check postgres://app@db/shop --password-file pw --continuous --interval 5
  SERVICE_ENDPOINTS='{\"api\": \"http://api:8080/health\"}' quorate check";

/// Command-line arguments.
#[derive(Debug, clap::Args)]
#[group(id = "check_args")]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Endpoints: http(s)://, tcp://, tls://, icmp://, dns://, grpc(s)://, postgres://, redis(s)://, smtp(s)://,
    /// mysql(+tls)://, imap(s)://, pop3(s)://, process: or systemd: [default: those in SERVICE_ENDPOINTS]
    #[arg(value_name = "URL")]
    urls: Vec<String>,
    /// Check once and exit (the default)
    #[arg(long, conflicts_with = "continuous")]
    once: bool,
    /// Check repeatedly until interrupted
    #[arg(long)]
    continuous: bool,
    /// Seconds between checks, or a duration such as 2m; implies --continuous [default: 30]
    #[arg(long, value_name = "N", value_parser = parse_interval)]
    interval: Option<Period>,
    /// Report DEGRADED from this response time [default: 1s]
    #[arg(long, value_name = "DURATION")]
    degraded_after: Option<Period>,
    /// Report DOWN above this response time [default: 5s]
    #[arg(long, value_name = "DURATION")]
    down_after: Option<Period>,
    /// User for HTTP basic authentication, PostgreSQL or Redis
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
    /// File with that user's password
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// File with a bearer token for HTTP or gRPC
    #[arg(long, value_name = "FILE")]
    bearer_token_file: Option<PathBuf>,
    /// Text to send to a tcp:// or tls:// endpoint, followed by CRLF
    #[arg(long, value_name = "TEXT")]
    send: Option<String>,
    /// Regular expression that the reply of a tcp:// or tls:// endpoint must match
    #[arg(long, value_name = "REGEX")]
    expect: Option<String>,
    /// Value that the DNS answer must include (repeatable)
    #[arg(long, value_name = "VALUE")]
    answer: Vec<String>,
    #[command(flatten)]
    http: HttpArgs,
    #[command(flatten)]
    tls: TlsArgs,
}

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "HTTP options")]
struct HttpArgs {
    /// Request method [default: GET, or POST with --body]
    #[arg(short = 'X', long)]
    method: Option<String>,
    /// Request header (repeatable)
    #[arg(short = 'H', long, value_name = "NAME: VALUE")]
    header: Vec<String>,
    /// Request body
    #[arg(long, value_name = "TEXT")]
    body: Option<String>,
    /// Accepted statuses, such as 200,3xx or 200-399 [default: 2xx]
    #[arg(long, value_delimiter = ',')]
    status: Vec<StatusRange>,
    /// Text that the body must contain (repeatable)
    #[arg(long, value_name = "TEXT")]
    contains: Vec<String>,
    /// Regular expression that the body must match (repeatable)
    #[arg(long, value_name = "REGEX")]
    matches: Vec<String>,
    /// JSONPath that must exist, or have this value (repeatable)
    #[arg(long, value_name = "PATH[=VALUE]")]
    json_path: Vec<String>,
    /// Do not follow redirects
    #[arg(long)]
    no_redirects: bool,
}

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "TLS options")]
struct TlsArgs {
    /// CA certificates that verify the endpoint [default: the system's]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Client certificate for the endpoint
    #[arg(long, value_name = "FILE", requires = "key_file")]
    cert_file: Option<PathBuf>,
    /// Private key of that certificate
    #[arg(long, value_name = "FILE", requires = "cert_file")]
    key_file: Option<PathBuf>,
    /// Name to verify instead of the URL's host
    #[arg(long, value_name = "NAME")]
    server_name: Option<String>,
    /// Accept any certificate
    #[arg(short = 'k', long)]
    insecure: bool,
    /// Fail if a certificate expires sooner than this, such as 14d
    #[arg(long, value_name = "DURATION")]
    cert_validity_min: Option<Period>,
}

/// The result of one round.
#[derive(Serialize)]
struct Results {
    checks: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    /// `None` for a URL on the command line.
    service: Option<String>,
    endpoint: String,
    state: &'static str,
    result: Option<RunResult>,
    duration_seconds: f64,
    reason: String,
    message: String,
    address: Option<SocketAddr>,
    cert_expiry: Option<Stamp>,
    time: Stamp,
    #[serde(skip)]
    style: Style,
}

/// Runs the checks once, or until interrupted.
pub(crate) async fn run(args: &Args, timeout: Option<Duration>, output: &mut Output) -> anyhow::Result<u8> {
    let mut checks = match args.urls.as_slice() {
        [] => CheckConfig::from_environment(&Environment::capture()).map_err(ConfigError::from)?,
        [url] => vec![CheckConfig::new("check", url)],
        urls => {
            let mut check = CheckConfig::default();
            check.name = "check".to_owned();
            check.urls = urls.to_vec();
            vec![check]
        }
    };
    checks.retain(|check| !check.is_push());

    let is_continuous = !args.once && (args.continuous || args.interval.is_some());
    let mut problem = checks.iter_mut().find_map(|check| args.apply(check, timeout).err());
    if checks.is_empty() {
        problem = Some("nothing to check: give a URL other than push:, or set SERVICE_ENDPOINTS".to_owned());
    } else if is_continuous && matches!(output.format(), Format::Csv | Format::Yaml) {
        problem = Some("--continuous supports only table and json output".to_owned());
    }

    if let Some(problem) = problem {
        output.message(&problem);
        return Ok(USAGE);
    }

    let mut due = tokio::time::interval(checks[0].interval.duration());
    due.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);

    loop {
        due.tick().await;
        let results = round(&checks, args.urls.is_empty()).await?;
        if !is_continuous {
            output.show(&results, draw)?;
            let is_up = results.checks.iter().all(|row| matches!(row.style, Style::Good | Style::Warn));
            return Ok(if is_up { SUCCESS } else { 1 });
        }

        for row in &results.checks {
            match output.format() {
                Format::Json => output.json_line(row)?,
                _ => output.lines(&[row.line(output.marks())])?,
            }
        }
    }
}

async fn round(checks: &[CheckConfig], has_names: bool) -> anyhow::Result<Results> {
    let mut rows = Vec::new();
    for some in checks.chunks(CONCURRENCY) {
        for reports in futures_util::future::join_all(some.iter().map(CheckConfig::run_once)).await {
            rows.extend(reports?.into_iter().map(|report| Row::new(report, has_names)));
        }
    }
    Ok(Results { checks: rows })
}

impl Args {
    fn apply(&self, check: &mut CheckConfig, timeout: Option<Duration>) -> Result<(), String> {
        check.interval = self.interval.unwrap_or(check.interval);
        check.timeout = timeout.map(period);
        check.degraded_after = self.degraded_after.unwrap_or(check.degraded_after);
        check.down_after = self.down_after.unwrap_or(check.down_after);
        check.username.clone_from(&self.username);
        check.password_file.clone_from(&self.password_file);
        check.bearer_token_file.clone_from(&self.bearer_token_file);
        check.tcp.send = self.send.as_ref().map(|text| format!("{text}\r\n").into());
        check.tcp.expect.clone_from(&self.expect);
        check.dns.answers.clone_from(&self.answer);
        self.tls.apply(check);
        self.http.apply(check)?;

        let valid = check.validate().and_then(|()| check.verify_files());
        valid.map_err(|error| if self.urls.is_empty() { error.to_string() } else { error.message })
    }
}

impl HttpArgs {
    fn apply(&self, check: &mut CheckConfig) -> Result<(), String> {
        let http = &mut check.http;
        for header in &self.header {
            let (name, value) = header.split_once(':').ok_or("--header expects `Name: value`")?;
            http.headers.insert(name.to_owned(), value.trim().into());
        }

        http.method.clone_from(&self.method);
        http.body = self.body.as_deref().map(Into::into);
        http.status.clone_from(&self.status);
        http.body_contains.clone_from(&self.contains);
        http.body_matches.clone_from(&self.matches);
        http.json = self.json_path.iter().map(|text| json_condition(text)).collect();
        http.follow_redirects = self.no_redirects.then_some(false);
        Ok(())
    }
}

impl TlsArgs {
    fn apply(&self, check: &mut CheckConfig) {
        check.tls.ca_file.clone_from(&self.ca_file);
        check.tls.cert_file.clone_from(&self.cert_file);
        check.tls.key_file.clone_from(&self.key_file);
        check.tls.server_name.clone_from(&self.server_name);
        check.tls.insecure_skip_verify = self.insecure;
        check.cert_validity_min = self.cert_validity_min;
    }
}

impl Row {
    fn new(report: CheckReport, has_name: bool) -> Row {
        let stamp = |ms: i64| Stamp(WallTime(ms.saturating_mul(1_000_000)));
        Row {
            service: has_name.then_some(report.service),
            endpoint: report.endpoint,
            state: report.state.map_or("UNKNOWN", State::as_str),
            result: report.result,
            duration_seconds: report.duration_seconds,
            reason: report.reason,
            message: report.message,
            address: report.address,
            cert_expiry: report.cert_expiry.map(|seconds| stamp(seconds.saturating_mul(1000))),
            time: stamp(report.time_ms),
            style: match report.state {
                Some(State::Up) => Style::Good,
                Some(State::Degraded) => Style::Warn,
                Some(State::Down) => Style::Bad,
                None => Style::Unsure,
            },
        }
    }

    /// State, response time, target and reason.
    fn cells(&self, marks: Marks) -> [Text; 4] {
        let name = self.service.as_ref().map(|name| format!("{name} ")).unwrap_or_default();
        let detail = match self.cert_expiry {
            _ if !self.reason.is_empty() => Text::plain(format!("{}: {}", self.reason, self.message)),
            Some(expiry) if expiry > self.time => {
                let left = span(crate::quantity::age(expiry, self.time));
                Text::new().with(Style::Dim, format!("certificate expires in {left}"))
            }
            _ => Text::new(),
        };

        [
            Text::new().with(self.style, format!("{} {}", marks.of(self.style), self.state)),
            Text::plain(format!("{:.1} ms", self.duration_seconds * 1e3)),
            Text::new().with(Style::Bold, name).with(Style::Plain, &self.endpoint),
            detail,
        ]
    }

    fn line(&self, marks: Marks) -> Text {
        let [state, time, target, detail] = self.cells(marks);
        let pad = |text: &Text, width: usize| " ".repeat(width.saturating_sub(text.width()));
        let after_state = pad(&state, 10);
        let before_time = pad(&time, 10);
        let gap = if detail.width() == 0 { "" } else { "  " };
        let start = Text::new().with(Style::Dim, format!("{}Z  ", self.time.time_of_day())).then(state);
        let middle = Text::plain(after_state + &before_time).then(time).with(Style::Plain, "  ").then(target);
        start.then(middle).with(Style::Plain, gap).then(detail)
    }
}

fn draw(results: &Results, marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[left("STATE"), right("TIME"), left("ENDPOINT"), left("REASON")]);
    for row in &results.checks {
        table.row(row.cells(marks));
    }
    table.lines(marks)
}

/// Splits at the first `=` outside brackets, which is not part of a filter.
fn json_condition(text: &str) -> JsonCondition {
    let mut depth = 0;
    let split = text.split_once(|c| {
        depth += i32::from(c == '[') - i32::from(c == ']');
        c == '=' && depth == 0
    });
    let exists = || JsonCondition { path: text.to_owned(), ..JsonCondition::default() };
    split.map_or_else(exists, |(path, value)| JsonCondition::equals(path, value))
}

fn parse_interval(text: &str) -> Result<Period, String> {
    let is_bare = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    parse_duration(&format!("{text}{}", if is_bare { "s" } else { "" })).map(period)
}

fn period(duration: Duration) -> Period {
    Period::from_millis(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_equals_sign_in_a_filter_is_part_of_the_path() {
        let path = "$.a[?@.name=='db'].state";
        assert_eq!(json_condition(&format!("{path}=x=y")), JsonCondition::equals(path, "x=y"));
        assert_eq!((json_condition(path).path.as_str(), json_condition(path).equals), (path, None));
    }
}
