//! Reads Grafana's JSON model. Only what identifies a dashboard is checked, and all other keys are kept.

use crate::dashboard::short_hash;
use crate::schema_v2;
use quorate_common::text::{is_utf16, strip_bom};
use serde_json::Value;

/// The limit on a dashboard as it is sent, with its indentation.
pub const TEXT_BYTES_MAX: usize = 8 << 20;
/// The limit on compact JSON. The largest public dashboards have a fifth of it.
const MODEL_BYTES_MAX: usize = 2 << 20;
const PANELS_MAX: usize = 1_000;
const TITLE_CHARS_MAX: usize = 255;
/// Grafana's limit.
const UID_BYTES_MAX: usize = 40;

/// Why a text is not a usable dashboard.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ModelError {
    /// It is malformed.
    #[error("{0}")]
    Invalid(String),
    /// It exceeds a limit.
    #[error("the dashboard has {size} {unit}, and the limit is {max}: split it")]
    TooLarge {
        /// What it has.
        size: usize,
        /// What is counted.
        unit: &'static str,
        /// What it may have.
        max: usize,
    },
}

/// A JSON object with a title and a valid UID.
#[derive(Debug)]
pub(crate) struct Model(Value);

impl Model {
    /// Reads an export, a response of Grafana's API or a resource of version 1 or 2. One without a UID gets
    /// `default_uid` or, if that is empty, one from its title.
    pub(crate) fn parse(text: &[u8], default_uid: &str) -> Result<Model, ModelError> {
        let invalid = |text: &str| Err(ModelError::Invalid(text.to_owned()));
        within(text.len(), "bytes", TEXT_BYTES_MAX)?;

        if is_utf16(text) {
            return invalid("the dashboard is UTF-16 text: save it as UTF-8");
        }

        let json = serde_json::from_slice(strip_bom(text));
        let mut json = unwrapped(
            json.map_err(|error| ModelError::Invalid(format!("the dashboard is not valid JSON: {error}")))?,
        );
        if json["elements"].is_object() {
            json = schema_v2::to_classic(&json)?;
        } else if !["panels", "rows"].iter().any(|key| json[key].is_array())
            && !json["schemaVersion"].is_number()
        {
            return invalid(
                "this is not a Grafana dashboard: expected a JSON object with a list of `panels`",
            );
        }

        match json["title"].as_str().map(str::trim) {
            None | Some("") => return invalid("the dashboard has no `title`"),
            Some(title) => within(title.chars().count(), "characters in its `title`", TITLE_CHARS_MAX)?,
        }

        if json["uid"].is_null() || json["uid"] == "" {
            let title = json["title"].as_str().unwrap_or_default();
            let of_title =
                format!("{:.30}-{:.8}", uid_from(&title.to_lowercase()), short_hash(title.as_bytes()));
            json["uid"] = if default_uid.is_empty() { of_title.into() } else { default_uid.into() };
        }

        if !json["uid"].as_str().is_some_and(is_uid) {
            return invalid(&format!(
                "the dashboard's `uid` is {:.60}: use 1 to {UID_BYTES_MAX} letters, digits, `_` and `-`, but not `new`",
                json["uid"].to_string()
            ));
        }

        let model = Model(json);
        within(model.panels().len(), "panels", PANELS_MAX)?;
        Ok(model)
    }

    /// Compact JSON.
    pub(crate) fn to_text(&self) -> Result<String, ModelError> {
        let text = self.0.to_string();
        within(text.len(), "bytes without its indentation", MODEL_BYTES_MAX).map(|()| text)
    }

    pub(crate) fn json(&self) -> &Value {
        &self.0
    }

    /// All panels, including those of collapsed rows and of the rows of old dashboards.
    pub(crate) fn panels(&self) -> Vec<&Value> {
        let of_rows = list(&self.0["rows"]).iter().flat_map(|row| list(&row["panels"]));
        let all = list(&self.0["panels"]).iter().chain(of_rows);
        all.flat_map(|panel| std::iter::once(panel).chain(list(&panel["panels"]))).collect()
    }
}

/// The items of a list; none for any other value.
pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// The text of a string; empty for any other value.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Turns any name, such as that of a file, into a UID.
pub(crate) fn uid_from(name: &str) -> String {
    name.chars().map(|it| if is_uid_char(it) { it } else { '-' }).take(UID_BYTES_MAX).collect()
}

/// `new` is the editor's address.
fn is_uid(text: &str) -> bool {
    (1..=UID_BYTES_MAX).contains(&text.len()) && text.chars().all(is_uid_char) && text != "new"
}

fn is_uid_char(it: char) -> bool {
    it.is_ascii_alphanumeric() || matches!(it, '_' | '-')
}

fn unwrapped(mut json: Value) -> Value {
    if json["dashboard"].is_object() && json["title"].is_null() {
        return json["dashboard"].take();
    } else if json["spec"].is_object() && json["apiVersion"].is_string() {
        let mut spec = json["spec"].take();
        if spec["uid"].is_null() {
            spec["uid"] = json["metadata"]["name"].clone();
        }
        return spec;
    }
    json
}

fn within(size: usize, unit: &'static str, max: usize) -> Result<(), ModelError> {
    if size <= max { Ok(()) } else { Err(ModelError::TooLarge { size, unit, max }) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn check(text: impl AsRef<[u8]>, expect: &str) {
        let read = Model::parse(text.as_ref(), "default").and_then(|model| model.to_text().map(|_| model));
        let found = read.map_or_else(|error| error.to_string(), |model| format!("uid {}", model.0["uid"]));
        assert!(found.contains(expect), "{found:.200}, expected {expect}");
    }

    #[test]
    fn reads_each_form_that_grafana_writes() {
        check("\u{feff}{\"title\": \"A\",\r\n\"panels\": [], \"uid\": \"a-1\"}\r\n", "uid \"a-1\"");
        check(r#"{"title": "A", "rows": [], "uid": null}"#, "uid \"default\"");
        check(r#"{"meta": {}, "dashboard": {"title": "A", "schemaVersion": 39, "uid": "b"}}"#, "uid \"b\"");
        check(
            r#"{"apiVersion": "v1", "metadata": {"name": "c"}, "spec": {"title": "A", "panels": []}}"#,
            "uid \"c\"",
        );
    }

    #[test]
    fn names_the_cause_of_a_refusal() {
        check("{\"title\": \"A\",\n\"panels\": [,]}", "not valid JSON: expected value at line 2 column 12");
        check(b"\xff\xfe{\0}\0", "UTF-16");
        check("[".repeat(100_000), "not valid JSON: recursion limit");
        for other in ["[]", "7", "null", r#"{"title": "A", "panels": {}}"#] {
            check(other, "not a Grafana dashboard");
        }
        check(r#"{"apiVersion": "v2", "metadata": 1, "spec": {"title": "A", "elements": {}}}"#, "layout");
        check(r#"{"title": " ", "panels": []}"#, "no `title`");
        for uid in [json!("../a"), json!("new"), json!(7), json!("a".repeat(41))] {
            check(json!({"title": "A", "panels": [], "uid": uid}).to_string(), "use 1 to 40 letters");
        }
        check(json!({"title": "A", "panels": [{"panels": vec![0; 1_000]}]}).to_string(), "1001 panels");
        check(json!({"title": "A", "panels": ["a".repeat(2 << 20)]}).to_string(), "limit is 2097152");
        check(" ".repeat(TEXT_BYTES_MAX + 1), "8388609 bytes");
    }
}
