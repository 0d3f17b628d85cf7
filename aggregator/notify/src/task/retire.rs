//! Retires the receivers that a reload removes.

use super::Settings;
use crate::routing::Protocol;

/// A reload that also adds an Alertmanager receiver may only have renamed one. Its alerts then keep firing there, which is
/// safer than resolving them by mistake.
pub(super) fn removed(old: &Settings, new: &Settings) {
    let mut added = new.receivers.keys().filter(|name| !old.receivers.contains_key(*name));
    if added.any(|name| new.terms.protocol(name) == Protocol::Alertmanager) {
        return;
    }
    let removed = old.receivers.iter().filter(|(name, _)| !new.receivers.contains_key(*name));
    for (_, receiver) in removed {
        receiver.retire();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::page::Page;
    use crate::receiver::{DeliveryError, Receipt, Receiver};
    use futures_util::future::BoxFuture;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;

    #[derive(Default)]
    struct Retired(AtomicBool);

    impl Receiver for Retired {
        fn send<'a>(&'a self, _: &'a Page, _: Duration) -> BoxFuture<'a, Result<Receipt, DeliveryError>> {
            Box::pin(async { Ok(Receipt::default()) })
        }

        fn retire(&self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    #[test]
    fn only_a_receiver_that_is_neither_kept_nor_renamed_is_retired() {
        let terms =
            Arc::new(crate::test_util::terms("[receiver.old.alertmanager]\n[receiver.new.alertmanager]"));
        for (name, expect) in [("old", false), ("new", false), ("a", true)] {
            let receiver = Arc::new(Retired::default());
            let settings = |name: &str| Settings {
                terms: terms.clone(),
                receivers: [(name.into(), receiver.clone() as Arc<dyn Receiver>)].into(),
            };
            removed(&settings("old"), &settings(name));
            assert_eq!(receiver.0.load(Ordering::Relaxed), expect, "{name}");
        }
    }
}
