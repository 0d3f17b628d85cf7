//! Dedicated file systems (needs root): one that can lose power, and a small one.
//!
//! A power cut must leave the disk as it was at one instant. Copying the backing file during writes does not, and a
//! frozen file system is clean. So ext4 is stopped with its shutdown call, without a journal flush: nothing more
//! reaches the device, and data held only in memory is lost. The backing file is then copied and mounted, and the
//! kernel replays its journal as after a crash. A process that has the old file system open gets EIO on every call
//! and must not acknowledge anything more.

use rustix::thread::UnshareFlags;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

const BYTES: u64 = 192 << 20;
/// `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`; there is no program for it.
const SHUTDOWN: &str = "import fcntl, os, struct, sys\n\
    fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587d, struct.pack('I', 2))";

/// A mounted file system, unmounted on drop even if it is in use.
pub struct Volume {
    place: PathBuf,
    /// The backing file.
    image: Option<PathBuf>,
    images: u32,
    dir: TempDir,
}

impl Volume {
    /// An ext4 on a loop device.
    ///
    /// # Errors
    /// It cannot be created on this machine.
    pub fn ext4() -> Result<Volume, String> {
        let mut volume = Volume::new()?;
        let image = volume.dir.path().join("image-0");
        std::fs::File::create(&image)
            .and_then(|file| file.set_len(BYTES))
            .map_err(|error| error.to_string())?;
        run("mkfs.ext4", &["-q".as_ref(), "-F".as_ref(), image.as_ref()])?;
        volume.mount(&["-o", "loop"], &image)?;
        volume.image = Some(image);
        Ok(volume)
    }

    /// A tmpfs with these size and inode options.
    ///
    /// # Errors
    /// It cannot be created on this machine.
    pub fn tmpfs(options: &str) -> Result<Volume, String> {
        let volume = Volume::new()?;
        volume.mount(&["-t", "tmpfs", "-o", options], Path::new("tmpfs"))?;
        Ok(volume)
    }

    /// Moves this thread, and what it starts from now on, to its own mount namespace. Otherwise the agents of other
    /// tests would report a full or read-only disk.
    fn new() -> Result<Volume, String> {
        #[allow(deprecated, reason = "it is unsound only with `FILES`, and its successor needs `unsafe`")]
        rustix::thread::unshare(UnshareFlags::NEWNS)
            .map_err(|error| format!("no mount namespace: {error}"))?;
        run("mount", &["--make-rprivate", "/"].map(Path::new))?;
        let dir = tempfile::Builder::new().prefix("quorate-volume-").tempdir().unwrap();
        let place = dir.path().join("place");
        std::fs::create_dir(&place).unwrap();
        Ok(Volume { place, image: None, images: 0, dir })
    }

    fn mount(&self, options: &[&str], source: &Path) -> Result<(), String> {
        let mut args: Vec<&Path> = options.iter().map(Path::new).collect();
        args.extend([source, &self.place]);
        run("mount", &args)
    }

    /// A private directory on it, which is made if it is not there.
    pub fn state(&self) -> PathBuf {
        let state = self.place.join("state");
        std::fs::create_dir_all(&state).unwrap();
        std::fs::set_permissions(&state, std::fs::Permissions::from_mode(0o700)).unwrap();
        state
    }

    /// Where it is mounted.
    pub fn place(&self) -> &Path {
        &self.place
    }

    /// Blocks all writers, even killed ones.
    pub fn freeze(&self) {
        run("fsfreeze", &["-f".as_ref(), self.place.as_path()]).unwrap();
    }

    /// Unblocks writers.
    pub fn thaw(&self) {
        run("fsfreeze", &["-u".as_ref(), self.place.as_path()]).unwrap();
    }

    /// Makes it read-only. No file may be open for writing.
    pub fn protect(&self) {
        run("mount", &["-o".as_ref(), "remount,ro".as_ref(), self.place.as_path()]).unwrap();
    }

    /// Simulates a power cut on an ext4: later writes never reach the disk.
    pub fn cut(&self) {
        run("python3", &["-c".as_ref(), SHUTDOWN.as_ref(), self.place.as_ref()]).unwrap();
    }

    /// Remounts the disk as it was at the power cut. The old mount must not be in use.
    pub fn restore(&mut self) {
        let old = self.image.take().unwrap();
        self.images += 1;
        let new = self.dir.path().join(format!("image-{}", self.images));
        std::fs::copy(&old, &new).unwrap();
        run("umount", &[&self.place]).unwrap();
        std::fs::remove_file(old).unwrap();
        self.mount(&["-o", "loop"], &new).unwrap();
        self.image = Some(new);
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        // A process blocked on a frozen file system cannot exit. Usually it is not frozen, so ignore errors.
        run("fsfreeze", &["-u".as_ref(), self.place.as_path()]).ok();
        // Unmount lazily, because leftovers of a failed test may still use it.
        run("umount", &["-l".as_ref(), self.place.as_path()]).ok();
    }
}

fn run(program: &str, args: &[&Path]) -> Result<(), String> {
    let ended = Command::new(program).args(args).output().map_err(|error| format!("{program}: {error}"))?;
    let text = String::from_utf8_lossy(&ended.stderr).trim().to_owned();
    if ended.status.success() { Ok(()) } else { Err(format!("{program}: {text}")) }
}
