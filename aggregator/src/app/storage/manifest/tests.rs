//! Losses raise the alert once, and the stores' own changes never do.

use super::*;
use tempfile::TempDir;

const WAL: &str = "log-short-300-00000000000000ff.qj1";
const BLOCK: &str = "block-0000000002-1000000000-2000000000.qlb1";

type Change = fn(&Manifest, &Path) -> io::Result<()>;

/// A state directory with a WAL file and a block, and the path of the former.
fn written() -> (TempDir, Manifest, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    for directory in ["history/future", LOGS] {
        fs::create_dir_all(dir.path().join(directory)).unwrap();
    }
    let manifest = Manifest::load(dir.path());
    let wal = manifest.path(WAL).unwrap();
    manifest.append(&wal, &[1; 100]).unwrap();
    manifest.sync(&wal).unwrap();
    manifest.write_atomic(&manifest.path(BLOCK).unwrap(), &[1; 100]).unwrap();
    (dir, manifest, wal)
}

fn alerts_after_restart(dir: &TempDir) -> Vec<String> {
    Manifest::load(dir.path());
    damaged::list(dir.path())
}

#[test]
fn a_loss_is_reported_once_with_its_time_range() {
    let changes: [Change; 7] = [
        |_, wal| fs::remove_file(wal),
        |_, wal| fs::remove_dir_all(wal.parent().unwrap()),
        |_, wal| fs::write(wal, ""),
        |_, wal| fs::write(wal, [1_u8; 99]),
        |_, wal| fs::write(wal, [0_u8; 100]),
        |disk, wal| fs::remove_file(wal).map(|()| assert!(disk.append(wal, &[1; 200]).is_err())),
        // The directory is from another time.
        |_, wal| fs::rename(wal, wal.with_file_name(WAL.replace("300", "600"))),
    ];
    for (case, change) in changes.into_iter().enumerate() {
        let (dir, manifest, wal) = written();
        change(&manifest, &wal).unwrap();
        assert_eq!(alerts_after_restart(&dir), [WAL], "{case}");
        let (from, to) = (WallTime(300_000_000_000), WallTime(600_000_000_000));
        assert_eq!(affected(dir.path(), WAL), Some(format!("history from {from} to {to}")));
        fs::remove_file(damaged::kept_path(&dir.path().join(WAL))).unwrap();
        assert!(alerts_after_restart(&dir).is_empty(), "{case}");
    }
}

#[test]
fn own_changes_and_crashes_are_no_loss() {
    let changes: [Change; 6] = [
        |disk, wal| disk.remove(wal),
        |disk, wal| disk.shorten(wal, 50),
        // Power cuts that undo an append, leave zeros for it, and undo a removal.
        |disk, wal| disk.append(wal, &[1; 50]).and_then(|()| SystemDisk.shorten(wal, 100)),
        |disk, wal| SystemDisk.append(wal, &[0; 50]).and_then(|()| disk.sync(wal)),
        |disk, wal| disk.remove(wal).and_then(|()| fs::write(wal, [1_u8; 100])),
        // A reset of the clock.
        |_, wal| fs::rename(wal, wal.with_file_name("future").join(WAL)),
    ];
    for (case, change) in changes.into_iter().enumerate() {
        let (dir, manifest, wal) = written();
        change(&manifest, &wal).unwrap();
        assert!(alerts_after_restart(&dir).is_empty(), "{case}");
        for directory in ["history/future", LOGS] {
            fs::remove_dir_all(dir.path().join(directory)).unwrap();
        }
        assert_eq!(alerts_after_restart(&dir), [BLOCK], "{case}");
    }
}

#[test]
fn only_a_start_removes_duplicate_entries() {
    let (dir, manifest, _) = written();
    fs::write(manifest.entry(WAL, 50), "").unwrap();
    Manifest::inspect(dir.path(), true);
    assert!(manifest.entry(WAL, 100).is_file());
    assert!(alerts_after_restart(&dir).is_empty());
    assert!(!manifest.entry(WAL, 100).is_file());
}

#[test]
fn many_losses_share_an_alert_without_a_restart() {
    let (dir, manifest, _) = written();
    for number in 0..ALERTS_MAX {
        let name = format!("block-{number:010}-0-1.qlb1");
        manifest.write_atomic(&manifest.path(&name).unwrap(), b"lines").unwrap();
    }
    fs::remove_dir_all(dir.path().join(LOGS)).unwrap();
    manifest.check(false);
    assert_eq!(damaged::list(dir.path()), [LOGS]);
    assert_eq!(
        affected(dir.path(), LOGS),
        Some(format!("logs from {} to {}", WallTime(0), WallTime(2_000_000_000)))
    );
}

#[test]
fn only_blocks_are_adopted_and_a_zeroed_one_is_reported() {
    let (dir, ..) = written();
    fs::remove_dir_all(dir.path().join(DIRECTORY)).unwrap();
    let manifest = Manifest::load(dir.path());
    assert!(manifest.entries().is_empty(), "the first sync is left to the stores");
    manifest.adopt_blocks();
    assert_eq!([WAL, BLOCK].map(|name| manifest.get(name)), [None, Some(100)]);
    fs::write(manifest.path(BLOCK).unwrap(), [0_u8; 100]).unwrap();
    assert_eq!(alerts_after_restart(&dir), [BLOCK]);
}
