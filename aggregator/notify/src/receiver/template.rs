//! Notification templates: Go's syntax with Alertmanager's data, for a message's title and text and a webhook's body.
//!
//! ```text
//!   page ─► data ─► template ─► escape the values ─► usable? ── yes ─► send ─► rejected? ── yes ─┐
//!                                                       │ no                                      │
//!                                                       └─► the default, and TemplateFailing ◄────┘
//! ```
//!
//! Templates are rendered for each delivery attempt and never stored, so queued pages use the current ones. Loading
//! cannot fail: a receiver with a broken template sends its default.

mod attempts;
mod data;
mod fallback;
mod field;
mod files;
mod functions;
pub(crate) mod group;
mod json;
mod markup;

pub(crate) use field::{Limit, TemplateSupport};
pub use files::TemplateFiles;
pub(super) use functions::TEXT_BYTES_MAX;
pub(crate) use markup::Markup;

use super::{DashboardUrl, Links, Receiver, ReceiverConfig, layer};
use crate::config::NotifyConfig;
use crate::page::Page;
use crate::task::Settings;
use fallback::ReceiverTemplates;
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The section `[notify.receiver.NAME.template]`. An empty key keeps the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// The title of a chat or push message, the subject of an email, or the summary in PagerDuty.
    pub title: String,
    /// The text of a message or an email, or `custom_details.text` in PagerDuty.
    pub text: String,
    /// The JSON body of a webhook.
    pub body: String,
}

/// Rendered templates, escaped for their receiver and within its limits. What is absent has its default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Texts {
    pub(super) title: Option<String>,
    pub(super) text: Option<String>,
    pub(super) body: Option<String>,
}

/// The default message.
pub(super) static NO_TEXTS: Texts = Texts { title: None, text: None, body: None };

/// The templates of all receivers. Clones share the record of failures.
#[derive(Clone, Debug, Default)]
pub struct Templates {
    receivers: BTreeMap<Arc<str>, Arc<ReceiverTemplates>>,
    problems: Vec<(String, String)>,
}

impl Templates {
    /// Reads the template files, and parses the templates of each receiver.
    pub fn from_config(config: &NotifyConfig, dashboard: Option<&DashboardUrl>) -> Templates {
        let files = Arc::new(TemplateFiles::read(&config.template_files));
        let key = "notify.template_files";
        let problems = files.problems().iter().map(|text| (key.to_owned(), format!("`{key}`: {text}")));
        let mut templates = Templates { receivers: BTreeMap::new(), problems: problems.collect() };
        for (name, receiver) in config.receiver.iter().filter(|(_, it)| it.template != Config::default()) {
            let links = Links { custom: receiver.link.clone(), dashboard: dashboard.cloned() };
            let own = ReceiverTemplates::new(receiver, files.clone(), links);
            for (field, problem) in own.problems() {
                let key = format!("notify.receiver.{name}.template.{field}");
                templates.problems.push((key.clone(), format!("`{key}` {problem}")));
            }
            templates.receivers.insert(name.as_str().into(), Arc::new(own));
        }
        templates
    }

    /// What is wrong regardless of the alerts: the configuration key and a message for each problem.
    pub fn problems(&self) -> &[(String, String)] {
        &self.problems
    }

    /// Returns `settings` with receivers that use these templates. They must not be wrapped yet.
    pub fn apply(&self, mut settings: Settings) -> Settings {
        for (name, receiver) in &mut settings.receivers {
            if let Some(templates) = self.receivers.get(name) {
                layer::wrap(receiver, templates.clone());
            }
        }
        Arc::make_mut(&mut settings.terms).templates = self.clone();
        settings
    }

    /// Adds the templates of a stored receiver, and wraps it. Returns the first problem.
    pub(crate) fn add_stored(
        &mut self,
        name: &str,
        config: &ReceiverConfig,
        dashboard: Option<&DashboardUrl>,
        receiver: &mut Arc<dyn Receiver>,
    ) -> Option<String> {
        let links = Links { custom: config.link.clone(), dashboard: dashboard.cloned() };
        let own = Arc::new(ReceiverTemplates::new(config, TemplateFiles::for_stored_receivers(), links));

        layer::wrap(receiver, own.clone());
        self.receivers.insert(name.into(), own.clone());
        own.problems().next().map(|(field, problem)| format!("`template.{field}` {problem}"))
    }

    /// Renders the templates of a page's receiver without sending: each key, with its text or why the default is used.
    pub fn preview(&self, page: &Page) -> Vec<(&'static str, Result<String, String>)> {
        let Some(own) = self.receivers.get(&page.receiver) else { return Vec::new() };
        let results = own.render(page, &[], page.at).into_iter();
        results.map(|(key, result)| (key, result.map_err(|error| error.to_string()))).collect()
    }

    /// Whether a receiver has a template.
    pub(crate) fn has(&self, receiver: &str) -> bool {
        self.receivers.contains_key(receiver)
    }

    /// The receivers with a template that is broken or failed recently, and the cause.
    pub(crate) fn failing(&self, now: WallTime) -> BTreeMap<Arc<str>, String> {
        self.receivers.iter().filter_map(|(name, own)| Some((name.clone(), own.failure(now)?))).collect()
    }

    /// Why a test page was sent with a default instead of a template, if it was.
    pub(crate) fn test_failure(&self, page: &Page) -> Option<String> {
        self.receivers.get(&page.receiver)?.test_failure(&page.key)
    }
}

#[cfg(test)]
mod tests;
