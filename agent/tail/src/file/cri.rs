//! The log files of containerd and CRI-O, as the Container Runtime Interface defines them.
//!
//! ```text
//!   2026-01-02T03:04:05.678901234Z stdout P the start of a line
//!   2026-01-02T03:04:05.678901235Z stdout F  and its end
//! ```

use crate::multiline::{Output, Part};
use crate::time::rfc3339;
use std::path::Path;

/// Removes the runtime's prefix from a line.
pub(crate) fn part(line: &[u8]) -> Option<Part<'_>> {
    let mut fields = line.splitn(4, |byte| *byte == b' ');
    let time = fields.next()?;

    let output = match fields.next()? {
        b"stdout" => Output::Stdout,
        b"stderr" => Output::Stderr,
        _ => return None,
    };

    // The format allows more tags, after a colon.
    let is_partial = match fields.next()?.trim_ascii_end() {
        [b'P'] | [b'P', b':', ..] => true,
        [b'F'] | [b'F', b':', ..] => false,
        _ => return None,
    };

    let at_ns = Some(rfc3339(str::from_utf8(time).ok()?)?);
    Some(Part { bytes: fields.next().unwrap_or_default().into(), output, at_ns, is_partial })
}

/// Whether a runtime wrote the file with this beginning. A truncation can cut its first line.
pub(super) fn is_cri(head: &[u8]) -> bool {
    head.split(|byte| *byte == b'\n').take(2).any(|line| part(line).is_some())
}

/// The labels in the kubelet's paths: `NAMESPACE_POD_UID/CONTAINER/0.log`, or `POD_NAMESPACE_CONTAINER-ID.log`.
pub(super) fn pod_labels(path: &str) -> Option<[(&'static str, &str); 3]> {
    fn fields(name: &str) -> Option<[&str; 3]> {
        name.split('_').collect::<Vec<_>>().try_into().ok()
    }

    let mut names = Path::new(path).iter().rev().filter_map(|name| name.to_str());
    let (stem, _) = names.next()?.rsplit_once(".log")?;
    let [namespace, pod, container] = if stem.parse::<u32>().is_ok() {
        let container = names.next()?;
        let [namespace, pod, _] = fields(names.next()?)?;
        [namespace, pod, container]
    } else {
        let (name, _) = stem.rsplit_once('-').filter(|(_, id)| id.len() == 64)?;
        let [pod, namespace, container] = fields(name)?;
        [namespace, pod, container]
    };
    Some([("namespace", namespace), ("pod", pod), ("container", container)])
}
