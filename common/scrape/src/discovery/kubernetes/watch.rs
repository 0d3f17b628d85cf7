//! Keeps a copy of one kind of object.
//!
//! ```text
//!   list, page by page ─► replace the copy ─► watch ─ it ends or breaks ─► watch from the last version
//!     ▲                                        │
//!     └──── the version has expired or is refused; the copy stays
//! ```

use super::access::Access;
use super::object::{Key, Kind, Object};
use crate::discovery::meta::text;
use quorate_common::rng::{Rng, SystemRng};
use quorate_fetch::{FetchError, JsonApi, reason};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

const PAGE_OBJECTS: &str = "500";
/// The server ends each watch after this, so a dead connection is noticed by the deadline.
const WATCH_SECONDS: &str = "60";
const WATCH_DEADLINE: Duration = Duration::from_secs(75);
/// The least time between two watches or lists, and the most after failures.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// The pause after two failures in a row. From then on, expiry is reported like any failure.
const PAUSE_EXPIRED: Duration = Duration::from_secs(4);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(300);
/// This many throttled watches in a row are a failure, because the copy is becoming stale.
const THROTTLED_MAX: u32 = 3;
/// The reason of an error event with code 429.
const THROTTLED: &str = "throttled";

type Objects = BTreeMap<Key, Object>;

/// The objects of one kind, in one namespace or in all.
#[derive(Clone)]
pub(super) struct Resource {
    pub kind: Kind,
    namespace: String,
    /// By label, and by field.
    pub selectors: Option<[String; 2]>,
}

/// The copies of all resources of a source.
pub(super) struct Store(pub Vec<Cache>);

pub(super) struct Cache {
    pub kind: Kind,
    /// Empty for all.
    pub namespace: String,
    /// `None` until the first list is complete.
    pub objects: Option<Objects>,
    pub error: Option<String>,
}

#[derive(Deserialize)]
struct Page {
    metadata: Value,
    /// Decoded one at a time, because a decoded page is many times its size.
    items: Option<Vec<Box<RawValue>>>,
}

struct Watcher {
    resource: Resource,
    store: watch::Sender<Store>,
    at: usize,
    /// The longest pause after the next failure.
    pause: Duration,
}

impl Resource {
    pub(super) fn new(kind: Kind, namespace: String) -> Resource {
        Resource { kind, namespace, selectors: None }
    }

    fn path(&self) -> Vec<&str> {
        let group: &[&str] = if self.kind == Kind::EndpointSlice {
            &["apis", "discovery.k8s.io", "v1"]
        } else {
            &["api", "v1"]
        };
        let scope: &[&str] = if self.namespace.is_empty() { &[] } else { &["namespaces", &self.namespace] };
        [group, scope, &[self.kind.plural()]].concat()
    }

    fn query<'a>(&'a self, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        let selectors = ["labelSelector", "fieldSelector"].into_iter().zip(self.selectors.iter().flatten());
        selectors.map(|(name, text)| (name, text.as_str())).chain(more.iter().copied()).collect()
    }
}

impl Store {
    pub(super) fn new(resources: &[Resource]) -> Store {
        Store(
            resources
                .iter()
                .map(|resource| Cache {
                    kind: resource.kind,
                    namespace: resource.namespace.clone(),
                    objects: None,
                    error: None,
                })
                .collect(),
        )
    }

    /// Whether every first list has ended, in success or failure.
    pub(super) fn is_settled(&self) -> bool {
        self.0.iter().all(|cache| cache.objects.is_some() || cache.error.is_some())
    }

    /// Whether everything that a namespace needs has been listed. Until then, its targets would lack labels.
    pub(super) fn is_complete(&self, namespace: &str) -> bool {
        self.0.iter().all(|it| it.objects.is_some() || !it.namespace.is_empty() && it.namespace != namespace)
    }

    pub(super) fn error(&self) -> Option<String> {
        self.0.iter().find_map(|cache| cache.error.clone())
    }

    pub(super) fn all(&self, kind: Kind) -> impl Iterator<Item = &Objects> {
        self.0.iter().filter(move |cache| cache.kind == kind).flat_map(|cache| &cache.objects)
    }

    pub(super) fn get(&self, kind: Kind, key: &Key) -> Option<&Object> {
        self.all(kind).find_map(|objects| objects.get(key))
    }
}

/// Keeps entry `at` of the store current, until it is cancelled.
pub(super) async fn run(resource: Resource, access: Arc<Access>, store: watch::Sender<Store>, at: usize) {
    let mut watcher = Watcher { resource, store, at, pause: PAUSE_MIN };
    let mut version = String::new();
    loop {
        let (error, wait) = match access.api().await {
            Ok(mut api) => {
                let Err(error) = watcher.follow(&access, &mut api, &mut version).await;
                if let (Some(plugin), Some(401)) = (access.plugin(), api.last_status()) {
                    plugin.reject().await;
                }
                (error, retry_after(&api))
            }
            Err(error) => (error, Duration::ZERO),
        };

        // After a lost connection, a list from every agent at once would load the server.
        // After a long outage, the server may have been restored to an earlier version.
        if [JsonApi::GONE, reason::PROTOCOL].contains(&error.reason) || watcher.pause >= PAUSE_MAX {
            version.clear();
        }

        // Versions and page tokens expire in normal operation, but a URL that does not exist is `GONE` too.
        if error.reason != JsonApi::GONE || watcher.pause >= PAUSE_EXPIRED {
            watcher.report(&error);
        }

        watcher.pause = PAUSE_MAX.min(2 * watcher.pause);

        // Every agent loses the server at the same time.
        let pause = SystemRng.jitter(PAUSE_MIN / 2, watcher.pause);
        sleep(wait + pause).await;
    }
}

fn retry_after(api: &JsonApi) -> Duration {
    api.retry_after().unwrap_or_default().min(RETRY_AFTER_MAX)
}

impl Watcher {
    /// Watches from `version` until an error. If that is empty, it lists first.
    async fn follow(
        &mut self,
        access: &Access,
        api: &mut JsonApi,
        version: &mut String,
    ) -> Result<Infallible, FetchError> {
        // Until the server has answered, a watch that seems to last may still be connecting.
        let mut has_answered = version.is_empty();
        if version.is_empty() {
            *version = self.list(api).await?;
        }

        let mut throttled = 0;
        loop {
            if let Some(plugin) = access.plugin()
                && plugin.is_used().await
            {
                *api = access.api().await?;
            }

            let mut pause = std::pin::pin!(sleep(PAUSE_MIN));
            let from = version.clone();
            let mut has_lasted = false;
            let options =
                [("watch", "true"), ("allowWatchBookmarks", "true"), ("timeoutSeconds", WATCH_SECONDS)];
            let mut query = self.resource.query(&options);
            query.push(("resourceVersion", &from));

            let outcome = {
                let path = self.resource.path();
                let watched = api.stream(&path, &query, WATCH_DEADLINE, |event| self.apply(&event, version));
                let mut watched = std::pin::pin!(watched);
                // A watch that lasts shows that it is permitted, which a list does not.
                tokio::select! {
                    outcome = &mut watched => outcome,
                    () = &mut pause, if has_answered => {
                        self.set_error(None);
                        has_lasted = true;
                        watched.await
                    }
                }
            };

            if has_lasted || outcome.is_ok() {
                self.pause = PAUSE_MIN;
            }

            // A server may queue a request before it throttles it, which must not clear the error.
            has_answered = outcome.is_ok();
            if let Err(error) = &outcome
                && (api.last_status() == Some(429) || error.reason == THROTTLED)
            {
                throttled += 1;
                if throttled >= THROTTLED_MAX {
                    self.report(error);
                }
                // The version is still valid, and a list would add to the server's load.
                let wait =
                    retry_after(api) + SystemRng.jitter(PAUSE_MIN / 2, PAUSE_MAX.min(throttled * PAUSE_MIN));
                sleep(wait).await;
                continue;
            }

            outcome?;
            throttled = 0;
            self.set_error(None);
            pause.await;
        }
    }

    /// Replaces the copy, and returns its version.
    async fn list(&self, api: &mut JsonApi) -> Result<String, FetchError> {
        let mut objects = Objects::new();
        let mut token = String::new();
        loop {
            // The server's cache has an index for one node's pods, which etcd lacks. It does not page.
            let is_of_node =
                self.resource.selectors.as_ref().is_some_and(|it| it[1].contains("spec.nodeName="));
            let from = if is_of_node && token.is_empty() { "0" } else { "" };
            let query = self.resource.query(&[
                ("limit", PAGE_OBJECTS),
                ("continue", &token),
                ("resourceVersion", from),
            ]);
            let page: Page = api.get(&self.resource.path(), &query).await?;
            for item in page.items.iter().flatten().filter_map(|item| serde_json::from_str(item.get()).ok()) {
                objects.insert(Key::of(&item), Object::read(self.resource.kind, &item));
                tokio::task::coop::consume_budget().await;
            }

            token = text(&page.metadata["continue"]);
            if token.is_empty() {
                self.store.send_modify(|store| store.0[self.at].objects = Some(objects));
                return Ok(text(&page.metadata["resourceVersion"]));
            }
        }
    }

    fn apply(&self, event: &Value, version: &mut String) -> Result<(), FetchError> {
        let item = &event["object"];
        let object = match event["type"].as_str() {
            Some("ADDED" | "MODIFIED") => Some(Some(Object::read(self.resource.kind, item))),
            Some("DELETED") => Some(None),
            Some("BOOKMARK") => None,
            _ => {
                let reason = match item["code"].as_u64() {
                    Some(410) => JsonApi::GONE,
                    Some(429) => THROTTLED,
                    _ => reason::PROTOCOL,
                };
                return Err(FetchError::new(reason, format!("the watch failed: {}", text(&item["message"]))));
            }
        };

        *version = text(&item["metadata"]["resourceVersion"]);
        let Some(object) = object else { return Ok(()) };
        self.store.send_if_modified(|store| {
            let objects = store.0[self.at].objects.get_or_insert_default();
            let key = Key::of(item);
            // Most events change nothing that a target has.
            let is_changed = objects.get(&key) != object.as_ref();
            match object {
                Some(object) => objects.insert(key, object),
                None => objects.remove(&key),
            };
            is_changed
        });
        Ok(())
    }

    fn report(&self, error: &FetchError) {
        self.set_error(Some(format!("failed to read {}: {error}", self.resource.kind.plural())));
    }

    fn set_error(&self, error: Option<String>) {
        self.store
            .send_if_modified(|store| std::mem::replace(&mut store.0[self.at].error, error.clone()) != error);
    }
}
