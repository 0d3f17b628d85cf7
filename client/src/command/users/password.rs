//! `quorate users password`: reads the passwords from a terminal without echo, or as two lines of standard input.

use crate::conn::Connection;
use crate::output::Output;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use std::io::{self, IsTerminal};

pub(super) async fn change(name: &str, conn: &Connection, output: &mut Output) -> anyhow::Result<()> {
    let current = read("current password:", output).await?;
    let new = read("new password:", output).await?;
    if io::stdin().is_terminal() {
        let again = read("repeat it:", output).await?;
        anyhow::ensure!(again == new, "the two passwords differ");
    }
    conn.change_password(name, current, new).await?;
    output.message(&format!("the password of {name} is changed, and its web sessions have ended"));
    Ok(())
}

async fn read(prompt: &str, output: &mut Output) -> io::Result<String> {
    let terminal = tcgetattr(io::stdin()).ok();
    if let Some(mut hidden) = terminal.clone() {
        hidden.local_modes.remove(LocalModes::ECHO);
        tcsetattr(io::stdin(), OptionalActions::Now, &hidden)?;
        output.message(prompt);
    }
    // The connection must answer pings while the user types.
    let line = tokio::task::spawn_blocking(|| io::stdin().lines().next()).await;
    if let Some(terminal) = terminal {
        tcsetattr(io::stdin(), OptionalActions::Now, &terminal)?;
    }
    line?.unwrap_or_else(|| Err(io::Error::other("expected the current and the new password, one per line")))
}
