//! Generates man pages and shell completions from a program's command-line definition.
//!
//! `deploy/install.sh` runs `PROGRAM --write-manuals DIR`, so the files always match the installed program and no
//! separate generator has to be built. The flag is handled before clap, which keeps it out of the generated files.

use crate::program::{Failure, exit};
use clap::Command;
use clap_complete::Shell;
use clap_mangen::Man;
use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::ExitCode;

/// If the arguments are `--write-manuals DIR`, writes the files into that directory and returns the exit code.
pub fn write_if_requested(command: fn() -> Command) -> Option<ExitCode> {
    let [_, flag, dir]: [OsString; 3] = std::env::args_os().collect::<Vec<_>>().try_into().ok()?;
    (flag == "--write-manuals").then(|| {
        let failure = |error| Failure::Failed(format!("failed to write to `{}`: {error}", dir.display()));
        exit(command().get_name(), write(command(), Path::new(&dir)).map_err(failure))
    })
}

/// Writes `NAME.1` for the program and each subcommand, and the completions `NAME.bash`, `_NAME` and `NAME.fish`.
fn write(mut command: Command, dir: &Path) -> io::Result<()> {
    let name = command.get_name().to_owned();
    let source = format!("Quorate {}", command.get_version().unwrap_or_default());
    let mut documented = command.clone().disable_help_subcommand(true);
    documented.build();
    write_pages(&documented, &source, dir)?;
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        clap_complete::generate_to(shell, &mut command, &name, dir)?;
    }
    Ok(())
}

fn write_pages(command: &Command, source: &str, dir: &Path) -> io::Result<()> {
    let page = Man::new(command.clone()).source(source).manual("Quorate Manual");
    let mut roff = Vec::new();
    page.render(&mut roff)?;
    let mut roff = String::from_utf8_lossy(&roff).into_owned();
    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        write_pages(subcommand, source, dir)?;
        // clap_mangen names a page by its display name, but ignores that name in cross-references.
        let assumed = format!("{}-{}", page_name(command), subcommand.get_name());
        roff = roff.replace(&reference(&assumed), &reference(page_name(subcommand)));
    }
    std::fs::write(dir.join(page.get_filename()), roff)
}

fn page_name(command: &Command) -> &str {
    command.get_display_name().unwrap_or(command.get_name())
}

fn reference(page: &str) -> String {
    format!("{}(1)", page.replace('-', "\\-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_a_page_per_visible_command_and_three_completions() {
        let command = Command::new("tool").version("1.2.3").subcommands([
            Command::new("ca").subcommand(Command::new("roll")),
            Command::new("server").display_name("tool-cli-server"),
            Command::new("internal").hide(true),
        ]);
        let dir = tempfile::tempdir().unwrap();
        write(command, dir.path()).unwrap();

        let entries = std::fs::read_dir(dir.path()).unwrap();
        let mut files: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
        files.sort();
        let expected = "_tool tool-ca-roll.1 tool-ca.1 tool-cli-server.1 tool.1 tool.bash tool.fish";
        assert_eq!(files, expected.split(' ').collect::<Vec<_>>());
        let page = std::fs::read_to_string(dir.path().join("tool.1")).unwrap();
        for text in ["Quorate 1.2.3", r"tool\-ca(1)", r"tool\-cli\-server(1)"] {
            assert!(page.contains(text), "{text}: {page}");
        }
    }
}
