//! Counts the situations a run encountered, to show that the runs exercise the faults.

macro_rules! met {
    ($type:ident: $($(#[$doc:meta])* $name:ident,)*) => {
        /// What happened in a run, and how often.
        #[derive(Clone, Debug, Default)]
        pub struct $type {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl $type {
            /// Adds the counts of another run.
            pub fn add(&mut self, other: &$type) {
                $(self.$name += other.$name;)*
            }

            /// What never happened.
            pub fn missing(&self) -> Vec<&'static str> {
                let all = [$((stringify!($name), self.$name)),*];
                all.into_iter().filter(|(_, times)| *times == 0).map(|(name, _)| name).collect()
            }
        }
    };
}

met! {
    Met:
    /// Links that broke.
    breaks,
    registered,
    retired,
    /// Slots that were used again.
    reused,
    /// Key frames in the middle of an epoch.
    resent,
    /// Ticks evicted from memory.
    overflowed,
    /// Sessions that could not keep up with the ticks.
    behind,
    /// Backfill segments and loss reports sent.
    pieces,
    losses,
    /// Replies to them that were lost.
    unanswered,
    agent_kills,
    agent_power_cuts,
    aggregator_kills,
    aggregator_power_cuts,
    /// Both sides at once.
    both,
    /// Agents that lost their state directory.
    wiped,
    /// Agents whose state directory is an older copy of itself.
    restored,
    /// Aggregators whose disk is an older copy of itself.
    set_back,
    /// Agents that began on a disk without room.
    agent_starts_on_a_full_disk,
    /// Processes that ended inside a call to their disk.
    agent_deaths_inside,
    aggregator_deaths_inside,
    /// Calls to a disk that failed.
    agent_faults,
    aggregator_faults,
    /// Stores that did not open at first.
    unopened,
    failed_commits,
    /// A Hello named three epochs or more.
    several_epochs,
    /// Ledgers that had no room for another range.
    full_ledgers,
    /// Frames whose loss was declared only by their absence from a Hello.
    undeclared_holes,
    /// A loss was recorded, but its segment was not deleted.
    cut_apart,
    /// Nodes that were away for several seals without having received their durability acknowledgements.
    silent_over_seals,
    /// The power was cut when the store had just been opened.
    cut_after_replay,
    agent_clock_steps,
    aggregator_clock_steps,
    /// Frames announced in a Hello were wiped before any was sent.
    announced_and_never_sent,
    /// Windows that were sealed.
    seals,
}

met! {
    PairMet:
    disks_lost,
    failovers_during_backfill,
    takeovers_from_a_paused_leader,
    /// The new leader's disk had ledgers from an earlier term.
    takeovers_with_older_state,
    /// It was cut off from the database, and another had taken over.
    sessions_with_a_former_leader,
    /// Backfill responses that arrived during the next session's greeting or after it.
    stray_responses,
    agent_restarts,
    earlier_epochs_resent,
    /// Loss reports sent.
    losses,
    samples_declared_lost,
}
