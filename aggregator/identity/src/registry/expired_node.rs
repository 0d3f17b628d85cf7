//! Expired ephemeral nodes. They are no longer members, but their series stay queryable, so that the graphs of an
//! autoscaling group do not lose their past whenever it shrinks. Each shard lists its own, since it has their history.

use super::audit::AGGREGATOR;
use super::{Audit, Registry, RegistryError, attributes, node, word};
use quorate_common::model::node::{Member, MemberRole, NodeId};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Row};
use std::sync::Arc;
use tokio::sync::watch;

/// Maximum expired nodes whose history is kept. Every query considers each of them.
const EXPIRED_NODES_MAX: i64 = 10_000;

impl Registry {
    /// Removes an ephemeral node from its cluster. Returns false if it has been removed or enrolled again meanwhile.
    pub async fn expire_node(&self, member: &Member, now: WallTime) -> Result<bool, RegistryError> {
        let auth_cache = self.auth_cache.borrow().clone();
        if !auth_cache.members().contains(member) {
            return Ok(false);
        }

        let mut change = self.begin().await?;
        let sql = "INSERT INTO expired_nodes (id, name, cluster, zone, labels, expire_after_ms, expired_ms) \
                   SELECT id, name, cluster, zone, labels, expire_after_ms, $1 FROM nodes \
                   WHERE id = $2 AND cluster = $3";

        // Another shard may have just taken the node over with its new cluster.
        let insert = db::query(sql).bind(now.as_millis()).bind(member.id.0).bind(&*member.cluster);
        if insert.execute(&mut change).await? == 0 {
            return Ok(false);
        }

        node::delete(&mut change, member.name.as_str()).await?;
        let subject = member.name.as_str();
        let line = Audit { actor: AGGREGATOR, action: "expire_node", subject, detail: String::new() };
        self.commit(change, line, now).await?;
        self.expired.send_modify(|all| *all = all.iter().chain([member]).cloned().collect());
        Ok(true)
    }

    /// The expired nodes whose history is kept, oldest first. Empty until [`Registry::trim_expired_nodes`] has run.
    pub fn expired_nodes(&self) -> watch::Receiver<Arc<[Member]>> {
        self.expired.subscribe()
    }

    /// Whether the history of this expired node is kept.
    pub async fn is_expired(&self, node: NodeId) -> Result<bool, RegistryError> {
        let row = db::query("SELECT 1 FROM expired_nodes WHERE id = $1").bind(node.0);
        Ok(row.fetch_optional(&self.pool).await?.is_some())
    }

    /// Loads the expired nodes, and deletes those that expired before `before` or exceed the limit. Returns the
    /// deleted ones, whose history can be dropped.
    pub async fn trim_expired_nodes(&self, before: WallTime) -> Result<Vec<NodeId>, RegistryError> {
        // Load first: history must be queryable even if a full disk refuses the deletion.
        self.load_expired_nodes().await?;
        let sql = "DELETE FROM expired_nodes WHERE expired_ms < $1 \
                   OR id NOT IN (SELECT id FROM expired_nodes ORDER BY expired_ms DESC LIMIT $2) RETURNING id";
        let delete = db::query_scalar(sql).bind(before.as_millis()).bind(EXPIRED_NODES_MAX);
        let deleted: Vec<i64> = delete.fetch_all(&self.pool).await?;
        if !deleted.is_empty() {
            self.load_expired_nodes().await?;
        }
        Ok(deleted.into_iter().map(NodeId).collect())
    }

    async fn load_expired_nodes(&self) -> Result<(), RegistryError> {
        let rows =
            db::query("SELECT * FROM expired_nodes ORDER BY expired_ms, id").fetch_all(&self.pool).await?;
        self.expired.send_replace(rows.iter().map(read).collect::<Result<_, _>>()?);
        Ok(())
    }
}

fn read(row: &Row) -> Result<Member, RegistryError> {
    let member = Member {
        id: NodeId(row.try_get("id")?),
        name: word("name", row.try_get("name")?)?,
        cluster: row.try_get::<&str>("cluster")?.into(),
        role: MemberRole::Observer,
        zone: row.try_get::<Option<&str>>("zone")?.map(Into::into),
        weight: 1,
        maintenance: None,
        barred: None,
    };
    Ok(member.with_attributes(attributes::read(row)?))
}
