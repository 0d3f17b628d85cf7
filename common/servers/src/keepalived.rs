//! keepalived, which moves addresses between hosts. It is a program and no kind, because it has no port.

use crate::program::Program;
use crate::program::config_test::{command, is_protected};
use crate::redundancy::Floating;
use crate::redundancy::files::{DEPTH_MAX, Files};
use crate::setup::LocalServer;
use std::path::Path;

pub(crate) const PROGRAM: Program =
    Program { config_test, ..Program::new("keepalived", &["keepalived"], &[]) };

const DEFAULT_FILE: &str = "/etc/keepalived/keepalived.conf";
const INCLUDES: [&str; 6] = ["include", "includea", "includeb", "includem", "includer", "includew"];
/// Its test also fails on warnings with which many working servers run. This passes if it prints only those.
const TEST_SCRIPT: &str = "output=$(keepalived -t -f \"$1\" 2>&1) || ! echo \"$output\" | grep -v \
    -e 'script_security not enabled' -e keepalived_script -e 'Truncating auth_pass' \
    -e 'nopreempt is incompatible' -e 'nopreempt will not work' >&2";

/// What it moves; `None` unless the whole configuration is understood. Blocks.
pub(crate) fn floating(server: &LocalServer<'_>) -> Option<Floating> {
    let arguments = server.arguments();
    let mut config = Config::default();
    let mut files = Files::new(server);
    config.read(Path::new(main_file(&arguments)?), &mut files, 0)?;

    // A reload keeps its processes, so nothing shows whether it has read a newer file.
    config.floating.is_conditional |= files.has_newer;
    config.blocks.is_empty().then_some(config.floating)
}

fn config_test(server: &LocalServer<'_>) -> Option<Vec<String>> {
    let arguments = server.arguments();
    let file = main_file(&arguments)?;
    is_protected(server, file).then(|| command(&["sh", "-c", TEST_SCRIPT, "sh", file]))
}

fn main_file(arguments: &[String]) -> Option<&str> {
    let mut file = DEFAULT_FILE;
    let mut words = arguments.iter().map(String::as_str);
    while let Some(word) = words.next() {
        let is_short = word.starts_with('-') && !word.starts_with("--");
        if word == "-f" || word == "--use-file" {
            file = words.next()?;
        } else if let Some(path) = word.strip_prefix("--use-file=") {
            file = path;
        } else if word == "--check" || is_short && word.contains(['f', 'C']) {
            // `-C` turns VRRP off, and `-f` may be joined with other flags.
            return None;
        }
    }
    Some(file)
}

#[derive(Default)]
struct Config {
    floating: Floating,
    /// The keywords of the open blocks.
    blocks: Vec<String>,
    /// The latest keyword. The brace of its block may be on the next line.
    keyword: String,
}

impl Config {
    fn read(&mut self, file: &Path, files: &mut Files<'_>, depth: usize) -> Option<()> {
        if depth > DEPTH_MAX {
            return None;
        }

        for line in files.read(file)?.lines() {
            let unquoted: String = line.split('"').step_by(2).collect();
            let code = unquoted.split(['#', '!']).next()?;
            let words: Vec<&str> = code.split_whitespace().collect();
            match words.as_slice() {
                [keyword, rest @ ..] if INCLUDES.contains(keyword) => {
                    for included in files.expand(&file.parent()?.join(rest.first()?))? {
                        self.read(&included, files, depth + 1)?;
                    }
                }
                other => self.apply(other)?,
            }
        }
        Some(())
    }

    fn apply(&mut self, words: &[&str]) -> Option<()> {
        match words {
            [] => {}
            ["{"] => self.blocks.push(std::mem::take(&mut self.keyword)),
            ["}"] => _ = self.blocks.pop()?,
            [statement @ .., "{"] => {
                self.statement(statement)?;
                self.blocks.push(std::mem::take(&mut self.keyword));
            }
            statement => self.statement(statement)?,
        }
        Some(())
    }

    fn statement(&mut self, words: &[&str]) -> Option<()> {
        // Conditions, variables and sequences can stand for any lines.
        let first = *words.first()?;
        if first.starts_with(['@', '$', '~']) || words.iter().any(|word| word.contains(['{', '}'])) {
            return None;
        }

        // A node whose tracked script, process, interface or file fails takes no address.
        self.floating.is_conditional |= first.starts_with("track_");

        let has_addresses = self.blocks == ["vrrp_instance", "virtual_ipaddress"]
            || self.blocks == ["vrrp_instance", "virtual_ipaddress_excluded"];
        if has_addresses {
            self.floating.addresses.insert(first.split('/').next()?.parse().ok()?);
        }
        first.clone_into(&mut self.keyword);
        Some(())
    }
}
