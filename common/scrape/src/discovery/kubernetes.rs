//! `kubernetes_sd_configs`: targets from the nodes, pods, services, endpoints or endpoint slices of a cluster.
//!
//! ```text
//!   one watch for each kind and namespace ─► store of objects ─► target groups, at most twice a second
//! ```

mod access;
mod object;
mod plugin;
mod targets;
#[cfg(test)]
mod tests;
mod watch;

use super::discoverer::Publisher;
use crate::config::fields::Fields;
use crate::config::node::Invalid;
use crate::scraper::propagate_panic;
use access::Access;
use object::Kind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use watch::{Resource, Store};

/// The pause after each update of the targets, which limits the work for a busy cluster.
const PAUSE: Duration = Duration::from_millis(500);
const ROLES: [Kind; 5] = [Kind::Node, Kind::Pod, Kind::Service, Kind::Endpoints, Kind::EndpointSlice];
const ROLE_NAMES: &str = "node, pod, service, endpoints or endpointslice";

pub(super) struct Config {
    role: Kind,
    access: Arc<Access>,
    /// Everything that the role needs.
    resources: Vec<Resource>,
}

impl Config {
    pub(super) fn read(fields: &mut Fields, dir: &Path) -> Result<Config, Invalid> {
        let role = read_role(fields)?;
        let access = Access::read(fields, dir)?;
        let kinds = kinds(fields, role)?;
        let namespaces = namespaces(fields, &access)?;
        let mut resources = Vec::new();
        for kind in kinds {
            let all = [String::new()];
            let scopes = if kind.is_namespaced() && !namespaces.is_empty() { &namespaces[..] } else { &all };
            resources.extend(scopes.iter().map(|namespace| Resource::new(kind, namespace.clone())));
        }

        for node in fields.list("selectors")? {
            let mut selector = Fields::of(node, "an entry of `selectors`")?;
            let kind = read_role(&mut selector)?;
            let texts = [selector.text("label")?, selector.text("field")?];
            selector.finish()?;

            let mut selected =
                resources.iter_mut().filter(|it| it.kind == kind && it.selectors.is_none()).peekable();
            if selected.peek().is_none() {
                let name = kind.name();
                return Err(node.invalid(format!(
                    "this role reads no `{name}` objects, or they have a selector already"
                )));
            }

            for resource in selected {
                resource.selectors = Some(texts.map(|it| it.unwrap_or_default().to_owned()))
            }
        }

        Ok(Config { role, access: Arc::new(access), resources })
    }
}

pub(super) async fn run(config: &Config, publisher: Publisher) {
    let (sender, mut stores) = tokio::sync::watch::channel(Store::new(&config.resources));
    let mut watches = JoinSet::new();
    for (at, resource) in config.resources.iter().enumerate() {
        watches.spawn(watch::run(resource.clone(), config.access.clone(), sender.clone(), at));
    }

    loop {
        tokio::select! {
            _ = stores.changed() => {}
            () = propagate_panic(&mut watches) => {}
        }
        let (groups, error) = {
            let store = stores.borrow_and_update();
            (store.is_settled().then(|| targets::groups(config.role, &store)), store.error())
        };
        publisher.publish(groups, error);
        tokio::time::sleep(PAUSE).await;
    }
}

fn read_role(fields: &mut Fields) -> Result<Kind, Invalid> {
    let role =
        fields.parsed("role", ROLE_NAMES, |text| ROLES.into_iter().find(|kind| kind.name() == text))?;
    role.ok_or_else(|| fields.node.invalid(format!("`role` is missing: set it to {ROLE_NAMES}")))
}

/// The kinds of object that a role reads.
fn kinds(fields: &mut Fields, role: Kind) -> Result<Vec<Kind>, Invalid> {
    let mut kinds = vec![role];
    if matches!(role, Kind::Endpoints | Kind::EndpointSlice) {
        kinds.extend([Kind::Service, Kind::Pod]);
    }

    if let Some(mut attached) = fields.table("attach_metadata")? {
        let has_node = attached.flag("node")? == Some(true) && kinds.contains(&Kind::Pod);
        let has_namespace = attached.flag("namespace")? == Some(true) && role.is_namespaced();
        kinds.extend(
            has_node.then_some(Kind::Node).into_iter().chain(has_namespace.then_some(Kind::Namespace)),
        );
        attached.finish()?;
    }
    Ok(kinds)
}

/// The selected namespaces; none for all.
fn namespaces(fields: &mut Fields, access: &Access) -> Result<Vec<String>, Invalid> {
    let Some(mut table) = fields.table("namespaces")? else { return Ok(Vec::new()) };
    let mut names: Vec<String> = table.texts("names")?.into_iter().map(String::from).collect();
    if table.flag("own_namespace")? == Some(true) {
        names.push(access.own_namespace().map_err(|message| table.node.invalid(message))?);
    }
    names.sort();
    names.dedup();
    table.finish().map(|()| names)
}
