//! Decides how a job ended, from the URL and the body of its heartbeat. Pure.
//!
//! A failure in either is a failure. A body that may state an outcome, but cannot be understood, needs one in the URL.
//! The body's shape decides how it is read, because `curl` labels every body as a form.

use quorate_checks::JobRun;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::Value;

const SUCCESSES: [&str; 5] = ["success", "succeeded", "ok", "up", "pass"];
const FAILURES: [&str; 5] = ["failure", "failed", "fail", "error", "down"];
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
        let Reader { outcome: body, doubt, has_output } = Reader::read(payload);
        let exit_code = [self.exit_code, body.exit_code].into_iter().flatten().find(|code| *code != 0);
        let has_failed = [self.has_failed, body.has_failed].contains(&Some(true));
        if let Some(doubt) = doubt.filter(|_| !has_failed && self.has_failed.is_none()) {
            return Err(format!(
                "the run was not recorded, because {doubt}: put `exit_code` or `status` in the URL"
            ));
        }
        let message = self.message.or(body.message);
        let message = message.as_deref().unwrap_or(if has_output { payload.text } else { "" });
        let start: String = message.trim_start().chars().take(MESSAGE_CHARS_MAX).collect();
        Ok(JobRun::new(has_failed, exit_code, &start))
    }
}

impl Reader {
    fn read(payload: &Payload<'_>) -> Reader {
        let (mut reader, text) = (Reader::default(), payload.text.trim());
        let content_type = payload.content_type.to_ascii_lowercase();
        let is_name =
            |name: &str| name.bytes().all(|it| it.is_ascii_alphanumeric() || b"_-.%[]".contains(&it));
        match text.split_once('=') {
            _ if text.is_empty() && payload.is_whole => {}
            _ if payload.is_encoded => reader.doubt("the body is compressed"),
            _ if text.starts_with('{') || content_type.contains("json") => reader.json(text),
            _ if content_type.starts_with("multipart/form-data") => reader.multipart(text),
            Some((name, _)) if !name.is_empty() && is_name(name) => reader.form(text),
            _ if text.is_empty() => {}
            _ => return Reader { has_output: true, ..reader },
        }
        if !payload.is_whole {
            reader.doubt("the body is too long to search for an outcome, or incomplete");
        }
        reader
    }

    /// Fields before an error count, since shell scripts often fail to escape a job's output.
    fn json(&mut self, text: &str) {
        let mut documents = serde_json::Deserializer::from_str(text);
        loop {
            if documents.deserialize_map(&mut *self).is_err() {
                self.has_output = true;
                return self.doubt("the body is not a valid JSON object");
            }
            if documents.end().is_ok() {
                return;
            }
        }
    }

    fn form(&mut self, text: &str) {
        for pair in text.split(['&', '\n']) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            self.field(&decoded(name), &decoded(value));
            // A form with another separator, such as `job=a exit_code=1`.
            let words = value.split([' ', ';', ',']).filter_map(|word| word.split_once('='));
            words.for_each(|(name, value)| self.nested(name, &value.into()));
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
        let (key, value) = (name.trim().to_ascii_lowercase().replace(['_', '-'], ""), value.trim());
        let is_any = |words: [&str; 5]| words.iter().any(|word| word.eq_ignore_ascii_case(value));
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
            Value::Object(fields) => fields.iter().for_each(|(name, value)| self.nested(name, value)),
            Value::Array(items) => items.iter().for_each(|item| self.nested(name, item)),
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
        while let Some((name, value)) = fields.next_entry::<String, Value>()? {
            if !self.field(&name, &scalar_text(&value)) {
                self.nested(&name, &value);
            }
        }
        Ok(())
    }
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
mod tests {
    use super::*;

    fn run(in_url: Option<i32>, text: &str, is_whole: bool) -> Result<JobRun, String> {
        let content_type = if text.starts_with("--") { "multipart/form-data; boundary=b" } else { "" };
        let url = Outcome { has_failed: in_url.map(|code| code != 0), exit_code: in_url, message: None };
        url.with_body(&Payload { text, content_type, is_whole, is_encoded: false })
    }

    #[test]
    fn finds_a_failure_in_any_body() {
        let multipart = "--b\r\nContent-Disposition: form-data; name=\"exit_code\"\r\n\r\n4\r\n\
                         --b\r\nContent-Disposition: form-data; name=\"log\"; filename=\"a\"\r\n\r\nfull\r\n--b--\r\n";
        for (in_url, text, exit_code, message) in [
            (Some(3), "disk full", Some(3), "disk full"),
            (Some(3), "exit_code=0", Some(3), ""),
            (None, "exit_code=1", Some(1), ""),
            (None, "message=100%25+full, 5%&exit_code=-1\n", Some(-1), "100% full, 5%"),
            (None, "exit_code=2&exit_code=0", Some(2), ""),
            (Some(0), "status=failure", None, ""),
            (None, r#"{"status":"FAILED","message":"full"}"#, None, "full"),
            (None, r#"{"status":"success","exitCode":"7"}"#, Some(7), ""),
            (None, r#"{"success":false}"#, None, ""),
            (None, r#"{"ok":true} {"ok":false}"#, None, ""),
            (None, r#"{"exit_code":1,"log":"a"b"}"#, Some(1), r#"{"exit_code":1,"log":"a"b"}"#),
            (None, multipart, Some(4), "full"),
        ] {
            for is_whole in [true, false] {
                assert_eq!(run(in_url, text, is_whole), Ok(JobRun::new(true, exit_code, message)), "{text}");
            }
        }
    }

    #[test]
    fn a_doubtful_body_needs_an_outcome_in_the_url() {
        for (text, is_whole, expect) in [
            ("exit_code=", true, "`exit_code` in the body is ``"),
            ("status=maybe", true, "`status` in the body is `maybe`"),
            ("job=a exit_code=1", true, "inside another field"),
            ("exit_code=0&log=a", false, "too long"),
            (r#"{"exit_code":null}"#, true, "is `null`"),
            (r#"{"status":1}"#, true, "is `1`"),
            (r#"{"result":{"status":"failure"}}"#, true, "inside another field"),
            (r#"{"log":"a"b","exit_code":1}"#, true, "not a valid JSON object"),
            ("{status:failure}", true, "not a valid JSON object"),
        ] {
            let error = run(None, text, is_whole).unwrap_err();
            assert!(error.contains(expect), "{text}: {error}");
            assert_eq!(run(Some(0), text, is_whole), Ok(JobRun::default()), "{text}");
        }
    }

    #[test]
    fn other_bodies_are_a_success() {
        for text in ["", "exit_code=0", "rows=3", r#"{"status":"ok","failed":0}"#, "GET /?a=1&status=failed"]
        {
            assert_eq!(run(None, text, true), Ok(JobRun::default()), "{text}");
        }
        assert_eq!(run(None, "a long log", false), Ok(JobRun::default()));
    }
}
