//! Reads a process's command line and redacts secrets, erring on the side of redacting too much.
//!
//! Arguments are split into words, so the password in `sh -c "mysql -phunter2"` is found too.

use crate::sample::HostPaths;
use std::fs::File;
use std::io::Read;

/// Maximum length of a command line that is read.
const BYTES_MAX: u64 = 4096;
const CHARS_MAX: usize = 200;
/// Replaces redacted text.
const HIDDEN: &str = "***";
/// A name that contains one of these has a secret value.
const SECRET: [&str; 15] = [
    "pass",
    "pwd",
    "secret",
    "token",
    "key",
    "auth",
    "cred",
    "cookie",
    "session",
    "private",
    "bearer",
    "signature",
    "salt",
    "pin",
    "dsn",
];
/// Flags that are commonly followed by `name:password`.
const USER: [&str; 3] = ["-u", "-U", "--user"];
/// A random-looking word of at least this length is treated as a secret.
const RANDOM_CHARS_MIN: usize = 20;

/// The redacted command line; `None` if the process has exited, is a kernel thread or is not readable.
pub(crate) fn of(root: &HostPaths, pid: u32) -> Option<String> {
    let mut bytes = Vec::new();
    let file = File::open(root.join(format!("proc/{pid}/cmdline"))).ok()?;
    file.take(BYTES_MAX).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let message: String = redacted(text.split('\0')).chars().take(CHARS_MAX).collect();
    (!message.is_empty()).then_some(message)
}

/// Redacts the arguments. A secret may contain spaces, so the rest of its argument is dropped too.
fn redacted<'a>(arguments: impl Iterator<Item = &'a str>) -> String {
    let mut lines: Vec<String> = Vec::new();
    let mut before = "";
    for argument in arguments {
        let words = argument.split(|c: char| c.is_whitespace() || c.is_control());
        for word in words.filter(|word| !word.is_empty()) {
            let is_announced = announces(before) || USER.contains(&before) && word.contains(':');
            let shown = if is_announced { HIDDEN.to_owned() } else { hide(word) };
            before = if is_announced { "" } else { word };
            let is_hidden = shown != word;
            lines.push(shown);
            if is_hidden {
                break;
            }
        }
    }
    lines.join(" ")
}

/// Whether the next word is a secret: `--password x`, `Authorization: x`, `-p x`.
fn announces(word: &str) -> bool {
    let is_name = word.starts_with('-') || word.ends_with(':');
    let names_secret = is_name && is_secret(word) && !word.contains('=');
    word == "-p" || names_secret
}

fn is_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    SECRET.iter().any(|word| name.contains(word))
}

/// Redacts one word.
fn hide(word: &str) -> String {
    // `mysql -ppassword`, `curl -uname:password`.
    let short = if word.len() > 2 { word.get(..2).unwrap_or_default() } else { "" };
    if short == "-p" || USER.contains(&short) && word.contains(':') {
        return format!("{short}{HIDDEN}");
    }

    if let Some((scheme, rest)) = word.split_once("://") {
        // `scheme://user:password@host`; the query after the host may contain a token.
        return match rest.rsplit_once('@') {
            Some((_, host)) => format!("{scheme}://{HIDDEN}@{}", hide(host)),
            None => format!("{scheme}://{}", hide(rest)),
        };
    }

    let split = word.char_indices().find(|(at, c)| matches!(c, '=' | ':') && is_secret(&word[..*at]));
    if let Some((at, sign)) = split.filter(|(at, _)| at + 1 < word.len()) {
        return format!("{}{sign}{HIDDEN}", &word[..at]);
    }

    let value = word.rsplit(['=', ':', ',']).next().unwrap_or_default();
    if is_random(value) { word.replace(value, HIDDEN) } else { word.to_owned() }
}

/// Whether a word is long, mixes letters and digits, and is not a path or version.
fn is_random(word: &str) -> bool {
    let is_of_key = |c: char| c.is_ascii_alphanumeric() || "_-+".contains(c);
    let word = word.trim_end_matches('=');
    word.len() >= RANDOM_CHARS_MIN
        && word.chars().all(is_of_key)
        && word.chars().any(|c| c.is_ascii_digit())
        && word.chars().any(|c| c.is_ascii_alphabetic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redacts_secrets() {
        for (text, expect) in [
            ("nginx|-g|daemon off;", "nginx -g daemon off;"),
            ("nginx: master process /usr/sbin/nginx", "nginx: master process /usr/sbin/nginx"),
            ("db|--port|5432|-p|5432|-p5432", "db --port 5432 -p *** -p***"),
            ("db|--password=hunter2|--fast", "db --password=*** --fast"),
            ("db|--password=my hunter2|--fast", "db --password=*** --fast"),
            ("db|--password|my hunter2|--fast", "db --password *** --fast"),
            ("db|--db-Passwd|-hunter2", "db --db-Passwd ***"),
            ("db|PGPASSWORD=hunter2|x", "db PGPASSWORD=*** x"),
            ("sh|-c|mysql -uroot -phunter2 db", "sh -c mysql -uroot -p***"),
            ("python3|-u|app.py", "python3 -u app.py"),
            ("curl|-uann:hunter2|https://h/", "curl -u*** https://h/"),
            ("sh|-c|mysql --password hunter2|x", "sh -c mysql --password *** x"),
            ("curl|-u|ann:hunter2|https://h/", "curl -u *** https://h/"),
            ("curl|-H|Authorization: Bearer hunter2|x", "curl -H Authorization: *** x"),
            ("curl|-H|X-Api-Key:hunter2", "curl -H X-Api-Key:***"),
            ("app|{\"secret\": \"hunter2\"}", "app {\"secret\": ***"),
            ("app|postgres://ann:hunter2@db/x", "app postgres://***@db/x"),
            ("app|https://ann:hun@hunter2@h/?token=hunter2", "app https://***@h/?token=***"),
            ("app|https://h/hook?api_key=hunter2&x=1", "app https://h/hook?api_key=***"),
            ("app|ghp0123456789abcdefghijkl", "app ***"),
            ("app|--id=0123456789abcdefghijkl|--x", "app --id=*** --x"),
            ("app|/usr/lib/x86_64-linux-gnu/libfoo.so.1", "app /usr/lib/x86_64-linux-gnu/libfoo.so.1"),
            ("", ""),
        ] {
            let message = redacted(text.split('|'));
            assert_eq!(message, expect, "{text}");
            assert!(!message.contains("hunter2"), "{text}");
        }
    }

    #[test]
    fn truncates_after_redacting() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("proc/7")).unwrap();
        let text = format!("app\0{}\0--token\0hunter2", "x ".repeat(95));
        quorate_common::atomic_file::create(&dir.path().join("proc/7/cmdline"), text.as_bytes(), 0o600)
            .unwrap();
        let text = of(&HostPaths::below(dir.path()), 7).unwrap();
        assert!(text.len() <= CHARS_MAX && !text.contains("hunt"), "{text}");
        assert_eq!(of(&HostPaths::below(dir.path()), 8), None);
    }
}
