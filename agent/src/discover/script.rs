//! Lays out the commands that `discover` prints for root.

/// Leaves room for the indentation and a backslash in 120 columns.
const WIDTH: usize = 116;

/// One comment, the commands and an empty line. Under `sh -e`, a failed command does not stop the others.
pub(crate) fn paragraph(title: &str, grants: &[String]) -> Vec<String> {
    if grants.is_empty() {
        return Vec::new();
    }
    let remarks: String = grants.iter().filter_map(|line| line.strip_prefix('#')).collect();
    let mut lines = fill(format!("# {title}:{remarks}").split(' ').map(|word| (word, "")), "# ");
    for command in grants.iter().filter(|line| !line.starts_with('#')) {
        lines.extend(fill(pieces(command).into_iter().chain([("|| true", " \\")]), "  "));
    }
    lines.push(String::new());
    lines
}

/// Each piece comes with what must end the previous line, if it starts a new one.
fn fill<'a>(pieces: impl Iterator<Item = (&'a str, &'a str)>, indent: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for (piece, continuation) in pieces {
        match lines.last_mut() {
            None => lines.push(piece.to_owned()),
            Some(line) if line.len() + piece.len() < WIDTH => line.extend([" ", piece]),
            Some(line) => {
                line.push_str(continuation);
                lines.push(format!("{indent}{piece}"));
            }
        }
    }
    lines
}

/// Splits a command between its words, and inside quoted SQL.
fn pieces(command: &str) -> Vec<(&str, &str)> {
    let mut all = Vec::new();
    let mut start = 0;
    let mut word = command;
    let mut continuation = "";
    let mut quote = None::<char>;
    let mut is_escaped = false;
    for (at, c) in command.char_indices() {
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' if quote != Some('\'') => is_escaped = true,
            '\'' | '"' if quote.is_none() => quote = Some(c),
            _ if quote == Some(c) => quote = None,
            ' ' if quote.is_none() || ["'DO ", "'SET "].into_iter().any(|it| word.starts_with(it)) => {
                all.push((&command[start..at], continuation));
                start = at + 1;
                (word, continuation) = if quote.is_none() { (&command[start..], " \\") } else { (word, "") };
            }
            _ => {}
        }
    }

    all.push((&command[start..], continuation));
    all
}

#[cfg(test)]
mod tests {
    #[test]
    fn wrapping_changes_only_the_white_space_of_sql() {
        let command = format!("printf %s, 'DO{}'{}", r" '\''a'\''".repeat(30), " '/b c'".repeat(30));
        let lines = super::paragraph("a", &["false".to_owned(), "# Why.".to_owned(), command]);
        assert!(lines[0] == "# a: Why." && lines.iter().all(|it| it.len() <= 118), "{lines:?}");
        let output = std::process::Command::new("sh").arg("-ec").arg(lines.join("\n")).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let (sql, paths) = text.split_once(',').unwrap();
        assert_eq!(sql.replace("\n ", ""), format!("DO{}", " 'a'".repeat(30)));
        assert_eq!(paths, "/b c,".repeat(30));
    }
}
