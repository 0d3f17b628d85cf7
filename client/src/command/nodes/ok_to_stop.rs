//! `quorate nodes ok-to-stop NODE...`: whether the services on some nodes survive without them.

use crate::cli::Format;
use crate::conn::Connection;
use crate::output::{Output, is_closed_pipe};
use crate::text::{Style, Text};
use crate::view::Safety;
use quorate_common::program::{FAILURE, SUCCESS};
use quorate_common::terminal::text::abridge;
use std::collections::BTreeSet;

/// Maximum services per clause of a headline. The lines below it have all.
const SERVICES_MAX: usize = 5;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Nodes that would be stopped at the same time
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Also refuse if a service would be interrupted, or if that is unknown [default: the aggregator's stops.strict]
    #[arg(long)]
    strict: bool,
}

/// Asks the aggregator.
pub(super) async fn run(args: &Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let safety = conn.check_stop(&args.names, args.strict).await?;
    if args.strict {
        safety.require_strict()?;
    }
    output.warn_tool(harm(&safety).map(|harm| format!("the stop {harm}")));
    report(&safety, &headline(&safety, &args.names.join(", ")), output)
}

/// Prints an answer, and returns its exit code.
pub(super) fn report(safety: &Safety, headline: &str, output: &mut Output) -> anyhow::Result<u8> {
    let shown = match output.format() {
        Format::Csv => output.show(&csv_row(safety), |_, _| Vec::new()),
        _ => output.show(safety, |safety, _| draw(safety, headline)),
    };
    match shown.map_err(anyhow::Error::new) {
        Err(error) if !is_closed_pipe(&error) => Err(error),
        // As an error, a closed pipe would end the program with 0.
        _ => Ok(if safety.safe { SUCCESS } else { FAILURE }),
    }
}

/// `interrupts haproxy and may interrupt corosync`; `None` if every instance is covered or accepted.
pub(super) fn harm(safety: &Safety) -> Option<String> {
    let mut interrupted = BTreeSet::new();
    let mut unknown = BTreeSet::new();
    for instance in &safety.instances {
        let service =
            if instance.service == "unlisted" { "unlisted services" } else { instance.service.as_str() };
        match instance.answer.as_str() {
            "covered" | "accepted" => continue,
            "interrupts" => interrupted.insert(service.to_owned()),
            _ => unknown.insert(service.to_owned()),
        };
    }

    let mut clauses = Vec::new();
    for (verb, services) in [("interrupts", interrupted), ("may interrupt", unknown)] {
        if !services.is_empty() {
            clauses.push(format!("{verb} {}", abridge(services, SERVICES_MAX).join(", ")));
        }
    }
    if clauses.is_empty() { None } else { Some(clauses.join(" and ")) }
}

fn headline(safety: &Safety, nodes: &str) -> String {
    if !safety.safe {
        return format!("Not safe to stop {nodes}");
    }
    match harm(safety) {
        Some(harm) => format!("Stopping {nodes} {harm}"),
        None => format!("Safe to stop {nodes}"),
    }
}

fn draw(safety: &Safety, headline: &str) -> Vec<Text> {
    let indent = |line: &String| Text::plain(format!("  {line}"));
    let obstacles = safety.obstacles.iter().map(|line| Text::new().with(Style::Warn, format!("  {line}")));
    if safety.safe {
        let style =
            if harm(safety).is_some() || !safety.obstacles.is_empty() { Style::Warn } else { Style::Good };
        let mut lines = vec![Text::new().with(style, headline)];
        lines.extend(obstacles);
        lines.extend(safety.notes.iter().map(indent));
        return lines;
    }

    let mut lines = vec![Text::new().with(Style::Bad, headline)];
    lines.extend(safety.reasons.iter().map(indent));
    lines.extend(obstacles);
    lines.extend(safety.notes.iter().map(|note| Text::new().with(Style::Dim, format!("  note: {note}"))));
    lines
}

/// Scripts read one row with the verdict, which a list of instances would replace.
fn csv_row(safety: &Safety) -> serde_json::Value {
    let mut row = serde_json::json!(safety);
    if let Some(fields) = row.as_object_mut() {
        fields.retain(|key, _| key != "instances" && key != "strict" && key != "obstacles");
    }
    row
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::tests::captured;
    use quorate_proto::current;
    use std::io;

    struct ClosedPipe;

    impl io::Write for ClosedPipe {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_closed_pipe_does_not_turn_no_into_yes() {
        let mut output = Output::to(Box::new(ClosedPipe), Box::new(io::sink()), Format::Table);
        let safety = current::Safety::default().into();
        assert_eq!(report(&safety, "Not safe", &mut output).unwrap(), FAILURE);
    }

    fn allowed(answers: &[(&str, &str)]) -> Safety {
        let mut safety = current::Safety::default();
        safety.safe = true;
        for (service, answer) in answers {
            let mut instance = current::InstanceAnswer::default();
            instance.service = (*service).to_owned();
            instance.answer = (*answer).to_owned();
            safety.instances.push(instance);
        }
        safety.into()
    }

    fn printed(safety: &Safety, format: Format) -> String {
        let (mut output, results, _) = captured(format);
        assert_eq!(report(safety, &headline(safety, "n1"), &mut output).unwrap(), SUCCESS);
        results.text()
    }

    #[test]
    fn only_covered_and_accepted_services_are_called_safe() {
        let check = |answers: &[(&str, &str)], expect: &str| {
            assert_eq!(printed(&allowed(answers), Format::Table).trim_end(), expect);
        };
        check(&[("etcd", "covered"), ("wiki", "accepted")], "Safe to stop n1");
        check(&[("etcd", "covered"), ("haproxy", "interrupts")], "Stopping n1 interrupts haproxy");
        check(&[("unlisted", "unknown")], "Stopping n1 may interrupt unlisted services");
        check(
            &[("b", "a later answer"), ("a", "interrupts")],
            "Stopping n1 interrupts a and may interrupt b",
        );
    }

    #[test]
    fn a_service_name_cannot_control_the_terminal() {
        let text = printed(&allowed(&[("a\u{1b}[2J\nb", "interrupts")]), Format::Table);
        assert!(!text.trim_end().contains(char::is_control), "{text:?}");
    }

    #[test]
    fn json_has_the_instances_and_csv_keeps_its_row() {
        let safety = allowed(&[("haproxy", "interrupts")]);
        let json: serde_json::Value = serde_json::from_str(&printed(&safety, Format::Json)).unwrap();
        assert_eq!(json["instances"][0]["answer"], "interrupts");
        assert_eq!(json["strict"], false);
        assert_eq!(printed(&safety, Format::Csv).lines().next(), Some("safe,permanent,reasons,notes"));
    }
}
