//! The abbreviations of time zones, as PostgreSQL and `date` write them.

use jiff::tz::Offset;

/// What a timestamp says about its zone.
#[derive(Clone, Copy)]
pub(crate) enum Zone {
    Unstated,
    Offset(Offset),
    /// An abbreviation, and its offset unless it has several meanings.
    Named(&'static str, Option<Offset>),
}

/// Abbreviations with their offsets in minutes. Only these count, so `INFO` and `POST` are not zones.
const ABBREVIATIONS: [(&str, Option<i32>); 46] = [
    ("ACDT", Some(630)),
    ("ACST", Some(570)),
    ("ADT", None),
    ("AEDT", Some(660)),
    ("AEST", Some(600)),
    ("AKDT", Some(-480)),
    ("AKST", Some(-540)),
    ("AST", None),
    ("AWST", Some(480)),
    ("BST", None),
    ("CAT", None),
    ("CDT", None),
    ("CEST", Some(120)),
    ("CET", Some(60)),
    ("CST", None),
    ("EAT", None),
    ("EDT", Some(-240)),
    ("EEST", Some(180)),
    ("EET", Some(120)),
    ("EST", Some(-300)),
    ("HDT", Some(-540)),
    ("HKT", Some(480)),
    ("HST", Some(-600)),
    ("IDT", Some(180)),
    ("IST", None),
    ("JST", Some(540)),
    ("KST", Some(540)),
    ("MDT", Some(-360)),
    ("MSK", Some(180)),
    ("MST", Some(-420)),
    ("NDT", Some(-150)),
    ("NST", Some(-210)),
    ("NZDT", Some(780)),
    ("NZST", Some(720)),
    ("PDT", Some(-420)),
    ("PKT", Some(300)),
    ("PST", Some(-480)),
    ("SAST", Some(120)),
    ("SGT", Some(480)),
    ("SST", None),
    ("WAT", Some(60)),
    ("WEST", Some(60)),
    ("WET", Some(0)),
    ("WIB", Some(420)),
    ("WIT", Some(540)),
    ("WITA", Some(480)),
];

impl Zone {
    /// The zone that the first word of the text abbreviates.
    pub(crate) fn named(text: &[u8]) -> Zone {
        let (word, after) =
            text.split_at(text.iter().take(4).take_while(|byte| byte.is_ascii_uppercase()).count());
        // The last letter rules out the common levels without a search.
        if !matches!(word, [_, _, .., b'T' | b'K' | b'B' | b'A'])
            || !matches!(after.first(), None | Some(b' ' | b'\t' | b'\n' | b']' | b':' | b',' | b'|' | 0x1b))
        {
            return Zone::Unstated;
        }
        ABBREVIATIONS.iter().find(|(name, _)| name.as_bytes() == word).map_or(
            Zone::Unstated,
            |(name, minutes)| {
                Zone::Named(name, minutes.and_then(|minutes| Offset::from_seconds(minutes * 60).ok()))
            },
        )
    }
}
