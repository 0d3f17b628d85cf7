//! Makes the incidents of the APIs agree with those that were notified. Pure.

use super::Member;
use quorate_notify::related::Notified;
use std::collections::{BTreeMap, HashMap};

type Groups<'a> = Vec<Vec<&'a Member<'a>>>;

/// Regroups notified alerts by their keys. Any other alert follows the first notified one of its failure.
///
/// Each route has its own keys, so a failure's first incidents on all routes are one.
pub(super) fn regroup<'a>(mut failures: Groups<'a>, notified: &Notified) -> Groups<'a> {
    // The largest failure of an incident provides its lead.
    failures.sort_by_key(|failure| std::cmp::Reverse(failure.len()));
    let mut slots: HashMap<&str, (usize, usize)> = HashMap::new();
    let mut groups: BTreeMap<(usize, usize), Vec<&Member<'_>>> = BTreeMap::new();
    for (number, failure) in failures.into_iter().enumerate() {
        let mut counts: HashMap<&str, usize> = HashMap::new();
        for (route, key) in failure.iter().filter_map(|it| notified.get(&it.alert.id)) {
            slots.entry(key).or_insert_with(|| {
                let count = counts.entry(route).or_default();
                *count += 1;
                (number, *count)
            });
        }

        let slot_of = |it: &Member<'_>| slots.get(&*notified.get(&it.alert.id)?.1).copied();
        let first = failure.iter().copied().find_map(slot_of).unwrap_or((number, 0));
        for member in failure {
            groups.entry(slot_of(member).unwrap_or(first)).or_default().push(member);
        }
    }

    groups.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::alert;
    use std::sync::Arc;

    #[test]
    fn notified_keys_decide_within_a_route() {
        let alerts = ["a", "b", "c", "d"].map(|id| Arc::new(alert(id)));
        let [a, b, c, d] =
            alerts.each_ref().map(|alert| Member { alert, cause: None, own: None, is_pending: false });
        for ((id, route, key), expected) in
            [(("d", "r", "1"), "abcd"), (("b", "r", "2"), "ac b d"), (("b", "other", "2"), "abc d")]
        {
            let notified = Notified::from([
                ("a".into(), ("r".into(), "1".into())),
                (id.into(), (route.into(), key.into())),
            ]);
            let groups = regroup(vec![vec![&d], vec![&a, &b, &c]], &notified);
            let ids = groups.iter().map(|group| String::from_iter(group.iter().map(|it| &*it.alert.id)));
            assert_eq!(Vec::from_iter(ids).join(" "), expected);
        }
    }
}
