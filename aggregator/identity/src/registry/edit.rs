//! Edits a node's labels, cluster, zone, role and weight. Its key, ID and history stay.

use super::node::{NodeRow, check_declaration};
use super::{Audit, Declaration, Registry, RegistryError, attributes, join};
use quorate_common::model::node::{Member, MemberRole};
use quorate_common::model::time::WallTime;
use quorate_db as db;
use std::collections::{BTreeMap, BTreeSet};

/// Changes to a node. What is not set keeps its value.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct NodeEdit {
    /// Labels to set. An empty value removes the label.
    pub labels: BTreeMap<String, String>,
    /// The new cluster.
    pub cluster: Option<String>,
    /// The new zone; empty for none.
    pub zone: Option<String>,
    /// The new role.
    pub role: Option<MemberRole>,
    /// The new number of votes.
    pub weight: Option<u32>,
}

impl Registry {
    /// Applies an edit and describes each change. An edit that changes nothing is not audited.
    pub async fn update_node(
        &self,
        actor: &str,
        name: &str,
        edit: &NodeEdit,
        now: WallTime,
    ) -> Result<Vec<String>, RegistryError> {
        let mut change = self.begin().await?;
        let row = db::query("SELECT * FROM nodes WHERE name = $1").bind(name).fetch_optional(&mut change);
        let unknown = || RegistryError::NotFound { what: "node", name: name.chars().take(80).collect() };
        let member = NodeRow::read(&row.await?.ok_or_else(unknown)?, self.grace)?.member;
        let (declared, labels) = edit.apply(&member);
        check_declaration(&declared)?;
        join::check_expiry(declared.role, member.attributes().expire_after)?;

        let column = attributes::labels_column(labels.clone())?;
        let changes = describe(&member, &declared, &labels);
        if changes.is_empty() {
            return Ok(changes);
        }

        let sql =
            "UPDATE nodes SET cluster = $1, role = $2, zone = $3, weight = $4, labels = $5 WHERE id = $6";
        let update = db::query(sql).bind(&declared.cluster).bind(declared.role.as_str()).bind(&declared.zone);
        update.bind(declared.weight).bind(column).bind(member.id.0).execute(&mut change).await?;

        let line = Audit { actor, action: "update_node", subject: name, detail: changes.join(", ") };
        self.commit(change, line, now).await?;
        Ok(changes)
    }
}

impl NodeEdit {
    fn apply<'a>(&'a self, member: &'a Member) -> (Declaration, BTreeMap<&'a str, &'a str>) {
        let zone = self.zone.as_deref().or(member.zone.as_deref());
        let declared = Declaration {
            cluster: self.cluster.as_deref().unwrap_or(&member.cluster).to_owned(),
            role: self.role.unwrap_or(member.role),
            zone: zone.filter(|zone| !zone.is_empty()).map(str::to_owned),
            weight: self.weight.unwrap_or(member.weight),
            replace: false,
        };
        let mut labels: BTreeMap<&str, &str> = member.labels().iter().collect();
        labels.extend(self.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        labels.retain(|_, value| !value.is_empty());
        (declared, labels)
    }
}

fn describe(old: &Member, new: &Declaration, labels: &BTreeMap<&str, &str>) -> Vec<String> {
    let mut changes = Vec::new();
    let mut compare = |what: &str, from: Option<&str>, to: Option<&str>| {
        if from != to {
            changes.push(format!("{what} {} -> {}", from.unwrap_or("(none)"), to.unwrap_or("(none)")));
        }
    };
    compare("cluster", Some(&old.cluster), Some(&new.cluster));
    compare("zone", old.zone.as_deref(), new.zone.as_deref());
    compare("role", Some(old.role.as_str()), Some(new.role.as_str()));
    compare("weight", Some(&old.weight.to_string()), Some(&new.weight.to_string()));

    let names = old.labels().iter().map(|(name, _)| name).chain(labels.keys().copied());
    for name in names.collect::<BTreeSet<_>>() {
        compare(&format!("label {name}"), old.labels().get(name), labels.get(name).copied());
    }
    changes
}
