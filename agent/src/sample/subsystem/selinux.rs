//! The SELinux mode, from `/sys/fs/selinux` and `/etc/selinux/config`.

use super::files::{lines, number, skip_on_error};
use super::output::Output;
use crate::sample::{HostPaths, SampleError};
use quorate_common::catalog;

pub(super) fn collect(root: &HostPaths, out: &mut Output<'_>) -> Result<(), SampleError> {
    let current = number(&root.join("sys/fs/selinux"), "enforce");
    out.set_cell(&catalog::SELINUX_ENABLED, &[], i64::from(current.is_some()));

    if current.is_some() {
        let mut configured = -1;
        skip_on_error(lines(&root.join("etc/selinux/config"), |line| {
            match line.trim().strip_prefix("SELINUX=").map(|mode| mode.trim_matches('"')) {
                Some("enforcing") => configured = 1,
                Some("permissive") => configured = 0,
                _ => {}
            }
        }));
        out.set_cell(&catalog::SELINUX_CONFIG_MODE, &[], configured);
        out.set_cell(&catalog::SELINUX_CURRENT_MODE, &[], current);
    }
    Ok(())
}
