//! One template of a receiver, with the markup and the size limit of its service.

use super::data::TemplateData;
use super::files::TemplateFiles;
use super::functions::TEXT_BYTES_MAX;
use super::json;
use super::markup::{Markup, Writer};
use crate::receiver::chat::{ascii_json_len, utf16_len};
use crate::receiver::escape::{cut, line};
use crate::receiver::{ReceiverConfig, enumerate};
use quorate_template::{Budget, Template};

/// An error can quote a whole value.
const ERROR_CHARS_MAX: usize = 300;

/// A key of `[notify.receiver.NAME.template]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Title,
    Text,
    Body,
}

/// A parsed template, or why it cannot be used.
#[derive(Debug)]
pub(super) struct Field {
    pub key: Key,
    parsed: Result<(Template, Format), String>,
}

/// The templates that a type of receiver can have.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TemplateSupport {
    None,
    /// The key `body`.
    JsonBody,
    /// The keys `title` and `text`.
    Text {
        title: (Markup, Limit),
        text: (Markup, Limit),
    },
}

/// What a service accepts.
#[derive(Clone, Copy, Debug)]
enum Format {
    Json,
    Text(Markup, Limit),
}

/// A size limit. Those of texts leave room for a title and links.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Limit {
    /// In UTF-16 code units, as Telegram and Discord count.
    Chars(usize),
    /// In bytes of a JSON string.
    Bytes(usize),
    /// The same with `\uXXXX` escapes, which a Teams workflow may write.
    AsciiBytes(usize),
}

impl Key {
    pub(super) fn name(self) -> &'static str {
        match self {
            Key::Title => "title",
            Key::Text => "text",
            Key::Body => "body",
        }
    }

    fn format(self, receiver: &ReceiverConfig) -> Result<Format, String> {
        match (self, receiver.receiver_type().templates) {
            (Key::Body, TemplateSupport::JsonBody) => Ok(Format::Json),
            (Key::Body, _) => Err("is only for webhooks".to_owned()),
            (_, TemplateSupport::JsonBody) => Err("is not for webhooks: set `body` instead".to_owned()),
            (Key::Title, TemplateSupport::Text { title: (markup, limit), .. })
            | (Key::Text, TemplateSupport::Text { text: (markup, limit), .. }) => {
                Ok(Format::Text(markup, limit))
            }
            (_, TemplateSupport::None) => {
                let types = ReceiverConfig::TYPES.iter().map(|(_, of_type)| of_type);
                let with_text = types.filter(|it| matches!(it.templates, TemplateSupport::Text { .. }));
                let titles: Vec<&str> = with_text.map(|it| it.title).collect();
                Err(format!("is only for {}", enumerate(&titles, "and")))
            }
        }
    }
}

/// Why the default is sent instead of a template.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum RenderError {
    #[error("failed: {0}")]
    Execution(String),
    /// The template or its result cannot be used.
    #[error("{0}")]
    Unusable(String),
}

impl Field {
    pub(super) fn new(key: Key, source: &str, receiver: &ReceiverConfig, files: &TemplateFiles) -> Field {
        let format = key.format(receiver);
        Field { key, parsed: format.and_then(|format| Ok((files.parse(source)?, format))) }
    }

    /// Why the template can never be used.
    pub(super) fn problem(&self) -> Option<&str> {
        self.parsed.as_ref().err().map(String::as_str)
    }

    /// The cause of a failure for the log and `TemplateFailing`. An error during execution can quote a value, which
    /// in a body may be an API key.
    pub(super) fn without_values(&self, cause: &RenderError) -> String {
        match (self.key, cause) {
            (Key::Body, RenderError::Execution(_)) => {
                "failed: run `test-routes --preview` to see the cause".to_owned()
            }
            _ => cause.to_string(),
        }
    }

    /// The escaped result, or why it is not usable. `notes` follow it, unless they are already a word of a title.
    pub(super) fn render(
        &self,
        files: &TemplateFiles,
        data: &TemplateData,
        notes: &[String],
    ) -> Result<String, RenderError> {
        let (template, format) =
            self.parsed.as_ref().map_err(|problem| RenderError::Unusable(problem.clone()))?;
        let parts = template.render_parts(files.library(), data, &mut Budget::new(TEXT_BYTES_MAX));
        let parts = parts.map_err(|error| RenderError::Execution(cut(&line(&error), ERROR_CHARS_MAX)))?;
        let Format::Text(markup, limit) = *format else {
            return json::document(&parts).map_err(RenderError::Unusable);
        };

        let mut writer = Writer::new(markup, &parts);
        if writer.is_empty() {
            return Err(RenderError::Unusable("gives an empty result".to_owned()));
        }

        if self.key == Key::Title {
            let mut title = line(&writer.finish());
            for note in notes {
                if !title.split(|c: char| !c.is_alphanumeric()).any(|word| word.eq_ignore_ascii_case(note)) {
                    title = format!("{title} ({note})");
                }
            }
            return limit.check(title).map_err(RenderError::Unusable);
        }

        for note in notes {
            writer.data(&format!("\n\nNote: {note}"));
        }

        limit.check(writer.finish()).map_err(RenderError::Unusable)
    }
}

impl Limit {
    fn check(self, text: String) -> Result<String, String> {
        let json = || serde_json::Value::from(text.as_str()).to_string();
        let (size, most, unit) = match self {
            Limit::Chars(most) => (utf16_len(&text), most, "characters"),
            Limit::Bytes(most) => (json().len(), most, "bytes"),
            Limit::AsciiBytes(most) => (ascii_json_len(&json()), most, "bytes"),
        };
        if size <= most { Ok(text) } else { Err(format!("gives {size} {unit}, but the limit is {most}")) }
    }
}
