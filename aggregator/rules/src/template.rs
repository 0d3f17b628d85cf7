//! Label and annotation templates: Go's template language with Prometheus' functions. Rendering never
//! fails: as in Prometheus, a runtime error message replaces the output.

mod functions;
mod humanize;

pub use quorate_template::{Budget, TemplateError};

use quorate_promql::LabelSet;
use quorate_template::{Context, Dialect, Value};
use std::sync::Arc;

static PROMETHEUS: Dialect = Dialect {
    functions: functions::FUNCTIONS,
    variables: &["labels", "externalLabels", "externalURL", "value"],
};

/// The fields of the root data, each with the variable that holds the same value.
const FIELDS: [(&str, &str); 4] = [
    ("Labels", "labels"),
    ("ExternalLabels", "externalLabels"),
    ("ExternalURL", "externalURL"),
    ("Value", "value"),
];

/// Longest error message, which may quote a large value.
const ERROR_CHARS_MAX: usize = 200;

/// The results of a query.
pub type Rows = Vec<(LabelSet, f64)>;

/// A parsed template.
#[derive(Clone, Debug, PartialEq)]
pub struct Template(Form);

#[derive(Clone, Debug, PartialEq)]
enum Form {
    /// With its first invalid call, if it has one.
    Parsed(quorate_template::Template, Option<TemplateError>),
    /// Text that is not expanded.
    Literal(Arc<str>),
}

/// The data that a template is rendered with.
#[derive(Clone, Copy)]
pub struct TemplateData<'a> {
    /// `$labels`: the result's labels, including its metric name if it has one.
    pub labels: &'a LabelSet,
    /// `$value`.
    pub value: f64,
    /// `$externalLabels`.
    pub external_labels: &'a LabelSet,
    /// `$externalURL`: the aggregator's public URL.
    pub external_url: &'a str,
    /// Runs `query "…"` at the evaluation time.
    pub query: &'a dyn Fn(&str) -> Result<Rows, String>,
}

impl Context for TemplateData<'_> {
    fn field(&self, name: &str) -> Option<Value> {
        FIELDS.iter().find(|(field, _)| *field == name).map(|(_, variable)| self.variable(variable))
    }

    fn root(&self) -> Value {
        Value::Struct(FIELDS.map(|(field, variable)| (field, self.variable(variable))).into())
    }

    fn variable(&self, name: &str) -> Value {
        match name {
            "labels" => Value::Labels(self.labels.clone()),
            "externalLabels" => Value::Labels(self.external_labels.clone()),
            "externalURL" => Value::text(self.external_url),
            "value" => Value::Float(self.value),
            _ => Value::Nil,
        }
    }

    fn query(&self, text: &str) -> Result<Rows, String> {
        (self.query)(text)
    }
}

impl Template {
    /// Parses a template.
    ///
    /// # Errors
    /// Returns the first syntax error, unknown function, undefined variable or invalid call.
    pub fn parse(text: &str) -> Result<Template, TemplateError> {
        quorate_template::Template::parse(text, &PROMETHEUS)
            .map(|parsed| Template(Form::Parsed(parsed, None)))
    }

    /// Parses a template as Prometheus does: an invalid call fails only when it is executed.
    ///
    /// # Errors
    /// Returns the first syntax error, unknown function or undefined variable.
    pub fn parse_lenient(text: &str) -> Result<Template, TemplateError> {
        let (parsed, invalid_call) = quorate_template::Template::parse_like_go(text, &PROMETHEUS)?;
        Ok(Template(Form::Parsed(parsed, invalid_call)))
    }

    pub(crate) fn literal(text: &str) -> Template {
        Template(Form::Literal(text.into()))
    }

    pub(crate) fn invalid_call(&self) -> Option<&TemplateError> {
        match &self.0 {
            Form::Parsed(_, invalid_call) => invalid_call.as_ref(),
            Form::Literal(_) => None,
        }
    }

    /// The source text.
    pub fn text(&self) -> &str {
        match &self.0 {
            Form::Parsed(parsed, _) => parsed.text(),
            Form::Literal(text) => text,
        }
    }

    /// Renders the template.
    pub fn render(&self, data: &TemplateData<'_>) -> String {
        self.render_within(data, &mut Budget::default())
    }

    /// Like [`Template::render`], with a budget shared between the templates of one rule evaluation.
    pub(crate) fn render_within(&self, data: &TemplateData<'_>, budget: &mut Budget) -> String {
        let Form::Parsed(parsed, _) = &self.0 else { return self.text().to_owned() };
        let rendered = parsed.render(data, budget).unwrap_or_else(|error| {
            let error: String = error.chars().take(ERROR_CHARS_MAX).collect();
            format!("<error expanding template: {error}>")
        });
        budget.end(rendered.len());
        rendered
    }
}

#[cfg(test)]
mod tests;
