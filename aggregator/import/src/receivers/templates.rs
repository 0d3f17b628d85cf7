//! Converts notification templates. One that Quorate cannot render is left out, so that its receiver sends the default.

use super::{Integration, Unconverted};
use crate::fields::Fields;
use crate::report::Level;
use crate::set;
use quorate_notify::receiver::template::TemplateFiles;
use quorate_rules::document::{Node, Value};
use std::path::{Path, PathBuf};
use toml::Table;

const DEFAULT: &str = "so the default message is used";

/// Reads the files of `templates`, and returns them with the value of `notify.template_files`.
pub(crate) fn files(file: &Fields<'_>, directory: &Path) -> (TemplateFiles, Vec<PathBuf>) {
    let patterns: Vec<PathBuf> = file.texts("templates").iter().map(|it| directory.join(it)).collect();
    let files = TemplateFiles::read(&patterns);
    for problem in files.problems() {
        file.report("templates", Level::Note, format_args!("has a file that is left out: {problem}"));
    }

    match files.paths().first() {
        Some(path) => {
            let text =
                format_args!("is used in place: the aggregator must be able to read {}", path.display());
            file.report("templates", Level::Note, text);
        }
        None if patterns.is_empty() || !files.problems().is_empty() => {}
        None => file.report("templates", Level::Note, "matches no file on this host"),
    }

    // A pattern that matches a bad file would make the configuration invalid.
    let listed = if files.problems().is_empty() { patterns } else { files.paths().to_vec() };
    (files, listed)
}

impl Integration<'_, '_> {
    /// The section `template`.
    pub(super) fn templates(&mut self, kind: &str) -> Result<Table, Unconverted> {
        let fields = self.fields;
        let own = |key: &str| self.template(fields, key, &format!("{kind}.default.{key}"));
        let (title, text) = match kind {
            "slack" => {
                let texts: Vec<String> = ["pretext", "text"].into_iter().filter_map(own).collect();
                (own("title"), Some(texts.join("\n")).filter(|text| !text.is_empty()))
            }
            "email" => (self.subject(), own("text")),
            "pagerduty" => (own("description"), None),
            "telegram" if fields.text("parse_mode").is_some_and(|mode| mode != "HTML") => (None, None),
            "telegram" => (None, own("message")),
            "discord" => (own("title"), own("message")),
            "msteams" | "msteamsv2" => (own("title"), own("text")),
            _ => return self.payload(),
        };

        let keys = [("title", title), ("text", text)].into_iter();
        Ok(keys.filter_map(|(key, source)| Some((key.to_owned(), source?.into()))).collect())
    }

    /// The template of a key. Without the key, Alertmanager calls `default`, which a file may have redefined.
    fn template(&self, fields: &Fields<'_>, key: &str, default: &str) -> Option<String> {
        let call = format!("{{{{ template {default:?} . }}}}");
        let source = fields.text(key).filter(|source| !source.trim().is_empty());
        let source = source.or(self.files.is_used_by(&call).then_some(call.as_str()));
        // An empty result, as of Slack's default text, would count as a failure.
        let source = source.filter(|source| !self.files.gives_nothing(source))?;
        let checked = self.files.check(source);
        checked
            .map_err(|why| fields.report(key, Level::Note, format_args!("is left out, {DEFAULT}: it {why}")))
            .ok()?;
        Some(source.to_owned())
    }

    fn subject(&self) -> Option<String> {
        let headers = self.fields.table("headers");
        let key = headers.keys().find(|key| key.eq_ignore_ascii_case("subject")).unwrap_or("Subject");
        let subject = self.template(&headers, key, "email.default.subject");
        headers.finish(Level::Note, "is not converted: only the subject can be set");
        subject
    }

    /// A payload often holds an API key, so it goes into a file beside the secrets.
    fn payload(&mut self) -> Result<Table, Unconverted> {
        let mut table = Table::new();
        let Some(payload) = self.fields.get("payload") else { return Ok(table) };
        let mut strings = Strings { prefix: format!("{}.payload", self.name), sources: Vec::new() };
        let body = json(payload, &mut strings);
        let definitions = strings.definitions();
        let whole = format!("{definitions}{body}");
        if strings.sources.iter().chain([&whole]).any(|source| self.files.check(source).is_err()) {
            return Err("`payload` has an invalid template, or calls an undefined one".into());
        }

        let name = format!("{:?}", strings.prefix);
        let file = format!("{definitions}{{{{ define {name} }}}}{body}{{{{ end }}}}");
        let path = self.resources.store(self.name, "payload", &file);
        let text = format_args!("becomes a template in {path}: check its types with `test-routes --preview`");
        self.fields.report("payload", Level::Note, text);
        self.resources.template_files.push(path.into());
        set(&mut table, "body", format!("{{{{ template {name} . }}}}"));
        Ok(table)
    }
}

/// The templated strings of a payload. Each gets a definition of its own, because everything that a template writes is
/// escaped only if it is called inside a JSON string.
struct Strings {
    prefix: String,
    sources: Vec<String>,
}

impl Strings {
    /// A JSON string that gives the result of `source`.
    fn add(&mut self, source: &str) -> String {
        if !source.contains("{{") {
            return format!("\"{}\"", source.replace('\\', "\\\\").replace('"', "\\\""));
        }
        self.sources.push(source.to_owned());
        format!("\"{{{{ template {:?} . }}}}\"", self.name(self.sources.len()))
    }

    fn definitions(&self) -> String {
        let define = |(number, source): (usize, &String)| {
            // A brace at the end would join those of `end`.
            let source = source
                .strip_suffix('{')
                .map_or_else(|| source.clone(), |rest| [rest, r#"{{ "{" }}"#].concat());
            format!("{{{{ define {:?} }}}}{source}{{{{ end }}}}\n", self.name(number))
        };
        (1..).zip(&self.sources).map(define).collect()
    }

    fn name(&self, number: usize) -> String {
        format!("{}.{number}", self.prefix)
    }
}

/// A YAML value, whose strings are templates, as one template for JSON.
fn json(node: &Node, strings: &mut Strings) -> String {
    match &node.value {
        Value::Nothing => "null".to_owned(),
        Value::List(items) => {
            format!("[{}]", items.iter().map(|item| json(item, strings)).collect::<Vec<_>>().join(", "))
        }
        Value::Table(pairs) => {
            let member = |(name, value): &(Node, Node)| match &name.value {
                Value::Scalar(name) => format!("{}: {}", strings.add(name), json(value, strings)),
                _ => format!("\"\": {}", json(value, strings)),
            };
            format!("{{ {} }}", pairs.iter().map(member).collect::<Vec<_>>().join(", "))
        }
        Value::Scalar(text) if is_typed(text.trim()) => text.trim().to_owned(),
        Value::Scalar(text) => strings.add(text),
    }
}

/// Whether a scalar is a number, a boolean, or one action that gives JSON or a count.
fn is_typed(text: &str) -> bool {
    let action =
        text.strip_prefix("{{").and_then(|rest| rest.strip_suffix("}}")).filter(|it| !it.contains("{{"));
    match action.and_then(|action| action.rsplit('|').next()) {
        Some(last) => {
            matches!(last.trim_start_matches('-').split_whitespace().next(), Some("toJson" | "len"))
        }
        None => {
            let is_number = text.parse::<f64>().is_ok_and(|it| it.is_finite() && it.to_string() == text);
            is_number || ["true", "false"].contains(&text)
        }
    }
}
