//! The templates of `line_format` and `label_format`.

mod functions;

use crate::pipeline::{EntryLabels, Record};
use quorate_promql::LabelSet;
use quorate_template::{Context, Dialect, Template, TemplateError, Value};

pub(crate) const ERROR_KIND: &str = "TemplateFormatErr";

static LOKI: Dialect = Dialect { functions: functions::FUNCTIONS, variables: &[] };

pub(crate) fn parse(text: &str) -> Result<Template, TemplateError> {
    Template::parse(text, &LOKI)
}

/// Renders a template. All templates of one entry share a budget.
pub(crate) fn render(template: &Template, record: &mut Record<'_>) -> Result<String, String> {
    let context = EntryContext { at_ns: record.at_ns, line: &record.line, labels: &record.labels };
    let text = template.render(&context, record.templates)?;
    record.templates.end(text.len());
    Ok(text)
}

struct EntryContext<'a> {
    at_ns: i64,
    line: &'a str,
    labels: &'a EntryLabels<'a>,
}

impl Context for EntryContext<'_> {
    fn field(&self, name: &str) -> Option<Value> {
        Some(Value::text(self.labels.get(name).unwrap_or_default()))
    }

    fn variable(&self, name: &str) -> Value {
        if name == "timestamp" { Value::Time(self.at_ns) } else { Value::text(self.line) }
    }

    fn root(&self) -> Value {
        Value::Labels(LabelSet::new(self.labels.sorted()))
    }
}
