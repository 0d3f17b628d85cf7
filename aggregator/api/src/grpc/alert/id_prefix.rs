//! Expands a unique prefix of an alert ID, so that users need not type all of it.

use quorate_alerting::handle::Alerts;
use quorate_alerting::request::AlertError;
use std::collections::BTreeSet;
use std::ops::Range;

/// The length of a prefix. A shorter one could match an unrelated alert through a typo; 16 digits are a whole ID.
const DIGITS: Range<usize> = 4..16;
/// Maximum IDs named in an error.
const NAMED_MAX: u32 = 5;

/// The ID that starts with `text`; `None` if `text` is not a prefix of any.
pub(crate) async fn expand(alerts: &Alerts, text: &str) -> Result<Option<String>, AlertError> {
    if !DIGITS.contains(&text.len()) || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(None);
    }
    let prefix = text.to_ascii_lowercase();
    let stored = alerts.transitions().database().ids_with_prefix(&prefix, NAMED_MAX).await?;
    // Pending alerts, and others while the disk fails, may be only in memory.
    let active = alerts.shown().borrow().clone();
    unique(&prefix, active.alerts.iter().map(|alert| &*alert.id).chain(stored.iter().map(String::as_str)))
}

/// Whether `text` would be a prefix if it had more digits.
pub(super) fn is_too_short(text: &str) -> bool {
    (1..DIGITS.start).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn unique<'a>(prefix: &str, ids: impl Iterator<Item = &'a str>) -> Result<Option<String>, AlertError> {
    let ids: BTreeSet<&str> = ids.filter(|id| id.starts_with(prefix)).collect();
    if ids.len() <= 1 {
        return Ok(ids.first().map(|id| (*id).to_owned()));
    }
    let named = ids.into_iter().take(NAMED_MAX as usize).collect::<Vec<_>>().join(", ");
    let problem = format!("is ambiguous: `{prefix}` is a prefix of {named}; give more digits");
    Err(AlertError::Invalid { field: "alert_id", problem })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expands_only_a_unique_prefix() {
        let check = |prefix| unique(prefix, ["00ff11", "00ff22", "00ff11", "a00ff3"].into_iter());
        assert_eq!(check("00ff1").unwrap().as_deref(), Some("00ff11"));
        assert_eq!(check("00ff3").unwrap(), None);
        assert_eq!(
            check("00ff").unwrap_err().to_string(),
            "alert_id is ambiguous: `00ff` is a prefix of 00ff11, 00ff22; give more digits"
        );
    }
}
