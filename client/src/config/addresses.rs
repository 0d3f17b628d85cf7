//! The addresses of a leader and its standbys, separated by commas. Only the leader accepts connections.

use super::{Address, Target};
use quorate_common::config::{Environment, survey};
use serde::{Deserialize, Deserializer, de};
use std::fmt;
use std::path::Path;
use std::str::FromStr;

/// One or more addresses, in the order in which they are tried.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Addresses {
    pub first: Address,
    pub others: Vec<Address>,
}

/// A [`Target`], and the addresses to try after its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Targets {
    pub first: Target,
    pub others: Vec<Address>,
}

impl Addresses {
    /// The `address` of a configuration file. Loading the whole file reports its errors.
    pub(crate) fn in_file(path: &Path) -> Option<Addresses> {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct File {
            address: Option<String>,
        }
        survey::<File>("client", Some(path), &Environment::default()).0?.value.address?.parse().ok()
    }
}

impl Targets {
    pub(crate) fn addresses(&self) -> Vec<String> {
        std::iter::once(&self.first.address).chain(&self.others).map(Address::to_string).collect()
    }
}

impl From<Target> for Targets {
    fn from(first: Target) -> Targets {
        Targets { first, others: Vec::new() }
    }
}

impl From<Address> for Addresses {
    fn from(first: Address) -> Addresses {
        Addresses { first, others: Vec::new() }
    }
}

impl FromStr for Addresses {
    type Err = String;

    fn from_str(text: &str) -> Result<Addresses, String> {
        let Some((first, others)) = text.split_once(',') else { return text.parse().map(Address::into) };
        let others = others.split(',').map(|other| other.trim().parse()).collect::<Result<_, _>>()?;
        Ok(Addresses { first: first.trim().parse()?, others })
    }
}

impl fmt::Display for Targets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.addresses().join(","))
    }
}

/// Validates a list, and keeps its first address.
pub(super) fn first<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Address>, D::Error> {
    let addresses: Addresses = String::deserialize(from)?.parse().map_err(de::Error::custom)?;
    Ok(Some(addresses.first))
}

#[cfg(test)]
mod tests {
    use crate::config::{Partial, local};

    #[test]
    fn list_comes_from_the_flag_or_else_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("client.toml");
        let resolve = |stored: &str, flag: Option<&str>| {
            std::fs::write(&file, format!("address = '{stored}'\nca = 'a'\ncert = 'b'\nkey = 'c'")).unwrap();
            let addresses = flag.map(|flag| flag.parse().unwrap());
            local::resolve(Partial::default(), addresses, None, Some(dir.path()))
                .map_or_else(|e| e.to_string(), |all| all.to_string())
        };
        assert_eq!(resolve("a, b:1,[::1]", None), "a:7443,b:1,[::1]:7443");
        assert_eq!(resolve("a,b", Some("c")), "c:7443");
        assert_eq!(resolve("a", Some("c,d")), "c:7443,d:7443");
        assert!(resolve("a,b:x", None).contains("`b:x` is not host:port"));
    }
}
