//! Configuration errors: one line each, starting with the location.

use std::fmt;
use std::path::Path;

/// All problems in a configuration; at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// In the order in which they were found.
    pub problems: Vec<Problem>,
}

/// One configuration problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// `agent.toml:12:3`, a path, or the name of a variable.
    pub place: String,
    /// The error message.
    pub message: String,
}

impl std::error::Error for ConfigError {}

impl fmt::Display for ConfigError {
    /// One line for each problem.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, problem) in self.problems.iter().enumerate() {
            write!(f, "{}{problem}", if at == 0 { "" } else { "\n" })?;
        }
        Ok(())
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.message)
    }
}

impl Problem {
    /// At a byte of a file; `key` is the path of keys to it, as far as it is known.
    pub(super) fn at(file: &Path, text: &str, byte: usize, message: String) -> Problem {
        let before = text.get(..byte).unwrap_or(text);
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        Problem { place: format!("{}:{line}:{column}", file.display()), message }
    }

    pub(super) fn in_variable(name: &str, key: &str, message: &str) -> Problem {
        Problem { place: name.to_owned(), message: phrase(key, message) }
    }

    pub(super) fn in_whole(program: &str, message: &str) -> Problem {
        Problem { place: format!("{program} configuration"), message: phrase("", message) }
    }

    pub(super) fn unreadable(path: &Path, error: &std::io::Error) -> Problem {
        Problem { place: path.display().to_string(), message: format!("failed to read: {error}") }
    }

    pub(super) fn exposed(path: &Path, mode: u32) -> Problem {
        let message = format!("has mode {mode:04o}, expected 0644 or less: other users can write to it");
        Problem { place: path.display().to_string(), message }
    }

    pub(super) fn large(path: &Path) -> Problem {
        let message = format!("larger than {} bytes", super::FILE_BYTES_MAX);
        Problem { place: path.display().to_string(), message }
    }

    pub(super) fn nested(path: &Path) -> Problem {
        let message = format!("more than {} braces: write tables as sections", super::BRACES_MAX);
        Problem { place: path.display().to_string(), message }
    }
}

/// Rewords the parser's message to name the key and suggest the nearest known one.
pub(super) fn phrase(key: &str, message: &str) -> String {
    let line = message.lines().next().unwrap_or_default();
    let Some((field, known)) = unknown_field(line) else {
        let line = without_rust_types(line);
        return if key.is_empty() { line } else { format!("`{key}`: {line}") };
    };
    let section = key.strip_suffix(field).and_then(|section| section.strip_suffix('.'));
    let place = section.map(|section| format!(" in [{section}]")).unwrap_or_default();
    format!("unknown key `{field}`{place}, {}", advice(field, known))
}

/// Replaces the list of all keys in serde's error message with the one that was probably meant.
pub fn with_suggestion(message: &str) -> String {
    let suggestion = unknown_field(message).and_then(|(key, known)| {
        Some(format!("unknown field `{key}`, did you mean `{}`?", nearest(key, &listed_keys(known))?))
    });
    suggestion.unwrap_or_else(|| message.to_owned())
}

/// Splits the parser's message into the unknown key and the list of known ones.
fn unknown_field(message: &str) -> Option<(&str, &str)> {
    message.strip_prefix("unknown field `")?.split_once("`, ")
}

/// Replaces the Rust type at the end of the parser's message with what to write instead.
fn without_rust_types(line: &str) -> String {
    let Some((found, expected)) = line.rsplit_once(", expected ") else { return line.to_owned() };
    let (min, name) = expected.strip_prefix("a nonzero ").map_or((0, expected), |name| (1, name));
    let expected = match name {
        "u8" => format!("a whole number from {min} to {}", u8::MAX),
        "u16" => format!("a whole number from {min} to {}", u16::MAX),
        "u32" => format!("a whole number from {min} to {}", u32::MAX),
        "u64" | "usize" => format!("a whole number, {min} or more"),
        "i8" | "i16" | "i32" | "i64" | "isize" => "a whole number".to_owned(),
        "f32" | "f64" => "a number".to_owned(),
        "a boolean" => "true or false".to_owned(),
        "a sequence" => "a list in square brackets".to_owned(),
        "path string" => "a path in quotes".to_owned(),
        "socket address" => "an IP address and port in quotes".to_owned(),
        _ if name == "a map" || name.starts_with("struct ") => "a table".to_owned(),
        _ => expected.to_owned(),
    };

    format!("{found}, expected {expected}")
}

/// The known name that was probably meant.
pub fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let score = |known: &str| {
        let prefix = known.starts_with(name) || name.starts_with(known);
        // Jaro's measure misses swapped neighbours in a name of up to three letters.
        let swapped = strsim::hamming(name, known) == Ok(2) && strsim::osa_distance(name, known) == 1;
        strsim::jaro_winkler(name, known) + if prefix || swapped { 1.0 } else { 0.0 }
    };
    let nearest = known.iter().copied().max_by(|a, b| score(a).total_cmp(&score(b)));
    nearest.filter(|nearest| score(nearest) > 0.8)
}

/// The keys in the parser's list: "expected one of `a`, `b`", "expected `a`" or "there are no fields".
pub(crate) fn listed_keys(known: &str) -> Vec<&str> {
    known.split('`').skip(1).step_by(2).collect()
}

fn advice(field: &str, known: &str) -> String {
    match nearest(field, &listed_keys(known)) {
        Some(name) => format!("did you mean `{name}`?"),
        None => known.replace('`', ""),
    }
}
