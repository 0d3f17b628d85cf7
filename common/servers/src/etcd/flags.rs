//! The command line in `/debug/vars`. etcd reports these settings nowhere else.

use serde::{Deserialize, Serialize};

const ELECTION_TIMEOUT_MS_MAX: u64 = 5000;
const REQUEST_BYTES_MIN: u64 = 1024;

#[derive(Default, Deserialize)]
pub(super) struct Variables {
    cmdline: Vec<String>,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Flags {
    /// A follower ignores candidates until its own election timeout has passed.
    pub elects_slowly: bool,
    pub limits_requests: bool,
    pub forces_new_cluster: bool,
}

impl Variables {
    pub(super) fn flags(&self) -> Flags {
        let number = |name| self.value(name)?.parse::<u64>().ok();
        Flags {
            elects_slowly: number("election-timeout") > Some(ELECTION_TIMEOUT_MS_MAX),
            limits_requests: number("max-request-bytes")
                .is_some_and(|bytes| (1..REQUEST_BYTES_MIN).contains(&bytes)),
            forces_new_cluster: self
                .value("force-new-cluster")
                .is_some_and(|value| !value.starts_with(['f', 'F', '0'])),
        }
    }

    /// The text after the last `--name=`, or the argument after `--name`.
    fn value(&self, name: &str) -> Option<&str> {
        self.cmdline.iter().enumerate().rev().find_map(|(at, argument)| {
            match argument.strip_prefix('-')?.trim_start_matches('-').strip_prefix(name)? {
                "" => Some(self.cmdline.get(at + 1).map_or("", String::as_str)),
                rest => rest.strip_prefix('='),
            }
        })
    }
}
