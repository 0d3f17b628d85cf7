//! Tells queries and rules from when the local history is complete, and connects the remote store for the time before.

use crate::app::Settings;
use crate::app::ha::leader::Leader;
use crate::app::listeners::Services;
use crate::app::self_metrics::periodic_series;
use crate::config::AggregatorConfig;
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_common::{atomic_file, catalog};
use quorate_export::remote_read::HttpTransport;
use quorate_ingest::samples::Value;
use quorate_query::remote::{Coverage, RemoteStore};
use quorate_tsdb::Select;
use quorate_tsdb::db::Db;
use quorate_tsdb::owner::Writer;

/// In the state directory. It holds nanoseconds since the epoch, and is not part of a backup.
const SINCE_FILE: &str = "history-since";
/// Without that file, a history that ended longer ago than this was restored from a backup.
const RESTART_NS: i64 = 600 * 1_000_000_000;

/// What is known at startup about the local history.
#[derive(Clone, Copy)]
struct Start {
    now: WallTime,
    is_takeover: bool,
    /// Whether a remote store or an earlier leader may have older samples.
    has_predecessor: bool,
    /// The content of the file.
    stored: Option<WallTime>,
    /// The start of the history, unless it is empty.
    oldest: Option<WallTime>,
    /// Whether the history reaches the last minutes.
    is_current: bool,
}

impl Start {
    /// The time from which the history is complete; `None` if there is no other.
    fn complete_since(self) -> Option<WallTime> {
        match (self.stored, self.oldest) {
            _ if self.is_takeover => Some(self.now),
            // The clock may have been reset.
            (Some(since), Some(_)) => Some(since.min(self.now)),
            _ if !self.has_predecessor => None,
            (None, Some(oldest)) if self.is_current => Some(oldest),
            _ => Some(self.now),
        }
    }
}

/// Attaches the coverage to the store. Call it before anything writes to the store.
pub(in crate::app) fn attach(
    Settings { config, .. }: &Settings,
    store: &Db,
    leader: Option<&Leader>,
    now: WallTime,
) -> Result<(), Failure> {
    let remote = connect(config)?;
    if remote.is_none() && leader.is_none() {
        return Ok(());
    }

    let path = config.state_dir.join(SINCE_FILE);
    let stored = std::fs::read_to_string(&path).ok().and_then(|text| text.trim().parse().ok()).map(WallTime);

    // The first term has no earlier leader.
    let later_term = leader.filter(|leader| leader.term > 1);

    // The aggregator writes its own series all the time.
    let own = Writer::own().id();
    let recently = WallTime(now.0.saturating_sub(RESTART_NS));
    let oldest = Some(store.oldest(own)).filter(|oldest| *oldest <= now);
    let since = Start {
        now,
        is_takeover: later_term.is_some_and(|leader| leader.is_takeover),
        has_predecessor: remote.is_some() || later_term.is_some() && oldest.is_none(),
        stored,
        oldest,
        is_current: stored.is_none() && store.present(own, recently, now).is_some_and(|ids| !ids.is_empty()),
    }
    .complete_since();

    if let Some(since) = since.filter(|since| stored != Some(*since)) {
        tracing::info!(%since, "local history is complete from this time");
        if let Err(error) =
            atomic_file::replace(&path, format!("{}\n", since.0).as_bytes(), atomic_file::PRIVATE)
        {
            tracing::error!(class = "failure", file = %path.display(), %error, "failed to record the start of the history");
        }
    }

    if since.is_some() {
        store.attach(Coverage { since, remote });
    }
    Ok(())
}

fn connect(config: &AggregatorConfig) -> Result<Option<RemoteStore>, Failure> {
    let destination = config.remote_read.destination();
    if !destination.is_enabled() {
        return Ok(None);
    }
    tracing::info!(url = destination.redacted_url(), "reading older samples from the remote store");
    let transport =
        Box::new(HttpTransport::from_config(&config.remote_read).map_err(Failure::Configuration)?);
    let labels = crate::app::ha::shards::external_labels(config);
    let store = RemoteStore::new(transport, labels, config.remote_read.read_recent);
    // Without an export, the store has no series by which to tell its own labels from those of another installation.
    Ok(Some(if config.export.samples.is_enabled() { store.hiding_store_labels() } else { store }))
}

/// Spawns a task that regularly writes the number of remote reads, if there is a remote store.
pub(crate) fn report(services: &Services, shutdown: &Shutdown) {
    let store = services.queries.store.clone();
    let requests = move || Some(Coverage::of(&*store)?.remote.as_ref()?.requests());
    if requests().is_none() {
        return;
    }
    periodic_series::spawn("remote read", services, shutdown, move || {
        let values = requests().into_iter().flatten().filter_map(|(result, count)| {
            let labels = Labels::new([("result", result)]).ok()?;
            Some(Value { metric: catalog::REMOTE_READS.name.into(), labels, value: count as f64 })
        });
        values.collect()
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_complete_from_the_takeover_or_its_own_start() {
        let at = |hours: i64| WallTime(hours * 3_600_000_000_000);
        let (now, stored, oldest) = (at(9), Some(at(5)), Some(at(1)));
        let restart =
            Start { now, is_takeover: false, has_predecessor: true, stored, oldest, is_current: true };
        for (case, start, expect) in [
            ("restart", restart, stored),
            ("takeover", Start { is_takeover: true, ..restart }, Some(now)),
            ("history deleted", Start { oldest: None, ..restart }, Some(now)),
            ("remote read enabled", Start { stored: None, ..restart }, oldest),
            ("restored", Start { stored: None, is_current: false, ..restart }, Some(now)),
            ("first leader", Start { has_predecessor: false, stored: None, oldest: None, ..restart }, None),
        ] {
            assert_eq!(start.complete_since(), expect, "{case}");
        }
    }
}
