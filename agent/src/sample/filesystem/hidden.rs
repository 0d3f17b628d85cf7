//! Finds mounts that a mount on a parent directory hides. `statvfs` on their mount point would report that other
//! filesystem.
//!
//! The order of `/proc/1/mounts` does not settle this, because mounts can be moved, as they are at boot. The mount tree
//! in `/proc/1/mountinfo` does.

use super::mount::unescape;
use std::collections::{HashMap, HashSet};

/// The directories that contain a mount point, except the root.
pub(super) fn parents(point: &[u8]) -> impl Iterator<Item = &[u8]> {
    (1..point.len()).filter(|at| point[*at] == b'/').map(|at| &point[..at])
}

/// The mount points in `mountinfo` at which no mount can be reached.
pub(super) fn points(mountinfo: &[u8]) -> HashSet<Vec<u8>> {
    // The ID of the parent mount and the mount point, by mount ID.
    let mut mounts: HashMap<&[u8], (&[u8], &[u8])> = HashMap::new();
    for line in mountinfo.split(|b| *b == b'\n') {
        let mut fields = line.split(|b| *b == b' ');
        if let (Some(id), Some(parent), Some(point)) = (fields.next(), fields.next(), fields.nth(2)) {
            mounts.insert(id, (parent, point));
        }
    }

    let places: HashSet<(&[u8], &[u8])> = mounts.values().copied().collect();
    let mut hidden = HashSet::new();
    let mut visible = HashSet::new();
    for mount in mounts.values() {
        // The root of a namespace can be its own parent.
        let chain = std::iter::successors(Some(mount), |at| mounts.get(at.0).filter(|parent| parent != at));
        let is_hidden = chain
            .take(mounts.len())
            .any(|(parent, point)| parents(point).any(|above| places.contains(&(*parent, above))));
        if is_hidden { &mut hidden } else { &mut visible }.insert(mount.1);
    }

    hidden.difference(&visible).map(|point| unescape(point)).collect()
}
