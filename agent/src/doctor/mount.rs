//! Counts mounts and finds unresponsive network mounts.
//!
//! A dead network mount blocks its caller for minutes, so each is probed on its own thread, which is abandoned on
//! timeout. At most [`ASKED_MAX`] are probed.

use crate::discover::mount_table;
use crate::sample::is_remote;
use quorate_common::terminal::finding::Finding;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

const CHECK: &str = "mounts";
/// Timeout for a network mount.
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// Maximum number of probe threads, all of which may be abandoned.
const ASKED_MAX: usize = 16;

/// Counts the mounts and probes the network ones.
pub(crate) fn check(root: &Path) -> Vec<Finding> {
    let text = match std::fs::read_to_string(root.join("proc/self/mounts")) {
        Ok(text) => text,
        Err(error) => {
            return vec![Finding::warning(CHECK, format!("failed to read the mount table: {error}"))];
        }
    };
    let mounts = parse(&text);
    let remote: Vec<&Mount> = mounts.iter().filter(|mount| mount.remote).collect();
    let (asked, unasked) = remote.split_at(remote.len().min(ASKED_MAX));
    let hung = hung(&asked.iter().map(|mount| mount.at.as_str()).collect::<Vec<_>>());
    findings(mounts.len() - remote.len(), remote.len(), &hung, unasked.len())
}

/// One line of the mount table.
#[derive(Debug, PartialEq, Eq)]
struct Mount {
    at: String,
    remote: bool,
}

fn parse(text: &str) -> Vec<Mount> {
    mount_table(text).map(|(at, kind)| Mount { at, remote: is_remote(kind) }).collect()
}

/// Probes all mounts concurrently and returns those that timed out.
fn hung(mounts: &[&str]) -> Vec<String> {
    let (answered, answers) = mpsc::sync_channel(mounts.len());
    for (number, mount) in mounts.iter().enumerate() {
        let answered = answered.clone();
        let mount = (*mount).to_owned();
        let ask = move || {
            // Even an error shows that the mount does not hang.
            drop(rustix::fs::statvfs(mount.as_str()));
            answered.send(number).ok();
        };
        // If the thread cannot start, its mount counts as unresponsive.
        std::thread::Builder::new().name("mount".into()).spawn(ask).ok();
    }

    drop(answered);
    let mut open: Vec<Option<String>> = mounts.iter().map(|mount| Some((*mount).to_owned())).collect();
    while let Ok(number) = answers.recv_timeout(ANSWER_MAX) {
        open[number] = None;
    }

    open.into_iter().flatten().collect()
}

fn findings(local: usize, remote: usize, hung: &[String], unasked: usize) -> Vec<Finding> {
    let mut findings: Vec<Finding> = hung
        .iter()
        .map(|mount| {
            let text = format!("`{mount}` did not respond within {} s", ANSWER_MAX.as_secs());
            Finding::failed("mount", text).advise("check its server, or unmount it (umount -l)")
        })
        .collect();
    if unasked > 0 {
        findings.push(Finding::warning(CHECK, format!("{unasked} network mounts were not checked")));
    }

    let answer = remote - hung.len().min(remote) - unasked.min(remote);
    findings.push(Finding::ok(CHECK, format!("{local} local, {answer} of {remote} network mounts respond")));
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::terminal::finding::Level;

    #[test]
    fn parses_mount_table() {
        let text = "/dev/vda / ext4 rw 0 0\nnas:/x /mnt/a\\040b nfs4 rw 0 0\nbroken\n";
        let mount = |at: &str, remote| Mount { at: at.into(), remote };
        assert_eq!(parse(text), [mount("/", false), mount("/mnt/a b", true)]);
    }

    #[test]
    fn reports_hung_mounts() {
        let all = findings(3, 4, &["/mnt/x".to_owned()], 1);
        let shape: Vec<_> = all.iter().map(|finding| (finding.level, finding.text.as_str())).collect();
        assert_eq!(
            shape,
            [
                (Level::Failed, "`/mnt/x` did not respond within 2 s"),
                (Level::Warning, "1 network mounts were not checked"),
                (Level::Ok, "3 local, 2 of 4 network mounts respond"),
            ]
        );
        assert_eq!(findings(3, 0, &[], 0)[0].text, "3 local, 0 of 0 network mounts respond");
    }

    #[test]
    fn responsive_mount_is_not_hung() {
        assert_eq!(hung(&["/", "/absent"]), Vec::<String>::new());
        assert_eq!(hung(&[]), Vec::<String>::new());
    }
}
