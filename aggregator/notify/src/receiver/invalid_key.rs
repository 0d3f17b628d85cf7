//! Why a receiver cannot be opened.

/// An invalid key of a receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidKey {
    /// Its path in the receiver's section, such as `webhook.url`. Empty for the whole section.
    pub(crate) key: String,
    /// The rest of a sentence that starts with the key.
    pub(crate) problem: String,
}

impl InvalidKey {
    pub(crate) fn new(key: impl Into<String>, problem: impl Into<String>) -> InvalidKey {
        InvalidKey { key: key.into(), problem: problem.into() }
    }

    /// The key's path in the configuration file.
    pub fn path_in_file(&self, receiver: &str) -> String {
        if self.key.is_empty() {
            return format!("notify.receiver.{receiver}");
        }
        format!("notify.receiver.{receiver}.{}", self.key)
    }

    /// The message for a receiver in the configuration file.
    pub fn in_file(&self, receiver: &str) -> String {
        format!("`{}` {}", self.path_in_file(receiver), self.problem)
    }
}
