//! Renders the quorums of services, for `quorum`, `status` and `top`.

use crate::command::status::{field, votes};
use crate::mark::Marks;
use crate::quantity::bytes;
use crate::table::{Table, left};
use crate::text::{Style, Text};
use crate::view::{HealthReport, QuorumList, QuorumMember, ServiceQuorum};
use quorate_common::model::cluster::QuorumStatus;
use quorate_common::model::service_quorum::basis;

/// The members of one quorum in `status`.
const MEMBERS_MAX: usize = 12;

/// One check in the list.
#[derive(serde::Serialize)]
pub(super) struct Row<'a> {
    name: &'a str,
    kind: &'a str,
    status: QuorumStatus,
    leader: &'a str,
    margin: Option<u32>,
    basis: &'a str,
    origin: &'a str,
}

/// What a verdict rests on, in words.
pub(crate) fn basis_words(name: &str) -> &str {
    match name {
        basis::SERVICE => "read from the service",
        basis::EXPRESSION => "from an expression",
        basis::CHECK => "a check only",
        basis::HEARTBEATS => "heartbeats only",
        other => other,
    }
}

pub(crate) fn state_style(state: &str) -> Style {
    match state {
        "voting" | "ready" => Style::Good,
        "suspect" | "unknown" => Style::Warn,
        _ => Style::Bad,
    }
}

/// A quorum within its cluster, whose reasons say what is wrong with it.
pub(crate) fn summary(quorum: &ServiceQuorum, marks: Marks) -> Vec<Text> {
    let mut members: Vec<&QuorumMember> = quorum.members.iter().collect();
    let more = members.len().saturating_sub(MEMBERS_MAX);
    if more > 0 {
        members.sort_by_key(|member| (member.name != quorum.leader, member.detail.is_empty()));
    }

    let mut table = Table::new(&[left(""), left(""), left(""), left("")]);
    for member in members.into_iter().take(MEMBERS_MAX) {
        let lag = lag(quorum, member).map(|lag| format!("lag {lag}")).unwrap_or_default();
        table.row([state(member, marks), Text::plain(&member.name), role(quorum, member), Text::plain(lag)]);
    }

    let mut lines: Vec<Text> = table.lines(marks).into_iter().skip(1).collect();
    if more > 0 {
        lines.push(Text::plain(format!("and {more} more: quorate quorum show {}", quorum.name)));
    }

    lines.extend(remarks(quorum));
    let rest = lines.into_iter().map(|line| field("").then(line));
    std::iter::once(field("quorum").then(headline(quorum, marks))).chain(rest).collect()
}

/// A quorum by itself.
pub(super) fn detail(quorum: &ServiceQuorum, marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&[
        left("MEMBER"),
        left("NODE"),
        left("ADDRESS"),
        left("ROLE"),
        left("STATE"),
        left("LAG"),
        left("VERSION").extra(),
    ]);

    for member in &quorum.members {
        table.row([
            Text::new().with(Style::Bold, &member.name),
            cell(&member.node),
            cell(&member.address),
            role(quorum, member),
            state(member, marks),
            cell(&lag(quorum, member).unwrap_or_default()),
            cell(&member.version),
        ]);
    }

    let mut lines = vec![headline(quorum, marks)];
    lines.extend(problems(quorum).map(|problem| Text::plain(format!("{} {problem}", marks.bullet()))));
    lines.extend(remarks(quorum));
    lines.push(Text::new());
    lines.extend(table.lines(marks));
    lines
}

/// Its reasons, and the errors of its members.
fn problems(quorum: &ServiceQuorum) -> impl Iterator<Item = String> {
    let failed = quorum.members.iter().filter(|member| !member.detail.is_empty());
    quorum.reasons.iter().cloned().chain(failed.map(|member| format!("{}: {}", member.name, member.detail)))
}

pub(super) fn rows<'a>(list: &'a QuorumList, health: &'a HealthReport) -> Vec<Row<'a>> {
    let mut rows = Vec::new();
    for check in &list.checks {
        let mut row = Row {
            name: &check.name,
            kind: "",
            status: QuorumStatus::Unknown,
            leader: "",
            margin: None,
            basis: "",
            origin: &check.origin,
        };

        let cluster = health
            .clusters
            .iter()
            .find(|cluster| cluster.cluster == check.name && cluster.basis.as_deref() == Some(basis::CHECK));
        if let Some(quorum) = list.quorums.iter().find(|quorum| quorum.name == check.name) {
            row = Row {
                kind: &quorum.kind,
                status: quorum.status,
                leader: &quorum.leader,
                margin: quorum.margin,
                basis: &quorum.basis,
                ..row
            };
        } else if let Some(cluster) = cluster {
            let leader = cluster.votes.iter().find(|vote| vote.leader).map_or("", |vote| &vote.node);
            let margin = cluster.quorum.as_ref().and_then(|quorum| quorum.margin);
            row = Row { status: cluster.quorum_status, leader, margin, basis: basis::CHECK, ..row };
        }
        rows.push(row);
    }

    rows.sort_by_key(|row| row.name);
    rows
}

pub(super) fn list(rows: &[Row<'_>], marks: Marks) -> Vec<Text> {
    if rows.is_empty() {
        return vec![Text::plain("No quorum checks. To add one: quorate quorum add KIND HOST")];
    }

    let mut table = Table::new(&[
        left("NAME"),
        left("KIND"),
        left("STATUS"),
        left("LEADER"),
        left("MARGIN"),
        left("BASIS"),
        left("ORIGIN").extra(),
    ]);

    for row in rows {
        table.row([
            Text::new().with(Style::Bold, row.name),
            cell(row.kind),
            marks.word(row.status),
            cell(row.leader),
            cell(&row.margin.map(|margin| margin.to_string()).unwrap_or_default()),
            cell(if row.basis.is_empty() {
                "none of its nodes is evaluated"
            } else {
                basis_words(row.basis)
            }),
            cell(row.origin),
        ]);
    }
    table.lines(marks)
}

fn headline(quorum: &ServiceQuorum, marks: Marks) -> Text {
    let counted = quorum.quorum.as_ref().filter(|counts| counts.total > 0);
    marks
        .word(quorum.status)
        .with(Style::Bold, format!("  {}", quorum.title()))
        .with(Style::Plain, counted.map(|counts| format!(": {}", votes(counts))).unwrap_or_default())
        .with(Style::Dim, format!(" ({})", basis_words(&quorum.basis)))
}

fn remarks(quorum: &ServiceQuorum) -> impl Iterator<Item = Text> {
    let modes = (!quorum.modes.is_empty()).then(|| Text::plain(format!("mode: {}", quorum.modes.join(", "))));
    modes
        .into_iter()
        .chain(quorum.notes.iter().map(|note| Text::new().with(Style::Dim, format!("note: {note}"))))
}

fn state(member: &QuorumMember, marks: Marks) -> Text {
    let style = state_style(&member.state);
    Text::new().with(style, format!("{} {}", marks.of(style), member.state))
}

fn role(quorum: &ServiceQuorum, member: &QuorumMember) -> Text {
    if member.name != quorum.leader {
        return cell(&member.role);
    }
    let says_so = ["leader", "primary", "master"].iter().any(|word| member.role.contains(word));
    Text::new().with(Style::Bold, format!("{}{}", member.role, if says_so { "" } else { " (leader)" }))
}

fn lag(quorum: &ServiceQuorum, member: &QuorumMember) -> Option<String> {
    if member.name == quorum.leader {
        return None;
    }

    Some(match (member.lag?, &*quorum.lag_unit) {
        (lag, "bytes") => bytes(lag),
        (lag, "seconds") => format!("{lag} s"),
        (1, "entries") => "1 entry".to_owned(),
        (lag, unit) => format!("{lag} {unit}"),
    })
}

fn cell(text: &str) -> Text {
    Text::plain(if text.is_empty() { "-" } else { text })
}
