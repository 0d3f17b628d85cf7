//! Findings: what was not converted, and where it is in the file.

use quorate_common::terminal::text::clean;
use quorate_rules::document::Place;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt;

/// How much a finding matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The file is invalid, and nothing is converted.
    Error,
    /// Notifications can be lost or misdirected until the user acts.
    Action,
    /// The same people are notified, but something differs.
    Note,
}

/// One line of the report. It quotes no secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    place: Place,
    level: Level,
    text: String,
}

impl Finding {
    pub(crate) fn new(place: Place, level: Level, text: &str) -> Finding {
        Finding { place, level, text: clean(text) }
    }

    /// How much it matters.
    pub fn level(&self) -> Level {
        self.level
    }
}

impl fmt::Display for Finding {
    /// `12:5: note: …`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let level = match self.level {
            Level::Error => "error",
            Level::Action => "action needed",
            Level::Note => "note",
        };
        write!(f, "{}: {level}: {}", self.place, self.text)
    }
}

/// Collects findings. One about a global setting is kept once, however many receivers use the setting.
#[derive(Default)]
pub(crate) struct Report(RefCell<BTreeSet<Finding>>);

impl Report {
    pub(crate) fn add(&self, place: Place, level: Level, text: &str) {
        self.0.borrow_mut().insert(Finding::new(place, level, text));
    }

    /// All findings, or only the errors if there are any.
    pub(crate) fn finish(&self) -> Result<Vec<Finding>, Vec<Finding>> {
        let (errors, others): (Vec<_>, Vec<_>) =
            self.0.take().into_iter().partition(|finding| finding.level == Level::Error);
        if errors.is_empty() { Ok(others) } else { Err(errors) }
    }
}
