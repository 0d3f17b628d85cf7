//! Join tokens and repeated enrolment, through the agent's own code.

use super::Aggregator;
use quorate_agent::enrol::{Args, ensure, paths};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_common::token::Token;
use quorate_identity::registry::JoinSpec;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::num::NonZeroU32;
use std::path::Path;

impl Aggregator {
    async fn join_token(&self, uses_max: u32, created: WallTime) -> Token {
        let mut spec = JoinSpec::default();
        spec.uses_max = NonZeroU32::new(uses_max);
        let new = self.registry.create_join_token("test", &spec, created).await.unwrap();
        new.into_join_token(self.made.root_spki_sha256, vec![self.address.clone()])
    }

    fn nodes(&self) -> usize {
        self.registry.auth_cache().borrow().members().len()
    }
}

fn now() -> WallTime {
    SystemClock.now().wall
}

fn two_days_ago() -> WallTime {
    WallTime(now().0 - 2 * 86_400_000_000_000)
}

/// The line that `enroll` prints, or its error.
async fn enroll_with(token: &Token, name: &str, dir: &Path, force: bool) -> String {
    let mut args = Args::default();
    (args.token, args.name, args.force) =
        (Some(token.format().unwrap().to_string()), Some(name.into()), force);
    let outcome = ensure(&args.resolve().unwrap(), dir, &SystemClock).await;
    outcome.map_or_else(|error| chain(&error), |outcome| outcome.to_string())
}

async fn enroll(token: &Token, name: &str, dir: &Path) -> String {
    enroll_with(token, name, dir, false).await
}

fn files(dir: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let entries = std::fs::read_dir(dir).unwrap().map(Result::unwrap);
    entries.map(|entry| (entry.file_name(), std::fs::read(entry.path()).unwrap())).collect()
}

#[tokio::test]
async fn enrolling_again_changes_nothing_until_the_node_is_forgotten() {
    let (aggregator, dir) = (Aggregator::start().await, tempfile::tempdir().unwrap());
    let (single, join) = (aggregator.token("n1", false).await, aggregator.join_token(1, now()).await);
    assert_eq!(enroll(&single, "n1", dir.path()).await, "Enrolled as n1");
    let before = files(dir.path());
    let expired = aggregator.join_token(0, two_days_ago()).await;
    let mut unreachable = aggregator.join_token(0, now()).await;
    unreachable.addresses = vec!["127.0.0.1:1".into()];
    for (token, name) in [(&single, "n1"), (&join, "other"), (&expired, "n1"), (&unreachable, "n1")] {
        assert_eq!(enroll(token, name, dir.path()).await, "Already enrolled as n1");
    }
    assert_eq!(files(dir.path()), before);
    assert_eq!(enroll(&aggregator.token("n1", true).await, "n1", dir.path()).await, "Enrolled as n1");

    aggregator.registry.forget_node("test", "n1", now()).await.unwrap();
    assert_eq!(enroll(&join, "n1", dir.path()).await, "Enrolled as n1");
    assert_eq!(enroll(&join, "n1", dir.path()).await, "Already enrolled as n1");
    aggregator.registry.revoke_node("test", "n1", "", now()).await.unwrap();
    let refused = enroll(&aggregator.join_token(0, now()).await, "n1", dir.path()).await;
    assert!(refused.contains("the name is taken by node `n1`"), "{refused}");
}

#[tokio::test]
async fn an_interrupted_join_is_completed_without_a_second_use() {
    let (aggregator, dir) = (Aggregator::start().await, tempfile::tempdir().unwrap());
    let token = aggregator.join_token(1, now()).await;
    assert_eq!(enroll(&token, "n1", dir.path()).await, "Enrolled as n1");
    let paths = paths(dir.path());
    std::fs::rename(paths.key, paths.pending_key).unwrap();
    std::fs::remove_file(paths.chain).unwrap();
    assert_eq!(enroll(&token, "n1", dir.path()).await, "Enrolled as n1");
    assert_eq!(enroll(&token, "n1", dir.path()).await, "Already enrolled as n1");
}

#[tokio::test]
async fn a_refused_token_names_the_reason_and_leaves_nothing() {
    let (aggregator, dir) = (Aggregator::start().await, tempfile::tempdir().unwrap());
    let (used, revoked) = (aggregator.join_token(1, now()).await, aggregator.join_token(0, now()).await);
    let expired = aggregator.join_token(0, two_days_ago()).await;
    assert_eq!(enroll(&used, "n1", &dir.path().join("n1")).await, "Enrolled as n1");
    aggregator.registry.revoke_token("test", &revoked.id, now()).await.unwrap();
    let state = dir.path().join("n2");
    let cases = [(&used, "it is used up"), (&revoked, "it was revoked"), (&expired, "it expired at")];
    // More failures than `limits.enrol.tries_max`.
    for (token, reason) in cases.iter().cycle().take(9) {
        let error = enroll(token, "n2", &state).await;
        assert!(error.contains(reason) && error.ends_with("`quorate token create --join`"), "{error}");
        assert_eq!((files(&state).len(), aggregator.nodes()), (0, 1));
    }
    assert_eq!(enroll(&aggregator.join_token(1, now()).await, "n2", &state).await, "Enrolled as n2");
}

#[tokio::test]
async fn switching_aggregators_needs_force() {
    let (old, new, dir) =
        (Aggregator::start().await, Aggregator::start().await, tempfile::tempdir().unwrap());
    enroll(&old.join_token(0, now()).await, "n1", dir.path()).await;
    let (token, before) = (new.join_token(0, now()).await, files(dir.path()));
    let error = enroll(&token, "n1", dir.path()).await;
    assert!(error.contains("with another aggregator") && error.contains("--force"), "{error}");
    assert_eq!((files(dir.path()), new.nodes()), (before, 0));
    assert_eq!(enroll_with(&token, "n1", dir.path(), true).await, "Enrolled as n1");
    assert_eq!(enroll_with(&token, "n1", dir.path(), true).await, "Already enrolled as n1");
}

/// The listener closes connections beyond its per-address limit.
#[tokio::test]
async fn retries_when_the_connection_is_dropped() {
    let (aggregator, dir) = (Aggregator::start().await, tempfile::tempdir().unwrap());
    let mut token = aggregator.join_token(0, now()).await;
    let proxy = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    token.addresses = vec![proxy.local_addr().unwrap().to_string(), "127.0.0.1:1".into()];
    let address = aggregator.address.clone();
    tokio::spawn(async move {
        drop(proxy.accept().await);
        let (mut from, _) = proxy.accept().await.unwrap();
        let mut to = tokio::net::TcpStream::connect(address).await.unwrap();
        tokio::io::copy_bidirectional(&mut from, &mut to).await.ok();
    });
    assert_eq!(enroll(&token, "n1", dir.path()).await, "Enrolled as n1");
}
