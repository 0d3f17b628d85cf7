//! Reads from a server's configuration whether it unseals itself. Blocks.

use crate::discovery::host::{entries, read_text};
use crate::setup::LocalServer;
use regex::Regex;

/// A string, which may hold what looks like a comment, or a comment.
const STRING_OR_COMMENT: &str = r#"("(?:[^"\\]|\\.)*")|#.*|//.*|/\*(?s:.*?)\*/"#;
/// The type and the keys of a `seal`, in HCL or JSON.
const SEAL: &str = r#"\bseal[\s":=\[{]+(\w+)[\s":=\[]*\{([^}]*)"#;
const DISABLED: &str = r#"\bdisabled[\s":=]+true"#;

pub(super) fn needs_person(server: &LocalServer<'_>) -> Option<&'static str> {
    let arguments = server.arguments();
    let has = |word: &str| arguments.iter().any(|argument| argument == word);
    if !has("server") || has("-dev") {
        return None;
    }

    let sets_seal = |variable: &str| matches!(variable.split_once("_SEAL_TYPE="), Some(("VAULT" | "BAO", seal)) if !["", "shamir"].contains(&seal));
    let text = configuration(server, &arguments);
    if has_auto_unseal(&text).unwrap_or(false) || server.process_file("environ").split('\0').any(sets_seal) {
        None
    } else if text.trim().is_empty() {
        Some("its configuration is unreadable, so it may start sealed")
    } else {
        Some("it starts sealed, because it has no `seal` for auto-unseal")
    }
}

/// The text of all its files.
fn configuration(server: &LocalServer<'_>, arguments: &[String]) -> String {
    let words: Vec<&str> = arguments.iter().flat_map(|argument| argument.splitn(2, '=')).collect();
    let mut files = Vec::new();
    for pair in words.windows(2).filter(|pair| ["-config", "--config"].contains(&pair[0])) {
        let path = match pair[1] {
            path if !path.starts_with('/') => format!("proc/{}/cwd/{path}", server.pid),
            path if server.is_in_container => format!("proc/{}/root{path}", server.pid),
            path => path.to_owned(),
        };

        let mut listed = entries(&server.host_path(&path));
        listed.retain(|file| file.extension().is_some_and(|end| end == "hcl" || end == "json"));
        files.extend(listed);
        files.push(server.host_path(&path));
    }
    files.iter().map(|file| read_text(file) + "\n").collect()
}

fn has_auto_unseal(text: &str) -> Result<bool, regex::Error> {
    let code = Regex::new(STRING_OR_COMMENT)?.replace_all(text, "$1");
    let disabled = Regex::new(DISABLED)?;
    Ok(Regex::new(SEAL)?
        .captures_iter(&code)
        .any(|seal| &seal[1] != "shamir" && !disabled.is_match(&seal[2])))
}
