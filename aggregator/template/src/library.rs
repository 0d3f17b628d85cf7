//! Named templates from several files, which other templates can call.

use crate::Template;
use crate::tree::Node;
use std::collections::{BTreeMap, BTreeSet};

/// Templates by name.
#[derive(Clone, Debug, Default)]
pub struct Library(BTreeMap<String, Vec<Node>>);

impl Library {
    /// Adds the definitions of a file, and its top level under `name`. As in Go, a definition replaces an earlier one
    /// unless it is blank.
    pub fn add(&mut self, name: &str, file: &Template) {
        let defined = file.tree.defined.iter().map(|(name, body)| (name.as_str(), body));
        for (name, body) in defined.chain([(name, &file.tree.nodes)]) {
            if !Node::are_blank(body) || !self.contains(name) {
                self.0.insert(name.to_owned(), body.clone());
            }
        }
    }

    /// Whether a template of this name is defined.
    pub fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// The names that a template calls, directly or not, besides those that it defines itself.
    pub fn calls<'a>(&'a self, template: &'a Template) -> BTreeSet<&'a str> {
        let (own, mut names) = (&template.tree.defined, BTreeSet::new());
        let mut pending: Vec<&Node> = template.tree.nodes.iter().collect();
        while let Some(node) = pending.pop() {
            match node {
                Node::Block(block) => pending.extend(block.body.iter().chain(&block.otherwise)),
                Node::Invoke(name, _) if names.insert(name.as_str()) => {
                    pending.extend(own.get(name).or_else(|| self.get(name)).into_iter().flatten());
                }
                _ => {}
            }
        }
        names.retain(|name| !own.contains_key(*name));
        names
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Vec<Node>> {
        self.0.get(name)
    }
}
