//! Asks memcached on a new connection in each run, and on the last good one if that fails.
//!
//! Neither is enough alone. On an old connection, a full server looks fine until it turns a client away. On a new
//! one, a full server without `maxconns_fast` looks frozen.

use super::connection::{Answer, Connection};
use super::limit::{EXHAUSTED, LimitHits, exhausted};
use super::{PORT, metrics};
use crate::client::Endpoint;
use crate::collector::finding::Recurring;
use crate::collector::{Collected, Collector, Run, Target};
use crate::reason;
use quorate_fetch::{FetchError, Trace};
use std::time::Duration;

pub(crate) struct StatsCollector {
    endpoint: Endpoint,
}

#[derive(Default)]
pub(crate) struct History {
    /// The last good connection. It outlives the collector, because a full server would give no other.
    spare: Option<Connection>,
    hits: LimitHits,
    recurring: Recurring,
}

impl Collector for StatsCollector {
    type History = History;

    fn new(target: Target<'_>) -> Result<StatsCollector, String> {
        Ok(StatsCollector { endpoint: Endpoint::parse(target.url.as_str(), Some(PORT))? })
    }

    async fn collect(&mut self, history: &mut History, run: Run<'_>) -> Result<(), FetchError> {
        let Run { timeout, trace, out, .. } = run;
        let spare = history.spare.take().filter(|spare| spare.url == self.endpoint.url);

        // The spare needs time too.
        let timeout = if spare.is_some() { timeout / 2 } else { timeout };
        let failure = match self.ask_as_new_client(timeout, trace).await {
            Ok(answer) => {
                history.record(answer, out);
                return Ok(());
            }
            Err(failure) => failure,
        };

        if failure.reason == reason::TOO_MANY_CONNECTIONS {
            out.findings.push(exhausted(1.0));
        }

        let Some(spare) = spare else { return Err(failure) };
        let Ok(answer) = spare.ask(trace).await else { return Err(failure) };

        // Unless the limit explains the failure, the server is down for new clients.
        history.record(answer, out);
        if out.findings.iter().any(|finding| finding.refuses_clients) { Ok(()) } else { Err(failure) }
    }
}

impl StatsCollector {
    async fn ask_as_new_client(&self, timeout: Duration, trace: &mut Trace) -> Result<Answer, FetchError> {
        let exchange = async {
            let connection = Connection::open(&self.endpoint, trace).await?;
            connection.ask(trace).await
        };
        let outcome = tokio::time::timeout(timeout, exchange).await;
        outcome.unwrap_or_else(|_| Err(trace.timed_out(timeout)))
    }
}

impl History {
    fn record(&mut self, answer: Answer, out: &mut Collected) {
        // The server's count includes a rejection of the collector, so it replaces that finding.
        if let Some(finding) = self.hits.assess(&answer.stats) {
            out.findings = vec![finding];
        }
        self.recurring.fill(&[EXHAUSTED], &mut out.findings);

        metrics::write(&answer.stats, &answer.settings, out);
        self.spare = Some(answer.connection);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::{TcpListener, TcpStream};

    const FINE: &str = "STAT curr_connections 48\r\nSTAT rejected_connections 0\r\nEND\r\nEND\r\n";
    const REJECTED: &str = "STAT curr_connections 48\r\nSTAT rejected_connections 4\r\nEND\r\nEND\r\n";
    const PAUSED: &str = "STAT curr_connections 49\r\nSTAT accepting_conns 0\r\nEND\r\nEND\r\n";
    const FULL: &str = "ERROR Too many open connections\r\n";
    const SILENT: &str = "";

    /// A run's reason of failure, and the value of its finding.
    type Outcome = (Option<&'static str>, Option<f64>);

    async fn answer(stream: TcpStream, replies: &[&str]) {
        let mut stream = BufReader::new(stream);
        for reply in replies {
            let mut request = String::new();
            stream.read_line(&mut request).await.unwrap();
            stream.read_line(&mut request).await.unwrap();
            stream.write_all(reply.as_bytes()).await.unwrap();
        }
        stream.read_line(&mut String::new()).await.ok();
    }

    /// Each run opens one connection, which gets its list of replies and is closed at a further request.
    async fn check(connections: &'static [&'static [&'static str]], expect: &[Outcome]) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("memcached://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            for replies in connections {
                tokio::spawn(answer(listener.accept().await.unwrap().0, replies));
            }
        });

        let mut history = History::default();
        for expect in expect {
            let mut collector = StatsCollector { endpoint: Endpoint::parse(&url, None).unwrap() };
            let mut out = Collected::default();
            let mut trace = Trace::default();
            let timeout = Duration::from_secs(2);
            let run = Run { interval: timeout, timeout, trace: &mut trace, out: &mut out };

            let reason = collector.collect(&mut history, run).await.err().map(|failure| failure.reason);
            assert_eq!((reason, out.findings.first().map(|finding| finding.value)), *expect);
        }
    }

    #[tokio::test]
    async fn a_rejected_collector_reports_the_limit() {
        check(&[&[FULL]], &[(Some(reason::TOO_MANY_CONNECTIONS), Some(1.0))]).await;
        check(&[&[FINE], &[FULL]], &[(None, None), (Some(reason::TOO_MANY_CONNECTIONS), Some(1.0))]).await;
    }

    #[tokio::test]
    async fn the_spare_reads_a_server_that_rejects_clients() {
        check(&[&[FINE, REJECTED], &[FULL], &[REJECTED]], &[(None, None), (None, Some(4.0)), (None, None)])
            .await;
    }

    #[tokio::test]
    async fn the_spare_reads_a_paused_server_in_each_run() {
        let paused = (None, Some(1.0));
        check(&[&[FINE, PAUSED, PAUSED], &[SILENT], &[SILENT]], &[(None, None), paused, paused]).await;
    }

    #[tokio::test]
    async fn a_server_that_ignores_new_clients_is_down() {
        let down = (Some(reason::TIMEOUT), None);
        check(&[&[SILENT]], &[down]).await;
        check(&[&[FINE, FINE], &[SILENT]], &[(None, None), down]).await;
    }

    #[tokio::test]
    async fn rejects_empty_statistics() {
        check(&[&["END\r\nEND\r\n"]], &[(Some(reason::PROTOCOL), None)]).await;
    }
}
