//! Confirmation of irreversible actions: a prompt on a terminal, `--yes` in scripts.
//!
//! Without either, the action is refused, so a script that omits the flag fails on its first run.

use crate::output::Output;
use std::io::{self, BufRead, IsTerminal};

/// Maximum length of an answer.
const ANSWER_BYTES_MAX: u64 = 256;

/// The source of confirmation.
pub(crate) enum Consent {
    /// `--yes` was given.
    Given,
    /// Prompt, and read the answer from this input.
    Ask(Box<dyn BufRead>),
    /// No terminal and no `--yes`.
    Nobody,
}

/// Why the action was not confirmed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unconfirmed {
    /// There is no terminal.
    #[error("{0}: pass --yes to confirm without a terminal")]
    Nobody(String),
    /// The answer was not yes.
    #[error("nothing was changed")]
    Declined,
    /// The answer could not be read.
    #[error("failed to read the answer")]
    Read(#[from] io::Error),
}

impl Consent {
    /// Chooses the source from the `--yes` flag and whether a terminal is attached.
    pub(crate) fn new(yes: bool) -> Consent {
        match yes {
            true => Consent::Given,
            false if io::stdin().is_terminal() && io::stderr().is_terminal() => {
                Consent::Ask(Box::new(io::stdin().lock()))
            }
            false => Consent::Nobody,
        }
    }

    /// Confirms the action `what`, prompting if needed. Only `y` or `yes` confirms.
    pub(crate) fn confirm(self, what: &str, output: &mut Output) -> Result<(), Unconfirmed> {
        let mut input = match self {
            Consent::Given => return Ok(()),
            Consent::Nobody => return Err(Unconfirmed::Nobody(what.to_owned())),
            Consent::Ask(input) => input,
        };
        output.message(&format!("{what}? [y/N]"));
        let mut answer = String::new();
        io::Read::take(&mut input, ANSWER_BYTES_MAX).read_line(&mut answer)?;
        match answer.trim().to_lowercase().as_str() {
            "y" | "yes" => Ok(()),
            _ => Err(Unconfirmed::Declined),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Format;
    use crate::output::tests::captured;

    fn check(consent: Consent, expect: Result<(), &str>, asked: &str) {
        let (mut output, results, messages) = captured(Format::Table);
        let answer = consent.confirm("forget node n1", &mut output);
        assert_eq!(answer.map_err(|error| error.to_string()), expect.map_err(str::to_owned));
        assert_eq!((results.text().as_str(), messages.text().as_str()), ("", asked));
    }

    #[test]
    fn only_explicit_yes_confirms() {
        let question = "quorate: forget node n1? [y/N]\n";
        let describe = |text: &'static str| Consent::Ask(Box::new(text.as_bytes()));
        for yes in ["y\n", "Yes\r\n", " YES "] {
            check(describe(yes), Ok(()), question);
        }
        for no in ["", "\n", "n\n", "yess\n", "yes please\n", "\0y\n"] {
            check(describe(no), Err("nothing was changed"), question);
        }
        check(Consent::Given, Ok(()), "");
        check(Consent::Nobody, Err("forget node n1: pass --yes to confirm without a terminal"), "");
    }
}
