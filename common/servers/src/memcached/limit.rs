//! Decides whether memcached is out of connections. Pure.
//!
//! `-c` limits all file descriptors, so `curr_connections` never reaches it: with `-c 64 -t 2`, 48 clients fit.
//! With `maxconns_fast`, a full server rejects and counts new clients. Without it, it pauses its listener.

use super::stats::Stats;
use crate::collector::Finding;

pub(super) const EXHAUSTED: &str = "connections_exhausted";

/// The rejections and pauses as of the last answer.
#[derive(Default)]
pub(super) struct LimitHits(Option<f64>);

impl LimitHits {
    /// The finding, if the listener is paused or the limit was hit since the last answer.
    pub(super) fn assess(&mut self, stats: &Stats) -> Option<Finding> {
        let rejections = stats.number("rejected_connections").unwrap_or(0.0);
        let pauses = stats.number("listen_disabled_num").unwrap_or(0.0);
        let total = rejections + pauses;

        // A restart or `stats reset` starts the counters again.
        let earlier = self.0.replace(total).unwrap_or(total);
        let hits = if total < earlier { total } else { total - earlier };

        // A pause counts once, however long it lasts.
        let is_paused = stats.number("accepting_conns") == Some(0.0);
        if hits > 0.0 || is_paused { Some(exhausted(hits.max(1.0))) } else { None }
    }
}

pub(super) fn exhausted(hits: f64) -> Finding {
    Finding::new(EXHAUSTED, "", hits).refusing()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(runs: &[(&str, Option<f64>)]) {
        let mut hits = LimitHits::default();
        for (pairs, expect) in runs {
            assert_eq!(hits.assess(&Stats::of(pairs)), expect.map(exhausted), "{pairs}");
        }
    }

    #[test]
    fn only_new_rejections_count() {
        check(&[
            ("rejected_connections=1", None),
            ("rejected_connections=5", Some(4.0)),
            ("rejected_connections=5", None),
            ("rejected_connections=2", Some(2.0)),
            ("rejected_connections=0", None),
        ]);
    }

    #[test]
    fn a_pause_counts_while_it_lasts_and_between_runs() {
        check(&[
            ("accepting_conns=0 listen_disabled_num=1", Some(1.0)),
            ("accepting_conns=0 listen_disabled_num=1", Some(1.0)),
            ("accepting_conns=1 listen_disabled_num=1", None),
            ("accepting_conns=1 listen_disabled_num=4", Some(3.0)),
        ]);
    }
}
