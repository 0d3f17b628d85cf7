//! The password proofs of MySQL's authentication plugins.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use aws_lc_rs::rsa::{OAEP_SHA1_MGF1SHA1, OaepPublicEncryptingKey, PublicEncryptingKey};
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_common::tls::sha256;

pub(super) const NATIVE: &[u8] = b"mysql_native_password";
pub(super) const CACHING_SHA2: &[u8] = b"caching_sha2_password";
pub(super) const SHA256: &[u8] = b"sha256_password";

pub(super) fn native(password: &[u8], nonce: &[u8]) -> Vec<u8> {
    let sha1 = |bytes: &[u8]| digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes).as_ref().to_vec();
    let hash = sha1(password);
    xor(&hash, &sha1(&[nonce, &sha1(&hash)].concat()))
}

pub(super) fn caching_sha2(password: &[u8], nonce: &[u8]) -> Vec<u8> {
    let hash = sha256(password);
    xor(&hash, &sha256(&[&sha256(&hash)[..], nonce].concat()))
}

/// Encrypts the password with the server's RSA key, for a connection without TLS.
pub(super) fn encrypt(password: &[u8], nonce: &[u8], pem: &[u8]) -> Option<Vec<u8>> {
    let encoded: String = str::from_utf8(pem).ok()?.split("-----").nth(2)?.split_whitespace().collect();
    let key = PublicEncryptingKey::from_der(&BASE64_STANDARD.decode(encoded).ok()?).ok()?;
    let key = OaepPublicEncryptingKey::new(key).ok()?;
    let masked = xor(&[password, &[0]].concat(), nonce);
    let mut output = vec![0; key.ciphertext_size()];
    Some(key.encrypt(&OAEP_SHA1_MGF1SHA1, &masked, &mut output, None).ok()?.to_vec())
}

fn xor(bytes: &[u8], mask: &[u8]) -> Vec<u8> {
    bytes.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask).collect()
}
