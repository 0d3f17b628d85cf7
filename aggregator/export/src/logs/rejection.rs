//! Interprets the body of a 4xx response to a push.
//!
//! Loki stores the valid lines of a request and answers 400 for the others. Sending any part again would duplicate
//! lines, so only a response that is not recognised is narrowed down by splitting the request.

/// Loki's reason for rejecting a line that is much older than the newest of its stream.
const TOO_FAR_BEHIND: &str = "entry too far behind";

/// Phrases of Loki's errors about single lines or streams.
const LINE_ERRORS: [&str; 10] = [
    "ignored, reason:",
    "timestamp too old",
    "timestamp too new",
    "max entry size",
    "label names; limit",
    "label name too long",
    "label value too long",
    "duplicate label name",
    "structured metadata too large",
    "too many structured metadata labels",
];

/// What a store did with a request that it rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// It stored all but some lines. Loki may report only the first stream, so this is a lower bound.
    Lines(u64),
    /// It does not allow structured metadata.
    Metadata,
    /// It may have stored nothing.
    Request,
}

/// Whether the age of lines within their stream is the response's only complaint.
pub(crate) fn is_only_behind(body: &str) -> bool {
    let body = body.to_ascii_lowercase();
    // The first phrase introduces that reason.
    body.contains(TOO_FAR_BEHIND) && !LINE_ERRORS[1..].iter().any(|phrase| body.contains(phrase))
}

impl Rejection {
    pub(crate) fn of(body: &str) -> Rejection {
        let body = body.to_ascii_lowercase();
        if body.contains("structured metadata, but this feature is disallowed") {
            return Rejection::Metadata;
        }

        // Another aggregator answers `2 of 9 lines rejected: …`.
        let before_phrase = body.split_once(" lines rejected: ").map(|(before, _)| before);
        if let Some(count) =
            before_phrase.and_then(|text| text.split_once(" of ")?.0.rsplit('"').next()?.parse().ok())
        {
            return Rejection::Lines(count);
        }

        if !LINE_ERRORS.iter().any(|phrase| body.contains(phrase)) {
            return Rejection::Request;
        }

        let ignored = body.split("total ignored: ").skip(1).filter_map(|after| after.split(' ').next());
        let grouped = body.rsplit(" errors like: ").skip(1).filter_map(|before| before.rsplit(' ').next());
        let counts = ignored.chain(grouped).filter_map(|count| count.parse().ok());
        Rejection::Lines(counts.fold(0, u64::saturating_add).max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognises_partial_success() {
        let behind = "entry with timestamp 2027-01-02 ignored, reason: 'entry too far behind',\n\
                      user 'a', total ignored: 12 out of 40 for stream: {job=\"x\"}";
        let grouped = "3 errors like: entry for stream '{job=\"x\"}' has timestamp too old: 2020-01-01; \
                       2 errors like: Max entry size '256000' bytes exceeded";
        for (body, expect) in [
            (behind, Rejection::Lines(12)),
            (grouped, Rejection::Lines(5)),
            ("entry for stream '{job=\"x\"}' has timestamp too new: 2030-01-01", Rejection::Lines(1)),
            ("2 of 9 lines rejected: line too old", Rejection::Lines(2)),
            (
                "stream '{a=\"b\"}' includes structured metadata, but this feature is disallowed.",
                Rejection::Metadata,
            ),
            ("request body too large", Rejection::Request),
        ] {
            assert_eq!(Rejection::of(body), expect, "{body}");
        }
    }

    #[test]
    fn an_old_line_hides_no_other_reason() {
        let behind = "entry ignored, reason: 'entry too far behind'";
        assert!(
            is_only_behind(behind)
                && !is_only_behind(&format!("Max entry size '9' bytes exceeded; {behind}"))
        );
    }
}
