//! `SettingService`. A change is validated by the merge that then applies it.

use super::{Merge, STATUS_PAGE, StoredSettings, storage};
use crate::grpc::admin::{actor, refused};
use crate::grpc::notify::{blocking, finish};
use quorate_common::model::node::{NAME_RULE, is_name};
use quorate_db::Transaction;
use quorate_identity::registry::RegistryError;
use quorate_identity::registry::storage::Audit;
use quorate_notify::stored::{Definition, Definitions, RECEIVER, ROUTE, keep_secrets, without_secrets};
use quorate_proto::convert::json;
use quorate_proto::current::setting_service_server::SettingService;
use quorate_proto::{current, status};
use serde_json::Value;
use tonic::{Request, Response, Status};

/// A kind, and its audit actions for a put and a deletion.
type Kind = (&'static str, &'static str, &'static str);

const KINDS: [Kind; 3] = [
    (RECEIVER, "put_receiver", "delete_receiver"),
    (ROUTE, "put_route", "delete_route"),
    (STATUS_PAGE, "put_status_page", "delete_status_page"),
];
const OF_ONE_KIND_MAX: usize = 100;
const DEFINITION_BYTES_MAX: usize = 32 << 10;

#[tonic::async_trait]
impl SettingService for StoredSettings {
    async fn list_settings(
        &self,
        _: Request<current::ListSettingsRequest>,
    ) -> Result<Response<current::ListSettingsResponse>, Status> {
        Ok(Response::new(self.list()))
    }

    async fn put_setting(
        &self,
        request: Request<current::PutSettingRequest>,
    ) -> Result<Response<current::PutSettingResponse>, Status> {
        let actor = actor(&request)?;
        let own = self.clone();
        let request = request.into_inner();
        let warnings = finish(async move { own.put(&actor, request).await }).await?;
        let mut response = current::PutSettingResponse::default();
        response.warnings = warnings;
        Ok(Response::new(response))
    }

    async fn delete_setting(
        &self,
        request: Request<current::DeleteSettingRequest>,
    ) -> Result<Response<current::DeleteSettingResponse>, Status> {
        let actor = actor(&request)?;
        let own = self.clone();
        let request = request.into_inner();
        finish(async move { own.delete(&actor, &request.kind, &request.name).await }).await?;
        Ok(Response::new(current::DeleteSettingResponse::default()))
    }
}

impl StoredSettings {
    pub(crate) fn list(&self) -> current::ListSettingsResponse {
        let state = self.current();
        let mut response = current::ListSettingsResponse::default();
        response.status_page_in_file = state.file.status_page.enabled;

        for (kind, ..) in KINDS {
            for name in state.definitions.names(kind) {
                let (definition, secrets) = shown(&state.definitions, kind, name);
                let mut setting = current::Setting::default();
                setting.kind = kind.to_owned();
                setting.name = name.to_owned();
                setting.definition = Some(json::structure(&definition));
                setting.secrets = secrets;
                setting.problem =
                    state.merged.problems.get(&(kind, name.to_owned())).cloned().unwrap_or_default();
                response.settings.push(setting);
            }
        }
        response
    }

    /// Returns warnings.
    async fn put(&self, actor: &str, request: current::PutSettingRequest) -> Result<Vec<String>, Status> {
        let (kind, action, _) = kind_of(&request.kind)?;
        let name = request.name.as_str();

        if self.registry.is_short_of_space() {
            return Err(Status::unavailable("the aggregator's disk is full: free some space and try again"));
        }

        let _turn = self.turn.lock().await;
        let (merge, text, mut change) = self.validate(kind, &request).await?;
        storage::write(&mut change, kind, name, &text).await.map_err(failed)?;

        let definition = Value::Object(shown(&merge.definitions, kind, name).0);
        let given = request.definition.as_ref().map(|definition| json::object(definition.clone()));
        let line = Audit::new(actor, action, name, detail(kind, &definition, &given.unwrap_or_default()));
        self.registry.commit(change, line, self.clock.now().wall).await.map_err(failed)?;

        let stays_on = kind == STATUS_PAGE && merge.file.status_page.enabled && definition["enabled"] != true;
        self.apply(merge).await?;
        let warning = "the status page stays on, with the services of the configuration file";
        Ok(stays_on.then(|| warning.to_owned()).into_iter().collect())
    }

    /// Returns the merge with a change, the text to store, and a transaction in which that merge is still current.
    async fn validate(
        &self,
        kind: &'static str,
        request: &current::PutSettingRequest,
    ) -> Result<(Merge, String, Transaction), Status> {
        loop {
            let stored = storage::read_definitions(self.registry.shared_pool()).await.map_err(failed)?;
            let text = encode(request, &stored)?;
            let mut definitions = stored.clone();
            definitions.insert(kind, &request.name, text.clone());

            let base = self.current();
            let name = request.name.clone();
            let merge = blocking(move || base.with_change(definitions, kind, &name)).await?;
            let merge = merge.map_err(|problem| status::field("definition", format!("{problem:.500}")))?;

            let mut change = self.registry.begin_change().await.map_err(failed)?;
            // Otherwise another shard has made a change meanwhile.
            if storage::read(&mut change).await.map_err(failed)? == stored {
                return Ok((merge, text, change));
            }
        }
    }

    async fn delete(&self, actor: &str, kind: &str, name: &str) -> Result<(), Status> {
        let (kind, _, action) = kind_of(kind)?;
        let is_in_file = kind == RECEIVER && self.current().file.notify.receiver.contains_key(name);
        let _turn = self.turn.lock().await;
        let mut change = self.registry.begin_change().await.map_err(failed)?;
        storage::delete(&mut change, kind, name).await.map_err(|error| match error {
            RegistryError::NotFound { .. } if is_in_file => {
                Status::failed_precondition(format!("receiver `{name}` is defined in the configuration file"))
            }
            error => failed(error),
        })?;

        let definitions = storage::read(&mut change).await.map_err(failed)?;
        if kind == RECEIVER && !is_in_file {
            check_unused(&definitions, name)?;
        }

        let line = Audit::new(actor, action, name, String::new());
        self.registry.commit(change, line, self.clock.now().wall).await.map_err(failed)?;
        self.set(definitions).await
    }
}

/// Checks the name and the limits, and returns the text to store.
fn encode(request: &current::PutSettingRequest, stored: &Definitions) -> Result<String, Status> {
    let kind = request.kind.as_str();
    let name = request.name.as_str();
    let names = stored.names(kind);
    if kind == STATUS_PAGE && !name.is_empty() {
        return Err(status::field("name", "field `name` must be empty for the status page"));
    } else if kind != STATUS_PAGE && !is_name(name) {
        return Err(status::field("name", format!("name `{name:.80}` is not valid: {NAME_RULE}")));
    } else if names.contains(&name) && !request.replace {
        return Err(Status::failed_precondition(format!("{kind} `{name}` exists already: set `replace`")));
    } else if !names.contains(&name) && names.len() >= OF_ONE_KIND_MAX {
        return Err(Status::resource_exhausted(format!(
            "the limit of {OF_ONE_KIND_MAX} stored {kind}s is reached"
        )));
    }

    let mut definition = json::object(request.definition.clone().unwrap_or_default());
    if kind == RECEIVER {
        let old = stored.get(kind, name).unwrap_or_default();
        keep_secrets(&mut definition, &old).map_err(|problem| status::field("definition", problem))?;
    }

    let text = Value::Object(definition).to_string();
    if text.len() > DEFINITION_BYTES_MAX {
        return Err(status::field(
            "definition",
            format!("the definition exceeds {DEFINITION_BYTES_MAX} bytes"),
        ));
    }
    Ok(text)
}

fn check_unused(definitions: &Definitions, receiver: &str) -> Result<(), Status> {
    for route in definitions.names(ROUTE) {
        let definition = Value::Object(definitions.get(ROUTE, route).unwrap_or_default());
        if definition["receivers"].as_array().is_some_and(|names| names.contains(&Value::from(receiver))) {
            let text =
                format!("route `{route}` names receiver `{receiver}`: change or remove the route first");
            return Err(Status::failed_precondition(text));
        }
    }

    for other in definitions.names(RECEIVER) {
        let definition = Value::Object(definitions.get(RECEIVER, other).unwrap_or_default());
        if definition["fallback"] == receiver {
            let text = format!("receiver `{other}` has `{receiver}` as its fallback: change `{other}` first");
            return Err(Status::failed_precondition(text));
        }
    }
    Ok(())
}

/// A definition without its secrets, and their names.
fn shown(definitions: &Definitions, kind: &str, name: &str) -> (Definition, Vec<String>) {
    let definition = definitions.get(kind, name).unwrap_or_default();
    if kind == RECEIVER { without_secrets(&definition) } else { (definition, Vec::new()) }
}

/// The audit entry names the secrets that were `given`, because a new URL redirects the notifications.
fn detail(kind: &str, shown: &Value, given: &Definition) -> String {
    let shown = shown.to_string();
    let secrets = without_secrets(given).1.join(", ");
    if kind == RECEIVER && !secrets.is_empty() {
        return format!("{shown:.1000}, changed secrets: {secrets:.100}");
    }
    format!("{shown:.1000}")
}

fn kind_of(wanted: &str) -> Result<Kind, Status> {
    let found = KINDS.into_iter().find(|(kind, ..)| *kind == wanted);
    found.ok_or_else(|| status::field("kind", "field `kind` must be receiver, route or status_page"))
}

pub(super) fn failed(error: RegistryError) -> Status {
    refused(&error)
}
