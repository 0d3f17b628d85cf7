//! The report of `quorate doctor` and `quorate-agent doctor`, with its blind spots.
//!
//! Scripts know one list with three levels, and a healthy fleet must exit with 0. So they get a blind spot as a finding
//! with the level `ok`.

use quorate_common::terminal::finding::{Finding, Report};
use quorate_common::terminal::mark::Marks;
use quorate_common::terminal::text::{Style, Text};
use serde::{Serialize, Serializer};

/// Starts the `check` of each blind spot, by which a script can tell it.
pub const BLIND_SPOT: &str = "blind spot";

/// What a `doctor` command has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DoctorReport {
    /// The outcomes of its checks, in their order.
    pub findings: Vec<Finding>,
    /// What is not monitored.
    pub blind_spots: Vec<Finding>,
}

impl DoctorReport {
    /// The one list that scripts get.
    pub fn flattened(&self) -> Report {
        Report { findings: [&self.findings[..], &self.blind_spots].concat() }
    }

    /// As [`Report::lines`], but blind spots come last, are marked as unknown, and do not count as ok.
    pub fn lines(&self, marks: Marks) -> Vec<Text> {
        let mut lines = Report { findings: self.findings.clone() }.lines(marks);
        if self.blind_spots.is_empty() {
            return lines;
        }

        let summary = lines.pop().unwrap_or_default();
        for Finding { check, text, advice, .. } in &self.blind_spots {
            let name = Text::new().with(Style::Unsure, format!("{} {check}", marks.of(Style::Unsure)));
            lines.push(name.with(Style::Plain, format!(": {text}")));
            if let Some(fix) = advice {
                lines.push(Text::plain(format!("  {} {fix}", marks.arrow())));
            }
        }

        let count = self.blind_spots.len();
        let plural = if count == 1 { "" } else { "s" };
        lines.push(summary.with(Style::Bold, format!(", {count} {BLIND_SPOT}{plural}")));
        lines
    }
}

impl Serialize for DoctorReport {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.flattened().serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blind_spot_does_not_look_ok() {
        let report = DoctorReport {
            findings: vec![Finding::ok("tls", "1.3")],
            blind_spots: vec![Finding::ok("blind spot on a", "no logs").advise("add them")],
        };
        assert_eq!(DoctorReport::from(&report.flattened()), report);

        let lines = report.lines(Marks { unicode: false, width: None });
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
