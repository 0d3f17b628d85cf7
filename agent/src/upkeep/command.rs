//! Runs the host's own programs.

use quorate_probe::verify_protected;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A command that is killed, with its children, after `timeout_s`. It inherits no environment.
pub(super) fn system_command(name: &str, timeout_s: u32) -> Result<Command, String> {
    let mut command = Command::new(find("timeout")?);
    command.arg("-sKILL").arg(timeout_s.to_string()).arg(find(name)?);
    command.env_clear().env("PATH", PATH).env("LC_ALL", "C").current_dir("/");
    command.stdin(Stdio::null()).stderr(Stdio::null());
    Ok(command)
}

/// What a command prints, if it exits with one of `codes`.
pub(super) fn output(command: &mut Command, codes: &[i32]) -> Option<String> {
    let output = command.output().ok()?;
    if !output.status.code().is_some_and(|code| codes.contains(&code)) {
        let arguments: Vec<_> = command.get_args().collect();
        tracing::info!(?arguments, status = %output.status, "failed to query the package manager");
        return None;
    }
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn find(name: &str) -> Result<PathBuf, String> {
    if name.contains('/') {
        let path = Path::new("/").join(name);
        return verify_protected(&path).map(|()| path);
    }

    let mut candidates = PATH.split(':').map(|directory| Path::new(directory).join(name));
    let path = candidates.find(|path| path.is_file()).ok_or_else(|| format!("`{name}` is not in {PATH}"))?;
    verify_protected(&path)?;
    Ok(path)
}
