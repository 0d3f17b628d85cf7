//! What an adapter remembers of one member. It outlives the readers, which end with their connections.

use std::any::Any;

/// One value of a type that the adapter chooses.
#[derive(Default)]
pub(crate) struct Memory(Option<Box<dyn Any + Send>>);

impl Memory {
    pub(crate) fn with<T: Any + Default + Send, R>(&mut self, update: impl FnOnce(&mut T) -> R) -> R {
        let mut state: Box<T> = self.0.take().and_then(|state| state.downcast().ok()).unwrap_or_default();
        let result = update(&mut state);
        self.0 = Some(state);
        result
    }
}
