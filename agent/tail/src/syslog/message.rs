//! Parses the header of a syslog message, by RFC 5424 or RFC 3164. What is not understood stays in the text.

use crate::redact::is_secret_name;
use crate::time::{TimeContext, TimeParser, rfc3339};
use quorate_logs::{
    Level, Metadata, json_log_fields, level_in_fields, level_with_severity, logfmt_fields, split_priority,
};

const FACILITIES: [&str; 24] = [
    "kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "authpriv", "ftp",
    "ntp", "security", "console", "clock", "local0", "local1", "local2", "local3", "local4", "local5",
    "local6", "local7",
];

/// How the records of appliances begin, which have no tag.
const RECORD_STARTS: &[&str] = &["CEF:", "LEEF:", "date=", "devname=", "id=firewall"];

#[derive(Debug, Default)]
pub(super) struct Message<'a> {
    pub at_ns: Option<i64>,
    /// The time looks like the present in another zone.
    pub has_doubtful_zone: bool,
    pub level: Level,
    pub host: &'a str,
    pub program: &'a str,
    pub text: &'a str,
    pub metadata: String,
}

impl<'a> Message<'a> {
    pub(super) fn parse(text: &'a str, time: &TimeParser, context: TimeContext) -> Message<'a> {
        let text = text.trim_end_matches(['\r', '\n', '\0']);
        let Some((priority, rest)) = split_priority(text) else {
            return Message { text, ..Message::default() };
        };
        let mut message = Message::rfc5424(rest).unwrap_or_else(|| Message::rfc3164(rest, time, context));
        message.level = level_with_severity(priority % 8, message.text);
        // Docker sends all of a container's standard error as `err`.
        if message.level == Level::Error {
            message.level = level_of_record(message.text).unwrap_or(Level::Error);
        }
        Metadata::append(&mut message.metadata, "facility", FACILITIES[usize::from(priority / 8)]);
        message
    }

    /// `1 TIME HOST PROGRAM PID ID [STRUCTURED DATA] TEXT`, where `-` is no value.
    fn rfc5424(text: &'a str) -> Option<Message<'a>> {
        let mut parts = text.strip_prefix("1 ")?.splitn(6, ' ');
        let mut field = || parts.next().map(|field| if field == "-" { "" } else { field });
        let time = field()?;
        let host = field()?;
        let program = field()?;
        let pid = field()?;
        let id = field()?;

        let at_ns = if time.is_empty() { None } else { Some(rfc3339(time)?) };
        let mut metadata = String::new();
        Metadata::append(&mut metadata, "pid", pid);
        Metadata::append(&mut metadata, "msgid", id);

        let rest = parts.next().unwrap_or_default();
        let mut text = rest.strip_prefix("- ").unwrap_or(if rest == "-" { "" } else { rest });
        if rest.starts_with('[') {
            while let Some((pairs, after)) = element(text) {
                metadata.push_str(&pairs);
                text = after;
            }
            // A message that consists of its structured data would show as an empty line.
            text = if text.trim_ascii().is_empty() { rest } else { text.strip_prefix(' ').unwrap_or(text) };
        }

        // rsyslog keeps the space after the colon of a local message.
        let text = text.strip_prefix(' ').unwrap_or(text).trim_start_matches('\u{feff}');
        Some(Message { at_ns, host, program, text, metadata, ..Message::default() })
    }

    /// `TIME HOST PROGRAM[PID]: TEXT`. Senders leave out any of the parts.
    fn rfc3164(text: &'a str, time: &TimeParser, context: TimeContext) -> Message<'a> {
        let timed = time.split(text.trim_ascii_start(), context);
        let timed =
            timed.and_then(|(at_ns, rest)| Some((at_ns, rest.trim_start_matches(':').strip_prefix(' ')?)));
        let mut message = Message { text, ..Message::default() };
        if let Some((at_ns, rest)) = timed {
            let has_no_zone = text.trim_ascii_start().starts_with(|c: char| c.is_ascii_alphabetic());
            message.has_doubtful_zone =
                has_no_zone && at_ns.is_some_and(|at_ns| is_now_in_another_zone(at_ns, context.now_ns));
            message.at_ns = at_ns;
            message.text = rest;

            let is_host = |word: &str| {
                !word.ends_with(':')
                    && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:".contains(&byte))
            };

            // A plain word before anything but a tag or a record may open the text.
            let is_plain = |word: &str, rest: &str| {
                word.bytes().all(|byte| byte.is_ascii_alphabetic())
                    && !RECORD_STARTS.iter().any(|start| rest.starts_with(start))
                    && !rest.split(' ').next().is_some_and(|next| next.ends_with(':'))
            };
            if let Some((host, rest)) =
                rest.split_once(' ').filter(|(host, rest)| is_host(host) && !is_plain(host, rest))
            {
                message.host = host;
                message.text = rest;
            }
        }

        // Without a time, `ERROR: x` is a message and only `app[7]: x` has a tag.
        if let Some((program, pid, text)) =
            tag(message.text).filter(|(_, pid, _)| timed.is_some() || !pid.is_empty())
        {
            message.program = program;
            message.text = text;
            Metadata::append(&mut message.metadata, "pid", pid);
        }
        message
    }
}

/// The level field of a JSON or logfmt record.
fn level_of_record(text: &str) -> Option<Level> {
    if text.starts_with('{') {
        return level_in_fields(json_log_fields(text));
    }
    text.split(' ').next().filter(|word| word.contains('='))?;
    level_in_fields(logfmt_fields(text))
}

/// Whether a time is a whole number of half hours from the present. It would otherwise hide its line from log rules.
fn is_now_in_another_zone(at_ns: i64, now_ns: i64) -> bool {
    const HALF_HOUR_S: i64 = 1800;
    // The time has no fraction, and the message took a moment to arrive.
    let age_s = now_ns.saturating_sub(at_ns).div_euclid(1_000_000_000) + 1;
    (1..=48).contains(&age_s.div_euclid(HALF_HOUR_S).abs()) && age_s.rem_euclid(HALF_HOUR_S) <= 3
}

/// The program, process ID and text in `postfix/smtpd[7]: text`.
fn tag(text: &str) -> Option<(&str, &str, &str)> {
    let is_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"-._/@".contains(byte);
    let (program, rest) = text.split_at(text.bytes().take(64).take_while(is_name).count());
    let (pid, rest) = rest.strip_prefix('[').and_then(|rest| rest.split_once(']')).unwrap_or(("", rest));
    let text = rest.strip_prefix(':')?;
    let text = text.strip_prefix(' ').or((!pid.is_empty() || text.is_empty()).then_some(text))?;
    let is_valid = program.bytes().any(|byte| byte.is_ascii_alphabetic())
        && pid.bytes().all(|byte| byte.is_ascii_digit());
    // A level or the name of a secret belongs to the text, where it is detected or redacted.
    let is_text = || Level::from_word(program).is_some() || is_secret_name(program);
    (is_valid && !(pid.is_empty() && is_text())).then_some((program, pid, text))
}

/// The parameters of `[id name="value"]` as metadata named `id_name`, and the text after it.
fn element(text: &str) -> Option<(String, &str)> {
    let text = text.strip_prefix('[')?;
    let (id, mut rest) = text.split_at(text.find([' ', ']'])?);
    let has_number = id.contains('@');

    // The enterprise number only makes the name harder to type.
    let id = id.split('@').next().filter(|id| id.len() <= 32)?;
    let mut pairs = String::new();
    while let Some((name, quoted)) = rest.strip_prefix(' ').and_then(|rest| rest.split_once("=\"")) {
        let mut value = String::new();
        let mut characters = quoted.chars();
        loop {
            match characters.next()? {
                '"' => break,
                '\\' if characters.as_str().starts_with(['"', '\\', ']']) => value.extend(characters.next()),
                other => value.push(other),
            }
        }

        if name.contains([' ', ']']) {
            return None;
        }

        Metadata::append(&mut pairs, &format!("{id}_{name}"), &value);
        rest = characters.as_str();
    }

    // `[main]` is more likely the start of the text.
    Some((pairs, rest.strip_prefix(']')?)).filter(|(pairs, _)| has_number || !pairs.is_empty())
}
