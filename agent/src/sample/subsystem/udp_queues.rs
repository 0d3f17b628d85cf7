//! Memory in the queues of all UDP sockets, from `/proc/net/udp` and `/proc/net/udp6`.

use super::files::{hexadecimal, lines};
use super::output::Output;
use crate::sample::{HostPaths, SampleError};
use quorate_common::catalog;

pub(super) fn collect(root: &HostPaths, out: &mut Output<'_>) -> Result<(), SampleError> {
    for (version, file) in [("v4", "proc/net/udp"), ("v6", "proc/net/udp6")] {
        let mut tx = 0i64;
        let mut rx = 0i64;
        let exists = lines(&root.join(file), |line| {
            if let Some((sent, received)) =
                line.split_ascii_whitespace().nth(4).and_then(|word| word.split_once(':'))
            {
                tx = tx.saturating_add(hexadecimal(sent).unwrap_or(0));
                rx = rx.saturating_add(hexadecimal(received).unwrap_or(0));
            }
        })?;
        for (queue, bytes) in [("tx", tx), ("rx", rx)] {
            out.set_cell(&catalog::UDP_QUEUES, &[("ip", version), ("queue", queue)], exists.then_some(bytes));
        }
    }
    Ok(())
}
