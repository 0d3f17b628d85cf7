//! `quorate users list|show|invite|password|revoke|restore`: who has access, and giving or removing it.

mod password;

use super::token;
use crate::confirm::Consent;
use crate::conn::{Connection, RevokeUser};
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::parse_duration;
use crate::table::{Table, left};
use crate::text::{Style, Text};
use crate::view::{Revocation, Stamp, Token, User};
use anyhow::Context;
use std::time::Duration;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The subcommand [default: list].
    #[command(subcommand)]
    pub action: Option<Action>,
}

/// A `users` subcommand.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Action {
    /// List the users, including revoked ones
    List,
    /// Show a user
    Show {
        /// User name
        name: String,
    },
    /// Print a link with which a user sets a password for the web UI, or resets it
    Invite {
        /// User name
        name: String,
        /// The user's role
        #[arg(long, value_name = "ROLE", value_parser = ["viewer", "operator", "admin"])]
        role: String,
        /// How long the link works, up to 14d [default: 3d]
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        lifetime: Option<Duration>,
    },
    /// Change a password of the web UI; asks for the current and the new one
    Password {
        /// User name
        name: String,
    },
    /// Let a revoked user of the OpenID provider log in again
    Restore {
        /// User name, with `oidc:`
        name: String,
    },
    /// Remove a user's access: certificate or password, streams, web sessions, API tokens and unused enrolment tokens
    Revoke(Revoke),
}

/// A user to revoke.
#[derive(Debug, clap::Args)]
pub(crate) struct Revoke {
    /// User name
    pub name: String,
    /// Reason, shown in the user list and the audit log
    #[arg(long, default_value = "", hide_default_value = true, value_name = "TEXT")]
    pub reason: String,
    /// Show what would be revoked, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Allow revoking your own user, even as the last admin
    #[arg(long)]
    pub force: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
}

/// Runs the subcommand.
pub(crate) async fn run(args: &Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    match &args.action {
        None | Some(Action::List) => {
            output.show(&conn.users().await?, |list, marks| draw(&list.users, marks))?
        }
        Some(Action::Show { name }) => {
            let user = conn.users().await?.users.into_iter().find(|user| user.name == *name);
            output.show_row(
                &user.with_context(|| format!("user `{name}` not found: see `quorate users`"))?,
                draw,
            )?;
        }
        Some(Action::Invite { name, role, lifetime }) => {
            let invitation = conn.invite_user(name, role, *lifetime).await?;
            output.show(&invitation, |invitation, _| vec![Text::plain(&invitation.url)])?;
            if let Some(at) = &invitation.expires {
                output.message(&format!("the link can be used once, until {at}"));
            }
            output.warn(&invitation.warnings);
        }
        Some(Action::Password { name }) => password::change(name, conn, output).await?,
        Some(Action::Restore { name }) => {
            conn.restore_user(name).await?;
            output.message(&format!("user {name} can log in again"));
        }
        Some(Action::Revoke(args)) => revoke(args, Consent::new(args.yes), conn, output).await?,
    }
    Ok(0)
}

async fn revoke(
    args: &Revoke,
    consent: Consent,
    conn: &Connection,
    output: &mut Output,
) -> anyhow::Result<()> {
    let Revoke { name, reason, dry_run, force, yes } = args;
    let request = RevokeUser { name, reason, force: *force, dry_run: *dry_run };
    if !yes && !dry_run {
        // Dashboards may depend on the user's API tokens, so they are named before the question.
        let preview = conn.revoke_user(RevokeUser { dry_run: true, ..request }).await?;
        for token in &preview.tokens {
            output.message(&also_revoked(token));
        }
        let way_back = if name.starts_with("oidc:") { "`users restore`" } else { "a new token" };
        let question = format!("revoke user {name} (access ends at once, and returns only with {way_back})");
        consent.confirm(&question, output)?;
    }

    let revocation = conn.revoke_user(request).await?;
    output.message(&summary(name, &revocation, *dry_run));
    output.show(&revocation, |revocation, marks| match revocation.tokens.as_slice() {
        [] => Vec::new(),
        tokens => token::draw(tokens, marks),
    })?;

    if !revocation.enrolled_users.is_empty() {
        let users = revocation.enrolled_users.join(", ");
        output.message(&format!("users enrolled by {name} keep their access: {users}"));
    }
    Ok(())
}

fn also_revoked(token: &Token) -> String {
    let kind = if token.kind == "http" { "API" } else { &token.kind };
    let used = token.used.map(|at| format!(", last used {at}")).unwrap_or_default();
    format!("this also revokes {kind} token {} ({}, {}{used})", token.token_id, token.subject, token.role)
}

fn summary(name: &str, revocation: &Revocation, dry_run: bool) -> String {
    let (is, are) = if dry_run { ("would be", "would be") } else { ("is", "are") };
    let user = match revocation.user.as_ref().map(|user| user.revoked) {
        None => format!("user {name} has not enrolled"),
        Some(Some(at)) if revocation.already_revoked => format!("user {name} was already revoked at {at}"),
        Some(_) => format!("user {name} {is} revoked"),
    };
    match revocation.tokens.len() {
        0 => user,
        1 => format!("{user}; 1 token {is} revoked"),
        count => format!("{user}; {count} tokens {are} revoked"),
    }
}

fn draw(users: &[User], marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[
        left("USER"),
        left("ROLE"),
        left("STATE"),
        left("ENROLLED"),
        left("BY").extra(),
        left("REVOKED").extra(),
        left("REASON"),
    ]);

    let time = |at: Option<Stamp>| Text::plain(at.map_or_else(|| "-".to_owned(), |at| at.to_string()));
    for user in users {
        table.row([
            Text::new().with(Style::Bold, &user.name),
            Text::plain(&user.role),
            Text::plain(&user.state),
            time(user.enrolled),
            Text::plain(user.enrolled_by.as_deref().unwrap_or("-")),
            time(user.revoked),
            Text::plain(user.revoke_reason.as_deref().unwrap_or("-")),
        ]);
    }
    table.lines(marks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Format;
    use crate::command::fake::Fake;
    use crate::output::tests::captured;

    #[tokio::test]
    async fn table_escapes_reason() {
        let (mut output, results, _) = captured(Format::Table);
        run(&Args { action: None }, &Fake::default().serve().await, &mut output).await.unwrap();
        let table = "\
USER  ROLE    STATE    ENROLLED                  BY     REVOKED                   REASON
vera  viewer  revoked  2026-11-20T19:05:05.000Z  admin  2026-11-20T19:06:05.000Z  left\\u{1b}[2J
";
        assert_eq!(results.text(), table);
    }

    #[tokio::test]
    async fn lists_tokens_before_prompt_and_revokes_only_on_yes() {
        let question = "\
quorate: this also revokes API token 0123 (grafana, viewer, last used 2026-11-20T19:06:05.000Z)
quorate: revoke user ann (access ends at once, and returns only with a new token)? [y/N]
";
        let calls = ["revoke user ann dry_run=true", "revoke user ann dry_run=false"];
        for (answer, count, done) in
            [("n\n", 1, ""), ("y\n", 2, "quorate: user ann is revoked; 1 token is revoked\n")]
        {
            let fake = Fake::default();
            let (mut output, _, messages) = captured(Format::Table);
            let args = Revoke {
                name: "ann".into(),
                reason: String::new(),
                dry_run: false,
                force: false,
                yes: false,
            };
            let consent = Consent::Ask(Box::new(answer.as_bytes()));
            let result = revoke(&args, consent, &fake.serve().await, &mut output).await;
            assert_eq!((result.is_ok(), messages.text()), (count == 2, format!("{question}{done}")));
            assert_eq!(fake.calls(), calls[..count]);
        }
    }
}
