//! The assignment of clusters to shards, from the `[[shard]]` sections.

use std::collections::{BTreeMap, BTreeSet};

/// A section `[[shard]]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Shard {
    /// The `[ha] shard` of its aggregators.
    pub name: String,
    /// The gRPC addresses of its aggregators, each `host:port`. Agents and the other shards connect to them.
    pub addresses: Vec<String>,
    /// The clusters that it monitors. Exactly one shard lists none, and takes all clusters that no shard lists.
    pub clusters: Vec<String>,
}

/// A valid assignment, as one shard sees it.
#[derive(Debug)]
pub struct Placement {
    /// By name.
    shards: BTreeMap<String, Shard>,
    /// Shard names by cluster.
    owners: BTreeMap<String, String>,
    default: Shard,
    own: String,
}

impl Placement {
    /// Validates the sections for the shard named `own`.
    ///
    /// # Errors
    /// One message for each problem.
    pub fn new(shards: &[Shard], own: &str) -> Result<Placement, Vec<String>> {
        let mut problems: Vec<String> = shards.iter().flat_map(Shard::problems).collect();
        let lists: [(&str, Vec<&String>); 3] = [
            ("the name", shards.iter().map(|shard| &shard.name).collect()),
            ("the address", shards.iter().flat_map(|shard| &shard.addresses).collect()),
            ("the cluster", shards.iter().flat_map(|shard| &shard.clusters).collect()),
        ];
        for (what, list) in lists {
            let mut seen = BTreeSet::new();
            let repeated = list.into_iter().filter(|text| !seen.insert(*text));
            problems
                .extend(repeated.map(|text| format!("`[[shard]]` has {what} {text:?} twice: remove one")));
        }

        if !shards.iter().any(|shard| shard.name == own) {
            problems.push(format!("`ha.shard` is {own:?}, but no `[[shard]]` has that name"));
        }

        let defaults: Vec<&Shard> = shards.iter().filter(|shard| shard.clusters.is_empty()).collect();
        let [default] = defaults[..] else {
            problems.push(format!(
                "{} shards have no `clusters`: exactly one must leave them out, to take all other clusters",
                defaults.len()
            ));
            return Err(problems);
        };

        if !problems.is_empty() {
            return Err(problems);
        }

        let owners =
            shards.iter().flat_map(|shard| shard.clusters.iter().map(|it| (it.clone(), shard.name.clone())));
        Ok(Placement {
            shards: shards.iter().map(|shard| (shard.name.clone(), shard.clone())).collect(),
            owners: owners.collect(),
            default: default.clone(),
            own: own.to_owned(),
        })
    }

    /// The name of this aggregator's shard.
    pub fn own(&self) -> &str {
        &self.own
    }

    /// All shards, by name.
    pub fn shards(&self) -> impl Iterator<Item = &Shard> {
        self.shards.values()
    }

    /// The shard that monitors a cluster.
    pub fn owner(&self, cluster: &str) -> &Shard {
        self.owners.get(cluster).and_then(|name| self.shards.get(name)).unwrap_or(&self.default)
    }

    /// Whether this aggregator's shard monitors a cluster.
    pub fn owns(&self, cluster: &str) -> bool {
        self.owner(cluster).name == self.own
    }

    /// A text that is equal for two placements if they assign every cluster alike.
    pub fn assignment(&self) -> String {
        format!("{:?} {:?}", self.default.name, self.owners)
    }
}

impl Shard {
    fn problems(&self) -> Vec<String> {
        let name = &self.name;
        let mut problems = Vec::new();
        let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        if name.is_empty() || !name.bytes().all(is_plain) {
            problems.push(format!("shard name {name:?} must consist of lower-case letters, digits and `_`"));
        }
        if self.addresses.is_empty() {
            problems.push(format!("shard {name:?} has no `addresses`: list its aggregators as host:port"));
        }

        let invalid = self.addresses.iter().filter(|address| !is_address(address));
        problems.extend(invalid.map(|address| format!("shard {name:?}: {address:?} is not host:port")));

        if self.clusters.iter().any(|cluster| cluster.is_empty() || cluster.contains(['*', ',', ' '])) {
            problems
                .push(format!("shard {name:?}: each entry of `clusters` must be one name, not a pattern"));
        }
        problems
    }
}

fn is_address(text: &str) -> bool {
    let is_name = |host: &str| rustls::pki_types::DnsName::try_from(host).is_ok();
    text.rsplit_once(':').is_some_and(|(host, port)| {
        port.parse::<std::num::NonZeroU16>().is_ok()
            && (is_name(host) || text.parse::<std::net::SocketAddr>().is_ok())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each shard is `name addresses clusters`, with commas within the lists.
    fn place(shards: &[&str], own: &str) -> Result<Placement, Vec<String>> {
        let shard = |text: &&str| {
            let mut words = text.split(' ');
            let name = words.next().unwrap().to_owned();
            let mut list = || words.next().into_iter().flat_map(|it| it.split(',')).map(Into::into).collect();
            Shard { name, addresses: list(), clusters: list() }
        };
        Placement::new(&shards.iter().map(shard).collect::<Vec<_>>(), own)
    }

    #[test]
    fn unlisted_clusters_go_to_the_shard_without_a_list() {
        let placement = place(&["a a1:1,[::1]:1 db,web", "b 127.0.0.1:2"], "a").unwrap();
        assert!(placement.owns("db") && placement.owns("web") && !placement.owns("new"));
        assert_eq!(placement.owner("new").addresses, ["127.0.0.1:2"]);
        let reordered = place(&["b b:2", "a a:1 web,db"], "b").unwrap();
        assert_eq!(placement.assignment(), reordered.assignment());
        assert_ne!(placement.assignment(), place(&["b b:2", "a a:1 web"], "b").unwrap().assignment());
    }

    #[test]
    fn names_each_problem() {
        let check = |shards: &[&str], expect: &str| {
            let problems = place(shards, "a").unwrap_err();
            assert!(matches!(&problems[..], [problem] if problem.contains(expect)), "{problems:?}");
        };
        check(&["a a:1", "a b:1 db"], r#"the name "a" twice"#);
        check(&["a a:1", "b a:1 db"], r#"the address "a:1" twice"#);
        check(&["a a:1", "b b:1 db", "c c:1 db"], r#"the cluster "db" twice"#);
        check(&["b b:1"], "no `[[shard]]` has that name");
        check(&["a a:1", "b b:1"], "2 shards have no `clusters`");
        check(&["a a:1 db"], "0 shards have no `clusters`");
        check(&["a"], "has no `addresses`");
        check(&["a a:1", "B b:1 db"], "lower-case");
        check(&["a a:1", "b b:1 db-*"], "not a pattern");
        for address in ["a", "a:0", "https://a:1", "::1:7"] {
            check(&[&format!("a {address}")], "is not host:port");
        }
    }
}
