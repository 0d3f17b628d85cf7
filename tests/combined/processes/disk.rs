//! A state directory on a small file system that can be filled.

use crate::volume::Volume;
use std::fs::File;
use std::io::Write;
use std::path::Path;

pub const AGENT_MIB: u32 = 96;
/// With less than about 80 MiB free, the copies of the databases fail, and `StateDamaged` rightly fires.
pub const AGGREGATOR_MIB: u32 = 256;

pub struct Disk {
    volume: Volume,
    /// Has no name, so closing it frees its space.
    filler: Option<File>,
    pub was_filled: bool,
}

impl Disk {
    /// Makes `state` a link to a directory on a new file system.
    pub fn new(state: &Path, size_mib: u32) -> Disk {
        let volume = Volume::tmpfs(&format!("size={size_mib}m,mode=700")).unwrap();
        std::os::unix::fs::symlink(volume.state(), state).unwrap();
        Disk { volume, filler: None, was_filled: false }
    }

    /// Makes room for a restore.
    pub fn grow(&self) {
        let mut mount = std::process::Command::new("mount");
        assert!(mount.args(["-o", "remount,size=1g"]).arg(self.volume.place()).status().unwrap().success());
    }

    pub fn set_full(&mut self, is_full: bool) {
        self.was_filled |= is_full;
        self.filler = is_full.then(|| tempfile::tempfile_in(self.volume.place()).unwrap());
        self.refill();
    }

    /// Takes the space that has become free, as the program that filled the disk would.
    pub fn refill(&mut self) {
        while self.filler.as_mut().is_some_and(|file| file.write_all(&[0; 1 << 16]).is_ok()) {}
    }
}
