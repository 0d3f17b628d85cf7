//! Finds the passwords that common programs take after a one-letter flag, as sudo, cron and shells log them.

use super::Span;
use super::text::{is_word, quote, quoted, run, until};

/// How far after the program the flag may be.
const COMMAND_BYTES: usize = 256;

/// The password in the command line whose program starts at `start`. The text has its original case.
pub(super) fn password(text: &[u8], start: usize, is_json: bool) -> Option<Span> {
    // The name may also be that of a directory.
    let before = &text[start.saturating_sub(32)..start];
    if before.ends_with(b"/") && !before.ends_with(b"bin/") {
        return None;
    }

    let limit = text.len().min(start + COMMAND_BYTES);
    let program_end = run(&text[..limit], start, is_word);
    let flags: &[&[u8]] = match &text[start..program_end] {
        b"mysql" | b"mysqldump" | b"mysqladmin" | b"mariadb" | b"mariadb-dump" => &[b" -p"],
        b"sshpass" => &[b" -p ", b" -p"],
        b"curl" => &[b" -u ", b" --user "],
        _ => return None,
    };

    let program = &text[start..program_end];

    // The later flags of `sshpass` are those of the program that it runs.
    let end = if program == b"sshpass" {
        program_end + 1
    } else {
        run(&text[..limit], program_end, |byte| !b"|;&\n".contains(&byte))
    };

    text.get(program_end).filter(|byte| **byte == b' ')?;
    let at = (program_end..end)
        .find_map(|at| Some(at + flags.iter().find(|flag| text[at..].starts_with(flag))?.len()))?;
    let span = match quote(&text[at..]) {
        b"\"" if is_json => return None,
        [] => at..until(text, at, |byte| byte <= b' '),
        _ => quoted(text, at, is_json),
    };

    // In `docker run --name mysql -p3306:3306`, the flag belongs to another program.
    let may_be_value = before
        .strip_suffix(b" ")
        .and_then(|rest| rest.rsplit(|byte| *byte == b' ').next())
        .is_some_and(|word| word.len() > 2 && word.starts_with(b"--"));
    let address = text[span.clone()].split(|byte| *byte == b'/').next().unwrap_or_default();
    if may_be_value
        && address.contains(&b':')
        && address.iter().all(|byte| matches!(byte, b'0'..=b':' | b'.'))
    {
        return None;
    }

    let user = if program == b"curl" { memchr::memchr(b':', &text[span.clone()])? + 1 } else { 0 };
    Some(span.start + user..span.end)
}
