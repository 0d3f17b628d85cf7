//! Gets credentials from the `exec` plugin of a kubeconfig.

use crate::config::fields::Fields;
use crate::config::node::Invalid;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::{BootTime, parse_rfc3339};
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
/// The least time between runs while the plugin fails or its credentials are rejected.
const RETRY_PAUSE: Duration = Duration::from_secs(15);
const OUTPUT_BYTES_MAX: u64 = 1 << 20;
/// A credential is renewed this long before it expires.
const MARGIN_NS: i128 = 30_000_000_000;

/// The last run of the plugin, which all watches of a source share.
/// The public `Config` contains it, and must keep its auto traits.
#[derive(Default)]
pub(super) struct Plugin(AssertUnwindSafe<Mutex<Option<Run>>>);

struct Run {
    exec: Exec,
    outcome: Result<Credential, String>,
    is_rejected: bool,
    /// Until then, the outcome is used even if it is bad.
    held_until: BootTime,
}

/// The `exec` table of a user.
#[derive(PartialEq)]
pub(super) struct Exec {
    program: PathBuf,
    args: Vec<String>,
    env: Vec<(String, String)>,
    install_hint: Option<String>,
}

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
    pub(super) async fn credential(&self, exec: Exec) -> Result<Credential, String> {
        let mut last = self.0.lock().await;
        if let Some(known) = last.as_ref().filter(|it| it.exec == exec && it.is_current()) {
            return known.outcome.clone();
        }
        let outcome = exec.issue().await;
        let is_failing = outcome.is_err() || last.as_ref().is_some_and(|it| it.is_rejected);
        let held_until = SystemClock.now().boot + if is_failing { RETRY_PAUSE } else { Duration::ZERO };
        *last = Some(Run { exec, outcome: outcome.clone(), is_rejected: false, held_until });
        outcome
    }

    /// Whether the credential is replaced from time to time.
    pub(super) async fn is_used(&self) -> bool {
        self.0.lock().await.is_some()
    }

    /// Records that the server has rejected the credential.
    pub(super) async fn reject(&self) {
        if let Some(last) = self.0.lock().await.as_mut() {
            last.is_rejected = true;
        }
    }
}

impl Run {
    fn is_current(&self) -> bool {
        let is_valid = !self.is_rejected && self.outcome.as_ref().is_ok_and(|it| !it.is_expiring());
        is_valid || SystemClock.now().boot < self.held_until
    }
}

impl Exec {
    /// Like kubectl, it ignores unknown keys.
    pub(super) fn read(
        fields: &mut Fields,
        dir: &Path,
        cluster_info: impl FnOnce() -> Result<Value, Invalid>,
    ) -> Result<Exec, Invalid> {
        let name = fields.required("command")?;
        let version = fields.nonempty("apiVersion")?;
        fields.parsed("interactiveMode", "Never or IfAvailable: there is no terminal", |mode| {
            matches!(mode, "" | "Never" | "IfAvailable").then_some(())
        })?;

        let mut input =
            json!({"apiVersion": version, "kind": "ExecCredential", "spec": {"interactive": false}});
        if fields.flag("provideClusterInfo")? == Some(true) {
            input["spec"]["cluster"] = cluster_info()?;
        }

        let mut env = Vec::new();
        for node in fields.list("env")? {
            let mut entry = Fields::of(node, "an entry of `env`")?;
            env.push((
                entry.required("name")?.to_owned(),
                entry.text("value")?.unwrap_or_default().to_owned(),
            ));
        }

        env.push(("KUBERNETES_EXEC_INFO".to_owned(), input.to_string()));
        Ok(Exec {
            program: if name.contains('/') { dir.join(name) } else { PathBuf::from(name) },
            args: fields.texts("args")?.into_iter().map(String::from).collect(),
            env,
            install_hint: fields.nonempty("installHint")?.map(String::from),
        })
    }

    async fn issue(&self) -> Result<Credential, String> {
        let mut command = Command::new(&self.program);
        command.args(&self.args).envs(self.env.clone());
        run(command, TIMEOUT).await.map_err(|error| {
            let hint =
                if error.kind() == io::ErrorKind::NotFound { self.install_hint.as_ref() } else { None };
            let hint = hint.map(|hint| format!("; {hint}")).unwrap_or_default();
            format!("`exec` plugin `{}` failed: {error}{hint}", self.program.display())
        })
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

async fn run(mut command: Command, timeout: Duration) -> io::Result<Credential> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let mut running = Running(command.spawn()?);
    let stdout = running.0.stdout.take();
    let stderr = running.0.stderr.take();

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
        return Err(io::Error::other(format!("{last:.200} ({status})")));
    }

    let output: Value = serde_json::from_slice(&output)
        .map_err(|error| io::Error::other(format!("its standard output is not JSON: {error}")))?;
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
    async fn repeated_failures_and_rejections_do_not_repeat_the_plugin() {
        for (script, expected) in [("exit 1", 1), (r#"echo '{"status": {"token": "t"}}'"#, 2)] {
            let (plugin, runs) = (Plugin::default(), tempfile::NamedTempFile::new().unwrap());
            for _ in 0..5 {
                let args = vec!["-c".to_owned(), format!("echo >> '{}'; {script}", runs.path().display())];
                let exec = Exec { program: "sh".into(), args, env: Vec::new(), install_hint: None };
                plugin.credential(exec).await.ok();
                plugin.reject().await;
                assert!(plugin.is_used().await);
            }
            assert_eq!(std::fs::read(runs.path()).unwrap().len(), expected, "{script}");
        }
    }

    #[tokio::test]
    async fn a_broken_plugin_fails_without_showing_its_output() {
        for (script, timeout, expected) in [
            ("sleep 600", Duration::from_millis(50), "timed out after 50ms"),
            ("yes secret", TIMEOUT, "more than 1048576 bytes"),
            ("echo secret; echo {}", TIMEOUT, "not JSON: expected value at line 1"),
            ("echo {}", TIMEOUT, "no ExecCredential"),
            ("echo secret; echo log in >&2; exit 3", TIMEOUT, "log in (exit status: 3)"),
        ] {
            let mut command = Command::new("sh");
            command.args(["-c", script]);
            let error = run(command, timeout).await.map(drop).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        }
    }
}
