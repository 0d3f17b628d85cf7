//! The flags of `enroll`, and how they resolve to a token and a node name.

use quorate_common::model::identity::Role;
use quorate_common::model::node::{InvalidName, NodeName};
use quorate_common::token::{InvalidToken, Token};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Far above any token, and stops a read from an endless file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Flags of `enroll`.
#[derive(clap::Args, Clone, Debug, Default)]
#[group(skip)]
#[non_exhaustive]
pub struct Args {
    /// The token printed by `quorate-aggregator init` or `quorate token create`.
    #[arg(long, env = "QUORATE_TOKEN", hide_env_values = true, required_unless_present = "token_file")]
    pub token: Option<String>,
    /// Reads the token from this file instead; `-` is standard input.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// The node's name, with a join token [default: the host name]
    #[arg(long)]
    pub name: Option<String>,
    /// Enrols even if this host belongs to another aggregator.
    #[arg(long)]
    pub force: bool,
}

/// What to enrol with.
#[derive(Debug)]
#[non_exhaustive]
pub struct Request {
    /// A token for a node.
    pub token: Token,
    /// The name to enrol under.
    pub name: NodeName,
    /// Whether an identity from another aggregator may be replaced.
    pub force: bool,
}

/// Why the flags give no token or name.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ArgsError {
    /// The token file cannot be read.
    #[error("failed to read the token from `{}`", .0.display())]
    Read(PathBuf, #[source] io::Error),
    /// The input has no token.
    #[error(
        "{0} contains no token: expected the text beginning with `q1.` that `quorate token create` prints"
    )]
    Missing(String),
    /// The input has more than one token.
    #[error("{0} contains several tokens: keep only one")]
    Several(String),
    /// The token is malformed.
    #[error(transparent)]
    Token(#[from] InvalidToken),
    /// The token is for a user.
    #[error("token is for {0} {1}, not for a node: use `quorate enroll`")]
    User(Role, String),
    /// `--name` is invalid.
    #[error(transparent)]
    Name(#[from] InvalidName),
    /// The host name is no valid node name.
    #[error("the host name cannot be the node's name, so pass --name")]
    HostName(#[source] InvalidName),
    /// `--name` contradicts a single-use token.
    #[error(
        "token is for node {0} only: leave out --name, or use a token from `quorate token create --join`"
    )]
    OtherName(String),
}

impl Args {
    /// Reads the token and chooses the name. Uses neither the state directory nor the network.
    pub fn resolve(&self) -> Result<Request, ArgsError> {
        let token = match &self.token_file {
            Some(path) => find_token(&read(path)?, &format!("`{}`", path.display()))?,
            None => find_token(self.token.as_deref().unwrap_or_default(), "--token or QUORATE_TOKEN")?,
        };
        if token.role != Role::Agent {
            return Err(ArgsError::User(token.role, token.name));
        }

        let name = match &self.name {
            Some(name) if token.is_join() || *name == token.name => name.parse()?,
            Some(_) => return Err(ArgsError::OtherName(token.name)),
            None => default_name(&token).parse().map_err(ArgsError::HostName)?,
        };
        Ok(Request { token, name, force: self.force })
    }
}

/// The name in a single-use token, or the host name.
pub(super) fn default_name(token: &Token) -> String {
    if !token.is_join() {
        return token.name.clone();
    }
    rustix::system::uname().nodename().to_string_lossy().trim_end_matches('.').to_owned()
}

fn read(path: &Path) -> Result<String, ArgsError> {
    let failed = |error| ArgsError::Read(path.to_owned(), error);
    let input: Box<dyn Read> = match path.to_str() {
        Some("-") => Box::new(io::stdin()),
        _ => Box::new(std::fs::File::open(path).map_err(failed)?),
    };
    let mut bytes = Vec::new();
    input.take(FILE_BYTES_MAX).read_to_end(&mut bytes).map_err(failed)?;
    // Tokens are ASCII, so this also decodes the UTF-16 that PowerShell writes.
    bytes.retain(|byte| *byte != 0);
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Finds the token in text such as a whole command line or `QUORATE_TOKEN="…"`. Skips comment lines.
fn find_token(text: &str, source: &str) -> Result<Token, ArgsError> {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '-' | '_');
    let lines =
        text.lines().filter(|line| !line.trim_start_matches(['\u{feff}', ' ', '\t']).starts_with('#'));
    let words = lines.flat_map(|line| line.split(is_separator)).filter(|word| word.starts_with("q1."));
    let mut found: Result<Token, _> = Err(ArgsError::Missing(source.to_owned()));
    for word in words {
        match (&found, Token::parse(word)) {
            (Ok(first), Ok(token)) if first.id != token.id => {
                return Err(ArgsError::Several(source.to_owned()));
            }
            (Ok(_), _) => {}
            (Err(_), parsed) => found = parsed.map_err(ArgsError::Token),
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::secret::Secret;

    fn token(id: &str, name: &str) -> String {
        let (id, name, secret) = (id.into(), name.into(), Secret::new(vec![1; 32]));
        let addresses = vec!["127.0.0.1:1".into()];
        let token = Token { id, secret, root_spki_sha256: [1; 32], role: Role::Agent, name, addresses };
        token.format().unwrap().to_string()
    }

    fn check(content: impl AsRef<[u8]>, name: Option<&str>, expect: Result<&str, &str>) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, content).unwrap();
        let (token_file, name) = (Some(file.path().to_owned()), name.map(str::to_owned));
        match (Args { token: Some("ignored".into()), token_file, name, force: false }.resolve(), expect) {
            (Ok(request), Ok(name)) => assert_eq!(request.name.as_str(), name),
            (Err(error), Err(text)) => assert!(error.to_string().contains(text), "{error}"),
            (got, _) => panic!("{got:?}, expected {expect:?}"),
        }
    }

    #[test]
    fn finds_the_token_in_a_file() {
        let (one, other) = (token("1", "n1"), token("2", "n2"));
        for text in [
            format!("\u{feff}{one}\r\n\r\n"),
            format!("  sudo quorate-agent enroll --token {one} --name q1.example.com\n"),
            format!("ssh q1.example.com quorate-agent enroll --token={one}"),
            format!("# {other}\nQUORATE_TOKEN=\"{one}\"\n"),
            format!("{{\"token\":\"{one}\",\"command\":\"quorate-agent enroll --token {one}\"}}"),
        ] {
            check(text, None, Ok("n1"));
        }
        let utf16: Vec<u8> = format!("\u{feff}{one}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
        check(utf16, None, Ok("n1"));
        check(" \n", None, Err("contains no token"));
        check(&one[..40], None, Err("token is damaged"));
        check(format!("{one}\n{other}\n"), None, Err("contains several tokens"));
    }

    #[test]
    fn only_a_join_token_takes_a_name() {
        check(token("1", "*"), Some("Web_1.example.com"), Ok("Web_1.example.com"));
        check(token("1", "*"), Some("a b"), Err("`a b` is not a valid name"));
        check(token("1", "n1"), Some("n1"), Ok("n1"));
        check(token("1", "n1"), Some("n2"), Err("token is for node n1 only"));
    }
}
