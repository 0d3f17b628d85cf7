//! Mutants: bugs planted at component boundaries to show that the final check detects them.

macro_rules! mutants {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// An injected bug.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Mutant {
            $($(#[$doc])* $name,)*
        }

        impl Mutant {
            /// All of them.
            pub const ALL: &[Mutant] = &[$(Mutant::$name),*];
        }
    };
}

mutants! {
    /// The WAL is not synced before its frames count as durable.
    AcknowledgedBeforeSync,
    /// WAL files are deleted before the chunks that cover them are on disk.
    UnlinkedBeforeSeal,
    /// What is received is acknowledged as durable.
    ReceivedIsDurable,
    /// The watermark of an acknowledgement is one frame too high.
    WatermarkOffByOne,
    /// The ranges of an acknowledgement are one frame too long.
    RangeOffByOne,
    /// Lost frames are not recorded.
    LossForgotten,
    /// Lost frames are recorded without the last one.
    LossOffByOne,
    /// An epoch ends when something of it is lost.
    EndedTooEarly,
    /// Two series have one number.
    NumberUsedAgain,
    /// A frame is counted but not stored.
    CountedAndNotKept,
    /// A frame is stored, and counted again as the next one.
    CountedTwice,
    /// A known frame is stored again.
    KeptAgain,
    /// A failed commit is not rolled back.
    NotSetBack,
    /// A loss is recorded after its segment is deleted.
    LossAfterUnlink,
    /// The agent's journal is not synced.
    JournalNotSynced,
    /// A segment is sent without the earlier registrations.
    PieceWithoutBase,
    /// A segment of an earlier boot is sent as one of this boot.
    WrongBoot,
}
