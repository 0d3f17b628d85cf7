//! `quorate nodes edit|revoke|forget NAME`: change a node's membership or labels.

use super::nodes::parse_label;
use crate::confirm::Consent;
use crate::conn::{CallError, Connection, NodeSettings};
use crate::output::Output;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use quorate_common::error::chain;
use quorate_common::model::node::MemberRole;
use quorate_common::program::FAILURE;

/// A change to nodes.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Change {
    /// Change the labels, cluster, zone, role or weight of nodes; everything else stays
    Edit(Edit),
    /// Reject a node and close its streams; it remains a cluster member and counts as lost
    Revoke {
        /// Node name
        name: String,
        /// Reason, for the audit log
        #[arg(long, default_value = "", hide_default_value = true, value_name = "TEXT")]
        reason: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Remove nodes from their clusters permanently
    Forget {
        /// Node names
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// The flags of `nodes edit`.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
pub(crate) struct Edit {
    /// Node names
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Add or change a label; repeat for several
    #[arg(long = "label", group = "change", value_name = "NAME=VALUE", value_parser = parse_label)]
    labels: Vec<(String, String)>,
    /// Remove a label; repeat for several
    #[arg(long = "remove-label", group = "change", value_name = "NAME")]
    remove_labels: Vec<String>,
    /// Move to this cluster
    #[arg(long, group = "change", value_name = "NAME")]
    cluster: Option<String>,
    /// Move to this zone; an empty name removes the zone
    #[arg(long, group = "change", value_name = "NAME")]
    zone: Option<String>,
    /// Whether the node counts towards quorum
    #[arg(long, group = "change", value_parser = roles())]
    role: Option<MemberRole>,
    /// Number of quorum votes of a voter
    #[arg(long, group = "change", value_parser = clap::value_parser!(u32).range(1..))]
    weight: Option<u32>,
}

fn roles() -> impl TypedValueParser<Value = MemberRole> {
    PossibleValuesParser::new(MemberRole::ALL.iter().map(|role| role.as_str()))
        .try_map(|word| word.parse::<MemberRole>())
}

impl Edit {
    async fn apply(&self, name: &str, conn: &Connection) -> Result<String, CallError> {
        let settings = NodeSettings {
            cluster: self.cluster.clone(),
            role: self.role,
            zone: self.zone.clone(),
            weight: self.weight,
            labels: self.labels.iter().cloned().collect(),
        };
        let changes = conn.update_node(name, settings, &self.remove_labels).await?;
        Ok(match changes.is_empty() {
            true => format!("node {name} is unchanged"),
            false => format!("node {name}: {}", changes.join(", ")),
        })
    }
}

impl Change {
    /// Whether `--yes` was given.
    pub(crate) fn is_confirmed(&self) -> bool {
        matches!(self, Change::Revoke { yes: true, .. } | Change::Forget { yes: true, .. })
    }

    /// The confirmation prompt; `None` if the change is easily reversed.
    fn question(&self) -> Option<String> {
        match self {
            Change::Revoke { name, .. } => Some(format!(
                "revoke node {name} (it will count as lost and need a token created with --replace to rejoin)"
            )),
            Change::Forget { names, .. } => Some(match names.as_slice() {
                [name] => {
                    format!("forget node {name} (this removes it from the cluster and drops its samples)")
                }
                _ => format!("forget nodes {} (this removes them and drops their samples)", names.join(", ")),
            }),
            Change::Edit(_) => None,
        }
    }
}

/// Asks for confirmation if needed, applies the change and reports it.
pub(crate) async fn run(
    change: &Change,
    consent: Consent,
    conn: &Connection,
    output: &mut Output,
) -> anyhow::Result<u8> {
    if let Some(question) = change.question() {
        consent.confirm(&question, output)?;
    }

    let done = match change {
        Change::Revoke { name, reason, .. } => {
            conn.revoke_node(name, reason).await?;
            format!("node {name} is revoked")
        }
        Change::Edit(edit) => {
            return each(&edit.names, async |name| edit.apply(name, conn).await, output).await;
        }
        Change::Forget { names, .. } => {
            let forget =
                async |name: &str| conn.forget_node(name).await.map(|()| format!("node {name} is forgotten"));
            return each(names, forget, output).await;
        }
    };

    output.message(&done);
    Ok(0)
}

/// Applies a change to each node once. A failure is reported and does not stop the others.
async fn each(
    names: &[String],
    change: impl AsyncFn(&str) -> Result<String, CallError>,
    output: &mut Output,
) -> anyhow::Result<u8> {
    let mut code = 0;
    let mut seen = std::collections::HashSet::new();
    for name in names.iter().filter(|name| seen.insert(*name)) {
        match change(name).await {
            Ok(done) => output.message(&done),
            Err(error) if names.len() == 1 => return Err(error.into()),
            Err(error) => {
                output.message(&format!("{name}: {}", chain(&error)));
                code = FAILURE;
            }
        }
    }
    Ok(code)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command, Format};
    use crate::command::fake::Fake;
    use crate::output::tests::captured;
    use clap::Parser;

    /// `answer` is the reply typed at the prompt; `None` means there is no terminal.
    async fn check(line: &str, answer: Option<&'static str>, calls: &[&str], message: &str) {
        let Command::Nodes(args) = Cli::try_parse_from(line.split(' ')).unwrap().command else {
            panic!("{line} is no nodes command");
        };
        let Some(crate::command::nodes::Action::Change(change)) = args.action else { panic!("{line}") };
        let consent = match answer {
            _ if change.is_confirmed() => Consent::Given,
            Some(answer) => Consent::Ask(Box::new(answer.as_bytes())),
            None => Consent::Nobody,
        };
        let fake = Fake::default();
        let conn = fake.serve().await;
        let (mut output, results, messages) = captured(Format::Table);
        let text = match run(&change, consent, &conn, &mut output).await {
            Ok(code) => {
                assert_eq!((code, results.text().as_str()), (0, ""));
                messages.text()
            }
            Err(error) => format!("{}{error:#}", messages.text()),
        };
        assert_eq!(text, message, "{line}");
        assert_eq!(fake.calls(), calls, "{line}");
    }

    #[tokio::test]
    async fn applies_and_reports_changes() {
        let revoked = "quorate: node n1 is revoked\n";
        check("quorate nodes revoke n1 --yes --reason stolen", None, &["revoke n1 stolen"], revoked).await;
        check("quorate nodes forget -y n1", None, &["forget n1"], "quorate: node n1 is forgotten\n").await;
    }

    #[tokio::test]
    async fn confirms_irreversible_changes() {
        let revoke =
            "revoke node n1 (it will count as lost and need a token created with --replace to rejoin)";
        let done = format!("quorate: {revoke}? [y/N]\nquorate: node n1 is revoked\n");
        check("quorate nodes revoke n1", Some("y\n"), &["revoke n1 "], &done).await;
        let forget = "forget node n1 (this removes it from the cluster and drops its samples)";
        let declined = format!("quorate: {forget}? [y/N]\nnothing was changed");
        check("quorate nodes forget n1", Some("\n"), &[], &declined).await;
        let nobody = format!("{forget}: pass --yes to confirm without a terminal");
        check("quorate nodes forget n1", None, &[], &nobody).await;
    }

    #[tokio::test]
    async fn reports_permission_denied() {
        let message = "failed to forget the node: permission denied: role viewer may not call ForgetNode";
        check("quorate nodes forget forbidden --yes", None, &[], message).await;
    }
}
