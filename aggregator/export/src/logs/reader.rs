//! Reads exported lines back by Loki's query API.
//!
//! Loki pages only by time. A page therefore ends before its last timestamp, which may have more lines, and a timestamp
//! that fills a page is read by splitting the selector.

use super::response::{self, Pairs, Row};
use super::{LogDestinationConfig, query};
use crate::remote_read::{HttpTransport, RemoteReadConfig};
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use quorate_fetch::Url;
use quorate_logs::{Direction, LabelMatcher, Scan};
use quorate_logstore::{RemoteLogs, RemotePage};
use quorate_promql::{Budget, Limits, Stop};
use quorate_query::remote::{ApiRequest, RemoteError, Transport};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering::Relaxed};

const PUSH_PATH: &str = "/loki/api/v1/push";
/// Loki's default `max_entries_limit_per_query`.
const LINES_MAX: usize = 5_000;
/// Backward queries rarely want more than the newest lines.
const BACKWARD_LINES: usize = 1_000;
/// Well below Loki's default `max_query_length`.
const WINDOW_NS: i64 = 7 * 24 * 3_600_000_000_000;
const WINDOW_NS_MIN: i64 = 60_000_000_000;
/// The memory for the lines of one timestamp.
const INSTANT_BYTES_MAX: usize = 32 << 20;
/// The values in one matcher that splits a selector.
const SPLIT_VALUES_MAX: usize = 32;

/// Phrases of Loki's errors about limits. An error with one of them is quoted.
pub(crate) const LIMIT_ERRORS: [&str; 4] = [TOO_MANY_LINES, TOO_LONG, TOO_LARGE, "would read too many bytes"];
const TOO_MANY_LINES: &str = "max entries limit per query exceeded";
const TOO_LONG: &str = "query time range exceeds the limit";
const TOO_LARGE: &str = "larger than";

/// Reads from the Loki to which lines are exported.
pub struct LokiReader {
    transport: Box<dyn Transport>,
    /// An empty value selects the streams without that label.
    external_labels: Pairs,
    /// Loki's limits, as far as its errors have shown them.
    lines_max: AtomicUsize,
    window_ns: AtomicI64,
}

/// The requests of one page.
struct PageRead<'a> {
    reader: &'a LokiReader,
    filters: String,
    is_forward: bool,
    is_cancelled: &'a dyn Fn() -> bool,
    /// The part of the range that the page covers. It only shrinks.
    window: Range<i64>,
    warnings: Vec<String>,
}

impl LokiReader {
    /// The base URL of the Loki that has a push URL; `None` if its path is not Loki's.
    pub fn base_url(push_url: &str) -> Option<String> {
        let mut url = Url::parse(push_url).ok()?;
        let path = url.path().trim_end_matches('/').strip_suffix(PUSH_PATH)?.to_owned();
        url.set_path(&path);
        Some(url.into())
    }

    /// Creates a reader on the current runtime, with the export's credentials, tenant and external labels.
    ///
    /// # Errors
    /// The URL or the destination is invalid.
    pub fn from_config(
        export: &LogDestinationConfig,
        base_url: &str,
        timeout: Period,
    ) -> Result<LokiReader, String> {
        let mut url = Url::parse(base_url).map_err(|error| format!("`remote_read_logs.url`: {error}"))?;
        url.set_path(&format!("{}/loki", url.path().trim_end_matches('/')));
        let mut headers = export.destination().headers;

        // Otherwise Loki returns structured metadata as stream labels.
        headers.insert("X-Loki-Response-Encoding-Flags".to_owned(), "categorize-labels".into());
        let config = RemoteReadConfig {
            url: url.as_str().into(),
            headers,
            remote_timeout: timeout,
            ..RemoteReadConfig::default().with_http_config(export.http_config())
        };
        let transport = Box::new(HttpTransport::for_logs(&config)?);
        Ok(LokiReader::with_transport(transport, export.external_labels.clone()))
    }

    fn with_transport(transport: Box<dyn Transport>, external_labels: Pairs) -> LokiReader {
        LokiReader { transport, external_labels, lines_max: LINES_MAX.into(), window_ns: WINDOW_NS.into() }
    }

    fn get(
        &self,
        path: &str,
        mut parameters: Vec<(&'static str, String)>,
        range: &Range<i64>,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Vec<u8>, RemoteError> {
        parameters.extend([("start", range.start.to_string()), ("end", range.end.to_string())]);
        let stop = || is_cancelled().then_some(Stop::Cancelled);
        let request = ApiRequest { path: vec![path.to_owned()], parameters, is_post: false };
        self.transport.send(request, &Budget::new(Limits::default(), &stop))
    }

    /// Halves the window if that is what an error calls for.
    fn shortens_window(&self, error: &RemoteError, window: &Range<i64>) -> bool {
        let half_ns = window.end.saturating_sub(window.start) / 2;
        let is_too_long = half_ns >= WINDOW_NS_MIN && describe(error).contains(TOO_LONG);
        if is_too_long {
            self.window_ns.fetch_min(half_ns, Relaxed);
        }
        is_too_long
    }

    /// The first part of a range that one request may cover.
    fn window(&self, range: &Range<i64>, is_forward: bool) -> Range<i64> {
        let window_ns = self.window_ns.load(Relaxed);
        match is_forward {
            true => range.start..range.end.min(range.start.saturating_add(window_ns)),
            false => range.start.max(range.end.saturating_sub(window_ns))..range.end,
        }
    }
}

impl RemoteLogs for LokiReader {
    fn page(
        &self,
        matchers: &[LabelMatcher],
        scan: &Scan<'_>,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<RemotePage, String> {
        let is_forward = scan.direction == Direction::Forward;
        let filters = query::filters(scan.needles);
        let window = self.window(&scan.range, is_forward);
        let mut read =
            PageRead { reader: self, filters, is_forward, is_cancelled, window, warnings: Vec::new() };

        let mut rows = Vec::new();
        for selector in query::selectors(matchers, &self.external_labels) {
            rows.extend(read.first_lines(&selector)?);
        }

        let PageRead { window, warnings, .. } = read;
        let mut page = RemotePage::default();
        rows.retain(|row| window.contains(&row.at_ns));
        page.rest = if is_forward { window.end..scan.range.end } else { scan.range.start..window.start };
        page.batch = response::restore(&rows, &self.external_labels);
        page.warnings = warnings;
        Ok(page)
    }

    fn streams(&self, matchers: &[LabelMatcher], mut range: Range<i64>) -> Result<Vec<Labels>, String> {
        let selectors = query::selectors(matchers, &self.external_labels);
        let mut streams = BTreeSet::new();
        while !range.is_empty() {
            let parameters =
                selectors.iter().map(|selector| ("match[]", format!("{{{selector}}}"))).collect();
            let window = self.window(&range, true);
            match self.get("series", parameters, &window, &|| false) {
                Err(error) if self.shortens_window(&error, &window) => continue,
                body => streams
                    .extend(response::streams(&body.map_err(|it| describe(&it))?, &self.external_labels)?),
            }
            range.start = window.end;
        }

        Ok(streams.into_iter().collect())
    }
}

impl PageRead<'_> {
    /// Reads from the window's beginning, and shrinks the window to the part that is complete.
    fn first_lines(&mut self, selector: &str) -> Result<Vec<Row>, String> {
        let (rows, is_full) =
            self.fetch(selector, if self.is_forward { LINES_MAX } else { BACKWARD_LINES })?;
        let times = || rows.iter().map(|row| row.at_ns);
        let Some((min_ns, max_ns)) = times().min().zip(times().max()) else {
            return Ok(rows);
        };
        if !is_full {
            return Ok(rows);
        }

        let window = self.window.clone();
        let extra_ns = i64::from(min_ns == max_ns);
        let rows = if min_ns == max_ns { self.instant(selector, min_ns)? } else { rows };
        self.window =
            if self.is_forward { window.start..max_ns + extra_ns } else { min_ns + 1 - extra_ns..window.end };
        Ok(rows)
    }

    /// All lines of one timestamp.
    fn instant(&mut self, selector: &str, at_ns: i64) -> Result<Vec<Row>, String> {
        self.window = at_ns..at_ns + 1;
        let mut all = Vec::new();
        let mut pending = vec![(selector.to_owned(), BTreeSet::new())];
        let mut is_cut = false;
        while let Some((selector, fixed)) = pending.pop() {
            let (rows, is_full) = self.fetch(&selector, LINES_MAX)?;
            match is_full.then(|| split(&selector, fixed, &rows)) {
                Some(Some(halves)) => pending.extend(halves),
                unsplit => {
                    is_cut |= unsplit.is_some();
                    all.extend(rows);
                }
            }
            if all.iter().map(Row::bytes).sum::<usize>() > INSTANT_BYTES_MAX {
                is_cut |= !std::mem::take(&mut pending).is_empty();
            }
        }

        if is_cut {
            self.warnings.push(format!(
                "log lines at {} may be missing (takeover): Loki has more with that time than it returns; select fewer \
                 streams, or add a line filter",
                WallTime(at_ns)
            ));
        }
        Ok(all)
    }

    /// The window's first lines, those of one stream and time in the order of arrival, and whether there may be more.
    fn fetch(&mut self, selector: &str, limit: usize) -> Result<(Vec<Row>, bool), String> {
        let mut limit = limit.min(self.reader.lines_max.load(Relaxed));
        let body = loop {
            let parameters = vec![
                ("query", format!("{{{selector}}}{}", self.filters)),
                ("direction", if self.is_forward { "forward" } else { "backward" }.to_owned()),
                ("limit", limit.to_string()),
            ];
            match self.reader.get("query_range", parameters, &self.window, self.is_cancelled) {
                Ok(body) => break body,
                Err(error) if self.reader.shortens_window(&error, &self.window) => {
                    self.window = self.reader.window(&self.window, self.is_forward);
                }
                Err(error) => limit = self.lower_limit(&error, limit).ok_or_else(|| describe(&error))?,
            }
        };

        let (mut rows, warnings) = response::rows(&body)?;
        self.warnings.extend(warnings);
        let is_full = rows.len() >= limit;
        rows.retain(|row| self.window.contains(&row.at_ns));

        if is_full && rows.is_empty() {
            return Err("the response has only lines outside the range".to_owned());
        }
        if !self.is_forward {
            rows.reverse();
        }
        Ok((rows, is_full))
    }

    /// The limit to try after an error, if a lower one can help.
    fn lower_limit(&self, error: &RemoteError, limit: usize) -> Option<usize> {
        let text = describe(error);
        let lower = if text.contains(TOO_MANY_LINES) {
            // The message ends with `(5000 > 100)`.
            let allowed = text.rsplit_once(" > ").and_then(|(_, rest)| rest.split(')').next()?.parse().ok());
            let allowed = allowed.filter(|allowed| (2..limit).contains(allowed)).unwrap_or(limit / 2);
            self.reader.lines_max.fetch_min(allowed.max(2), Relaxed);
            allowed
        } else if text.contains(TOO_LARGE) {
            limit / 4
        } else {
            0
        };
        (lower >= 2).then_some(lower)
    }
}

/// Divides a selector by a label of its rows; `None` if it selects one stream. `fixed` are the labels that have one value.
fn split(selector: &str, fixed: BTreeSet<String>, rows: &[Row]) -> Option<[(String, BTreeSet<String>); 2]> {
    let names: BTreeSet<&String> = rows.iter().flat_map(|row| row.labels.keys()).collect();
    let values = |name| rows.iter().filter_map(|row| row.labels.get(name)).collect::<BTreeSet<_>>();
    let candidates = names.into_iter().filter(|name| !fixed.contains(*name)).map(|name| (name, values(name)));
    let (name, values) = candidates.max_by_key(|(_, values)| values.len())?;
    let half: Vec<&String> =
        values.iter().copied().take((values.len() / 2).clamp(1, SPLIT_VALUES_MAX)).collect();
    let with = |operator| format!("{selector}, {}", query::matcher(name, operator, &query::any_of(&half)));
    let now_fixed = fixed.iter().chain((half.len() == 1).then_some(name)).cloned().collect();
    Some([(with("=~"), now_fixed), (with("!~"), fixed)])
}

fn describe(error: &RemoteError) -> String {
    match error {
        RemoteError::Failed(message) => message.clone(),
        RemoteError::TooLarge => format!("the response is {TOO_LARGE} the limit"),
        _ => "the query was stopped".to_owned(),
    }
}

#[cfg(test)]
mod tests;
