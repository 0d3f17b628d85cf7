//! The columns `labels` and `expire_after_ms`, which nodes and tokens share.

use super::RegistryError;
use quorate_common::model::label::Labels;
use quorate_common::model::node_attributes::{NodeAttributes, node_labels};
use quorate_db::Row;
use std::time::Duration;

pub(super) fn read(row: &Row) -> Result<NodeAttributes, RegistryError> {
    let text: &str = row.try_get("labels")?;
    let invalid = || RegistryError::Row { what: "labels", value: text.to_owned() };
    let pairs: Option<Vec<_>> = text.lines().map(|line| line.split_once('=')).collect();
    let labels = Labels::new(pairs.ok_or_else(invalid)?).map_err(|_| invalid())?;
    let expire_after: Option<i64> = row.try_get("expire_after_ms")?;
    Ok(NodeAttributes::new(labels, expire_after.map(|ms| Duration::from_millis(ms.unsigned_abs()))))
}

/// Validates labels and formats them for their column. Valid labels contain no line break.
pub(super) fn labels_column<'a>(
    pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Result<String, RegistryError> {
    let invalid =
        |error| RegistryError::Invalid { field: "labels", problem: format!("are invalid: {error}") };
    let labels = node_labels(pairs).map_err(invalid)?;
    Ok(labels.iter().map(|(name, value)| format!("{name}={value}\n")).collect())
}

pub(super) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
