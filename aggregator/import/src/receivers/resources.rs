//! What receivers need outside the configuration text: files for their secrets, and access to private addresses.

use super::{Integration, Unconverted};
use crate::fields::Fields;
use crate::report::Level;
use crate::{Directories, unique};
use quorate_common::secret::Secret;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

/// Endings of host names that usually have private addresses.
const INTERNAL: [&str; 6] = [".local", ".internal", ".svc", ".lan", ".home.arpa", ".consul"];
const FILE_NAME_CHARS_MAX: usize = 50;

pub(crate) struct Resources<'a> {
    directories: Directories<'a>,
    file_names: BTreeSet<String>,
    pub secrets: Vec<(PathBuf, Secret)>,
    pub allow: BTreeSet<String>,
    /// The secrets that are templates.
    pub template_files: Vec<PathBuf>,
}

impl<'a> Resources<'a> {
    pub(crate) fn new(directories: Directories<'a>) -> Resources<'a> {
        Resources {
            directories,
            file_names: BTreeSet::new(),
            secrets: Vec::new(),
            allow: BTreeSet::new(),
            template_files: Vec::new(),
        }
    }

    /// An unused path in the directory for secrets.
    pub(crate) fn new_path(&mut self, receiver: &str, purpose: &str) -> PathBuf {
        let safe = |text: &str| -> String {
            text.chars()
                .take(FILE_NAME_CHARS_MAX)
                .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
                .collect()
        };
        let name =
            unique(&format!("{}.{}", safe(receiver), safe(purpose)), |name| self.file_names.contains(name));
        self.file_names.insert(name.clone());
        self.directories.secrets.join(name)
    }

    /// The file that will hold a secret. Receivers with the same secret share one, but equal placeholders can
    /// stand for different secrets.
    pub(crate) fn store(&mut self, receiver: &str, purpose: &str, value: &str) -> String {
        let same = self.secrets.iter().find(|(_, secret)| secret.matches(value.as_bytes()));
        let known = if is_placeholder(value) { None } else { same };
        let path = known.map(|(path, _)| path.clone()).unwrap_or_else(|| {
            let path = self.new_path(receiver, purpose);
            self.secrets.push((path.clone(), Secret::new(value.as_bytes().to_vec())));
            path
        });
        path.to_string_lossy().into_owned()
    }

    /// The absolute path of a file that a key names.
    pub(crate) fn in_place(&self, (fields, key): Setting<'_, '_>, path: &str) -> String {
        let path = self.directories.source.join(path).to_string_lossy().into_owned();
        fields.report(
            key,
            Level::Note,
            format_args!("is used in place: the aggregator must be able to read {path}"),
        );
        path
    }

    /// Allows a receiver's host if it is a private address. Names are not resolved.
    pub(crate) fn reach(&mut self, fields: &Fields<'_>, key: &str, host: &str) {
        let is_private = |address: &IpAddr| match address {
            IpAddr::V4(address) => address.is_private() || address.is_loopback(),
            IpAddr::V6(address) => address.is_unique_local() || address.is_loopback(),
        };
        let address = host.parse::<IpAddr>().ok();
        if host.eq_ignore_ascii_case("localhost") {
            self.allow.extend(["127.0.0.1", "::1"].map(str::to_owned));
        } else if let Some(address) = address.filter(is_private) {
            self.allow.insert(address.to_string());
        } else if address.is_some() || !host.contains('.') || INTERNAL.iter().any(|end| host.ends_with(end)) {
            let advice = "unless its address is public, add that to `notify.egress.allow`";
            fields.report(key, Level::Action, format_args!("names the host `{host}`: {advice}"));
        }
    }
}

/// Where a setting is: the mapping and the key.
pub(crate) type Setting<'i, 'a> = (&'i Fields<'a>, &'i str);

impl<'i, 'a> Integration<'i, 'a> {
    /// The integration's own key if it, or its `_file` variant, is set; otherwise the global one.
    pub(super) fn setting(&self, own: &'i str, global: &'i str) -> Setting<'i, 'a> {
        let is_set = self.fields.text(own).or_else(|| self.fields.text(&format!("{own}_file"))).is_some();
        if is_set { (self.fields, own) } else { (self.global, global) }
    }

    /// The file for a secret that is given inline as `key`, or as `key_file`.
    pub(super) fn secret(&mut self, (fields, key): Setting<'_, '_>) -> Result<Option<String>, Unconverted> {
        match fields.text(key) {
            Some(value) => self.store((fields, key), value).map(Some),
            None => {
                let key = format!("{key}_file");
                Ok(fields.text(&key).map(|path| self.resources.in_place((fields, &key), path)))
            }
        }
    }

    /// As [`Integration::secret`], for one that the integration needs.
    pub(super) fn required_secret(&mut self, setting: Setting<'_, '_>) -> Result<String, Unconverted> {
        self.secret(setting)?.ok_or_else(|| missing(setting.1))
    }

    /// The file for a secret value.
    pub(super) fn store(
        &mut self,
        (fields, key): Setting<'_, '_>,
        value: &str,
    ) -> Result<String, Unconverted> {
        let path = self.resources.store(self.name, key, literal(key, value)?);
        if is_placeholder(value) {
            fields.report(key, Level::Action, format_args!("is a placeholder: put the real value in {path}"));
        }
        Ok(path)
    }
}

/// Whether a value stands for a secret that a deployment script fills in, or that Alertmanager's status page hides.
pub(crate) fn is_placeholder(value: &str) -> bool {
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_uppercase() || c == '_');
    value.contains("${")
        || value.strip_prefix('$').is_some_and(is_name)
        || (value.starts_with('<') && value.ends_with('>'))
}

pub(crate) fn missing(key: &str) -> Unconverted {
    format!("`{key}` is missing")
}

/// Refuses a template, whose result differs from alert to alert.
pub(crate) fn literal<'t>(key: &str, value: &'t str) -> Result<&'t str, Unconverted> {
    match value.contains("{{") {
        true => Err(format!("`{key}` is a template; add a route and a receiver for each of its values")),
        false => Ok(value),
    }
}
