//! One condition for a service's writes, in a form that all kinds of service share.

use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Enough of some members must keep working.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Requirement {
    /// What is counted, in the plural: `votes`, `synchronous standbys`. Without providers, the whole reason.
    pub what: String,
    /// The IDs and weights of the members that count while they work.
    pub providers: Vec<(String, u32)>,
    /// The weight that must remain.
    pub need: u32,
    /// The need if 1, 2 or more members stop that the service does not list. Empty unless they can vote unseen.
    pub needs_with_joiners: Vec<u32>,
    /// It applies only if this member stops.
    pub when_stopping: Option<String>,
    /// Whether the remaining providers must reach each other.
    pub needs_links: bool,
    /// Whether only an operator can add providers, so that waiting does not help.
    pub is_fixed: bool,
}

impl Requirement {
    /// At least `need` of these members.
    pub fn count<'a>(what: &str, need: u32, ids: impl IntoIterator<Item = &'a str>) -> Requirement {
        let providers = ids.into_iter().map(|id| (id.to_owned(), 1)).collect();
        Requirement { what: what.into(), providers, need, ..Requirement::default() }
    }

    /// More than half of these members' votes, among members that reach each other.
    pub fn majority<'a>(what: &str, votes: impl IntoIterator<Item = (&'a str, u32)>) -> Requirement {
        let voters = votes.into_iter().filter(|(_, votes)| *votes > 0);
        let providers: Vec<(String, u32)> = voters.map(|(id, votes)| (id.to_owned(), votes)).collect();
        let need = providers.iter().fold(0_u32, |sum, (_, votes)| sum.saturating_add(*votes)) / 2 + 1;
        Requirement {
            what: what.into(),
            providers,
            need,
            needs_links: true,
            is_fixed: true,
            ..Requirement::default()
        }
    }

    /// A member that must not stop, and why.
    pub fn keep(id: &str, reason: &str) -> Requirement {
        Requirement::count(reason, 1, []).when_stopping(id)
    }

    /// Limits it to the stop of one member.
    #[must_use]
    pub fn when_stopping(self, id: &str) -> Requirement {
        Requirement { when_stopping: Some(id.to_owned()), ..self }
    }

    /// Whether it holds if only the members for which `works` is true remain.
    pub fn is_met(&self, works: &dyn Fn(&str) -> bool, broken_links: &BTreeSet<(String, String)>) -> bool {
        self.when_stopping.as_deref().is_some_and(works)
            || self.remaining(works, broken_links) >= u64::from(self.need)
    }

    /// The weight that must remain if this many unlisted members stop too. `None` if they make no difference.
    pub fn need_with_joiners(&self, count: usize) -> Option<u64> {
        self.needs_with_joiners.iter().take(count).next_back().map(|need| u64::from(*need))
    }

    /// The weight of the providers that work. Those with the most broken links are left out until none has one.
    pub fn remaining(&self, works: &dyn Fn(&str) -> bool, broken_links: &BTreeSet<(String, String)>) -> u64 {
        let mut left: Vec<&(String, u32)> = self.providers.iter().filter(|(id, _)| works(id)).collect();
        if self.needs_links {
            while let Some(at) = most_cut_off(&left, broken_links) {
                left.remove(at);
            }
        }
        left.iter().map(|(_, weight)| u64::from(*weight)).sum()
    }
}

/// The index of the lightest provider among those with the most broken links to the others, if any link is broken.
fn most_cut_off(providers: &[&(String, u32)], broken_links: &BTreeSet<(String, String)>) -> Option<usize> {
    let is_provider = |id: &String| providers.iter().any(|(provider, _)| provider == id);
    let links: Vec<_> =
        broken_links.iter().filter(|(from, to)| is_provider(from) && is_provider(to)).collect();
    if links.is_empty() {
        return None;
    }

    (0..providers.len()).max_by_key(|at| {
        let (id, weight) = providers[*at];
        let broken = links.iter().filter(|(from, to)| from == id || to == id).count();
        (broken, Reverse(*weight))
    })
}
