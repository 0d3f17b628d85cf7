//! Hashes and verifies passwords with PBKDF2-HMAC-SHA256. Both take about a tenth of a second of CPU time.

use aws_lc_rs::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use quorate_common::secret::{NoRandomness, Secret};
use std::num::NonZeroU32;

/// A hash records its own count, so this one can rise.
const ITERATIONS: NonZeroU32 = NonZeroU32::MIN.saturating_add(600_000 - 1);
const SCHEME: &str = "pbkdf2-sha256";
const CHARS_MIN: usize = 12;
const CHARS_MAX: usize = 256;

/// Why a new password is not acceptable.
pub fn problem(password: &str) -> Option<String> {
    let length = password.chars().count();
    (!(CHARS_MIN..=CHARS_MAX).contains(&length))
        .then(|| format!("the password has {length} characters: choose one with {CHARS_MIN} to {CHARS_MAX}"))
}

/// Returns `pbkdf2-sha256$ITERATIONS$SALT$HASH`.
pub fn hash(password: &str) -> Result<String, NoRandomness> {
    let salt = Secret::random(16)?;
    let mut hash = [0; 32];
    pbkdf2::derive(PBKDF2_HMAC_SHA256, ITERATIONS, salt.expose(), password.as_bytes(), &mut hash);
    let [salt, hash] = [salt.expose(), &hash].map(|bytes| STANDARD_NO_PAD.encode(bytes));
    Ok(format!("{SCHEME}${ITERATIONS}${salt}${hash}"))
}

/// Whether the password has this hash. Without a hash it takes just as long, so that timing reveals no user name.
pub fn verify(password: &str, hash: Option<&str>) -> bool {
    let parsed = hash.and_then(parse);
    let (iterations, salt, hash) = parsed.clone().unwrap_or((ITERATIONS, vec![0; 16], vec![0; 32]));
    pbkdf2::verify(PBKDF2_HMAC_SHA256, iterations, &salt, password.as_bytes(), &hash).is_ok()
        && parsed.is_some()
}

fn parse(text: &str) -> Option<(NonZeroU32, Vec<u8>, Vec<u8>)> {
    let [SCHEME, iterations, salt, hash] = text.split('$').collect::<Vec<_>>()[..] else { return None };
    let hash = STANDARD_NO_PAD.decode(hash).ok().filter(|hash| hash.len() == 32)?;
    Some((iterations.parse().ok()?, STANDARD_NO_PAD.decode(salt).ok()?, hash))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verifies_only_the_hashed_password() {
        let stored = hash("zwölf Zeichen").unwrap();
        assert!(stored.starts_with("pbkdf2-sha256$600000$") && verify("zwölf Zeichen", Some(&stored)));
        assert!(!verify("zwolf Zeichen", Some(&stored)) && !verify("", None));
        assert_eq!((problem("ääääääääääää"), problem("ääääääääääa").is_some()), (None, true));
    }

    /// The expected value is from Python's `hashlib.pbkdf2_hmac`.
    #[test]
    fn stored_format_stays_readable() {
        assert!(verify(
            "password",
            Some("pbkdf2-sha256$2$c2FsdA$rk0Mla9rRtMtCt/5KPBt0CowP47zwlHf1uLYWpVHTEM")
        ));
        assert!(!verify("password", Some("pbkdf2-sha256$2$c2FsdA$")));
    }
}
