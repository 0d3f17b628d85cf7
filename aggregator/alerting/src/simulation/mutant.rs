//! Mutants: faults injected between alerts, disk and reader.

macro_rules! mutants {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// An injected fault.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Mutant {
            $($(#[$doc])* $name,)*
        }

        impl Mutant {
            /// All of them.
            pub(crate) const ALL: &[Mutant] = &[$(Mutant::$name),*];
        }
    };
}

mutants! {
    /// Engine time resets to zero on restart.
    OwnTimeForgotten,
    /// Downtime counts as engine time.
    DowntimeCounts,
    /// Alert state is lost on restart.
    LivesForgotten,
    /// Alerts are written, but not their transitions.
    TransitionsNotWritten,
    /// Transitions are written, but not the alerts.
    AlertsNotWritten,
    /// A failed write counts as successful.
    FailedIsWritten,
    /// A retried batch gets new sequence numbers.
    NumberedAgain,
    /// Alerts that never fired are not deleted.
    GoneStays,
    /// An unknown condition counts as clear.
    UnknownIsClear,
    /// An unknown condition counts as holding.
    UnknownHolds,
    /// Notifications wait for the write indefinitely.
    NeverNotifiedFromMemory,
    /// A sequence number is published before it is durable.
    PublishedBeforeWritten,
    /// Acknowledgements are not written.
    AcksNotWritten,
    /// An edited rule gets a new id.
    EditedIsAnother,
}
