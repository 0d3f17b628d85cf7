//! Entry points for fuzzing the private parsers.

pub use crate::file::fuzzing::{container_file, encoded_file};

use crate::parse::Parser;
use crate::redact::Redactor;
use crate::time::{TimeContext, TimeParser};
use quorate_logs::Level;

/// In 2026's repeated hour.
const CONTEXT: TimeContext = TimeContext { now_ns: 1_792_890_000_000_000_000, previous_ns: None };

/// The time, level and redacted text of a line, with the default settings.
pub fn line(text: &str) -> Option<(Option<i64>, Level, String)> {
    thread_local! {
        static REDACTOR: std::cell::RefCell<Redactor> = Redactor::new(true, Vec::new()).into();
    }
    let parser =
        Parser::new(&crate::LogFileConfig::default(), None, TimeParser::new("auto", "Europe/Berlin").ok()?)
            .ok()?;
    let (at_ns, level) = parser.parse(text, CONTEXT);
    Some((at_ns, level, REDACTOR.with_borrow_mut(|redactor| redactor.redact(text, &mut false).to_owned())))
}

/// The texts of the syslog messages in a TCP stream that arrives in pieces of this size.
pub fn syslog(stream: &[u8], piece_bytes: usize) -> Option<Vec<String>> {
    Some(crate::syslog::parse_stream(
        stream.chunks(piece_bytes),
        &TimeParser::new("auto", "UTC").ok()?,
        CONTEXT,
    ))
}
