//! Finds the password: in the URL, or in a file with libpq's lines `host:port:database:user:password`.

use super::Config;
use super::error::Failure;
use super::transport::{Address, Endpoint};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Reads the files for each connection, so a changed password needs no restart.
pub(super) fn password(config: &Config, endpoint: &Endpoint) -> Result<String, Failure> {
    if let Some(password) = config.parameters.get("password") {
        return Ok(password.to_owned());
    }

    let host = &config.hosts[endpoint.host];
    let port = host.port.to_string();
    let is_socket = matches!(endpoint.address, Address::Unix(_));
    let files = [
        config.parameters.get("passfile").map(PathBuf::from),
        std::env::home_dir().map(|home| home.join(".pgpass")),
    ];

    let mut reason = "the server asks for a password".to_owned();
    for file in files.into_iter().flatten() {
        match read_private(&file) {
            Ok(text) => {
                let of = |name: &str| find(&text, [name, &port, &config.database, &config.user]);
                if let Some(password) = of(&host.name) {
                    return Ok(password);
                }
                if is_socket && let Some(password) = of("localhost") {
                    return Ok(password);
                }
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound && file.ends_with(".pgpass") => {}
            Err(error) => reason += &format!(", and `{}` cannot be used: {error}", file.display()),
        }
    }

    Err(Failure::Login {
        reason,
        fix: "put it in the URL, or in a `passfile` with mode 0600 that this user owns",
    })
}

fn read_private(file: &Path) -> io::Result<String> {
    match file.metadata()?.permissions().mode() & 0o077 {
        0 => std::fs::read_to_string(file),
        _ => Err(io::Error::other("other users have access to it")),
    }
}

/// The password of the first line that matches.
fn find(text: &str, wanted: [&str; 4]) -> Option<String> {
    text.lines().filter(|line| !line.starts_with('#')).map(fields).find_map(|fields| {
        let is_match = fields.iter().zip(wanted).all(|(field, wanted)| field == "*" || field == wanted);
        if is_match { fields.into_iter().nth(wanted.len()) } else { None }
    })
}

/// Splits at the first four colons that no backslash precedes.
fn fields(line: &str) -> Vec<String> {
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            ':' if fields.len() < 4 => fields.push(std::mem::take(&mut field)),
            '\\' => field.push(characters.next().unwrap_or('\\')),
            _ => field.push(character),
        }
    }
    fields.push(field);
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_matching_line_wins() {
        let text =
            "#a:1:d:u:comment\na:1:d\na:2:d:u:port\n\\:\\:1:*:*:u:a\\:b\\\\\r\n*:*:d:u:any\na:1:d:u:late";
        for (host, user, expect) in [("a", "u", Some("any")), ("::1", "u", Some("a:b\\")), ("a", "v", None)] {
            assert_eq!(find(text, [host, "1", "d", user]).as_deref(), expect, "{host} {user}");
        }
    }
}
