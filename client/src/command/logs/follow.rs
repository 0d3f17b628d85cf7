//! `quorate logs --follow`: the last lines, then each new one. After a reconnect it reads the missed lines from storage.

use super::printer::Printer;
use super::{Args, report_no_logs, stored_streams};
use crate::command::range::aggregator_time;
use crate::command::watch::{is_passing, pause};
use crate::conn::{Connection, LogQuery, LogTail};
use crate::logs::{CLOCK_SKEW_MAX, Seen};
use crate::output::Output;
use crate::view::LogPage;
use std::hash::{BuildHasher, RandomState};

/// About 6 MB.
const SEEN_LINES_MAX: usize = 100_000;

struct Follower {
    query: LogQuery,
    seen: Seen,
    printer: Printer,
}

pub(super) async fn run(
    args: &Args,
    query: LogQuery,
    conn: Connection,
    connect: &impl AsyncFn() -> anyhow::Result<Connection>,
    output: &mut Output,
) -> anyhow::Result<()> {
    let mut follower = Follower {
        seen: Seen::new(query.range.start, SEEN_LINES_MAX),
        printer: Printer::new(&query.query, args.raw),
        query,
    };
    let mut tail = conn.tail_logs(&follower.query.query, follower.query.range.start).await?;
    follower.print_history(&conn, output).await?;

    if follower.printer.is_empty() && !report_no_logs(stored_streams(&conn, 1).await.as_ref(), output) {
        output.message("waiting for new lines");
    }

    loop {
        let reason = match follower.print_tail(&mut tail, output).await {
            Ok(()) => "stream closed".to_owned(),
            Err(error) if is_passing(&error) => error.to_string(),
            Err(error) => return Err(error),
        };
        output.message(&format!("disconnected from the aggregator: {reason}"));
        tail = follower.reconnect(connect, output).await?;
    }
}

impl Follower {
    async fn print_history(&mut self, conn: &Connection, output: &mut Output) -> anyhow::Result<()> {
        let start = self.query.range.start;
        let now = self.query.range.end;
        let Some(limit) = self.query.limit else { return self.print_stored(conn, output).await };
        let mut page = LogPage { is_incomplete: true, ..LogPage::default() };
        if limit > 0 {
            page =
                conn.logs(LogQuery { range: start..now.after(CLOCK_SKEW_MAX), ..self.query.clone() }).await?;
        }

        if page.is_incomplete {
            // A reconnect must not print the lines that the limit excluded.
            self.seen =
                Seen::new(page.lines.first().map_or(now, |line| line.timestamp.min(now)), SEEN_LINES_MAX);
        }

        page.lines.retain(|line| self.seen.queried(line));
        self.printer.print(&page, output)?;
        self.printer.report_errors(output);
        Ok(())
    }

    /// Prints the stored lines that have not been printed.
    async fn print_stored(&mut self, conn: &Connection, output: &mut Output) -> anyhow::Result<()> {
        let start = self.seen.resume();
        let end = aggregator_time(conn).await?.max(start).after(CLOCK_SKEW_MAX);
        let mut pages =
            conn.log_pages(LogQuery { range: start..end, limit: None, ..self.query.clone() }).await?;
        while let Some(mut page) = pages.next().await? {
            page.lines.retain(|line| self.seen.queried(line));
            self.printer.print(&page, output)?;
        }
        Ok(())
    }

    async fn print_tail(&mut self, tail: &mut LogTail, output: &mut Output) -> anyhow::Result<()> {
        while let Some(mut page) = tail.next().await? {
            if page.is_incomplete {
                let before = page.lines.first().map(|line| format!(" before {}", line.timestamp));
                output.message(&format!(
                    "warning: lines{} were skipped because they arrived faster than they were read; they are \
                     stored, so search for them without --follow",
                    before.unwrap_or_default()
                ));
            }
            page.lines.retain(|line| self.seen.tailed(line));
            self.printer.print(&page, output)?;
            self.printer.report_errors(output);
        }
        Ok(())
    }

    /// Retries until it has caught up or fails permanently. Each distinct error is reported once.
    async fn reconnect(
        &mut self,
        connect: &impl AsyncFn() -> anyhow::Result<Connection>,
        output: &mut Output,
    ) -> anyhow::Result<LogTail> {
        let mut attempt = 0_u32;
        let mut reported = String::new();
        loop {
            tokio::time::sleep(pause(attempt, RandomState::new().hash_one(attempt))).await;
            let resume = async {
                let conn = connect().await?;
                let tail = conn.tail_logs(&self.query.query, self.query.range.start).await?;
                output
                    .message(&format!("reconnected; checking for missed lines since {}", self.seen.resume()));
                self.print_stored(&conn, output).await?;
                anyhow::Ok(tail)
            };

            let message = match resume.await {
                Err(error) if is_passing(&error) => format!("{error:#}, retrying"),
                result => return result,
            };
            if message != reported {
                output.message(&message);
            }

            attempt = attempt.saturating_add(1);
            reported = message;
        }
    }
}
