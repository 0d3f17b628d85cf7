//! Recognises the responses of stores that keep the valid part of a request that they reject. Such a request must not
//! be sent again: the store has everything that it would take.

/// Mimir's error IDs for a whole request begin with one of these. The others concern single series or samples.
const MIMIR_WHOLE_REQUEST: [&str; 4] = ["distributor-", "ingester-", "tenant-", "request-"];
/// Cortex, and Mimir before 2.2, have no IDs.
const CORTEX_SERIES_LIMITS: [&str; 2] = ["per-user series limit", "per-metric series limit"];

/// A request of which the store has kept the valid samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PartialWrite {
    /// The number of other samples, if the response has it.
    pub rejected: Option<u64>,
}

impl PartialWrite {
    /// `None` if the store may have kept nothing.
    pub(super) fn of(status: u16, body: &str) -> Option<PartialWrite> {
        // The first ID is the store's own. Later text can be a label value.
        let mimir_id = body.split_once("err-mimir-").map(|(_, id)| id);
        let is_per_series = match mimir_id {
            Some(id) => !MIMIR_WHOLE_REQUEST.iter().any(|prefix| id.starts_with(prefix)),
            None => CORTEX_SERIES_LIMITS.iter().any(|text| body.contains(text)),
        };
        match status {
            400 if is_per_series => Some(PartialWrite { rejected: None }),
            409 => Some(PartialWrite { rejected: thanos_count(body) }),
            _ => None,
        }
    }
}

/// Thanos has a phrase such as `add 3 samples` for each cause. With several receivers, replicas repeat the phrases and
/// equal ones are left out, so their sum means nothing.
fn thanos_count(body: &str) -> Option<u64> {
    let count = |phrase: &str| phrase.split_once(" samples")?.0.parse::<u64>().ok();
    let sum = body.split("add ").skip(1).try_fold(0_u64, |sum, phrase| sum.checked_add(count(phrase)?));
    sum.filter(|sum| *sum > 0 && body.matches("endpoint").count() <= 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_responses_are_partial() {
        let replicated =
            "2 errors: endpoint a: add 3 samples: too old sample; endpoint b: add 3 samples: too old sample";
        for (status, body, expect) in [
            (400, "per-user series limit of 9 exceeded (err-mimir-max-series-per-user)", Some(None)),
            (400, "user=a: per-metric series limit of 9 exceeded", Some(None)),
            (400, "the message is too large (err-mimir-distributor-max-write-message-size)", None),
            (400, "out of order sample", None),
            (413, "(err-mimir-label-value-too-long)", None),
            (
                409,
                "endpoint a: 2 errors: add 3 samples: out of bounds; add 4 samples: too old sample",
                Some(Some(7)),
            ),
            (409, "add 1 series: out of order labels; add 4 samples: too old sample", Some(None)),
            (409, replicated, Some(None)),
            (409, "conflict", Some(None)),
        ] {
            assert_eq!(PartialWrite::of(status, body).map(|write| write.rejected), expect, "{body}");
        }
    }
}
