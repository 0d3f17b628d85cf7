//! Words for what is due on a host.

use crate::view::Due;

#[derive(Default)]
struct Summary {
    work: Vec<String>,
    unknown: Vec<String>,
}

pub(super) fn has_work(due: &Due) -> bool {
    !summarise(due).work.is_empty()
}

/// A dash means that nothing is due and nothing is unknown.
pub(super) fn cell(due: Option<&Due>) -> String {
    match due.map(summarise) {
        Some(summary) if !summary.work.is_empty() => summary.work.join(", "),
        Some(summary) if summary.unknown.is_empty() => "-".to_owned(),
        _ => "?".to_owned(),
    }
}

/// The named lines of a node's detail.
pub(crate) fn fields(due: &Due) -> Vec<(&'static str, String)> {
    let Summary { work, unknown } = summarise(due);
    let mut parts = Vec::new();
    if !work.is_empty() {
        parts.push(work.join(", "));
    }
    if !unknown.is_empty() {
        parts.push(format!("not known: {}", unknown.join(", ")));
    }

    let text = if parts.is_empty() { "nothing".to_owned() } else { parts.join("; ") };
    let mut fields = vec![("due", text)];
    if let Some(units) = due.outdated_services.as_ref().filter(|it| !it.is_empty()) {
        fields.push(("restart", units.join(", ")));
    }
    fields
}

fn summarise(due: &Due) -> Summary {
    let mut summary = Summary::default();
    for (noun, is_due) in [("reboot", due.reboot), ("kernel", due.kernel)] {
        match is_due {
            Some(false) => {}
            Some(true) => summary.work.push(noun.to_owned()),
            None => summary.unknown.push(noun.to_owned()),
        }
    }

    for (noun, count) in [
        ("restart", due.outdated_services.as_ref().map(|units| units.len() as u32)),
        ("update", due.updates),
        ("security update", due.security_updates),
        ("broken package", due.broken_packages),
    ] {
        match count {
            Some(0) => {}
            Some(1) => summary.work.push(format!("1 {noun}")),
            Some(count) => summary.work.push(format!("{count} {noun}s")),
            None => summary.unknown.push(format!("{noun}s")),
        }
    }
    summary
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_is_never_shown_as_nothing() {
        for (reboot, updates, in_table, in_detail) in [
            (Some(false), Some(0), "-", "nothing"),
            (Some(false), None, "?", "not known: updates"),
            (None, Some(1), "1 update", "1 update; not known: reboot"),
            (Some(true), Some(2), "reboot, 2 updates", "reboot, 2 updates"),
        ] {
            let due = Due {
                reboot,
                kernel: Some(false),
                outdated_services: Some(Vec::new()),
                updates,
                security_updates: Some(0),
                broken_packages: Some(0),
            };
            assert_eq!(cell(Some(&due)), in_table);
            assert_eq!(fields(&due), [("due", in_detail.to_owned())]);
        }
        assert_eq!(cell(None), "?");
    }
}
