//! A shared list in which single items can be replaced cheaply. It is rebuilt only when a reader asks for all of it.

use crate::handle::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

/// Items with unique names.
pub(crate) struct Published<T> {
    name_of: fn(&T) -> &str,
    state: Mutex<State<T>>,
}

struct State<T> {
    /// By name.
    list: Arc<[T]>,
    /// These take precedence over `list`. `None` removes an item.
    replaced: BTreeMap<String, Option<T>>,
}

impl<T: Clone> Published<T> {
    pub(crate) fn new(name_of: fn(&T) -> &str) -> Published<T> {
        Published { name_of, state: Mutex::new(State { list: Arc::new([]), replaced: BTreeMap::new() }) }
    }

    /// All items, by name.
    pub(crate) fn all(&self) -> Arc<[T]> {
        let mut state = lock(&self.state);
        if !state.replaced.is_empty() {
            let mut items: Vec<&T> = self.items(&state).collect();
            items.sort_by(|one, other| (self.name_of)(one).cmp((self.name_of)(other)));
            state.list = items.into_iter().cloned().collect();
            state.replaced.clear();
        }
        state.list.clone()
    }

    pub(crate) fn get(&self, name: &str) -> Option<T> {
        let state = lock(&self.state);
        if let Some(item) = state.replaced.get(name) {
            return item.clone();
        }
        let index = state.list.binary_search_by(|item| (self.name_of)(item).cmp(name)).ok()?;
        state.list.get(index).cloned()
    }

    pub(crate) fn names_where(&self, is_wanted: impl Fn(&T) -> bool) -> Vec<String> {
        let state = lock(&self.state);
        self.items(&state)
            .filter(|item| is_wanted(item))
            .map(|item| (self.name_of)(item).to_owned())
            .collect()
    }

    /// Replaces all items. `list` is sorted by name.
    pub(crate) fn replace(&self, list: Arc<[T]>) {
        *lock(&self.state) = State { list, replaced: BTreeMap::new() };
    }

    /// Replaces the items with these names. Those that `items` lacks are removed.
    pub(crate) fn replace_named(&self, names: &BTreeSet<String>, items: Vec<T>) {
        let mut state = lock(&self.state);
        state.replaced.extend(names.iter().map(|name| (name.clone(), None)));
        state.replaced.extend(items.into_iter().map(|item| ((self.name_of)(&item).to_owned(), Some(item))));
    }

    fn items<'a>(&self, state: &'a State<T>) -> impl Iterator<Item = &'a T> {
        let unchanged = state.list.iter().filter(|item| !state.replaced.contains_key((self.name_of)(item)));
        unchanged.chain(state.replaced.values().flatten())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_see_added_replaced_and_removed_items() {
        let published: Published<(&str, u8)> = Published::new(|item| item.0);
        published.replace([("b", 0), ("c", 0), ("d", 0)].into());
        published.replace_named(&["a", "c", "d"].map(String::from).into(), vec![("a", 1), ("c", 1)]);

        assert_eq!(["b", "c", "d"].map(|name| published.get(name)), [Some(("b", 0)), Some(("c", 1)), None]);
        assert_eq!(published.names_where(|item| item.1 == 0), ["b"]);
        assert_eq!(*published.all(), [("a", 1), ("b", 0), ("c", 1)]);
    }
}
