//! Prints blind spots in the reports of `quorate doctor` and `quorate-agent doctor`.
//!
//! Scripts know three levels, and a healthy fleet must exit with 0. So a blind spot has the level `ok`, and the name
//! of its check identifies it.

use quorate_common::terminal::finding::{Finding, Report};
use quorate_common::terminal::mark::Marks;
use quorate_common::terminal::text::{Style, Text};

/// The prefix of the `check` of each blind spot.
pub const BLIND_SPOT: &str = "blind spot";

/// As [`Report::lines`], but blind spots come last, are marked as unknown, and do not count as ok.
pub fn doctor_lines(report: &Report, marks: Marks) -> Vec<Text> {
    let (spots, findings): (Vec<Finding>, Vec<Finding>) =
        report.findings.iter().cloned().partition(|it| it.check.starts_with(BLIND_SPOT));
    let mut lines = Report { findings }.lines(marks);
    if spots.is_empty() {
        return lines;
    }

    let summary = lines.pop().unwrap_or_default();
    for Finding { check, text, advice, .. } in &spots {
        let name = Text::new().with(Style::Unsure, format!("{} {check}", marks.of(Style::Unsure)));
        lines.push(name.with(Style::Plain, format!(": {text}")));
        lines.extend(advice.iter().map(|fix| Text::plain(format!("  {} {fix}", marks.arrow()))));
    }

    let plural = if spots.len() == 1 { "" } else { "s" };
    lines.push(summary.with(Style::Bold, format!(", {} {BLIND_SPOT}{plural}", spots.len())));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blind_spot_does_not_look_ok() {
        let findings =
            vec![Finding::ok("blind spot on a", "no logs").advise("add them"), Finding::ok("tls", "1.3")];
        let lines = doctor_lines(&Report { findings }, Marks { unicode: false, width: None });
        assert_eq!(
            lines.iter().map(|line| line.paint(false)).collect::<Vec<_>>(),
            [
                "+ tls: 1.3",
                "? blind spot on a: no logs",
                "  -> add them",
                "1 ok, 0 warnings, 0 failed, 1 blind spot"
            ]
        );
    }
}
