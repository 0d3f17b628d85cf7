//! Decides how a job ended, from the URL and the body of its heartbeat. Pure.
//!
//! A failure in either is a failure. A body that may state an outcome, but cannot be understood, needs one in the URL.
//! The body's shape decides how it is read, because `curl` labels every body as a form.

use quorate_checks::JobRun;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::Value;

const SUCCESSES: &[&str] = &[
    "success",
    "successful",
    "succeeded",
    "ok",
    "up",
    "pass",
    "passed",
    "complete",
    "completed",
    "done",
    "finished",
    "healthy",
];
const FAILURES: &[&str] = &["failure", "failed", "fail", "error", "down"];
/// More than a reason can show.
const MESSAGE_CHARS_MAX: usize = 4_096;

/// What is known about a run.
#[derive(Default)]
pub(super) struct Outcome {
    /// `None` if nothing states it.
    pub has_failed: Option<bool>,
    pub exit_code: Option<i32>,
    pub message: Option<String>,
}

/// The start of a body.
pub(super) struct Payload<'a> {
    pub text: &'a str,
    /// The last bytes, if `text` is not the whole body.
    pub end: &'a str,
    pub content_type: &'a str,
    pub is_whole: bool,
    /// It is compressed.
    pub is_encoded: bool,
}

/// Reads the fields of a body.
#[derive(Default)]
struct Reader {
    outcome: Outcome,
    /// Why the outcome is in doubt.
    doubt: Option<String>,
    /// Whether the body has more than an outcome, and so can serve as the message.
    has_output: bool,
}

impl Outcome {
    /// Combines the outcome in the URL with the body.
    ///
    /// # Errors
    /// Neither says clearly how the job ended.
    pub(super) fn with_body(self, payload: &Payload<'_>) -> Result<JobRun, String> {
        let is_stated = self.has_failed.is_some();
        let (Reader { outcome: body, doubt, has_output }, text) = Reader::read(payload, is_stated);
        let Outcome { has_failed, exit_code, message } = self.or(body);
        let has_failed = has_failed == Some(true);
        if !has_failed
            && !is_stated
            && let Some(doubt) = doubt
        {
            return Err(format!(
                "the run was not recorded, because {doubt}: put `exit_code` or `status` in the URL"
            ));
        }
        let message = message.as_deref().unwrap_or(if has_output { text } else { "" });
        let start: String = message.trim_start().chars().take(MESSAGE_CHARS_MAX).collect();
        Ok(JobRun::new(has_failed, exit_code, &start))
    }

    /// A failure in either is a failure. This one's exit code and message come first.
    fn or(self, other: Outcome) -> Outcome {
        Outcome {
            has_failed: self.has_failed.max(other.has_failed),
            exit_code: [self.exit_code, other.exit_code].into_iter().flatten().find(|code| *code != 0),
            message: self.message.or(other.message),
        }
    }
}

impl Reader {
    /// Also returns the body without the fields that were appended to it. `is_stated`: the URL has an outcome.
    fn read<'a>(payload: &Payload<'a>, is_stated: bool) -> (Reader, &'a str) {
        let mut reader = Reader::default();
        let mut text = payload.text.trim();
        let content_type = payload.content_type.to_ascii_lowercase();
        let is_multipart = content_type.starts_with("multipart/form-data");
        let is_form = text.split_once('=').is_some_and(|(name, _)| is_name(name));

        let is_array = text.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with('{'));
        let first_line = text.split_once('\n').map(|(line, _)| line);
        let end = if payload.is_whole { text } else { payload.end.trim() };
        let last_line = end.lines().last().unwrap_or_default();
        let may_append = match is_form {
            true => !payload.is_whole || last_line.starts_with('&'),
            false => !is_multipart && !payload.is_encoded && !is_json(text),
        };
        if may_append {
            let appended = reader.appended(end, is_stated);
            text = text.strip_suffix(appended).unwrap_or(text);
        }

        let is_log = first_line
            .is_some_and(|line| (is_form && !joins_fields(text)) || (line.starts_with('{') && is_json(line)));
        let is_stated = is_stated || reader.outcome.has_failed.is_some();
        let mut body = Reader::default();
        let is_output = match text {
            "" if payload.is_whole => false,
            _ if payload.is_encoded => {
                body.doubt("the body is compressed");
                false
            }
            _ if is_log && is_stated => true,
            _ if is_array => {
                body.array(text);
                false
            }
            _ if text.starts_with('{') || content_type.contains("json") => body.json(text) > 1 && is_stated,
            _ if is_multipart => {
                body.multipart(text);
                false
            }
            _ if is_form => {
                body.form(text);
                false
            }
            _ => !text.is_empty(),
        };

        if is_output {
            return (Reader { has_output: true, ..reader }, text);
        }
        if !payload.is_whole {
            body.doubt("the body is too long to search for an outcome, or incomplete");
        }

        // The lines of a log have fields such as `status` for their own purposes.
        let doubt = if is_log || is_stated { reader.doubt } else { reader.doubt.or(body.doubt) };
        let outcome = reader.outcome.or(body.outcome);
        (Reader { outcome, doubt, has_output: body.has_output }, text)
    }

    /// Reads the fields that `curl --data-binary @log -d exit_code=1` appends to a log, and returns them.
    /// An appended `message` may have several lines. That is also how a line inside a log can look, so it counts only
    /// if nothing else states the outcome.
    fn appended<'a>(&mut self, end: &'a str, is_stated: bool) -> &'a str {
        let line_start = |at: usize| end[..at].rfind('\n').map_or(0, |at| at + 1);
        let last = line_start(end.len());
        let mut start = self.appended_in_line(end, last, true);
        if let Some(message) = end[..last].rfind("&message=")
            && !is_stated
            && self.outcome.has_failed.is_none()
        {
            start = start.min(self.appended_in_line(end, line_start(message), false));
        }
        &end[start..]
    }

    /// Reads the fields in the line that starts at `at`, in linear time. Returns where the first one is.
    fn appended_in_line(&mut self, text: &str, mut at: usize, is_last: bool) -> usize {
        let mut start = text.len();
        let line = text[at..].lines().next().filter(|line| !is_json(line));
        for word in line.unwrap_or_default().split_inclusive(char::is_whitespace) {
            let query = if has_query(word) { word.find('?') } else { None };
            for (offset, _) in word.match_indices('&') {
                let pair = text[at + offset + 1..].split('&').next().and_then(|pair| pair.split_once('='));
                let Some((name, value)) = pair else { continue };
                let is_code = name.to_ascii_lowercase().starts_with("exit");
                let is_in_url = query.is_some_and(|query| query < offset);
                let mut one = Reader::default();
                let is_field = one.field(name, &decoded(value));
                let is_credible =
                    if is_code { is_last || !is_in_url } else { !is_in_url && one.doubt.is_none() };
                if is_field && is_credible {
                    self.field(name, &decoded(value));
                    start = start.min(at + offset);
                }
            }
            at += word.len();
        }
        start
    }

    /// Returns the number of documents. Fields before an error count, since shell scripts often fail to escape a
    /// job's output.
    fn json(&mut self, text: &str) -> usize {
        let mut documents = serde_json::Deserializer::from_str(text);
        let mut count = 0;
        loop {
            count += 1;
            if documents.deserialize_map(&mut *self).is_err() {
                self.has_output = true;
                self.doubt("the body is not a valid JSON object");
                return count;
            }
            if documents.end().is_ok() {
                return count;
            }
        }
    }

    fn array(&mut self, text: &str) {
        self.has_output = true;
        match serde_json::from_str(text) {
            Ok(items) => self.nested("", &items),
            Err(_) => self.doubt("the body is not a valid JSON array"),
        }
    }

    fn form(&mut self, text: &str) {
        for pair in text.split(['&', '\n']) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            self.field(&decoded(name), &decoded(value));
            // A form with another separator, such as `job=a exit_code=1`.
            let words = value.split([' ', ';', ',']).filter_map(|word| word.split_once('='));
            for (name, value) in words {
                self.nested(name, &value.into());
            }
        }
    }

    fn multipart(&mut self, text: &str) {
        let boundary = text.lines().next().filter(|line| line.starts_with("--"));
        let Some(boundary) = boundary else { return self.doubt("the body is not a multipart form") };
        for (head, value) in text.split(boundary).filter_map(|part| part.split_once("\r\n\r\n")) {
            let name = head.split_once(" name=").and_then(|(_, rest)| rest.split([';', '\r']).next());
            match self.field(name.unwrap_or_default().trim_matches('"'), value) {
                false if self.outcome.message.is_none() => self.outcome.message = Some(value.to_owned()),
                _ => {}
            }
        }
    }

    /// Returns whether the field is a known one.
    fn field(&mut self, name: &str, value: &str) -> bool {
        let key = name.trim().to_ascii_lowercase().replace(['_', '-'], "");
        let value = value.trim();
        let is_any = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(value));
        let has_failed = match key.as_str() {
            "exitcode" | "exitstatus" => value.parse().ok().map(|code: i32| {
                self.outcome.exit_code = self.outcome.exit_code.filter(|code| *code != 0).or(Some(code));
                code != 0
            }),
            "status" => (is_any(FAILURES) || is_any(SUCCESSES)).then(|| is_any(FAILURES)),
            "success" | "ok" => value.parse().ok().map(|is_success: bool| !is_success),
            "failed" if value.parse::<bool>().is_ok() => Some(value == "true"),
            "message" => {
                self.outcome.message = Some(value.to_owned());
                return true;
            }
            _ => {
                self.has_output = true;
                return false;
            }
        };

        if has_failed.is_none() {
            self.doubt(&format!(
                "`{:.40}` in the body is `{:.40}`",
                name.trim(),
                value.escape_debug().to_string()
            ));
        }

        self.outcome.has_failed = self.outcome.has_failed.max(has_failed);
        true
    }

    /// An outcome inside another field may be that of the job, or of something that the job looked at.
    fn nested(&mut self, name: &str, value: &Value) {
        match value {
            Value::Object(fields) => {
                for (name, value) in fields {
                    self.nested(name, value);
                }
            }
            Value::Array(items) => {
                for item in items {
                    self.nested(name, item);
                }
            }
            scalar => {
                let mut inner = Reader::default();
                inner.field(name, &scalar_text(scalar));
                if inner.outcome.has_failed == Some(true) {
                    self.doubt("a failure is stated inside another field of the body");
                }
            }
        }
    }

    fn doubt(&mut self, why: &str) {
        self.doubt.get_or_insert_with(|| why.to_owned());
    }
}

impl<'de> Visitor<'de> for &mut Reader {
    type Value = ();

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        let mut nulls = Reader::default();
        while let Some((name, value)) = fields.next_entry::<String, Value>()? {
            if value.is_null() {
                nulls.field(&name, "null");
            } else if !self.field(&name, &scalar_text(&value)) {
                self.nested(&name, &value);
            }
        }

        // The exit code of a process that a signal killed is often `null`.
        if let Some(doubt) = nulls.doubt
            && self.outcome.has_failed.is_none()
        {
            self.doubt(&doubt);
        }
        Ok(())
    }
}

/// Whether `&` joins a known field to another, as in a form and not in a log of `name=value` lines.
fn joins_fields(text: &str) -> bool {
    let is_known =
        |pair: &str| pair.split_once('=').is_some_and(|(name, _)| Reader::default().field(name, ""));
    let mut words = text.split_whitespace().filter(|word| word.contains('&') && !has_query(word));
    words.any(|word| word.split('&').any(is_known))
}

fn has_query(word: &str) -> bool {
    word.split_once('?').and_then(|(_, query)| query.split_once('=')).is_some_and(|(name, _)| is_name(name))
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"_-.%[]".contains(&it))
}

fn is_json(text: &str) -> bool {
    serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
}

fn scalar_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Decodes a part of a form. A `%` that starts no escape stays, as `curl -d` does not encode.
fn decoded(text: &str) -> String {
    let text = text.replace('+', " ");
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let byte = part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
        bytes.push(byte.unwrap_or(b'%'));
        bytes.extend_from_slice(&part.as_bytes()[if byte.is_some() { 2 } else { 0 }..]);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests;
