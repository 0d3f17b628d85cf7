//! TCP sockets by state, counted in the kernel's tables.

use crate::sample::HostPaths;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};

/// Read limit per table: about 50,000 sockets.
const BYTES_MAX: u64 = 8 << 20;
/// In the kernel's numbering, from 1.
const STATES: [&str; 12] = [
    "established",
    "syn_sent",
    "syn_received",
    "fin_wait1",
    "fin_wait2",
    "time_wait",
    "close",
    "close_wait",
    "last_ack",
    "listen",
    "closing",
    "new_syn_received",
];

/// Counts sockets by state, omitting states without any.
pub(crate) fn by_state(root: &HostPaths) -> BTreeMap<String, u32> {
    let mut counts = BTreeMap::new();
    for table in ["proc/net/tcp", "proc/net/tcp6"] {
        let Ok(file) = File::open(root.join(table)) else { continue };
        let lines = BufReader::new(file.take(BYTES_MAX)).lines().map_while(Result::ok);
        for state in lines.skip(1).filter_map(|line| state(&line)) {
            *counts.entry(state.to_owned()).or_default() += 1;
        }
    }
    counts
}

/// The fourth column.
fn state(line: &str) -> Option<&'static str> {
    let number = usize::from_str_radix(line.split_whitespace().nth(3)?, 16).ok()?;
    STATES.get(number.checked_sub(1)?).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_are_counted() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(by_state(&HostPaths::below(dir.path())), BTreeMap::new());
        std::fs::create_dir_all(dir.path().join("proc/net")).unwrap();
        let text = "  sl  local_address rem_address   st tx_queue\n\
                    0: 0100007F:1D13 00000000:0000 0A 00000000:00000000\n\
                    1: 0100007F:1D13 0100007F:9C40 01 00000000:00000000\n\
                    2: 0100007F:1D13 0100007F:9C41 01 00000000:00000000\n\
                    3: 0100007F:1D13 0100007F:9C42 FF 00000000:00000000\n\
                    4: broken\n";
        quorate_common::atomic_file::create(&dir.path().join("proc/net/tcp"), text.as_bytes(), 0o600)
            .unwrap();
        let expect = [("established".to_owned(), 2), ("listen".to_owned(), 1)];
        assert_eq!(by_state(&HostPaths::below(dir.path())), expect.into());
    }
}
