//! Stores the board in the registry. Each step is an event and an audit entry of the same transaction.

use super::ACTOR;
use super::board::Board;
use super::rollout::{Halt, Head, Rollout};
use super::turn::{Phase, Turn, Work};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Transaction};
use quorate_identity::registry::storage::{Audit, insert_events};
use quorate_identity::registry::{Event, Registry, RegistryError};
use serde_json::json;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

const EVENT_KIND: &str = "rollout";
const EVENT_CHARS_MAX: usize = 300;
/// Keeps a statement below the databases' limits on parameters.
const ROWS_PER_INSERT: usize = 500;
/// How often the time is stored for which a halt has held a turn.
const HELD_MS: i64 = 60_000;
const UNDECODABLE: &str = "its stored state cannot be decoded: look at its nodes, and cancel the rollout";

/// Who has made a change, for the audit log.
#[derive(Clone, Copy)]
pub(super) struct Cause<'a> {
    pub actor: &'a str,
    pub action: &'static str,
}

impl Cause<'static> {
    pub(super) const STEP: Cause<'static> = Cause { actor: ACTOR, action: "advance_rollout" };
}

/// What has changed in one rollout.
struct Change<'a> {
    old: Option<&'a Rollout>,
    new: &'a Rollout,
    turns: Vec<(&'a String, &'a Turn)>,
}

/// A row that cannot be decoded halts its rollout.
pub(super) async fn load(registry: &Registry) -> Result<Board, RegistryError> {
    let shard = shard_of(registry);
    let select = db::query_as("SELECT id, body FROM rollouts WHERE shard = $1").bind(&shard);
    let heads: Vec<(String, String)> = select.fetch_all(registry.shared_pool()).await?;
    let select = db::query_as("SELECT rollout, node, body FROM rollout_turns WHERE shard = $1").bind(&shard);
    let turns: Vec<(String, String, String)> = select.fetch_all(registry.shared_pool()).await?;

    let mut rollouts = BTreeMap::new();
    for (id, definition) in heads {
        let halt = Some(Halt { reason: UNDECODABLE.to_owned(), ..Halt::default() });
        let head = serde_json::from_str(&definition).unwrap_or(Head { halt, ..Head::default() });
        rollouts.insert(id.clone(), Rollout { id, head, turns: BTreeMap::new() });
    }

    for (id, node, state) in turns {
        let Some(rollout) = rollouts.get_mut(&id) else { continue };
        let failed =
            Turn { phase: Phase::Failed, work: Work::Begun, detail: UNDECODABLE.into(), ..Turn::default() };
        rollout.turns.insert(node, serde_json::from_str(&state).unwrap_or(failed));
    }

    let mut rollouts: Vec<Rollout> = rollouts.into_values().collect();
    rollouts.sort_by_key(|rollout| (rollout.head.ended, rollout.head.started));
    let (mut open, ended): (Vec<Rollout>, Vec<Rollout>) =
        rollouts.into_iter().partition(|it| it.head.ended.is_none());
    halt_restored(&mut open, registry).await?;
    Ok(Board { open, ended: ended.into_iter().map(Arc::new).collect() })
}

/// A rollout from a backup may have ended or been cancelled since.
async fn halt_restored(open: &mut [Rollout], registry: &Registry) -> Result<(), RegistryError> {
    if open.is_empty() {
        return Ok(());
    }

    let select =
        db::query_scalar::<i64>("SELECT COALESCE(MAX(at_ms), 0) FROM audit WHERE action = 'restore'");
    let restored_ms = select.fetch_one(registry.shared_pool()).await?;
    for rollout in open.iter_mut().filter(|it| it.head.started.max(it.head.resumed).as_millis() < restored_ms)
    {
        rollout.halt("", "it was restored from a backup, and may have gone on or ended since".to_owned());
    }
    Ok(())
}

/// Writes what differs.
pub(super) async fn save(
    registry: &Registry,
    before: &Board,
    after: &Board,
    cause: Cause<'_>,
    now: WallTime,
) -> Result<(), RegistryError> {
    let mut removed: HashMap<&str, &Rollout> = before.all().map(|rollout| (&*rollout.id, rollout)).collect();
    let changes: Vec<Change<'_>> =
        after.all().filter_map(|new| Change::of(removed.remove(&*new.id), new)).collect();
    if changes.is_empty() && removed.is_empty() {
        return Ok(());
    }

    let shard = shard_of(registry);
    let mut transaction = registry.begin_change().await?;
    for id in removed.keys() {
        for sql in [
            "DELETE FROM rollout_turns WHERE shard = $1 AND rollout = $2",
            "DELETE FROM rollouts WHERE shard = $1 AND id = $2",
        ] {
            db::query(sql).bind(&shard).bind(*id).execute(&mut transaction).await?;
        }
    }

    let mut lines = Vec::new();
    for change in &changes {
        change.write(&shard, &mut transaction).await?;
        let events = change.events(now);
        for chunk in events.chunks(ROWS_PER_INSERT) {
            insert_events(chunk).execute(&mut transaction).await?;
        }
        lines.extend(events.into_iter().map(|event| event.text).chain(change.summary(now)));
    }

    let Some(first) = changes.first() else { return Ok(transaction.commit().await?) };
    if lines.is_empty() && cause.actor == ACTOR {
        return Ok(transaction.commit().await?);
    }
    registry
        .commit(transaction, Audit::new(cause.actor, cause.action, &first.new.id, lines.join("; ")), now)
        .await
}

fn shard_of(registry: &Registry) -> String {
    let roster = registry.auth_cache().borrow().clone();
    roster.placement().map_or("default", |placement| placement.own()).to_owned()
}

impl<'a> Change<'a> {
    fn of(old: Option<&'a Rollout>, new: &'a Rollout) -> Option<Change<'a>> {
        if old.is_some_and(|old| old.head.ended.is_some()) {
            return None;
        }

        let version = |turn: &Turn| {
            (turn.step, turn.work, turn.is_prepared, turn.wants_finish, turn.held.as_millis() / HELD_MS)
        };
        let stored = |node: &str| old?.turns.get(node).map(version);
        let turns: Vec<_> =
            new.turns.iter().filter(|(node, turn)| stored(node) != Some(version(turn))).collect();

        let is_same = turns.is_empty() && old.is_some_and(|old| old.head == new.head);
        if is_same { None } else { Some(Change { old, new, turns }) }
    }

    async fn write(&self, shard: &str, transaction: &mut Transaction) -> Result<(), RegistryError> {
        let id = self.new.id.as_str();
        let sql = "INSERT INTO rollouts (shard, id, body) VALUES ($1, $2, $3) \
                   ON CONFLICT (shard, id) DO UPDATE SET body = excluded.body";
        db::query(sql)
            .bind(shard)
            .bind(id)
            .bind(json!(self.new.head).to_string())
            .execute(&mut *transaction)
            .await?;

        let row = |(node, turn): &(&String, &Turn)| -> Vec<db::Value> {
            vec![shard.into(), id.into(), node.as_str().into(), json!(turn).to_string().into()]
        };
        for chunk in self.turns.chunks(ROWS_PER_INSERT) {
            let mut insert = db::query("INSERT INTO rollout_turns (shard, rollout, node, body)");
            insert.push_values(chunk.iter().map(row));
            insert.push(" ON CONFLICT (shard, rollout, node) DO UPDATE SET body = excluded.body");
            insert.execute(&mut *transaction).await?;
        }
        Ok(())
    }

    /// One for each node that has begun and has entered another phase.
    fn events(&self, now: WallTime) -> Vec<Event> {
        let Rollout { id, head, .. } = self.new;
        let mut events = Vec::new();
        for (node, turn) in &self.turns {
            let stored = self.old.and_then(|old| old.turns.get(*node));
            if turn.began.is_none() || stored.is_some_and(|stored| stored.step == turn.step) {
                continue;
            }

            let mut text = format!("{} of {node} in rollout {id}: {}", head.spec.action, turn.phase.as_str());
            if !turn.phase.is_active() && !turn.detail.is_empty() {
                text = format!("{text}: {}", turn.detail);
            }

            let mut event = Event::new(now, EVENT_KIND, text.chars().take(EVENT_CHARS_MAX).collect());
            event.node.clone_from(*node);
            event.user.clone_from(&head.started_by);
            events.push(event);
        }
        events
    }

    fn summary(&self, now: WallTime) -> Option<String> {
        let Rollout { id, head, .. } = self.new;
        let Some(old) = self.old else { return Some(format!("rollout {id}: {}", json!(head.spec))) };
        let state = self.new.state(now);
        (old.state(now) != state).then(|| format!("rollout {id}: {state}"))
    }
}
