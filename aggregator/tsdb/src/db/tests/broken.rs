//! Tests of unreadable and corrupt files, and of quarantine.

use super::*;
use quorate_common::disk::Opened;
use std::ffi::OsString;
use std::path::PathBuf;

/// A disk on which one file is unreadable.
struct Broken(MemoryDisk, OsString);

impl Broken {
    fn check(&self, path: &Path) -> io::Result<()> {
        if path.file_name() == Some(self.1.as_os_str()) { Err(io::ErrorKind::Other.into()) } else { Ok(()) }
    }
}

impl Disk for Broken {
    fn read(&self, path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
        self.check(path).and_then(|()| self.0.read(path, bytes_max))
    }

    fn read_part(&self, path: &Path, at: u64, bytes: usize) -> io::Result<Vec<u8>> {
        self.check(path).and_then(|()| self.0.read_part(path, at, bytes))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn Opened>> {
        self.check(path).and_then(|()| self.0.open(path))
    }

    fn length(&self, path: &Path) -> io::Result<u64> {
        self.0.length(path)
    }

    fn free(&self, directory: &Path) -> io::Result<u64> {
        self.0.free(directory)
    }

    fn write_atomic(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.0.write_atomic(path, content)
    }

    fn create_exclusive(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.0.create_exclusive(path, content)
    }

    fn append(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.0.append(path, content)
    }

    fn sync(&self, path: &Path) -> io::Result<()> {
        self.0.sync(path)
    }

    fn shorten(&self, path: &Path, bytes: u64) -> io::Result<()> {
        self.0.shorten(path, bytes)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<OsString>> {
        self.0.list(directory)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path)
    }
}

/// One sealed window, and ten frames of the next in the WAL.
fn two_windows() -> (World, NodeId) {
    let world = World::new(1);
    let mut feed = Feed::begin(&world.store, 1, 1);
    (1..=310).for_each(|seq| feed.frame(&world.store, seq));
    assert!(world.commit() && world.keep_up(330));
    (world, feed.node)
}

/// Restarts with the first file that has this prefix unreadable.
fn restart_without(world: World, beginning: &str) -> (World, String) {
    let World { disk, clock, config, seed, store, .. } = world;
    drop(store);
    let names = disk.list(Path::new("d")).unwrap();
    let name = names.into_iter().find(|name| name.to_string_lossy().starts_with(beginning)).unwrap();
    let broken = Arc::new(Broken(disk.clone(), name.clone()));
    let dice: FileNameRngs = [Box::new(SeededRng::new(77)), Box::new(SeededRng::new(78))];
    let (store, report) = Db::open_on(broken, Path::new("d"), config, clock.clone(), dice).unwrap();
    (World { disk, clock, config, seed, store, report }, name.into_string().unwrap())
}

#[test]
fn starts_despite_unreadable_file() {
    let all: Vec<i64> = (1..=310).collect();
    for (beginning, seconds) in [("log-", 299), ("ledgers-", 310), ("series-a", 310), ("series-b", 310)] {
        let (world, node) = two_windows();
        let (world, name) = restart_without(world, beginning);
        assert_eq!(world.seconds(node), all[..seconds], "{beginning}");
        // The dictionary's second copy is not read.
        let is_reported = world.report.damaged.iter().any(|(file, bytes)| *file == name && *bytes > 0);
        assert_eq!(is_reported, beginning != "series-b", "{:?}", world.report);
        let mut feed = Feed::begin(&world.store, 2, 1);
        feed.frame(&world.store, 311);
        assert!(world.commit(), "{beginning}: it goes on");
        assert!(world.keep_up(1_000));
        assert_eq!(world.names("log-").contains(&name), beginning == "log-", "nobody has a copy of it");
        assert_eq!(world.restart().seconds(node), all, "{beginning}: the disk was away for a while");
    }
}

#[test]
fn quarantines_corrupt_wal_when_sealed() {
    let (world, node) = two_windows();
    let name = world.names("log-")[0].clone();
    let path = PathBuf::from("d").join(&name);
    let mut content = world.disk.read(&path, u64::MAX).unwrap();
    let middle = content.len() / 2;
    content[middle] ^= 1;
    world.disk.write_atomic(&path, &content).unwrap();
    let world = world.restart();
    assert_eq!(world.report.damaged.len(), 1);
    assert_eq!(world.store.condition().unwrap().damaged, world.report.damaged);
    assert_eq!(world.store.condition().unwrap().quarantined, []);
    assert!(world.keep_up(1_000));
    assert_eq!((world.names("log-").len(), world.seconds(node)[..299].len()), (0, 299));
    assert_eq!(world.disk.read(&PathBuf::from("d/quarantine").join(&name), u64::MAX).unwrap(), content);
    assert_eq!(world.store.condition().unwrap().quarantined, [(name, content.len() as u64)]);
    assert_eq!(world.store.condition().unwrap().damaged, []);
}

#[test]
fn older_dictionary_never_reassigns_stored_ids() {
    for is_sealed in [false, true] {
        let world = World::new(1);
        let paths = || world.names("series-").into_iter().map(|name| Path::new("d").join(name));
        let mut known = Feed::begin(&world.store, 1, 1);
        assert!(world.commit());
        let older: Vec<_> = paths().map(|path| (world.disk.read(&path, u64::MAX).unwrap(), path)).collect();
        known.register(&world.store, SERIES + 1..SERIES + 2);
        known.frame(&world.store, 1);
        Feed::begin(&world.store, 2, 1).frame(&world.store, 1);
        assert!(world.commit() && (!is_sealed || world.keep_up(1_000)));
        assert_eq!(world.names("log-").is_empty(), is_sealed);
        paths().for_each(|path| world.disk.remove(&path).unwrap());
        older.iter().for_each(|(content, path)| world.disk.write_atomic(path, content).unwrap());
        let world = world.restart();
        assert!(world.store.has_lost_series());
        let ids = [1, 2].map(|node| world.store.intern(NodeId(node), &spec(999)));
        assert_eq!(ids, [SERIES + 1, SERIES].map(SeriesId));
    }
}

#[test]
fn lost_dictionary_skips_ids_of_every_block() {
    let world = World::new(1);
    for node in 1..=6 {
        Feed { shift: node * 300, ..Feed::begin(&world.store, node, 1) }.frame(&world.store, 1);
    }
    assert!(world.commit() && world.keep_up(2_200));
    world.names("series-").iter().for_each(|name| world.disk.remove(&Path::new("d").join(name)).unwrap());
    let world = world.restart();
    assert!(world.store.has_lost_series());
    (1..=6).for_each(|node| assert_eq!(world.store.intern(NodeId(node), &spec(999)), SeriesId(SERIES)));
}

#[test]
fn forgotten_node_has_no_lost_series() {
    let (world, node) = two_windows();
    let world = world.restart();
    assert!(!world.store.has_lost_series());
    world.store.forget(node);
    assert!(world.commit() && world.keep_up(1_000));
    assert!(!world.restart().store.has_lost_series());
}

#[test]
fn refuses_files_from_newer_version() {
    let (world, _) = two_windows();
    let World { disk, clock, config, .. } = world;
    disk.write_atomic(Path::new("d/log-short-300-00000000000000ff.qj2"), b"?").unwrap();
    let dice: FileNameRngs = [Box::new(SeededRng::new(1)), Box::new(SeededRng::new(2))];
    let error = Db::open_on(Arc::new(disk), Path::new("d"), config, clock, dice).err().unwrap();
    assert_eq!(
        error.to_string(),
        "`d/log-short-300-00000000000000ff.qj2` has format 2, written by a newer version: upgrade the aggregator"
    );
}

/// The clock may be wrong at startup, so sealed blocks give a lower bound on the time.
#[test]
fn reports_end_of_sealed_data_as_newest_time() {
    let world = World::new(1);
    let mut feed = Feed::begin(&world.store, 1, 1);
    (1..=20).for_each(|seq| feed.frame(&world.store, seq));
    assert!(world.commit() && world.keep_up(331));
    assert_eq!((world.names("log-").len(), world.names("chunks-").len()), (0, 1));
    assert_eq!(world.restart().report.newest, WallTime((BEGIN_S + 300) * SECOND));
}
