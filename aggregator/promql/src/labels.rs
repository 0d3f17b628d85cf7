//! The label set of a series in a query: sorted, including `__name__`, and with unrestricted names.
//!
//! ```text
//!   length │ name │ length │ value │ length │ name │ …        one string in one allocation
//! ```
//!
//! A query reads the labels of thousands of series once each, so cache misses dominate the cost.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

/// The label that holds the name of a metric.
pub const NAME: &str = "__name__";

/// The continuation bit. Lengths are encoded six bits per byte, lowest first, so that the string stays valid UTF-8.
const MORE: u8 = 0x40;

/// Labels sorted by name, without duplicates and, outside LogQL, without empty values. Cloning shares the allocation,
/// because most label sets pass through a query unchanged.
#[derive(Clone, Default, PartialEq, Eq, Hash, serde::Deserialize)]
#[serde(from = "Vec<(String, String)>")]
pub struct LabelSet(Arc<str>);

impl LabelSet {
    /// Builds a set from pairs. Drops empty values, and keeps the first of duplicate names.
    pub fn new<N: AsRef<str>, V: AsRef<str>>(pairs: impl IntoIterator<Item = (N, V)>) -> LabelSet {
        let mut pairs: Vec<(N, V)> = pairs.into_iter().collect();
        pairs.retain(|(_, value)| !value.as_ref().is_empty());
        pairs.sort_by(|left, right| left.0.as_ref().cmp(right.0.as_ref()));
        pairs.dedup_by(|left, right| left.0.as_ref() == right.0.as_ref());
        LabelSet::of_sorted(pairs.iter().map(|(name, value)| (name.as_ref(), value.as_ref())))
    }

    /// The value of a label; empty if it is absent.
    pub fn get(&self, name: &str) -> &str {
        self.iter().find(|(own, _)| *own == name).map_or("", |(_, value)| value)
    }

    /// The name of the metric; empty if there is none.
    pub fn name(&self) -> &str {
        self.get(NAME)
    }

    /// Sets a label, or removes it if the value is empty.
    pub fn set(&mut self, name: &str, value: &str) {
        if self.get(name) == value {
            return;
        }
        let before = self.iter().take_while(|(own, _)| *own < name);
        let behind = self.iter().skip_while(|(own, _)| *own <= name);
        *self = LabelSet::of_sorted(before.chain((!value.is_empty()).then_some((name, value))).chain(behind));
    }

    /// A copy without one label.
    pub fn without(&self, name: &str) -> LabelSet {
        self.only(|own| own != name)
    }

    /// Only the labels that are listed.
    pub fn keep(&self, names: &[String]) -> LabelSet {
        self.only(|own| names.iter().any(|name| own == *name))
    }

    /// All labels but those listed and `__name__`.
    pub fn ignore(&self, names: &[String]) -> LabelSet {
        self.only(|own| own != NAME && !names.iter().any(|name| own == *name))
    }

    /// Only the labels whose names pass a filter.
    pub fn only(&self, is_kept: impl Fn(&str) -> bool) -> LabelSet {
        LabelSet::of_sorted(self.iter().filter(|(own, _)| is_kept(own)))
    }

    /// Names and values, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut rest = &*self.0;
        std::iter::from_fn(move || Some((take(&mut rest)?, take(&mut rest)?)))
    }

    /// Its size in bytes.
    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    /// Builds a set from pairs that are sorted by name and have no duplicates. It keeps empty values, which in LogQL
    /// distinguish series.
    pub fn of_sorted<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> LabelSet {
        let mut packed = String::with_capacity(256);
        for (name, value) in pairs {
            put(&mut packed, name);
            put(&mut packed, value);
        }
        LabelSet(packed.into())
    }
}

/// Appends a length-prefixed string.
fn put(packed: &mut String, text: &str) {
    let mut length = text.len();
    while length >= MORE.into() {
        packed.push(char::from(MORE | (length as u8 % MORE)));
        length /= usize::from(MORE);
    }
    packed.push(char::from(length as u8));
    packed.push_str(text);
}

/// Reads a string written by [`put`].
#[inline]
fn take<'a>(packed: &mut &'a str) -> Option<&'a str> {
    let mut length = 0;
    let mut head = 0;
    loop {
        let byte = *packed.as_bytes().get(head)?;
        length |= usize::from(byte % MORE) << (6 * head);
        head += 1;
        if byte < MORE {
            let text;
            (text, *packed) = packed.get(head..)?.split_at_checked(length)?;
            return Some(text);
        }
    }
}

impl From<Vec<(String, String)>> for LabelSet {
    fn from(pairs: Vec<(String, String)>) -> LabelSet {
        LabelSet::new(pairs)
    }
}

impl serde::Serialize for LabelSet {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

/// Pair by pair, by name and then by value.
impl Ord for LabelSet {
    fn cmp(&self, other: &LabelSet) -> Ordering {
        let mut own = &*self.0;
        let mut others = &*other.0;
        loop {
            match (take(&mut own), take(&mut others)) {
                (Some(left), Some(right)) if left == right => {}
                (left, right) => return left.cmp(&right),
            }
        }
    }
}

impl PartialOrd for LabelSet {
    fn partial_cmp(&self, other: &LabelSet) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for LabelSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for LabelSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (at, (name, value)) in self.iter().enumerate() {
            let comma = if at == 0 { "" } else { ", " };
            let is_legacy = !name.starts_with(|c: char| c.is_ascii_digit())
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            match is_legacy {
                true => write!(f, "{comma}{name}={value:?}")?,
                false => write!(f, "{comma}{name:?}={value:?}")?,
            }
        }
        f.write_str("}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    #[test]
    fn sets_removes_and_shows() {
        let mut labels = LabelSet::new([("b", "2"), ("a", "1"), ("c", "")]);
        assert_eq!(labels.to_string(), r#"{a="1", b="2"}"#);
        labels.set("a", "");
        labels.set(NAME, "x");
        assert_eq!(labels.to_string(), r#"{__name__="x", b="2"}"#);
        assert_eq!(labels.ignore(&[]).to_string(), r#"{b="2"}"#);
        assert_eq!(labels.keep(&[NAME.to_owned()]).name(), "x");
        assert_eq!(LabelSet::new([("a.b", "1")]).to_string(), r#"{"a.b"="1"}"#);
    }

    fn drawn() -> impl Strategy<Value = BTreeMap<String, String>> {
        proptest::collection::btree_map("[ab]{1,2}", "[a@é\0]{1,2}|a{62,66}|b{4094,4098}", 0..4)
    }

    proptest! {
        #[test]
        fn behaves_like_sorted_map(one in drawn(), other in drawn()) {
            let (mut own, others) = (LabelSet::new(&one), LabelSet::new(&other));
            prop_assert!(own.iter().eq(one.iter().map(|(name, value)| (&**name, &**value))));
            prop_assert_eq!(own.cmp(&others), one.cmp(&other));
            // This is the stored format.
            let text = serde_json::to_string(&Vec::from_iter(&one)).unwrap();
            prop_assert_eq!(&serde_json::to_string(&own).unwrap(), &text);
            prop_assert_eq!(&serde_json::from_str::<LabelSet>(&text).unwrap(), &own);
            other.iter().for_each(|(name, value)| own.set(name, value));
            prop_assert_eq!(own, LabelSet::new(other.iter().chain(&one)));
        }
    }
}
