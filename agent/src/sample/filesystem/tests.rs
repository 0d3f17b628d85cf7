//! Tests of filesystems that hang, fail, disappear and return.

use super::super::golden::{Board, Tree, sample};
use super::*;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Condvar, Mutex};

const PATIENT: Duration = Duration::from_secs(30);
/// Soon over for a mount that hangs, and enough for the thread of one that does not.
const HASTY: Duration = Duration::from_millis(500);

/// Responds immediately, except for closed mount points, which block until opened.
#[derive(Default)]
struct Fake {
    /// Whether a place is closed, and how often each was asked.
    closed: Mutex<Vec<PathBuf>>,
    asked: Mutex<BTreeMap<PathBuf, usize>>,
    opened: Condvar,
}

impl Fake {
    fn close(&self, places: &[PathBuf]) {
        *self.closed.lock().unwrap() = places.to_vec();
        self.opened.notify_all();
    }

    fn asked(&self, place: &Path) -> usize {
        self.asked.lock().unwrap().get(place).copied().unwrap_or(0)
    }
}

impl Statvfs for Fake {
    fn ask(&self, place: &Path) -> Answer {
        *self.asked.lock().unwrap().entry(place.to_owned()).or_default() += 1;
        let closed = self.closed.lock().unwrap();
        drop(self.opened.wait_while(closed, |closed| closed.iter().any(|one| one == place)).unwrap());
        (!place.ends_with("broken")).then_some([1, 2, 3, 4, 5, 0]).ok_or(Failure::Failed)
    }
}

/// A host with a fake kernel.
struct Host {
    tree: Tree,
    fake: Arc<Fake>,
    filesystem: Filesystem,
    board: Board,
}

impl Host {
    fn new(mounts: &str, patience: Duration) -> Host {
        let (tree, fake) = (Tree::empty(), Arc::<Fake>::default());
        tree.write("proc/1/mounts", mounts);
        let filesystem = Filesystem::with(fake.clone(), tree.root(), (10_000, patience));
        Host { tree, fake, filesystem, board: Board::default() }
    }

    fn place(&self, name: &str) -> PathBuf {
        self.tree.root().rootfs.join(name)
    }

    /// Mount points with numbers, and those in error.
    fn round(&mut self) -> (Vec<String>, Vec<String>) {
        let said = sample(&mut self.filesystem, &mut self.board).unwrap();
        let points = |start: &str, end: &str| {
            let lines = said.lines().filter(|line| line.starts_with(start) && line.ends_with(end));
            lines
                .map(|line| {
                    line.split("mountpoint=\"/").nth(1).unwrap().split('"').next().unwrap().to_owned()
                })
                .collect()
        };
        (points("node_filesystem_size_bytes{", "} 1"), points("node_filesystem_device_error{", "} 1"))
    }
}

fn check(round: (Vec<String>, Vec<String>), well: &[&str], in_error: &[&str]) {
    assert_eq!(
        round,
        (well.iter().map(|s| (*s).to_owned()).collect(), in_error.iter().map(|s| (*s).to_owned()).collect())
    );
}

#[test]
fn hung_mount_loses_only_its_own_metrics() {
    let mut host = Host::new("/d / ext4 rw\nnas:/x /x nfs4 rw\nnas:/y /y cifs rw\n", PATIENT);
    check(host.round(), &["", "x", "y"], &[]);
    let x = host.place("x");
    host.fake.close(std::slice::from_ref(&x));
    host.filesystem.patience = HASTY;
    check(host.round(), &["", "y"], &["x"]);
    host.filesystem.patience = PATIENT;
    for _ in 0..5 {
        check(host.round(), &["", "y"], &["x"]);
    }
    assert_eq!(host.fake.asked(&x), 2, "asked no more while it hangs");
    assert_eq!(host.fake.asked(&host.place("y")), 7);
    host.fake.close(&[]);
    // Its late answer is thrown away whenever it comes; the next one is in time.
    while host.round().1 == ["x"] {
        std::thread::yield_now();
    }
    check(host.round(), &["", "x", "y"], &[]);
}

#[test]
fn hung_mounts_share_one_timeout() {
    let mounts: String = (0..50).map(|n| format!("nas:/{n} /{n:02} nfs rw\n")).collect();
    let mut host = Host::new(&mounts, HASTY);
    let places: Vec<PathBuf> = (0..50).map(|n| host.place(&format!("{n:02}"))).collect();
    host.fake.close(&places);
    let mut patience = Duration::from_millis(10);
    let all = host.filesystem.list().unwrap().0;
    all.iter().zip(&places).for_each(|(mount, place)| host.filesystem.workers.call(mount.key(), place));
    assert_eq!(host.filesystem.workers.wait(&all[0].key(), &mut patience), None);
    assert_eq!(patience, Duration::ZERO);
    let (well, in_error) = host.round();
    assert_eq!((well.len(), in_error.len()), (0, 50));
    host.fake.close(&[]);
}

#[test]
fn remounted_hung_mount_reuses_its_thread() {
    let mounts = "/d / ext4 rw\nnas:/x /x nfs rw\n";
    let mut host = Host::new(mounts, HASTY);
    let x = host.place("x");
    host.fake.close(std::slice::from_ref(&x));
    check(host.round(), &[""], &["x"]);
    for _ in 0..3 {
        host.tree.write("proc/1/mounts", "/d / ext4 rw\n");
        check(host.round(), &[""], &[]);
        host.tree.write("proc/1/mounts", mounts);
        check(host.round(), &[""], &["x"]);
    }
    assert_eq!((host.fake.asked(&x), host.filesystem.workers.len()), (1, 1));
    host.tree.write("proc/1/mounts", "/d / ext4 rw\n");
    host.fake.close(&[]);
    while host.filesystem.workers.len() > 0 {
        check(host.round(), &[""], &[]);
        std::thread::yield_now();
    }
}

#[test]
fn threads_are_bounded() {
    let count = worker::WORKERS_MAX + 3;
    let mounts: String = (0..count).map(|n| format!("nas:/{n} /{n:03} fuse.x rw\n")).collect();
    let mut host = Host::new(&mounts, PATIENT);
    let (well, in_error) = host.round();
    assert_eq!(
        (well.len(), in_error),
        (worker::WORKERS_MAX, vec!["256".to_owned(), "257".into(), "258".into()])
    );
    assert_eq!(host.filesystem.workers.len(), worker::WORKERS_MAX);
}

#[test]
fn failing_mount_reports_device_error() {
    let mut host = Host::new("/d /broken ext4 rw\nn:/ /a/broken nfs rw\n/d / ext4 rw\n", PATIENT);
    check(host.round(), &[""], &["broken", "a/broken"]);
}

#[test]
fn calls_statvfs_below_the_root() {
    let (tree, mut board) = (Tree::empty(), Board::default());
    tree.write("proc/1/mounts", "/dev/a / ext4 rw 0 0\n/dev/b /gone ext4 rw 0 0\n");
    let mut filesystem = Filesystem::new(tree.root(), 10_000, PATIENT);
    let text = sample(&mut filesystem, &mut board).unwrap();
    assert_eq!(text.lines().count(), DEFS.len() + 3);
    let hidden = "quorate_filesystem_inaccessible{device=\"/dev/b\",fstype=\"ext4\",mountpoint=\"/gone\"} 1";
    assert!(text.lines().any(|line| line == hidden), "{text}");
    let size = text.lines().find(|line| line.starts_with("node_filesystem_size_bytes{")).unwrap();
    let expect = "node_filesystem_size_bytes{device=\"/dev/a\",fstype=\"ext4\",mountpoint=\"/\"} ";
    assert!(size.strip_prefix(expect).unwrap().parse::<f64>().unwrap() > 0.0, "{size}");
    tree.write("proc/1/mounts", "");
    assert_eq!(sample(&mut filesystem, &mut board).unwrap(), "");
}

#[test]
fn reports_malformed_input() {
    let tree = Tree::empty();
    tree.write("proc/1/mounts", "/dev/a / ext4\n/dev/b\n");
    let mut filesystem = Filesystem::new(tree.root(), 10_000, PATIENT);
    let error = sample(&mut filesystem, &mut Board::default()).unwrap_err();
    let expect = "failed to parse `/proc/1/mounts` line 2: expected device, mount point and type";
    assert_eq!(error.replace(&tree.display(), ""), expect);
}

#[test]
fn distinguishes_forced_from_deliberate_read_only() {
    let mut host = Host::new("", PATIENT);
    host.tree.write("sys/fs/ext4/dm-0/errors_count", "3\n");
    host.tree.write("sys/fs/ext4/image/errors_count", "0\n");
    std::fs::create_dir_all(host.place("dev/mapper")).unwrap();
    std::os::unix::fs::symlink("../dm-0", host.place("dev/mapper/old")).unwrap();
    let mut forced = |mounts: &[&str]| {
        host.tree.write("proc/1/mounts", &(mounts.join("\n") + "\n"));
        let said = sample(&mut host.filesystem, &mut host.board).unwrap();
        let lines = said.lines().filter(|line| line.starts_with("quorate_filesystem_forced_readonly{"));
        lines.map(|line| line.rsplit('"').nth(1).unwrap().to_owned()).collect::<Vec<_>>()
    };
    let (root, image) = ("/dev/a / ext4 rw,errors=remount-ro", "/dev/image /image ext4 ro");
    let writable = [root, image, "/dev/a /bind ext4 rw", "/dev/b /data btrfs rw", "tmpfs /t tmpfs rw"];
    assert_eq!(forced(&writable), [""; 0]);
    let remounted = [root, image, "/dev/a /bind ext4 ro", "/dev/b /data btrfs ro", "tmpfs /t tmpfs ro"];
    assert_eq!(forced(&remounted), ["/data"]);
    assert_eq!(forced(&writable), [""; 0]);
    let at_start = ["/dev/c /new ext4 rw,emergency_ro", "/dev/mapper/old /old ext4 ro"];
    assert_eq!(forced(&at_start), ["/new", "/old"]);
    assert_eq!(forced(&[root]), [""; 0]);
}

#[test]
fn reports_the_hosts_mount_points_from_a_container() {
    let tree = Tree::empty();
    tree.write("data/file", "");
    tree.write("late/file", "");
    let root = tree.display();
    let own = format!("/dev/c /etc/hosts ext4 rw\n/dev/a {root} ext4 ro\n/dev/b {root}/data xfs ro\n");
    tree.write("proc/self/mounts", &own);
    let check = |init: &str, metric: &str, expect: &[&str]| {
        tree.write("proc/1/mounts", init);
        let mut filesystem = Filesystem::new(tree.root(), 10_000, PATIENT);
        let text = sample(&mut filesystem, &mut Board::default()).unwrap();
        let lines = text.lines().filter(|line| line.starts_with(metric));
        assert_eq!(lines.map(|line| line.rsplit('"').nth(1).unwrap()).collect::<Vec<_>>(), expect, "{text}");
    };
    let host = "/dev/a / ext4 rw\n/dev/b /data xfs rw\n/dev/d /late ext4 rw\n";
    check(host, "node_filesystem_size_bytes", &["/", "/data"]);
    check(host, "quorate_filesystem_inaccessible", &["/late"]);
    check(&own, "node_filesystem_size_bytes", &["/", "/data"]);
}
