//! Gets credentials from the `exec` plugin of a kubeconfig.
//!
//! kube's own runner cannot kill a plugin that hangs, and its errors quote the plugin's standard output.

use kube::config::{Cluster, ExecAuthCluster, ExecConfig, ExecInteractiveMode};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::parse_rfc3339;
use rustix::process::{Pid, Signal, kill_process_group};
use serde::Deserialize;
use serde_json::{Value, json};
use std::io;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

const TIMEOUT: Duration = Duration::from_secs(30);
const OUTPUT_BYTES_MAX: u64 = 1 << 20;
/// A credential is renewed this long before it expires.
const MARGIN_NS: i128 = 30_000_000_000;

/// The credential that all watches of a source share, with the settings that it was issued for.
/// The public `Config` contains it, and must keep its auto traits.
#[derive(Default)]
pub(super) struct Plugin(AssertUnwindSafe<Mutex<Option<(Value, Credential)>>>);

#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Credential {
    pub token: Option<String>,
    pub client_certificate_data: Option<String>,
    pub client_key_data: Option<String>,
    expiration_timestamp: Option<String>,
}

/// Kills an unfinished plugin and its children on drop.
struct Running(Child);

impl Plugin {
    pub(super) async fn credential(
        &self,
        exec: &ExecConfig,
        cluster: &Cluster,
        dir: &Path,
    ) -> Result<Credential, String> {
        let settings = json!([exec, cluster]);
        let mut cached = self.0.lock().await;
        if let Some((_, known)) = cached.as_ref().filter(|it| it.0 == settings && !it.1.is_expiring()) {
            return Ok(known.clone());
        }
        let name = exec.command.as_deref().ok_or("`exec` has no `command`")?;
        let program = if name.contains('/') { dir.join(name) } else { PathBuf::from(name) };
        let command = command(&program, exec, cluster)?;
        let issued =
            run(command, TIMEOUT).await.map_err(|error| format!("`exec` plugin `{name}` failed: {error}"))?;
        *cached = Some((settings, issued.clone()));
        Ok(issued)
    }

    /// Whether the credential is replaced from time to time.
    pub(super) async fn is_used(&self) -> bool {
        self.0.lock().await.is_some()
    }

    /// Discards a credential that the server has rejected.
    pub(super) async fn forget(&self) {
        *self.0.lock().await = None;
    }
}

impl Credential {
    fn is_expiring(&self) -> bool {
        let soon = i128::from(SystemClock.now().wall.0) + MARGIN_NS;
        self.expiration_timestamp.as_deref().and_then(parse_rfc3339).is_some_and(|at| at <= soon)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(group) = self.0.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            kill_process_group(group, Signal::KILL).ok();
        }
    }
}

fn command(program: &Path, exec: &ExecConfig, cluster: &Cluster) -> Result<Command, String> {
    if exec.interactive_mode == Some(ExecInteractiveMode::Always) {
        return Err(
            "`interactiveMode: Always` needs a terminal: use a plugin that does not prompt".to_owned()
        );
    }
    let mut input =
        json!({"apiVersion": exec.api_version, "kind": "ExecCredential", "spec": {"interactive": false}});
    if exec.provide_cluster_info {
        let cluster = ExecAuthCluster::try_from(cluster).map_err(|error| error.to_string())?;
        input["spec"]["cluster"] = json!(cluster);
    }
    let mut command = Command::new(program);
    command.args(exec.args.iter().flatten());
    command.envs(exec.env.iter().flatten().filter_map(|it| it.get("name").zip(it.get("value"))));
    command.env("KUBERNETES_EXEC_INFO", input.to_string());
    Ok(command)
}

async fn run(mut command: Command, timeout: Duration) -> io::Result<Credential> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let mut running = Running(command.spawn()?);
    let (stdout, stderr) = (running.0.stdout.take(), running.0.stderr.take());
    let finished = async {
        let (output, errors) = tokio::try_join!(read(stdout), read(stderr))?;
        running.0.wait().await.map(|status| (status, output, errors))
    };
    let finished = tokio::time::timeout(timeout, finished).await;
    let (status, output, errors) =
        finished.map_err(|_| io::Error::other(format!("timed out after {timeout:?}")))??;
    if !status.success() {
        let errors = String::from_utf8_lossy(&errors);
        let last = errors.trim().lines().next_back().unwrap_or("no message");
        return Err(io::Error::other(format!("{last} ({status})")));
    }
    let output: Value = serde_json::from_slice(&output).unwrap_or_default();
    Credential::deserialize(&output["status"])
        .ok()
        .filter(|it| it.token.iter().chain(&it.client_certificate_data).any(|text| !text.is_empty()))
        .ok_or_else(|| io::Error::other("it printed no ExecCredential with a token or a client certificate"))
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(OUTPUT_BYTES_MAX + 1).read_to_end(&mut bytes).await?;
    }
    if bytes.len() as u64 > OUTPUT_BYTES_MAX {
        return Err(io::Error::other(format!("it printed more than {OUTPUT_BYTES_MAX} bytes")));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_broken_plugin_fails_without_showing_its_output() {
        for (script, timeout, expected) in [
            ("sleep 600", Duration::from_millis(50), "timed out after 50ms"),
            ("yes secret", TIMEOUT, "more than 1048576 bytes"),
            ("echo secret", TIMEOUT, "no ExecCredential"),
            ("echo secret; echo log in >&2; exit 3", TIMEOUT, "log in (exit status: 3)"),
        ] {
            let mut command = Command::new("sh");
            command.args(["-c", script]);
            let error = run(command, timeout).await.map(drop).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        }
    }
}
