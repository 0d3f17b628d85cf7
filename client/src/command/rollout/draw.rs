//! The tables of plans and rollouts.

use crate::mark::Marks;
use crate::quantity::span;
use crate::table::{Table, left};
use crate::text::{Style, Text};
use crate::view::{PlannedNode, Rollout, RolloutList, RolloutPlan, RolloutTurn, Stamp};
use quorate_common::terminal::text::abridge;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The nodes that are named before a line that they share.
const NAMED_MAX: usize = 5;

pub(super) fn plan(plan: &RolloutPlan, marks: Marks) -> Vec<Text> {
    if plan.nodes.is_empty() {
        return vec![Text::plain("Nothing is due on these nodes.")];
    }

    let mut table = Table::new(&[left("WAVE"), left("NODE"), left("LEADS")]);
    for node in &plan.nodes {
        let wave = match node.wave {
            0 => Text::new().with(Style::Bad, "blocked"),
            number => Text::plain(number.to_string()),
        };
        table.row([wave, Text::new().with(Style::Bold, &node.node), Text::plain(node.leads.join(", "))]);
    }

    let mut lines = table.lines(marks);
    lines.extend(shared_lines(plan, Style::Warn, |node| &node.notes));
    lines.extend(shared_lines(plan, Style::Bad, |node| &node.blockers));

    let blocked = plan.nodes.iter().filter(|node| node.wave == 0).count();
    lines.push(match blocked {
        0 => Text::new().with(Style::Good, "Ready: no node is blocked."),
        _ => Text::new().with(Style::Bad, format!("Blocked: {blocked} of {} nodes.", plan.nodes.len())),
    });
    lines
}

/// Each line once, after the nodes that have it.
fn shared_lines(plan: &RolloutPlan, style: Style, lines_of: fn(&PlannedNode) -> &Vec<String>) -> Vec<Text> {
    let mut owners: BTreeMap<&String, Vec<String>> = BTreeMap::new();
    for node in &plan.nodes {
        for line in BTreeSet::from_iter(lines_of(node)) {
            owners.entry(line).or_default().push(node.node.clone());
        }
    }

    let draw = |(line, nodes)| {
        Text::new().with(style, abridge(nodes, NAMED_MAX).join(", ")).then(Text::plain(format!(": {line}")))
    };
    owners.into_iter().map(draw).collect()
}

pub(super) fn list(list: &RolloutList, marks: Marks) -> Vec<Text> {
    if list.rollouts.is_empty() {
        return vec![Text::plain(
            "No rollouts. To see what one would do: quorate rollout plan upgrade --all",
        )];
    }

    let mut table = Table::new(&["ID", "ACTION", "STATE", "DONE", "BY", "STARTED", "WINDOW"].map(left));
    for rollout in &list.rollouts {
        table.row([
            Text::new().with(Style::Bold, &rollout.id),
            Text::plain(&rollout.action),
            outcome(rollout),
            Text::plain(format!("{}/{}", rollout.nodes_done, rollout.nodes_total)),
            Text::plain(&rollout.started_by),
            Text::plain(rollout.start_time.map(|time| time.to_string()).unwrap_or_default()),
            Text::plain(&rollout.window),
        ]);
    }
    table.lines(marks)
}

pub(super) fn status(rollout: &Rollout, marks: Marks) -> Vec<Text> {
    let Rollout { id, action, nodes_done, nodes_total, .. } = rollout;
    let mut facts = match (nodes_total, took(rollout.start_time, rollout.end_time)) {
        (0, _) if rollout.state == "finished" => ", nothing was due".to_owned(),
        (0, _) => String::new(),
        (_, Some(took)) => format!(", {nodes_done} of {nodes_total} nodes done in {took}"),
        (_, None) => format!(", {nodes_done} of {nodes_total} nodes done"),
    };
    if let Some(next) = rollout.next_time {
        facts = format!("{facts}; its window opens at {next}");
    }

    let title = Text::new().with(Style::Bold, format!("Rollout {id} ({action}): "));
    let mut lines = vec![title.then(outcome(rollout)).then(Text::plain(facts))];
    if !rollout.turns.is_empty() {
        lines.extend(turns(&rollout.turns, marks));
    }

    for turn in rollout.turns.iter().filter(|turn| turn.state == "failed" && !turn.output.is_empty()) {
        lines.push(Text::new().with(Style::Bold, format!("Output of {}:", turn.node)));
        lines.extend(turn.output.lines().map(|line| Text::plain(format!("  {line}"))));
    }
    if !rollout.halt.is_empty() {
        lines.push(Text::new().with(Style::Bad, format!("Halted: {}", rollout.halt)));
        lines.push(Text::plain(format!(
            "Repair that and run `quorate rollout resume {id}`, or add --skip to leave it."
        )));
    }
    lines
}

fn turns(turns: &[RolloutTurn], marks: Marks) -> Vec<Text> {
    let mut table = Table::new(&["NODE", "STATE", "TOOK", "DETAIL"].map(left));
    for turn in turns {
        table.row([
            Text::new().with(Style::Bold, &turn.node),
            state(&turn.state),
            Text::plain(took(turn.start_time, turn.end_time).unwrap_or_default()),
            Text::plain(&turn.detail),
        ]);
    }
    table.lines(marks)
}

/// One that has left nodes out is not green.
fn outcome(rollout: &Rollout) -> Text {
    if rollout.end_time.is_some() && rollout.nodes_done < rollout.nodes_total {
        return Text::new().with(Style::Warn, &rollout.state);
    }
    state(&rollout.state)
}

fn state(name: &str) -> Text {
    let style = match name {
        "done" | "finished" => Style::Good,
        "failed" | "halted" => Style::Bad,
        "skipped" | "paused" | "cancelling" | "cancelled" => Style::Warn,
        "waiting" | "scheduled" => Style::Dim,
        _ => Style::Plain,
    };
    Text::new().with(style, name)
}

fn took(start: Option<Stamp>, end: Option<Stamp>) -> Option<String> {
    let millis = u64::try_from(end?.0.as_millis() - start?.0.as_millis()).ok()?;
    Some(span(Duration::from_secs(millis / 1000)))
}
