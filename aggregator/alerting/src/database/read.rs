//! Queries on the alerts database, for the dispatcher and the APIs.

use super::{Database, DatabaseError};
use crate::{Alert, Change, Transition};
use quorate_common::model::alert::{AlertState, Severity};
use quorate_common::model::time::WallTime;
use quorate_db::{self as db, Row};
use std::sync::Arc;

/// Maximum rows decoded per result page.
const LOOKED_AT_MAX: usize = 100_000;
/// Rows per query.
const PAGE: usize = 1_000;

/// Selects alerts. Unset fields match everything.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Filter {
    /// In one of these states.
    pub states: Vec<AlertState>,
    /// Of one of these severities.
    pub severities: Vec<Severity>,
    /// Of this rule.
    pub rule: Option<String>,
    /// With all these labels.
    pub labels: Vec<(String, String)>,
    /// Began at or after this time.
    pub from: Option<WallTime>,
    /// Began before this time.
    pub to: Option<WallTime>,
    /// The pagination cursor: start time and id of the previous page's last alert.
    pub behind: Option<(WallTime, Arc<str>)>,
}

/// A time range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// At or after this.
    pub from: WallTime,
    /// Before this.
    pub to: WallTime,
}

/// The timestamps of an alert that fired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AlertTimestamps {
    /// Its severity.
    pub severity: Severity,
    /// Its current state.
    pub state: AlertState,
    /// When it fired, in milliseconds.
    pub fired_ms: i64,
    /// When it was first acknowledged.
    pub acked_ms: Option<i64>,
    /// When it resolved.
    pub resolved_ms: Option<i64>,
}

impl Filter {
    /// Whether an alert matches.
    pub fn matches(&self, alert: &Alert) -> bool {
        let begins_behind = |(since, id): &(WallTime, Arc<str>)| {
            (alert.since.as_millis(), &*alert.id) < (since.as_millis(), &**id)
        };
        (self.states.is_empty() || self.states.contains(&alert.state))
            && (self.severities.is_empty() || self.severities.contains(&alert.severity))
            && self.rule.as_deref().is_none_or(|rule| rule == &*alert.rule)
            && self.labels.iter().all(|(name, value)| alert.labels.get(name) == value)
            && self.from.is_none_or(|from| alert.since >= from)
            && self.to.is_none_or(|to| alert.since < to)
            && self.behind.as_ref().is_none_or(begins_behind)
    }

    /// Appends the conditions for which SQLite has the indexes of `0031_label_indexes.sql`.
    pub(super) fn push_indexed(&self, sql: &mut db::Query) {
        for (name, value) in &self.labels {
            if matches!(name.as_str(), "alertname" | "service" | "node")
                && !value.is_empty()
                && let Ok(pair) = serde_json::to_string(&(name, value))
                && let Some((key, _)) = pair.split_once("\"]")
            {
                let at = format!("instr(body, '[\"{name}\",')");
                sql.push(&format!(
                    " AND {at} > 0 AND substr(body, {at}, instr(substr(body, {at}), '\"]')) = "
                ));
                sql.push_bind(format!("{key}\""));
            }
        }
    }

    /// Appends the conditions that SQL can check.
    fn push(&self, sql: &mut db::Query, is_postgres: bool) {
        let states = self.states.iter().map(|state| format!("'{state}'")).collect::<Vec<_>>();
        let severities = self.severities.iter().map(|one| (*one as i64).to_string()).collect::<Vec<_>>();
        for (column, words) in [("state", states), ("severity", severities)] {
            if !words.is_empty() {
                sql.push(" AND ").push(column).push(" IN (").push(&words.join(", ")).push(")");
            }
        }

        if let Some(rule) = &self.rule {
            sql.push(" AND rule = ").push_bind(rule.clone());
        }

        // PostgreSQL has no index for labels, and its LIKE takes over twice as long.
        let find = if is_postgres { " AND strpos(body, " } else { " AND instr(body, " };

        // An empty value selects alerts without the label.
        let labels = self.labels.iter().filter(|(_, value)| !value.is_empty());
        for pair in labels.filter_map(|pair| serde_json::to_string(pair).ok()) {
            sql.push(find).push_bind(pair).push(") > 0");
        }

        // Bounds are inclusive at millisecond precision; `matches` applies the exact ones.
        if let Some(from) = self.from {
            sql.push(" AND since_ms >= ").push_bind(from.as_millis());
        }
        if let Some(to) = self.to {
            sql.push(" AND since_ms <= ").push_bind(to.as_millis());
        }
    }
}

impl Database {
    /// Up to `limit` transitions after `seq`, oldest first.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn since(&self, seq: u64, limit: u32) -> Result<Vec<Transition>, DatabaseError> {
        let sql = "SELECT seq, at_ms, change, body FROM transitions WHERE seq > $1 ORDER BY seq LIMIT $2";
        let rows = db::query(sql).bind(seq.cast_signed()).bind(i64::from(limit)).fetch_all(&self.reader);
        rows.await?.iter().map(transition).collect()
    }

    /// The newest `limit` transitions of one alert, oldest first.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn history(&self, alert: &str, limit: u32) -> Result<Vec<Transition>, DatabaseError> {
        let sql =
            "SELECT seq, at_ms, change, body FROM transitions WHERE alert = $1 ORDER BY seq DESC LIMIT $2";
        let rows = db::query(sql).bind(alert).bind(i64::from(limit)).fetch_all(&self.reader).await?;
        rows.iter().rev().map(transition).collect()
    }

    /// One alert, as last written.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn get(&self, id: &str) -> Result<Option<Alert>, DatabaseError> {
        let row = db::query("SELECT body FROM alerts WHERE id = $1").bind(id).fetch_optional(&self.reader);
        let alert = |row: Row| Ok::<_, DatabaseError>(serde_json::from_str(row.try_get("body")?)?);
        row.await?.map(alert).transpose()
    }

    /// Up to `limit` alert ids that start with `prefix`, in order.
    ///
    /// # Errors
    /// The read fails.
    pub async fn ids_with_prefix(&self, prefix: &str, limit: u32) -> Result<Vec<String>, DatabaseError> {
        // A range uses the primary key's index, which LIKE would not. Ids are hexadecimal.
        let ids = db::query_scalar("SELECT id FROM alerts WHERE id >= $1 AND id < $2 ORDER BY id LIMIT $3");
        Ok(ids.bind(prefix).bind(format!("{prefix}g")).bind(limit).fetch_all(&self.reader).await?)
    }

    /// Up to `limit` final alerts, newest first. The others are in memory.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn past(&self, filter: &Filter, limit: usize) -> Result<Vec<Arc<Alert>>, DatabaseError> {
        let mut found = Vec::new();
        let mut behind = filter.behind.clone();
        for _ in 0..LOOKED_AT_MAX / PAGE {
            let page = self.page(filter, behind.as_ref()).await?;
            let is_last = page.len() < PAGE;
            behind = page.last().map(|last| (last.since, last.id.clone()));
            found.extend(page.into_iter().filter(|alert| filter.matches(alert)).map(Arc::new));
            if is_last || found.len() >= limit {
                break;
            }
        }

        found.truncate(limit);
        Ok(found)
    }

    async fn page(
        &self,
        filter: &Filter,
        behind: Option<&(WallTime, Arc<str>)>,
    ) -> Result<Vec<Alert>, DatabaseError> {
        let mut sql = db::query("SELECT body FROM alerts WHERE life IS NULL");
        filter.push(&mut sql, self.reader.postgres().is_some());

        if self.reader.postgres().is_none() {
            filter.push_indexed(&mut sql);
        }

        if let Some((since, id)) = behind {
            sql.push(" AND (since_ms, id) < (").push_bind(since.as_millis());
            sql.push(", ").push_bind(id.to_string()).push(")");
        }

        sql.push(" ORDER BY since_ms DESC, id DESC LIMIT ")
            .push_bind(i64::try_from(PAGE).unwrap_or(i64::MAX));
        let rows = sql.fetch_all(&self.reader).await?;
        rows.iter().map(|row| Ok(serde_json::from_str(row.try_get("body")?)?)).collect()
    }

    /// The newest `limit` alerts that fired in `span`.
    ///
    /// # Errors
    /// The read fails or a row is invalid.
    pub async fn fired_alerts(&self, span: Span, limit: u32) -> Result<Vec<AlertTimestamps>, DatabaseError> {
        let sql = "SELECT severity, state, fired_ms, resolved_ms, (SELECT MIN(at_ms) FROM transitions \
                   WHERE alert = alerts.id AND change = 'acknowledged') AS acked_ms \
                   FROM alerts WHERE fired_ms >= $1 AND fired_ms < $2 ORDER BY fired_ms DESC LIMIT $3";
        let query = db::query(sql).bind(span.from.as_millis()).bind(span.to.as_millis());
        query.bind(i64::from(limit)).fetch_all(&self.reader).await?.iter().map(fired_alerts).collect()
    }

    #[doc(hidden)]
    pub async fn told(&self, span: Span, limit: u32) -> Result<Vec<AlertTimestamps>, DatabaseError> {
        self.fired_alerts(span, limit).await
    }
}

fn transition(row: &Row) -> Result<Transition, DatabaseError> {
    Ok(Transition {
        seq: row.try_get::<i64>("seq")?.cast_unsigned(),
        at: WallTime(row.try_get::<i64>("at_ms")?.saturating_mul(1_000_000)),
        change: word::<Change>(row.try_get("change")?)?,
        alert: Arc::new(serde_json::from_str(row.try_get("body")?)?),
    })
}

fn fired_alerts(row: &Row) -> Result<AlertTimestamps, DatabaseError> {
    let severity = usize::try_from(row.try_get::<i64>("severity")?).unwrap_or(usize::MAX);
    Ok(AlertTimestamps {
        severity: Severity::ALL.get(severity).copied().unwrap_or(Severity::Critical),
        state: word(row.try_get("state")?)?,
        fired_ms: row.try_get("fired_ms")?,
        acked_ms: row.try_get("acked_ms")?,
        resolved_ms: row.try_get("resolved_ms")?,
    })
}

fn word<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, DatabaseError> {
    Ok(serde_json::from_value(text.into())?)
}
