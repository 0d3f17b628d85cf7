//! Runs a command for a tool call, and collects its output.
//!
//! Each call reads the credential and connects anew. So it finds the current leader, uses a renewed certificate, and
//! has only its own warnings about shards.

use super::cut::ADVICE;
use crate::cli::{Cli, Command, Format, Global};
use crate::output::captured;
use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tokio::sync::oneshot;

/// As for the main thread, on which commands otherwise run.
const STACK_BYTES: usize = 8 << 20;
/// Parsing takes several times as much memory.
const RESULT_BYTES_MAX: usize = 32 << 20;

type Sender = oneshot::Sender<anyhow::Result<Value>>;

/// Returns `messages`, and `result` or `error`. Dropping the future ends the command.
pub(super) async fn run(global: Global, command: Command) -> anyhow::Result<Value> {
    let (sender, receiver) = oneshot::channel();

    // A command's future is not `Send`, which the server requires.
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    thread.spawn(move || work(Cli { global, command }, sender)).context("failed to start the call")?;
    receiver.await.context("the call ended without an answer")?
}

fn work(cli: Cli, mut sender: Sender) {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            sender.send(Err(error).context("failed to start the call")).ok();
            return;
        }
    };

    runtime.block_on(async {
        let reply = tokio::select! {
            reply = collect(cli) => reply,
            () = sender.closed() => return,
        };
        sender.send(reply).ok();
    });
}

async fn collect(cli: Cli) -> anyhow::Result<Value> {
    let is_logs = matches!(cli.command, Command::Logs(_));
    let (output, results, messages) = captured(Format::Json);
    let outcome = crate::command::run(cli, &mut output.for_tool()).await;

    let text = messages.text();
    let messages: Vec<&str> =
        text.lines().map(|line| line.strip_prefix("quorate: ").unwrap_or(line)).collect();
    match outcome {
        // An exit code only repeats a verdict of the result.
        Ok(_) => Ok(json!({ "messages": messages, "result": result(&results.text(), is_logs)? })),
        Err(error) => Ok(json!({ "messages": messages, "error": format!("{error:#}") })),
    }
}

/// A command prints one document, except that a log search prints one for each line.
fn result(text: &str, is_logs: bool) -> anyhow::Result<Value> {
    ensure!(
        text.len() <= RESULT_BYTES_MAX,
        "the result has {} bytes, too many to read: {ADVICE}",
        text.len()
    );
    if !is_logs {
        return serde_json::from_str(text).context("the command's result is not one JSON document");
    }

    let stream = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    let mut documents = stream.collect::<serde_json::Result<Vec<Value>>>()?;
    if documents.len() == 1 && documents[0].get("line").is_none() {
        return Ok(documents.remove(0));
    }

    // Newest first, so that a cut keeps the newest.
    documents.reverse();
    Ok(json!({ "lines": documents }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::fake::Fake;
    use crate::command::status;

    #[test]
    fn any_number_of_log_lines_is_a_list() {
        assert_eq!(result("", true).unwrap(), json!({"lines": []}));
        assert_eq!(result(r#"{"line":"a"}"#, true).unwrap(), json!({"lines": [{"line": "a"}]}));
        let two = result("{\"line\":\"old\"}\n{\"line\":\"new\"}\n", true).unwrap();
        assert_eq!(two, json!({"lines": [{"line": "new"}, {"line": "old"}]}));
        assert_eq!(result(r#"{"streams":[]}"#, true).unwrap(), json!({"streams": []}));
    }

    #[tokio::test]
    async fn health_names_firing_alerts_only_to_a_tool() {
        let conn = Fake::default().serve().await;
        let args = status::Args { cluster: None, exit_code: false };
        let (mut output, _, messages) = captured(Format::Json);
        status::run(&args, &conn, &mut output).await.unwrap();
        assert_eq!(messages.text(), "");

        status::run(&args, &conn, &mut output.for_tool()).await.unwrap();
        assert!(messages.text().contains("alerts fire, up to severity "), "{}", messages.text());
    }

    #[test]
    fn no_output_from_another_command_is_an_error() {
        assert!(result("", false).is_err());
    }
}
