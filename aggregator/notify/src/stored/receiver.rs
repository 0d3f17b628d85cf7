//! A stored receiver: its `type`, the keys of that type's section, and the keys that stand beside the section.
//!
//! It is decoded and opened as one from the file is. It differs only in that it has no access to the host's files and
//! environment, so it holds each secret itself.

mod keys;
mod schema;
mod secrets;

pub use secrets::{keep_secrets, without_secrets};

use super::{Definition, Definitions, MergedSettings, RECEIVER};
use crate::config::NotifyConfig;
use crate::egress::{Egress, Url};
use crate::receiver::http_config::BasicAuth;
use crate::receiver::{
    DashboardUrl, DeliveryError, Destination, InvalidKey, Notification, Outcome, Receiver, ReceiverConfig,
};
use keys::{KeyPath, Keys};
use quorate_fetch::SecretText;
use schema::{Schema, is_server_url, split_login};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A decoded definition.
pub(super) struct StoredReceiver {
    /// Without its secrets.
    pub config: ReceiverConfig,
    /// With them. Its keys `*_file` name entries of `secret_files`.
    complete: ReceiverConfig,
    secret_files: BTreeMap<String, String>,
}

struct UnusableReceiver(String);

/// No error quotes a secret.
pub(super) fn parse(definition: Definition) -> Result<StoredReceiver, String> {
    let schema = Schema::of(&definition)?;
    let mut complete = Keys::new();
    let mut public = Keys::new();
    let mut secret_files = BTreeMap::new();

    for (path, value) in schema.keys(&definition)? {
        let key = schema.read(&path, &value)?;
        let is_secret_file = schema.is_secret_file(&path);
        if is_secret_file {
            let text = key.value.as_str().unwrap_or_default().trim();
            let text = if is_server_url(&path) { split_login(text).0 } else { text.to_owned() };
            secret_files.insert(path.to_string(), text);
        }
        if is_secret_file || !key.is_secret {
            public.insert(path.clone(), key.value.clone());
        }
        complete.insert(path, key.value);
    }

    let mut receiver =
        StoredReceiver { config: schema.decode(&public)?, complete: schema.decode(&complete)?, secret_files };
    if !receiver.complete.template.body.is_empty() {
        receiver.config.template.body = SecretText::redacted().expose().to_owned();
    }

    if let Some(key) = schema.required_secrets().find(|key| !receiver.secret_files.contains_key(*key)) {
        return Err(format!("`{key}` is missing"));
    }
    for (path, value) in &complete {
        receiver.take_login_from_url(path, value)?;
    }
    receiver.validate()?;
    Ok(receiver)
}

impl StoredReceiver {
    pub(super) fn open(
        self,
        egress: Egress,
        dashboard: Option<&DashboardUrl>,
    ) -> Result<Arc<dyn Receiver>, String> {
        let url = self.secret_files.get("url").map(|url| url.parse::<Url>()).transpose();
        let url = url.map_err(|error| format!("`url` {error}"))?;
        let egress = Arc::new(egress.with_stored_secrets(self.secret_files));

        let blocked = self.complete.blocked(&egress).map(|(_, error)| error);
        if let Some(error) = blocked.or_else(|| egress.blocks(&url?.host)) {
            return Err(format!("{error} in the configuration file"));
        }

        let opened = self.complete.try_open(&egress, dashboard).map_err(|invalid| message(&invalid))?;
        check_client_certificate(&self.complete, &egress).map_err(|invalid| message(&invalid))?;
        Ok(opened)
    }

    /// Sends the user and password of a server's URL as Basic authentication.
    fn take_login_from_url(&mut self, path: &KeyPath, value: &Value) -> Result<(), String> {
        if !is_server_url(path) {
            return Ok(());
        }
        let Some((username, password)) = split_login(value.as_str().unwrap_or_default()).1 else {
            return Ok(());
        };

        let http = self.complete.http_config.get_or_insert_default();
        if http.authenticates() {
            return Err(format!("`{path}` has a user and password: remove them, or the other credentials"));
        }

        let mut login = BasicAuth::default();
        login.username = username;
        login.password = Some(password.into());
        http.basic_auth = Some(login);
        Ok(())
    }

    /// Refuses what [`ReceiverConfig::open`] accepts, but which would fail later.
    fn validate(&self) -> Result<(), String> {
        for typed in self.complete.sections() {
            typed.section.validate_stored(!self.secret_files.is_empty())?;
        }
        Ok(())
    }
}

/// Puts the templates of the stored receivers in effect. A receiver with a broken one sends its default.
pub(super) fn add_templates(
    definitions: &Definitions,
    file: &NotifyConfig,
    dashboard: Option<&DashboardUrl>,
    merged: &mut MergedSettings,
) {
    for (name, config) in &merged.config.receiver {
        if file.receiver.contains_key(name) || config.template == Default::default() {
            continue;
        }
        let Some(receiver) = merged.settings.receivers.get_mut(name.as_str()) else { continue };
        // `config` has only a placeholder for the body.
        let Ok(stored) = parse(definitions.get(RECEIVER, name).unwrap_or_default()) else { continue };

        let templates = &mut Arc::make_mut(&mut merged.settings.terms).templates;
        if let Some(problem) = templates.add_stored(name, &stored.complete, dashboard, receiver) {
            merged.problems.entry((RECEIVER, name.clone())).or_insert(problem);
        }
    }
}

/// A receiver whose notifications wait until it is repaired.
pub(super) fn unusable(problem: String) -> Arc<dyn Receiver> {
    Arc::new(UnusableReceiver(problem))
}

impl Destination for UnusableReceiver {
    async fn send(&self, _: Notification<'_>) -> Outcome {
        Err(DeliveryError::retry(self.0.as_str()))
    }
}

/// Otherwise a private key is first parsed when a notification is sent.
fn check_client_certificate(config: &ReceiverConfig, egress: &Egress) -> Result<(), InvalidKey> {
    let of_http = config.http_config.as_ref().map(|http| &http.tls_config);
    match of_http.or(config.tls_config.as_ref()) {
        Some(tls) if tls.key.is_some() => match tls.client_config(egress.roots()) {
            Ok(_) => Ok(()),
            Err(error) => Err(InvalidKey::new("tls_config", format!("is invalid: {}", error.message))),
        },
        _ => Ok(()),
    }
}

/// The message for a stored receiver, which has `KEY` where the file has `KEY_file`.
fn message(invalid: &InvalidKey) -> String {
    let original = format!("`{}` {}", invalid.key, invalid.problem);
    let mut text = original.clone();

    // Where the file has a choice between the two, a stored receiver has none.
    for key in original.split('`').filter_map(|word| word.strip_suffix("_file")) {
        if original.contains(&format!("{key}`")) {
            text = text.replace(&format!(" or `{key}_file`"), "");
        }
    }
    text.replace("_file`", "`")
}
