//! Counts the queries that could not stream raw samples, so that a slow dashboard has a visible cause.

use std::sync::atomic::{AtomicU64, Ordering};

static COUNTS: [AtomicU64; Fallback::ALL.len()] = [const { AtomicU64::new(0) }; Fallback::ALL.len()];

/// What a query did instead of streaming, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fallback {
    LoadingRetention,
    LoadingSampleLimit,
    LoadingRemote,
    LoadingExpression,
    RollupsRetention,
    RollupsSampleLimit,
}

/// The labels `to` and `reason` of every kind of fallback, with its count since the process started.
pub fn counts() -> impl Iterator<Item = ([(&'static str, &'static str); 2], u64)> {
    Fallback::ALL.into_iter().map(|fallback| {
        let (to, reason) = fallback.labels();
        ([("to", to), ("reason", reason)], COUNTS[fallback as usize].load(Ordering::Relaxed))
    })
}

impl Fallback {
    const ALL: [Fallback; 6] = [
        Fallback::LoadingRetention,
        Fallback::LoadingSampleLimit,
        Fallback::LoadingRemote,
        Fallback::LoadingExpression,
        Fallback::RollupsRetention,
        Fallback::RollupsSampleLimit,
    ];

    /// Counts one query.
    pub(crate) fn count(self) {
        COUNTS[self as usize].fetch_add(1, Ordering::Relaxed);
    }

    fn labels(self) -> (&'static str, &'static str) {
        match self {
            Fallback::LoadingRetention => ("loading", "retention"),
            Fallback::LoadingSampleLimit => ("loading", "sample_limit"),
            Fallback::LoadingRemote => ("loading", "remote"),
            Fallback::LoadingExpression => ("loading", "expression"),
            Fallback::RollupsRetention => ("rollups", "retention"),
            Fallback::RollupsSampleLimit => ("rollups", "sample_limit"),
        }
    }
}
