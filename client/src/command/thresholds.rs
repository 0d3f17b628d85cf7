//! `quorate rules thresholds`: lists, sets and removes the thresholds of built-in rules by node or label.

use crate::conn::Connection;
use crate::mark::Marks;
use crate::output::Output;
use crate::table::{Table, left, right};
use crate::text::{Style, Text};
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;

/// A `rules thresholds` subcommand.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Action {
    /// List the thresholds that differ by node or label (the default)
    List,
    /// Set a threshold, as in `set DiskUsageHigh 97 node=db-2`
    Set {
        /// Name of a built-in rule
        rule: String,
        /// The threshold, in the unit of the rule's own
        #[arg(value_parser = number)]
        value: f64,
        /// The labels that a series must have; without any, all series
        #[arg(value_name = "LABEL=VALUE", value_parser = label)]
        labels: Vec<(String, String)>,
    },
    /// Remove a threshold that `set` created
    Remove {
        /// Name of a built-in rule
        rule: String,
        /// Its labels
        #[arg(value_name = "LABEL=VALUE", value_parser = label)]
        labels: Vec<(String, String)>,
    },
}

#[derive(Debug, Serialize)]
struct ThresholdList {
    thresholds: Vec<Threshold>,
}

#[derive(Debug, Serialize)]
struct Threshold {
    rule: String,
    #[serde(rename = "match")]
    labels: BTreeMap<String, String>,
    value: f64,
    recover: Option<f64>,
    origin: String,
    note: String,
}

/// Runs the subcommand.
pub(crate) async fn run(
    action: Option<&Action>,
    conn: &Connection,
    output: &mut Output,
) -> anyhow::Result<()> {
    let (rule, value, pairs) = match action {
        None | Some(Action::List) => return Ok(output.show(&list(conn).await?, draw)?),
        Some(Action::Set { rule, value, labels }) => (rule, Some(*value), labels),
        Some(Action::Remove { rule, labels }) => (rule, None, labels),
    };
    let labels: BTreeMap<String, String> = pairs.iter().cloned().collect();
    anyhow::ensure!(labels.len() == pairs.len(), "a label is given twice: set one threshold for each value");
    let rule = conn.update_rule(rule, "thresholds", json!([{"match": labels, "value": value}])).await?.name;
    let mut all = list(conn).await?;
    all.thresholds.retain(|threshold| threshold.rule == rule);
    Ok(output.show(&all, draw)?)
}

async fn list(conn: &Connection) -> anyhow::Result<ThresholdList> {
    let thresholds = conn.thresholds().await?.into_iter().map(|it| Threshold {
        rule: it.rule,
        labels: it.r#match.into_iter().collect(),
        value: it.value,
        recover: it.recover,
        origin: it.origin,
        note: it.note,
    });
    Ok(ThresholdList { thresholds: thresholds.collect() })
}

/// Refuses infinity, which JSON would turn into null, and so into a removal.
fn number(text: &str) -> Result<f64, &'static str> {
    let number = text.parse().ok().filter(|number: &f64| number.is_finite());
    number.ok_or("expected a number without a unit: percent, seconds or a ratio, as in the rule's expression")
}

fn label(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected LABEL=VALUE, such as node=db-2")?;
    if value.starts_with('~') {
        return Err("only exact matches are supported: give the nodes a label, and match that".to_owned());
    }
    if value.split_once(',').is_some_and(|(_, rest)| rest.contains('=')) && !value.starts_with('"') {
        return Err("separate labels with spaces, or put a value with a comma in double quotes".to_owned());
    }
    let unquoted = value.strip_prefix('"').and_then(|value| value.strip_suffix('"'));
    Ok((name.to_owned(), unquoted.unwrap_or(value).to_owned()))
}

fn draw(list: &ThresholdList, marks: Marks) -> Vec<Text> {
    if list.thresholds.is_empty() {
        return vec![Text::plain("No thresholds by node or label.")];
    }

    let columns =
        [left("RULE"), left("MATCH"), right("FIRES"), right("RESOLVES"), left("FROM"), left("NOTES")];
    let mut table = Table::new(&columns);
    for Threshold { rule, labels, value, recover, origin, note } in &list.thresholds {
        let pairs: Vec<String> = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        table.row([
            Text::new().with(Style::Bold, rule),
            Text::plain(if pairs.is_empty() { "all".to_owned() } else { pairs.join(" ") }),
            Text::plain(value.to_string()),
            Text::plain(recover.unwrap_or(*value).to_string()),
            Text::plain(origin),
            Text::new().with(Style::Warn, note),
        ]);
    }
    table.lines(marks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_arguments_that_would_mean_something_else() {
        assert!(["inf", "NaN", "5s"].map(number).iter().all(Result::is_err));
        assert!(["node", "node=~db.*", "node=a,env=b"].map(label).iter().all(Result::is_err));
        assert_eq!(label(r#"opts="a,b=c""#), Ok(("opts".to_owned(), "a,b=c".to_owned())));
    }
}
