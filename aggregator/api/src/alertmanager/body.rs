//! Parses JSON request bodies, enforcing limits during deserialization.

use super::refusal::{AlertmanagerError, short};
use crate::prometheus::time::parse_time;
use axum::http::{HeaderMap, StatusCode, header};
use quorate_common::model::time::WallTime;
use serde::de::{DeserializeOwned, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::fmt;
use std::marker::PhantomData;

/// Go's zero time, which stands for an unset timestamp.
const NEVER: &str = "0001-01-01T00:00:00";
/// Far above the limit on an alert's labels, which has the clearer message.
const PAIRS_MAX: usize = 10_000;

/// Parses a body; `what` names it in errors.
pub(crate) fn read<T: DeserializeOwned>(
    what: &str,
    headers: &HeaderMap,
    body: &[u8],
) -> Result<T, AlertmanagerError> {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or("");
    if !kind.is_empty() && !kind.to_ascii_lowercase().starts_with("application/json") {
        let text = format!("unsupported media type {:?}, only [application/json] are allowed", short(kind));
        return Err(AlertmanagerError::unread(StatusCode::UNSUPPORTED_MEDIA_TYPE, text));
    }
    if body.trim_ascii().is_empty() {
        return Err(AlertmanagerError::missing(what));
    }
    serde_json::from_slice(body).map_err(|error| unparsable(what, &error))
}

/// The error for JSON that does not match the schema.
pub(crate) fn unparsable(what: &str, error: &serde_json::Error) -> AlertmanagerError {
    let text = format!("parsing {what} body from \"\" failed, because {:.400}", error.to_string());
    AlertmanagerError::unread(StatusCode::BAD_REQUEST, text)
}

/// A list that fails to deserialize as soon as it exceeds `MAX` items.
#[derive(Debug)]
pub(crate) struct BoundedList<T, const MAX: usize>(pub Vec<T>);

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for BoundedList<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_seq(BoundedListVisitor(PhantomData))
    }
}

struct BoundedListVisitor<T, const MAX: usize>(PhantomData<T>);

impl<'de, T: Deserialize<'de>, const MAX: usize> Visitor<'de> for BoundedListVisitor<T, MAX> {
    type Value = BoundedList<T, MAX>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a list of at most {MAX} items")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut all = Vec::new();
        while let Some(one) = list.next_element()? {
            if all.len() >= MAX {
                return Err(A::Error::custom(format_args!("a list has more than {MAX} items")));
            }
            all.push(one);
        }
        Ok(BoundedList(all))
    }
}

/// Labels or annotations. Pairs with an empty or null value are dropped.
#[derive(Debug, Default)]
pub(crate) struct Pairs(pub Vec<(String, String)>);

impl<'de> Deserialize<'de> for Pairs {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(PairsVisitor)
    }
}

struct PairsVisitor;

impl<'de> Visitor<'de> for PairsVisitor {
    type Value = Pairs;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map of strings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Pairs, A::Error> {
        let mut all = Vec::new();
        while let Some((name, value)) = map.next_entry::<String, Option<String>>()? {
            if all.len() >= PAIRS_MAX {
                return Err(A::Error::custom(format_args!("a map has more than {PAIRS_MAX} entries")));
            }
            all.extend(value.filter(|value| !value.is_empty()).map(|value| (name, value)));
        }
        Ok(Pairs(all))
    }
}

/// An optional timestamp; Go's zero time becomes `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OptionalTime(pub Option<WallTime>);

impl<'de> Deserialize<'de> for OptionalTime {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = Option::<String>::deserialize(from)?.unwrap_or_default();
        if text.is_empty() || text.starts_with(NEVER) {
            return Ok(OptionalTime(None));
        }
        let ms = parse_time(&text).map_err(D::Error::custom)?;
        Ok(OptionalTime(Some(WallTime(ms.saturating_mul(1_000_000)))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_lists_and_parses_unset_times() {
        let few = |text: &str| serde_json::from_str::<BoundedList<u8, 2>>(text).map(|few| few.0);
        assert_eq!(few("[1,2]").unwrap(), [1, 2]);
        assert!(few("[1,2,3]").unwrap_err().to_string().starts_with("a list has more than 2"));
        let moment = |text: &str| serde_json::from_str::<OptionalTime>(text).map(|moment| moment.0);
        assert_eq!(moment("\"1970-01-01T00:00:01Z\"").unwrap(), Some(WallTime(1_000_000_000)));
        for none in ["null", "\"\"", "\"0001-01-01T00:00:00.000Z\""] {
            assert_eq!(moment(none).unwrap(), None, "{none}");
        }
        assert!(moment("\"soon\"").is_err());
    }
}
