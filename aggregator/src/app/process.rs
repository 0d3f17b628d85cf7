//! The async runtime, the file that reports readiness, and restarting in place.

use crate::app::monitoring::crash_loop;
use quorate_common::atomic_file;
use quorate_common::program::Failure;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::{CString, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// A full disk must not prevent the start.
pub(super) fn write_ready(path: &Path, ready: &impl serde::Serialize) -> Result<(), Failure> {
    let text = serde_json::to_vec(ready).map_err(|error| Failure::failed(&error))?;
    match atomic_file::replace(path, &text, atomic_file::PUBLIC) {
        Err(error) if error.kind() == std::io::ErrorKind::StorageFull => {
            tracing::error!(class = "failure", "failed to write the ready file: the disk is full");
            Ok(())
        }
        written => written.map_err(|error| Failure::failed(&error)),
    }
}

pub(super) fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .max_blocking_threads(8)
        .build()
        .map_err(|error| Failure::failed(&error))
}

/// This process's executable, or the one that an upgrade has put in its place.
pub(super) fn program() -> std::io::Result<&'static PathBuf> {
    // The first answer stays, because the kernel's follows a file that an upgrade renames.
    static PROGRAM: std::sync::OnceLock<PathBuf> = std::sync::OnceLock::new();
    let running = std::env::current_exe()?;
    let replaced = running.to_str().and_then(|path| path.strip_suffix(" (deleted)")).map(PathBuf::from);
    let program = PROGRAM.get_or_init(|| replaced.unwrap_or(running));
    program.metadata().map(|_| program)
}

/// Replaces the process with a new one that has the same arguments. Returns only an error.
pub(super) fn restart() -> String {
    match program() {
        Ok(program) => {
            quorate_common::telemetry::flush();
            let Err(error) = exec(program);
            format!("failed to restart `{}`: {error}", program.display())
        }
        Err(error) => format!("failed to find the program to restart: {error}"),
    }
}

/// `Command::exec` first restores the default action of SIGPIPE. A write by another thread to a closed socket then kills
/// the process.
fn exec(program: &Path) -> std::io::Result<Infallible> {
    let args = std::iter::once(OsString::from(program)).chain(std::env::args_os().skip(1));
    let args = args.map(|arg| CString::new(arg.as_bytes())).collect::<Result<Vec<_>, _>>()?;
    let added = crash_loop::restart_variable().map(|(name, value)| (name.into(), value.into()));
    let variables: BTreeMap<OsString, OsString> = std::env::vars_os().chain(added).collect();
    let variables = variables
        .iter()
        .map(|(name, value)| CString::new([name.as_bytes(), b"=", value.as_bytes()].concat()))
        .collect::<Result<Vec<_>, _>>()?;
    Ok(nix::unistd::execve(&CString::new(program.as_os_str().as_bytes())?, &args, &variables)?)
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Write};

    #[test]
    fn exec_leaves_sigpipe_ignored() {
        let Err(error) = super::exec("/nonexistent".as_ref());
        assert_eq!(error.kind(), ErrorKind::NotFound);
        let (_, mut writer) = std::io::pipe().unwrap();
        assert_eq!(writer.write(b"x").unwrap_err().kind(), ErrorKind::BrokenPipe);
    }
}
