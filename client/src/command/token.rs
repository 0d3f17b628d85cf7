//! `quorate token create|list|show|revoke`: single-use enrolment tokens, join tokens and HTTP API tokens.

use super::nodes::{label_list, parse_label};
use crate::conn::{Connection, NewToken, NodeSettings, Subject};
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::parse_duration;
use crate::table::{Table, left};
use crate::text::Text;
use crate::view::{CreatedToken, Join, Token};
use anyhow::Context;
use clap::{ArgGroup, ValueEnum};
use quorate_common::model::identity::Role;
use quorate_common::model::node::MemberRole;
use std::time::Duration;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The subcommand [default: list].
    #[command(subcommand)]
    pub action: Option<Action>,
}

/// A `token` subcommand.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Action {
    /// Create a token and print the enrolment command, or with --http the API token itself
    Create(Box<Create>),
    /// List the tokens, without their secrets
    List,
    /// Show a token, without its secret
    Show {
        /// Token ID, as listed by `quorate token list`
        token_id: String,
    },
    /// Revoke a token; a node or user that already enrolled with it keeps its access
    Revoke {
        /// Token ID, as listed by `quorate token list`
        token_id: String,
    },
}

/// The subjects that conflict with the flags of a join token.
const NOT_JOIN: [&str; 3] = ["node", "user", "http"];

/// The flags of `token create`.
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("subject").required(true).args(["join", "node", "user", "http"]))]
pub struct Create {
    /// Create a join token, with which any number of nodes enrol under their host names
    #[arg(long)]
    pub join: bool,
    /// Create a single-use enrolment token for this node
    #[arg(long, value_name = "NAME")]
    pub node: Option<String>,
    /// Create an enrolment token for this user (a person or a tool)
    #[arg(long, value_name = "NAME", requires = "role")]
    pub user: Option<String>,
    /// Create an API token for an HTTP client such as Grafana, to be sent as a Bearer token
    #[arg(long, value_name = "NAME", requires = "role")]
    pub http: Option<String>,
    /// Role of the node, user or HTTP client [default: voter with --node, observer with --join]
    #[arg(long, value_enum)]
    pub role: Option<TokenRole>,
    /// The cluster that the node joins [default: default]
    #[arg(long, value_name = "NAME", conflicts_with_all = ["user", "http"])]
    pub cluster: Option<String>,
    /// The node's failure domain, such as a rack, room or region
    #[arg(long, value_name = "NAME", conflicts_with_all = ["user", "http"])]
    pub zone: Option<String>,
    /// Number of quorum votes the node has [default: 1]
    #[arg(long, conflicts_with_all = ["user", "http"], value_parser = clap::value_parser!(u32).range(1..))]
    pub weight: Option<u32>,
    /// A label for the node's series and alerts; repeat for several
    #[arg(long = "label", value_name = "NAME=VALUE", conflicts_with_all = ["user", "http"], value_parser = parse_label)]
    pub labels: Vec<(String, String)>,
    /// Re-enrol an existing node name with a new key; the old key is then rejected, and omitted settings are kept
    #[arg(long, conflicts_with_all = ["join", "user", "http"])]
    pub replace: bool,
    /// How many nodes can join [default: no limit]
    #[arg(long, value_name = "N", conflicts_with_all = NOT_JOIN, value_parser = clap::value_parser!(u32).range(1..))]
    pub max_uses: Option<u32>,
    /// Forget nodes that stay absent, without an alert; for autoscaling groups
    #[arg(long, conflicts_with_all = NOT_JOIN)]
    pub ephemeral: bool,
    /// How long an ephemeral node may be absent [default: 10m]
    #[arg(long, value_name = "DURATION", requires = "ephemeral", conflicts_with_all = NOT_JOIN, value_parser = parse_duration)]
    pub expire_after: Option<Duration>,
    /// How long the token is valid [default: 15m, with --join 24h, with --http 90d]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub lifetime: Option<Duration>,
}

/// The role that a token grants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TokenRole {
    /// A node that counts towards quorum.
    Voter,
    /// A node that is monitored but has no vote.
    Observer,
    /// A user with read-only access.
    Viewer,
    /// A user who can also acknowledge alerts, create silences and set maintenance.
    Operator,
    /// A user with full access.
    Admin,
}

/// A validated token request.
#[derive(Debug)]
pub(crate) enum Request {
    /// Create a token.
    Create(NewToken),
    /// List the tokens.
    List,
    /// Show the token with this ID.
    Show(String),
    /// Revoke the token with this ID.
    Revoke(String),
}

impl TryFrom<Args> for Request {
    type Error = WrongRole;

    fn try_from(args: Args) -> Result<Request, WrongRole> {
        Ok(match args.action.unwrap_or(Action::List) {
            Action::Create(create) => Request::Create(NewToken::try_from(&*create)?),
            Action::List => Request::List,
            Action::Show { token_id } => Request::Show(token_id),
            Action::Revoke { token_id } => Request::Revoke(token_id),
        })
    }
}

/// Executes the request.
pub(crate) async fn run(request: Request, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    match request {
        Request::Create(new) => {
            let is_http = matches!(new.subject, Subject::Http { .. });
            let uses = match new.subject {
                Subject::Http { .. } => "is valid".to_owned(),
                Subject::Join { max_uses: None, .. } => "can be used by any number of nodes".to_owned(),
                Subject::Join { max_uses: Some(uses @ 2..), .. } => format!("can be used by {uses} nodes"),
                _ => "can be used once,".to_owned(),
            };

            let token = conn.create_token(new).await?;
            let line =
                |token: &CreatedToken| if is_http { token.token.clone() } else { token.command.clone() };
            output.show(&token, |token, _| vec![Text::plain(line(token))])?;

            if let Some(expires) = token.expires {
                output.message(&format!("token {} {uses} until {expires}", token.token_id));
            }

            warn(&token.warnings, output);
        }
        Request::List => output.show(&conn.tokens().await?, |list, marks| draw(&list.tokens, marks))?,
        Request::Show(id) => {
            let token = conn.tokens().await?.tokens.into_iter().find(|token| token.token_id == id);
            output.show_row(
                &token.with_context(|| format!("token `{id}` not found: see `quorate tokens`"))?,
                draw,
            )?;
        }
        Request::Revoke(token_id) => {
            let warnings = conn.revoke_token(&token_id).await?;
            output.message(&format!("token {token_id} is revoked"));
            warn(&warnings, output);
        }
    }
    Ok(0)
}

fn warn(warnings: &[String], output: &mut Output) {
    for warning in warnings {
        output.message(&format!("warning: {warning}"));
    }
}

/// A role that the subject cannot have.
#[derive(Debug, thiserror::Error)]
#[error("--role of a {0} must be {1}")]
pub struct WrongRole(&'static str, &'static str);

impl TryFrom<&Create> for NewToken {
    type Error = WrongRole;

    fn try_from(create: &Create) -> Result<NewToken, WrongRole> {
        let subject = match (&create.user, &create.http) {
            (Some(name), _) => Subject::User { name: name.clone(), role: person(create.role)? },
            (None, Some(name)) => Subject::Http { name: name.clone(), role: person(create.role)? },
            (None, None) => match &create.node {
                Some(name) => {
                    let mut settings = create.settings(MemberRole::Voter)?;
                    settings.role.take_if(|_| create.replace && create.role.is_none());
                    Subject::Node { name: name.clone(), settings, replace: create.replace }
                }
                None => Subject::Join {
                    settings: create.settings(MemberRole::Observer)?,
                    max_uses: create.max_uses,
                    ephemeral: create.ephemeral,
                    expire_after: create.expire_after,
                },
            },
        };
        Ok(NewToken { subject, lifetime: create.lifetime })
    }
}

impl Create {
    fn settings(&self, default: MemberRole) -> Result<NodeSettings, WrongRole> {
        let role = match self.role {
            None => default,
            Some(TokenRole::Voter) => MemberRole::Voter,
            Some(TokenRole::Observer) => MemberRole::Observer,
            Some(_) => return Err(WrongRole("node", "voter or observer")),
        };
        Ok(NodeSettings {
            cluster: self.cluster.clone(),
            role: Some(role),
            zone: self.zone.clone(),
            weight: self.weight,
            labels: self.labels.iter().cloned().collect(),
        })
    }
}

fn person(role: Option<TokenRole>) -> Result<Role, WrongRole> {
    match role {
        Some(TokenRole::Viewer) => Ok(Role::Viewer),
        Some(TokenRole::Operator) => Ok(Role::Operator),
        Some(TokenRole::Admin) => Ok(Role::Admin),
        _ => Err(WrongRole("user or program", "viewer, operator or admin")),
    }
}

/// A table of tokens.
pub(super) fn draw(tokens: &[Token], marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[
        left("ID"),
        left("FOR"),
        left("KIND"),
        left("ROLE"),
        left("STATE"),
        left("CREATED").extra(),
        left("EXPIRES"),
        left("USED").extra(),
        left("USES"),
        left("SETTINGS").extra(),
    ]);

    for token in tokens {
        let time =
            |stamp: Option<crate::view::Stamp>| stamp.map_or_else(|| "-".to_owned(), |at| at.to_string());
        table.row([
            Text::plain(&token.token_id),
            Text::plain(&token.subject),
            Text::plain(&token.kind),
            Text::plain(&token.role),
            Text::plain(&token.state),
            time(token.created).into(),
            time(token.expires).into(),
            time(token.used).into(),
            uses(token).into(),
            token.join.as_ref().map_or_else(|| "-".to_owned(), settings).into(),
        ]);
    }
    table.lines(marks)
}

/// `3`, or `3/50` with a limit.
fn uses(token: &Token) -> String {
    match (token.uses, token.join.as_ref().and_then(|join| join.max_uses)) {
        (Some(uses), Some(max)) => format!("{uses}/{max}"),
        (Some(uses), None) => uses.to_string(),
        (None, _) => "-".to_owned(),
    }
}

/// What nodes become by joining.
fn settings(join: &Join) -> String {
    let parts = [
        Some(format!("cluster {}", join.cluster)),
        join.zone.as_ref().map(|zone| format!("zone {zone}")),
        join.role.map(|role| role.to_string()),
        join.ephemeral.then(|| "ephemeral".to_owned()),
        (!join.labels.is_empty()).then(|| label_list(&join.labels)),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command, Format};
    use crate::command::fake::Fake;
    use crate::output::tests::captured;
    use clap::Parser;

    async fn check(line: &str, results: &str, messages: &str, calls: &[&str]) {
        let Command::Token(args) = Cli::try_parse_from(line.split(' ')).unwrap().command else {
            panic!("{line} is no token command");
        };
        let fake = Fake::default();
        let (mut output, out, err) = captured(Format::Table);
        let outcome = match Request::try_from(args) {
            Ok(request) => run(request, &fake.serve().await, &mut output).await,
            Err(error) => Err(error.into()),
        };
        let err = outcome.map_or_else(|error| format!("{error:#}"), |_| err.text());
        assert_eq!((out.text().as_str(), err.as_str()), (results, messages), "{line}");
        assert_eq!(fake.calls(), calls, "{line}");
    }

    #[tokio::test]
    async fn create_prints_enrolment_command() {
        let until = "quorate: token 0123 can be used once, until 2026-11-20T19:06:05.000Z\n";
        let line = "quorate-agent enroll --token q1.secret\n";
        let call = "create node n1 cluster= role=1 zone= weight=1 replace=false lifetime=None";
        check("quorate token create --node n1", line, until, &[call]).await;
        let all = "quorate token create --node n1 --cluster c --role observer --zone z --weight 3 --replace --lifetime 1h";
        let call = "create node n1 cluster=c role=2 zone=z weight=3 replace=true lifetime=Some(3600)";
        check(all, line, until, &[call]).await;
        let call = "create node n1 cluster= role=0 zone= weight=0 replace=true lifetime=None";
        check("quorate token create --node n1 --replace", line, until, &[call]).await;
        let call = "create user ann role=3 lifetime=None";
        check("quorate token create --user ann --role operator", line, until, &[call]).await;
        let until = "quorate: token 0123 is valid until 2026-11-20T19:06:05.000Z\n";
        let call = "create http grafana role=2 lifetime=None";
        check("quorate token create --http grafana --role viewer", "q1.secret\n", until, &[call]).await;
    }

    #[tokio::test]
    async fn rejects_role_of_wrong_subject() {
        let node = "--role of a node must be voter or observer";
        check("quorate token create --node n1 --role admin", "", node, &[]).await;
        let user = "--role of a user or program must be viewer, operator or admin";
        check("quorate token create --user a --role voter", "", user, &[]).await;
    }

    #[tokio::test]
    async fn list_and_revoke() {
        let table = "\
ID    FOR  KIND       ROLE   STATE   CREATED                   EXPIRES  USED  USES  SETTINGS
0123  n1   enrolment  agent  unused  2026-11-20T19:06:05.000Z  -        -     -     -
";
        check("quorate token list", table, "", &[]).await;
        check("quorate token revoke 0123", "", "quorate: token 0123 is revoked\n", &["revoke token 0123"])
            .await;
    }
}
