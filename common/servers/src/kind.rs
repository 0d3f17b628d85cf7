//! The declaration of a kind of server.

use crate::KINDS;
use crate::adapter::Adapter;
use crate::check::CheckKind;
use crate::collector::CollectorKind;
use crate::discovery::Discovery;
use crate::errors::Errors;
use crate::program::Program;

/// A kind of server. Each part is optional.
#[non_exhaustive]
pub struct Kind {
    /// The label `kind`, the table of its collector in a scrape job, and the group of its rules.
    pub name: &'static str,
    /// The default port of its clients.
    pub port: u16,
    /// How the agent recognises it on a host.
    pub program: Option<Program>,
    /// How the agent reads its configuration and tries its ports.
    pub discovery: Discovery,
    /// Its URL schemes, and their check.
    pub check: Option<CheckKind>,
    /// What reads its metrics and findings.
    pub collector: Option<CollectorKind>,
    /// The clusters that it can form.
    pub adapters: &'static [Adapter],
    /// How it and its drivers word their errors.
    pub errors: Option<Errors>,
    /// The text of its `rules.toml`.
    pub rules: &'static str,
}

impl Kind {
    /// A kind without any part.
    pub(crate) const fn new(name: &'static str, port: u16) -> Kind {
        Kind {
            name,
            port,
            program: None,
            discovery: Discovery::DEFAULT,
            check: None,
            collector: None,
            adapters: &[],
            errors: None,
            rules: "",
        }
    }

    /// One kind by its name.
    pub fn named(name: &str) -> Option<&'static Kind> {
        KINDS.iter().copied().find(|kind| kind.name == name)
    }

    /// The kind whose check has this URL scheme, which is in lower case.
    pub fn of_scheme(scheme: &str) -> Option<&'static Kind> {
        KINDS.iter().copied().find(|kind| kind.schemes().contains(&scheme))
    }

    /// The URL schemes of its check.
    pub fn schemes(&self) -> &'static [&'static str] {
        self.check.as_ref().map_or(&[], |check| check.schemes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn names_and_schemes_select_one_kind() {
        let mut names = BTreeSet::new();
        let mut schemes: BTreeSet<&str> = Adapter::all().map(|adapter| adapter.kind).collect();
        assert_eq!(schemes.len(), Adapter::all().count());

        for kind in KINDS {
            assert!(names.insert(kind.name), "{}", kind.name);
            for scheme in kind.schemes() {
                assert!(schemes.insert(scheme), "{scheme}");
            }
        }
        assert_eq!(Kind::of_scheme("mysql+tls").map(|kind| kind.port), Some(3306));
    }

    #[test]
    fn a_program_has_the_name_of_its_kind() {
        for kind in KINDS {
            assert!(kind.program.as_ref().is_none_or(|program| program.name == kind.name), "{}", kind.name);
        }
    }
}
