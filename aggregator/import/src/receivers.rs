//! Converts receivers. Each integration of an Alertmanager receiver becomes one Quorate receiver.
//!
//! An integration that cannot be converted becomes a placeholder: a webhook whose URL file does not exist. Its
//! deliveries fail, which raises `ReceiverFailing` and passes them to its fallback. Leaving it out would be silent.

mod email;
mod http;
mod integrations;
mod resources;
mod templates;

use crate::fields::Fields;
use crate::report::Level;
use crate::{Directories, set, unique};
use quorate_common::quantity::Period;
use quorate_common::secret::Secret;
use quorate_notify::egress::Egress;
use quorate_notify::receiver;
use quorate_notify::receiver::template::TemplateFiles;
use resources::Resources;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use toml::Table;

/// The Quorate receivers that stand for each Alertmanager receiver.
pub(crate) type Names<'a> = BTreeMap<&'a str, Vec<String>>;

pub(crate) struct Receivers<'a> {
    pub names: Names<'a>,
    pub tables: Table,
    pub secrets: Vec<(PathBuf, Secret)>,
    pub allow: BTreeSet<String>,
    pub template_files: Vec<PathBuf>,
}

/// One entry of a list such as `slack_configs`, and what its conversion needs.
struct Integration<'i, 'a> {
    /// The name of the Quorate receiver.
    name: &'i str,
    fields: &'i Fields<'a>,
    global: &'i Fields<'a>,
    resources: &'i mut Resources<'a>,
    files: &'i TemplateFiles,
    /// Its `template`.
    template: Table,
    /// The section `[notify.receiver.NAME]`.
    table: Table,
    /// Its `http_config`.
    http: Table,
}

/// Why an integration cannot be converted, and what to do.
type Unconverted = String;

struct Converter<'a> {
    global: Fields<'a>,
    resources: Resources<'a>,
    files: TemplateFiles,
    tables: Table,
    placeholders: BTreeSet<String>,
    /// The names of the Alertmanager receivers, which a generated name must not take.
    reserved: BTreeSet<&'a str>,
    /// For validating receivers. Nothing is sent.
    egress: Option<Arc<Egress>>,
}

pub(crate) fn convert<'a>(file: &Fields<'a>, directories: Directories<'a>) -> Receivers<'a> {
    let egress = Egress::new(&Default::default()).ok().map(Arc::new);
    let all = file.tables("receivers", "a receiver");
    let (files, mut template_files) = templates::files(file, directories.source);
    let mut converter = Converter {
        files,
        global: file.table("global"),
        resources: Resources::new(directories),
        tables: Table::new(),
        placeholders: BTreeSet::new(),
        reserved: all.iter().filter_map(|fields| fields.text("name")).collect(),
        egress,
    };

    let mut names = Names::new();
    for fields in all {
        let Some(name) = fields.required("name") else { continue };
        let fields = fields.named(format!("receiver `{name}`"));
        if names.insert(name, converter.receiver(name, &fields)).is_some() {
            fields.report_whole(Level::Error, "is defined twice");
        }
        fields.reject_unread();
    }

    converter.set_fallbacks(&names, file.table("route").text("receiver").unwrap_or_default());
    let Converter { global, resources, tables, .. } = converter;
    if global.period("resolve_timeout").is_some_and(|timeout| timeout != Period::from_secs(300)) {
        let text =
            "is not converted: a posted alert without `endsAt` lasts 5m; Prometheus always sends `endsAt`";
        global.report("resolve_timeout", Level::Note, text);
    }

    global.finish(Level::Note, "is not used by any converted receiver");
    template_files.extend(resources.template_files);
    Receivers { names, tables, secrets: resources.secrets, allow: resources.allow, template_files }
}

impl<'a> Converter<'a> {
    fn receiver(&mut self, name: &str, fields: &Fields<'a>) -> Vec<String> {
        let lists = fields.keys().filter_map(|key| Some((key, key.strip_suffix("_configs")?)));
        let entries = lists.flat_map(|(key, kind)| {
            fields
                .tables(key, &format!("the {kind} entry of `{name}`"))
                .into_iter()
                .map(move |entry| (kind, entry))
        });
        let entries: Vec<(&str, Fields<'a>)> = entries.collect();
        let one = |(kind, entry): &(&str, Fields<'a>)| {
            // Consumers of a webhook read the receiver's name from the body.
            let wanted = if entries.len() == 1 || *kind == "webhook" {
                name.to_owned()
            } else {
                format!("{name}-{kind}")
            };
            let own = unique(&wanted, |own| {
                self.tables.contains_key(own) || (own != name && self.reserved.contains(own))
            });
            let table =
                self.integration(&own, kind, entry).unwrap_or_else(|why| self.placeholder(&own, entry, &why));
            set(&mut self.tables, &own, table);
            own
        };

        entries.iter().map(one).collect()
    }

    fn integration(&mut self, name: &str, kind: &str, fields: &Fields<'a>) -> Result<Table, Unconverted> {
        let Converter { global, resources, files, .. } = self;
        let mut integration = Integration {
            name,
            fields,
            global,
            resources,
            files,
            template: Table::new(),
            table: Table::new(),
            http: Table::new(),
        };
        integration.convert(kind)?;

        let Integration { mut table, http, template, .. } = integration;
        if !http.is_empty() {
            set(&mut table, "http_config", http);
        }

        let config: receiver::ReceiverConfig =
            table.clone().try_into().map_err(|error: toml::de::Error| error.message().to_owned())?;
        self.egress.as_ref().map(|egress| config.open(name, egress, None)).transpose()?;

        if !template.is_empty() {
            set(&mut table, "template", template);
        }
        Ok(table)
    }

    fn placeholder(&mut self, name: &str, fields: &Fields<'_>, why: &str) -> Table {
        let effect =
            "is a placeholder, whose notifications fail and raise ReceiverFailing until you replace it";
        fields
            .report_whole(Level::Action, format_args!("is not converted: {why}. Receiver `{name}` {effect}"));
        self.placeholders.insert(name.to_owned());
        let url_file = self.resources.new_path(name, "not-converted");
        let webhook = Table::from_iter([("url_file".to_owned(), url_file.to_string_lossy().as_ref().into())]);
        Table::from_iter([("webhook".to_owned(), webhook.into())])
    }

    /// Passes the notifications of a receiver that has only placeholders to the root route's receiver.
    fn set_fallbacks(&mut self, names: &Names<'_>, root: &str) {
        let works = |name: &&String| !self.placeholders.contains(*name);
        let Some(fallback) = names.get(root).and_then(|names| names.iter().find(works)) else { return };
        for name in
            names.values().filter(|all| all.iter().find(works).is_none()).filter_map(|all| all.first())
        {
            if let Some(table) = self.tables.get_mut(name).and_then(toml::Value::as_table_mut) {
                set(table, "fallback", fallback.as_str());
            }
        }
    }
}
