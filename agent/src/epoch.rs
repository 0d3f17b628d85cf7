//! An epoch identifies one run of the agent: a counter, fsynced before use, plus a random nonce.
//!
//! The nonce alone distinguishes runs and the counter only orders them, so a failure to save the counter does not
//! prevent start-up.

use quorate_common::atomic_file;
use quorate_common::model::session::Epoch;
use quorate_common::rng::Rng;
use std::path::{Path, PathBuf};

/// Why the epoch could not be started.
#[derive(Debug, thiserror::Error)]
pub enum EpochError {
    /// The counter cannot be read.
    #[error("failed to read `{}`", .0.display())]
    Read(PathBuf, #[source] std::io::Error),
    /// The counter is not a number.
    #[error("`{}` contains `{text}`, not a number: remove it to restart the counter at 1", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The file's contents.
        text: String,
    },
    /// The kernel's boot id is malformed.
    #[error("`sys/kernel/random/boot_id` in procfs does not contain a boot id")]
    BootId,
}

/// Starts the next epoch. Without a counter file it starts at 1; the nonce distinguishes it from an earlier epoch 1.
pub fn begin(state: &Path, rng: &mut dyn Rng) -> Result<Epoch, EpochError> {
    let path = state.join("epoch");
    let last = match std::fs::read_to_string(&path) {
        Ok(text) => {
            let text = text.trim();
            let short = || text.chars().take(40).collect();
            text.parse::<u64>().map_err(|_| EpochError::Content { path: path.clone(), text: short() })?
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => 0,
        Err(error) => return Err(EpochError::Read(path, error)),
    };
    let order = last.saturating_add(1);
    if let Err(error) = atomic_file::replace(&path, format!("{order}\n").as_bytes(), atomic_file::PRIVATE) {
        tracing::warn!(class = "failure", path = %path.display(), %error, "failed to save the epoch counter");
    }

    // Reserve space for the next start, when the disk may be full.
    atomic_file::reserve(&path).ok();
    Ok(Epoch { order, nonce: rng.u64() })
}

/// The kernel's random id for this boot.
pub fn boot_id() -> Result<[u8; 16], EpochError> {
    boot_id_at(Path::new("/proc"))
}

/// As [`boot_id`], from the host's `procfs`. Some container runtimes replace the id in the container's own.
pub(crate) fn boot_id_at(procfs: &Path) -> Result<[u8; 16], EpochError> {
    let path = procfs.join("sys/kernel/random/boot_id");
    let text = std::fs::read_to_string(&path).map_err(|error| EpochError::Read(path, error))?;
    let digits: String = text.chars().filter(char::is_ascii_hexdigit).collect();
    let number = if digits.len() == 32 { u128::from_str_radix(&digits, 16).ok() } else { None };
    number.map(u128::to_be_bytes).ok_or(EpochError::BootId)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::rng::SeededRng;

    #[test]
    fn epochs_increase_and_never_repeat() {
        let state = tempfile::tempdir().unwrap();
        let mut rng = SeededRng::new(1);
        let epochs: Vec<Epoch> = (0..3).map(|_| begin(state.path(), &mut rng).unwrap()).collect();
        assert_eq!(epochs.iter().map(|epoch| epoch.order).collect::<Vec<_>>(), [1, 2, 3]);
        assert_ne!(epochs[0].nonce, epochs[1].nonce);
    }

    #[test]
    fn starts_when_counter_is_unwritable() {
        let state = tempfile::tempdir().unwrap();
        let mut rng = SeededRng::new(1);
        begin(state.path(), &mut rng).unwrap();
        // A directory where the new counter is written first: it can be neither removed nor written.
        std::fs::create_dir(state.path().join("epoch.tmp")).unwrap();
        let [one, other] = [(); 2].map(|()| begin(state.path(), &mut rng).unwrap());
        assert_eq!((one.order, other.order), (2, 2));
        assert_ne!(one.nonce, other.nonce);
    }

    #[test]
    fn boot_id_is_stable() {
        assert_eq!(boot_id().unwrap(), boot_id().unwrap());
        assert_ne!(boot_id().unwrap(), [0; 16]);
    }

    #[test]
    fn rejects_corrupt_counter() {
        let state = tempfile::tempdir().unwrap();
        std::fs::write(state.path().join("epoch"), "x1").unwrap();
        let error = begin(state.path(), &mut SeededRng::new(1)).unwrap_err().to_string();
        assert!(
            error.ends_with("contains `x1`, not a number: remove it to restart the counter at 1"),
            "{error}"
        );
    }
}
