//! Log levels, with the names of Loki's `detected_level`.

/// The label under which queries see an entry's level.
pub const LEVEL_LABEL: &str = "detected_level";

/// The severity of an entry. The numbers are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the names say it all")]
pub enum Level {
    #[default]
    Unknown = 0,
    Trace = 1,
    Debug = 2,
    Info = 3,
    Warn = 4,
    Error = 5,
    Critical = 6,
    Fatal = 7,
}

/// Spellings in common logging libraries, syslog, nginx and PostgreSQL.
const SPELLINGS: &[(Level, &[&str])] = &[
    (Level::Info, &["info", "inf", "information", "informational", "notice"]),
    (Level::Debug, &["debug", "dbg", "fine"]),
    (Level::Warn, &["warn", "warning", "wrn"]),
    (Level::Error, &["error", "err", "eror", "severe"]),
    (Level::Trace, &["trace", "trc"]),
    (Level::Critical, &["critical", "crit", "alert"]),
    (Level::Fatal, &["fatal", "ftl", "panic", "emerg", "emergency"]),
];

impl Level {
    /// Every level, indexed by its number.
    pub const ALL: [Level; 8] = {
        use Level::{Critical, Debug, Error, Fatal, Info, Trace, Unknown, Warn};
        [Unknown, Trace, Debug, Info, Warn, Error, Critical, Fatal]
    };

    /// The level with a stored number.
    pub fn from_number(number: u8) -> Option<Level> {
        Level::ALL.get(usize::from(number)).copied()
    }

    /// The level that a word names, in any case.
    pub fn from_word(word: &str) -> Option<Level> {
        let has_word = |words: &[&str]| words.iter().any(|known| known.eq_ignore_ascii_case(word));
        SPELLINGS.iter().find(|(_, words)| has_word(words)).map(|(level, _)| *level)
    }

    /// The value of [`LEVEL_LABEL`].
    pub fn name(self) -> &'static str {
        ["unknown", "trace", "debug", "info", "warn", "error", "critical", "fatal"][self as usize]
    }
}

/// A set of levels, one bit for each level's number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LevelSet(pub u8);

impl LevelSet {
    /// Every level.
    pub const ALL: LevelSet = LevelSet(u8::MAX);

    /// Whether the set has a level.
    #[inline]
    pub fn contains(self, level: Level) -> bool {
        self.0 & (1 << level as u8) != 0
    }
}

impl FromIterator<Level> for LevelSet {
    fn from_iter<I: IntoIterator<Item = Level>>(levels: I) -> LevelSet {
        LevelSet(levels.into_iter().fold(0, |bits, level| bits | (1 << level as u8)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers_round_trip() {
        for level in Level::ALL {
            assert_eq!(Level::from_number(level as u8), Some(level));
            assert_eq!(Level::from_word(&level.name().to_uppercase()).unwrap_or_default(), level);
            assert_eq!(LevelSet::from_iter([Level::Warn]).contains(level), level == Level::Warn);
        }
        assert_eq!((Level::from_number(8), Level::from_word("errors")), (None, None));
    }
}
