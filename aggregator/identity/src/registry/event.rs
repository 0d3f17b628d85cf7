//! Change events. An audited edit stores one in its own transaction; `quorate-causes` does the rest.

use super::{Audit, from_millis, to_hex};
use quorate_common::model::time::WallTime;
use quorate_common::tls::sha256;
use quorate_db::{self as db, Value};

/// A change. Absent values are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// When it happened. Milliseconds are stored.
    pub at: WallTime,
    /// One word, such as `restart`.
    pub kind: String,
    /// The node that changed.
    pub node: String,
    /// The service, unit or container that changed.
    pub service: String,
    /// The name of the rule that was edited.
    pub rule: String,
    /// One line.
    pub text: String,
    /// The user who made or recorded the change.
    pub user: String,
    /// A restart that a supervisor made and counted.
    pub is_automatic: bool,
}

/// Selects events. Empty fields match everything.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct EventFilter {
    /// At or after this time.
    pub from: Option<WallTime>,
    /// At or before this time.
    pub to: Option<WallTime>,
    /// With both a node and a service, an event needs only one of them. One about the whole fleet needs neither.
    pub node: String,
    /// See `node`.
    pub service: String,
    /// Of this kind.
    pub kind: String,
}

impl Event {
    /// The kind of Quorate's own edits and reloads.
    pub const CONFIG: &str = "config";

    /// An event without a node, service or user.
    pub fn new(at: WallTime, kind: &str, text: String) -> Event {
        Event { at: from_millis(at.as_millis()), kind: kind.to_owned(), text, ..Event::default() }
    }

    /// 16 hexadecimal digits, hashed from the time and the texts.
    pub fn id(&self) -> String {
        let fields = format!("{} {:?}", self.at.as_millis(), self.texts());
        to_hex(&sha256(fields.as_bytes())).chars().take(16).collect()
    }

    fn texts(&self) -> [&String; 6] {
        [&self.kind, &self.node, &self.service, &self.rule, &self.text, &self.user]
    }

    /// The event for an audited edit that can affect alerts. Details are left out: only admins may read them.
    pub(super) fn of_edit(&Audit { actor, action, subject, .. }: &Audit<'_>, now: WallTime) -> Option<Event> {
        let (what, verb) = match action.split_once('_')? {
            ("create", what @ ("check" | "quorum" | "rule")) => (what, "created"),
            ("update", what @ ("check" | "quorum" | "rule" | "node")) => (what, "edited"),
            ("delete", what @ ("check" | "quorum" | "rule")) => (what, "deleted"),
            ("revoke", "node") => ("node", "revoked"),
            ("forget", "node") => ("node", "removed"),
            _ => return None,
        };
        let mut event = Event::new(now, Event::CONFIG, format!("{what} {subject} was {verb}"));
        event.user = actor.to_owned();

        let field = match what {
            "check" | "quorum" => &mut event.service,
            "rule" => &mut event.rule,
            _ => &mut event.node,
        };
        subject.clone_into(field);
        Some(event)
    }
}

impl EventFilter {
    /// Whether it selects an event.
    pub fn matches(&self, event: &Event) -> bool {
        let places = [(&self.node, &event.node), (&self.service, &event.service)];
        let is_fleet_wide = [&event.node, &event.service, &event.rule].iter().all(|name| name.is_empty());
        let mut wanted = places.iter().filter(|(wanted, _)| !wanted.is_empty()).peekable();
        self.from.is_none_or(|from| event.at.as_millis() >= from.as_millis())
            && self.to.is_none_or(|to| event.at <= to)
            && (self.kind.is_empty() || self.kind == event.kind)
            && (wanted.peek().is_none() || is_fleet_wide || wanted.any(|(wanted, own)| wanted == own))
    }
}

/// The statement that stores events, except those that are stored already.
pub fn insert_events(events: &[Event]) -> db::Query {
    let row = |event: &Event| -> Vec<Value> {
        let first =
            [Value::from(event.id()), event.at.as_millis().into(), i64::from(event.is_automatic).into()];
        first.into_iter().chain(event.texts().map(Value::from)).collect()
    };
    let mut sql =
        db::query("INSERT INTO events (id, at_ms, automatic, kind, node, service, rule, body, actor)");
    sql.push_values(events.iter().map(row)).push(" ON CONFLICT (id) DO NOTHING");
    sql
}

#[cfg(test)]
mod tests {
    use super::super::RuleRow;
    use super::super::tests::open;
    use super::*;

    #[tokio::test]
    async fn events_are_stored_once_filtered_and_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let registry = open(&dir).await;
        let at = |seconds: i64| WallTime(seconds * 1_000_000_000);
        let event = |seconds, node: &str, service: &str| Event {
            node: node.into(),
            service: service.into(),
            is_automatic: service == "db",
            ..Event::new(at(seconds), "restart", "text".into())
        };
        let all = [event(4, "", ""), event(3, "n1", "db"), event(2, "n2", "shop"), event(1, "n1", "")];
        registry.write_events(&all).await.unwrap();
        registry.write_events(&all).await.unwrap();
        for (node, service, from, expected) in [
            ("", "", 0, vec![0, 1, 2, 3]),
            ("n1", "", 0, vec![0, 1, 3]),
            ("", "shop", 0, vec![0, 2]),
            ("n1", "shop", 2, vec![0, 1, 2]),
        ] {
            let (node, service, from) = (node.into(), service.into(), Some(at(from)));
            let filter = EventFilter { node, service, from, ..EventFilter::default() };
            let expected: Vec<Event> = expected.into_iter().map(|at: usize| all[at].clone()).collect();
            assert_eq!(registry.list_events(&filter, 9).await.unwrap(), expected);
            assert_eq!(all.iter().filter(|it| filter.matches(it)).cloned().collect::<Vec<_>>(), expected);
        }

        registry.delete_event("ann", &all[0].id(), at(5)).await.unwrap();
        assert!(registry.delete_event("ann", &all[0].id(), at(5)).await.is_err());
        let rule = RuleRow { name: "Slow".into(), definition: "secret".into() };
        registry.write_rule("ann", (None, &rule), at(6)).await.unwrap();
        registry.trim_events().await.unwrap();
        let edit = Event::new(at(6), Event::CONFIG, "rule Slow was created".into());
        let expected = [Event { rule: "Slow".into(), user: "ann".into(), ..edit }, all[1].clone()];
        assert_eq!(registry.list_events(&EventFilter::default(), 2).await.unwrap(), expected);
    }
}
