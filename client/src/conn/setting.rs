//! Requests about stored receivers, routes and status page settings.

use super::{CallError, Connection, MESSAGE_BYTES_MAX};
use quorate_proto::convert::json;
use quorate_proto::current::{self, setting_service_client::SettingServiceClient};
use serde_json::{Map, Value};
use tonic::transport::Channel;

/// A stored setting, with the field names of the API.
#[derive(Debug, serde::Serialize)]
pub(crate) struct Setting {
    pub name: String,
    pub definition: Map<String, Value>,
    pub secrets: Vec<String>,
    pub problem: String,
}

impl Connection {
    /// The stored settings of one kind.
    pub(crate) async fn stored_settings(&self, kind: &str) -> Result<Vec<Setting>, CallError> {
        let request = self.request(current::ListSettingsRequest::default());
        let list = self.call("list settings", self.setting_service().list_settings(request)).await?;
        let view = |current::Setting { name, definition, secrets, problem, .. }| Setting {
            name,
            definition: json::object(definition.unwrap_or_default()),
            secrets,
            problem,
        };
        Ok(list.settings.into_iter().filter(|setting| setting.kind == kind).map(view).collect())
    }

    /// Stores a setting, and returns warnings.
    pub(crate) async fn put_setting(
        &self,
        kind: &str,
        name: &str,
        definition: &Map<String, Value>,
        replace: bool,
    ) -> Result<Vec<String>, CallError> {
        let mut request = current::PutSettingRequest::default();
        request.kind = kind.to_owned();
        request.name = name.to_owned();
        request.definition = Some(json::structure(definition));
        request.replace = replace;
        let request = self.request(request);
        Ok(self.call("save the setting", self.setting_service().put_setting(request)).await?.warnings)
    }

    /// Removes a setting.
    pub(crate) async fn delete_setting(&self, kind: &str, name: &str) -> Result<(), CallError> {
        let mut request = current::DeleteSettingRequest::default();
        request.kind = kind.to_owned();
        request.name = name.to_owned();
        let request = self.request(request);
        self.call("remove the setting", self.setting_service().delete_setting(request)).await.map(drop)
    }

    fn setting_service(&self) -> SettingServiceClient<Channel> {
        SettingServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}
