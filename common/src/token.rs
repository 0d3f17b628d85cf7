//! Enrolment tokens: single-use ones for a named node or user, and join tokens, whose name is `*`.
//!
//! ```text
//!   q1.<base64url of:  id 8 | secret 32 | root hash 32 | role/name | addresses | checksum 4>
//! ```
//!
//! Strings are a length byte and UTF-8; addresses are a count byte and that many strings. A `role/name` of more than
//! 255 bytes has a zero byte and two length bytes instead. The checksum detects a mistyped token before anything is
//! sent.

use crate::model::identity::Role;
use crate::model::node::is_name;
use crate::secret::Secret;
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use zeroize::Zeroizing;

/// Bytes of the secret part.
pub const SECRET_BYTES: usize = 32;
/// Maximum enrolment addresses in a token.
pub const ADDRESSES_MAX: usize = 16;
/// The name in a join token, with which each node chooses its own.
pub const ANY_NAME: &str = "*";

const PREFIX: &str = "q1.";
const TEXT_BYTES_MAX: usize = 8192;

/// A parsed token.
#[derive(Debug)]
pub struct Token {
    /// The token's public id: 16 hexadecimal digits.
    pub id: String,
    /// Proves possession of the token; [`SECRET_BYTES`] long.
    pub secret: Secret,
    /// SHA-256 of the public key (SPKI in DER) of the root that the server must show.
    pub root_spki_sha256: [u8; 32],
    /// What the certificate will be for.
    pub role: Role,
    /// The node or user name that it is bound to, or [`ANY_NAME`].
    pub name: String,
    /// Where to enrol, `host:port`, tried in order; at least one.
    pub addresses: Vec<String>,
}

/// Why a token could not be parsed. Never includes the input, which may contain most of a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidToken {
    /// The prefix is missing.
    #[error("token does not begin with `q1.`")]
    Prefix,
    /// It is truncated, mistyped or contains invalid characters.
    #[error("token is damaged: copy the whole line again")]
    Damaged,
    /// A field has an invalid value.
    #[error("token has an invalid {0}")]
    Part(&'static str),
}

impl Token {
    /// Whether this is a join token.
    pub fn is_join(&self) -> bool {
        self.role == Role::Agent && self.name == ANY_NAME
    }

    /// The command that enrols with this token.
    pub fn command(&self) -> Result<Zeroizing<String>, InvalidToken> {
        let program = if self.role == Role::Agent { "quorate-agent" } else { "quorate" };
        Ok(Zeroizing::new(format!("{program} enroll --token {}", *self.format()?)))
    }

    /// Formats the token, which is shown once to its creator.
    pub fn format(&self) -> Result<Zeroizing<String>, InvalidToken> {
        let id = u64::from_str_radix(&self.id, 16).map_err(|_| InvalidToken::Part("id"))?;
        let mut bytes = Zeroizing::new(Vec::with_capacity(256));
        bytes.extend(id.to_be_bytes());
        bytes.extend(self.secret.expose());
        bytes.extend(self.root_spki_sha256);
        put_subject(&mut bytes, &format!("{}/{}", self.role, self.name))?;
        bytes.push(u8::try_from(self.addresses.len()).map_err(|_| InvalidToken::Part("address"))?);

        for address in &self.addresses {
            bytes.push(u8::try_from(address.len()).map_err(|_| InvalidToken::Part("address"))?);
            bytes.extend(address.as_bytes());
        }

        let sum = checksum(&bytes);
        bytes.extend(sum);
        let mut text = Zeroizing::new(PREFIX.to_owned());
        URL_SAFE_NO_PAD.encode_string(&*bytes, &mut text);
        Ok(text)
    }

    /// Parses a token, ignoring surrounding whitespace.
    pub fn parse(text: &str) -> Result<Token, InvalidToken> {
        let body = text.trim().strip_prefix(PREFIX).ok_or(InvalidToken::Prefix)?;
        if body.len() > TEXT_BYTES_MAX {
            return Err(InvalidToken::Damaged);
        }
        let bytes = Zeroizing::new(URL_SAFE_NO_PAD.decode(body).map_err(|_| InvalidToken::Damaged)?);
        let (content, sum) = bytes.split_last_chunk::<4>().ok_or(InvalidToken::Damaged)?;
        if checksum(content) != *sum {
            return Err(InvalidToken::Damaged);
        }
        read(content)
    }
}

fn read(content: &[u8]) -> Result<Token, InvalidToken> {
    let mut rest = Rest(content);
    let id = u64::from_be_bytes(rest.array()?);
    let secret = Secret::new(rest.array::<SECRET_BYTES>()?.to_vec());
    let root_spki_sha256 = rest.array()?;
    let subject = rest.subject()?;
    let (role, name) = subject.split_once('/').ok_or(InvalidToken::Part("name"))?;
    let role = role.parse().map_err(|_| InvalidToken::Part("role"))?;
    if !is_name(name) && (role, name) != (Role::Agent, ANY_NAME) {
        return Err(InvalidToken::Part("name"));
    }

    let addresses = rest.addresses()?;
    if !rest.0.is_empty() {
        return Err(InvalidToken::Damaged);
    }

    Ok(Token { id: format!("{id:016x}"), secret, root_spki_sha256, role, name: name.to_owned(), addresses })
}

struct Rest<'a>(&'a [u8]);

impl<'a> Rest<'a> {
    fn array<const N: usize>(&mut self) -> Result<[u8; N], InvalidToken> {
        let (array, rest) = self.0.split_first_chunk::<N>().ok_or(InvalidToken::Damaged)?;
        self.0 = rest;
        Ok(*array)
    }

    fn subject(&mut self) -> Result<&'a str, InvalidToken> {
        let length = match self.array()? {
            [0] => u16::from_be_bytes(self.array()?),
            [length] => length.into(),
        };
        self.text(length)
    }

    fn address(&mut self) -> Result<String, InvalidToken> {
        let [length] = self.array()?;
        self.text(length.into()).map(str::to_owned)
    }

    fn text(&mut self, length: u16) -> Result<&'a str, InvalidToken> {
        let (text, rest) = self.0.split_at_checked(length.into()).ok_or(InvalidToken::Damaged)?;
        self.0 = rest;
        std::str::from_utf8(text).map_err(|_| InvalidToken::Damaged)
    }

    fn addresses(&mut self) -> Result<Vec<String>, InvalidToken> {
        let [count] = self.array()?;
        if !(1..=ADDRESSES_MAX).contains(&count.into()) {
            return Err(InvalidToken::Part("address"));
        }
        (0..count).map(|_| self.address()).collect()
    }
}

fn put_subject(bytes: &mut Vec<u8>, text: &str) -> Result<(), InvalidToken> {
    match u16::try_from(text.len()).map_err(|_| InvalidToken::Part("name"))?.to_be_bytes() {
        [0, length] => bytes.push(length),
        [high, low] => bytes.extend([0, high, low]),
    }
    bytes.extend(text.as_bytes());
    Ok(())
}

fn checksum(content: &[u8]) -> [u8; 4] {
    let mut sum = [0; 4];
    sum.copy_from_slice(&digest(&SHA256, content).as_ref()[..4]);
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token() -> Token {
        Token {
            id: "0123456789abcdef".into(),
            secret: Secret::new(vec![7; SECRET_BYTES]),
            root_spki_sha256: [9; 32],
            role: Role::Agent,
            name: "n1".into(),
            addresses: vec!["agg.example:7442".into(), "[::1]:7442".into()],
        }
    }

    #[test]
    fn reads_back_what_it_prints() {
        let text = token().format().unwrap();
        assert!(text.starts_with("q1.") && text.len() < 200, "{}", text.len());
        let back = Token::parse(&format!(" {}\n", *text)).unwrap();
        assert_eq!((back.id, back.role, back.name), (token().id, Role::Agent, "n1".to_owned()));
        assert!(back.secret.matches(&[7; SECRET_BYTES]));
        assert_eq!((back.root_spki_sha256, back.addresses), ([9; 32], token().addresses));
    }

    #[test]
    fn holds_names_of_every_length_and_join_tokens() {
        for name in (1..=253).map(|length| "N".repeat(length)).chain([ANY_NAME.to_owned()]) {
            let back = Token::parse(&Token { name: name.clone(), ..token() }.format().unwrap()).unwrap();
            assert_eq!((back.is_join(), &back.name), (name == ANY_NAME, &name));
        }
    }

    #[test]
    fn detects_every_typo_and_truncation() {
        let text = token().format().unwrap();
        for at in 0..text.len() {
            let mut changed = text.as_bytes().to_vec();
            changed[at] = if changed[at] == b'A' { b'B' } else { b'A' };
            assert!(Token::parse(std::str::from_utf8(&changed).unwrap()).is_err(), "changed at {at}");
            assert!(Token::parse(&text[..at]).is_err(), "cut at {at}");
        }
    }

    #[test]
    fn rejects_invalid_fields() {
        let check = |change: fn(&mut Token), expect: &str| {
            let mut token = token();
            change(&mut token);
            let error = token.format().and_then(|text| Token::parse(&text)).unwrap_err();
            assert_eq!(error.to_string(), expect);
        };
        check(|t| t.name = "../x".into(), "token has an invalid name");
        check(|t| (t.role, t.name) = (Role::Admin, ANY_NAME.into()), "token has an invalid name");
        check(|t| t.addresses.clear(), "token has an invalid address");
        check(|t| t.addresses = vec![String::new(); 17], "token has an invalid address");
        check(|t| t.addresses = vec!["a".repeat(256)], "token has an invalid address");
        check(|t| t.id = "x".into(), "token has an invalid id");
        assert_eq!(Token::parse("hello").unwrap_err(), InvalidToken::Prefix);
    }
}
