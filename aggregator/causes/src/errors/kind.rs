//! What a class of errors means for a ranking, whatever its words are.

/// Sets apart the classes that a ranking matches with other evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    ConnectionLimit,
    ConntrackFull,
    DiskFull,
    /// The server does not listen, or is stopping.
    NotRunning,
    OpenFiles,
    OutOfMemory,
    ReadOnly,
    /// The server is starting, or recovering from a crash.
    Starting,
    /// A state of a server that has no kind of its own.
    State,
    TaskLimit,
    Timeout,
    Unresolved,
    Other,
}

/// A resource that several services can lack at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Shortage {
    Storage,
    Files,
    Tasks,
    Conntrack,
    Memory,
    Dns,
}

impl Kind {
    /// Whether it describes a server's state, whatever its client sends.
    pub(crate) fn is_server_state(self) -> bool {
        matches!(self, Kind::State | Kind::DiskFull | Kind::ReadOnly)
    }

    pub(crate) fn shortage(self) -> Option<Shortage> {
        match self {
            Kind::DiskFull | Kind::ReadOnly => Some(Shortage::Storage),
            Kind::OpenFiles => Some(Shortage::Files),
            Kind::TaskLimit => Some(Shortage::Tasks),
            Kind::ConntrackFull => Some(Shortage::Conntrack),
            Kind::OutOfMemory => Some(Shortage::Memory),
            Kind::Unresolved => Some(Shortage::Dns),
            _ => None,
        }
    }
}
