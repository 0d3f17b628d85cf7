//! `quorate nodes ok-to-stop NODE...`: whether quorums and required services survive without some nodes.

use crate::conn::Connection;
use crate::output::{Output, is_closed_pipe};
use crate::text::{Style, Text};
use crate::view::Safety;
use quorate_common::program::{FAILURE, SUCCESS};

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Nodes that would be stopped at the same time
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
}

/// Asks the aggregator.
pub(super) async fn run(args: &Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    let safety = conn.check_stop(&args.names).await?;
    let verdict = if safety.safe { "Safe" } else { "Not safe" };
    report(&safety, &format!("{verdict} to stop {}", args.names.join(", ")), output)
}

/// Prints an answer, and returns its exit code.
pub(super) fn report(safety: &Safety, headline: &str, output: &mut Output) -> anyhow::Result<u8> {
    let draw = |safety: &Safety, _| {
        let (style, lines) =
            if safety.safe { (Style::Good, &safety.notes) } else { (Style::Bad, &safety.reasons) };
        let lines = lines.iter().map(|line| Text::plain(format!("  {line}")));
        let notes = if safety.safe { &[] } else { &safety.notes[..] };
        let notes = notes.iter().map(|note| Text::new().with(Style::Dim, format!("  note: {note}")));
        std::iter::once(Text::new().with(style, headline)).chain(lines).chain(notes).collect()
    };
    match output.show(safety, draw).map_err(anyhow::Error::new) {
        Err(error) if !is_closed_pipe(&error) => Err(error),
        // As an error, a closed pipe would end the program with 0.
        _ => Ok(if safety.safe { SUCCESS } else { FAILURE }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Format;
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
        let safety = quorate_proto::v1::Safety::default().into();
        assert_eq!(report(&safety, "Not safe", &mut output).unwrap(), FAILURE);
    }
}
