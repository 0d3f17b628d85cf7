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

    /// Whether a template of this name is defined, and is more than white space.
    pub fn has_body(&self, name: &str) -> bool {
        self.get(name).is_some_and(|body| !Node::are_blank(body))
    }

    /// Whether a template gives only white space, whatever the data is.
    pub fn gives_nothing(&self, template: &Template) -> bool {
        let called: Option<Vec<_>> = self.calls(template).into_iter().map(|name| self.get(name)).collect();
        let mut bodies = template.tree.defined.values().chain([&template.tree.nodes]);
        bodies.all(|body| only_calls(body)) && called.is_some_and(|all| all.iter().all(|it| only_calls(it)))
    }

    /// The names that a template calls, directly or not, besides those that it defines itself.
    pub fn calls<'a>(&'a self, template: &'a Template) -> BTreeSet<&'a str> {
        let own = &template.tree.defined;
        let mut names = BTreeSet::new();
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

/// Whether nodes write nothing but white space themselves.
fn only_calls(nodes: &[Node]) -> bool {
    nodes.iter().all(|node| match node {
        Node::Text(text) => text.trim().is_empty(),
        Node::Put(pipe) => !pipe.names.is_empty(),
        Node::Block(block) => only_calls(&block.body) && only_calls(&block.otherwise),
        Node::Invoke(..) | Node::Break | Node::Continue => true,
    })
}
