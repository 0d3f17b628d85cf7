//! Validates an ID token, as in OpenID Connect Core 3.1.3.7. Pure. An error is the reason for the user.

use super::claims::Claims;
use crate::config::OidcConfig;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Validation};
use quorate_common::model::time::WallTime;
use serde::Deserialize;
use serde_json::Value;

/// The allowed difference between the provider's clock and the aggregator's.
const LEEWAY_S: f64 = 60.0;

/// The provider's public keys. One of an unknown kind does not make the others unusable.
#[derive(Deserialize)]
pub(super) struct KeySet {
    /// Authentik omits it if it has no signing key.
    #[serde(default)]
    keys: Vec<Value>,
}

/// Returns the claims of a token that one of the keys has signed.
pub(super) fn verify(token: &str, keys: &KeySet) -> Result<Claims, String> {
    let header = jsonwebtoken::decode_header(token)
        .map_err(|error| format!("the ID token is not signed with a supported algorithm: {error}"))?;
    if header.alg.family() == AlgorithmFamily::Hmac {
        return Err(
            "the ID token is signed with a shared secret: give the provider a signing key, as for RS256"
                .into(),
        );
    }

    // `check` validates the claims, with the time as an argument.
    let mut validation = Validation::new(header.alg);
    validation.validate_exp = false;
    validation.validate_aud = false;
    validation.required_spec_claims.clear();

    let is_named =
        |key: &&Value| header.kid.as_deref().is_none_or(|id| key["kid"] == id) && key["use"] != "enc";
    let decode = |key: &Value| {
        let key = DecodingKey::from_jwk(&Jwk::deserialize(key).ok()?).ok()?;
        jsonwebtoken::decode(token, &key, &validation).ok()
    };
    let verified = keys.keys.iter().filter(is_named).find_map(decode);
    verified
        .map(|token| token.claims)
        .ok_or_else(|| "the ID token's signature matches no key of the provider".into())
}

/// Checks that the token is current, and was issued for this client and this login.
pub(super) fn check(claims: &Claims, config: &OidcConfig, nonce: &str, now: WallTime) -> Result<(), String> {
    check_issuer("the ID token", claims.text("iss").unwrap_or_default(), config)?;
    let audience = claims.list("aud");
    let client = &*config.client_id;
    if !audience.contains(&client) {
        return Err(format!(
            "the ID token's audience is `{:.200}`, not the client `{client}`",
            audience.join(", ")
        ));
    }

    if claims.text("azp").map_or(audience.len() > 1, |party| party != client) {
        return Err(format!("the ID token's authorized party is not the client `{client}`"));
    }

    let seconds = |name| claims.get(name).and_then(Value::as_f64);
    let now_s = now.as_secs_f64();
    let clocks = "check the clocks of the aggregator and the provider";
    match seconds("exp") {
        None => return Err("the ID token has no expiry".to_owned()),
        Some(end) if now_s > end + LEEWAY_S => {
            return Err(format!("the ID token expired {:.0} s ago: {clocks}", now_s - end));
        }
        Some(_) => {}
    }

    if seconds("nbf").is_some_and(|start| now_s < start - LEEWAY_S) {
        return Err(format!("the ID token is not valid yet: {clocks}"));
    }
    if claims.text("nonce") != Some(nonce) {
        return Err("the ID token's nonce is not that of this login: log in again".to_owned());
    }

    claims.text("sub").map(drop).ok_or_else(|| "the ID token has no subject".to_owned())
}

pub(super) fn check_issuer(source: &str, issuer: &str, config: &OidcConfig) -> Result<(), String> {
    if issuer == config.issuer {
        return Ok(());
    }
    Err(format!("the issuer of {source} is `{issuer:.200}`, but `login.oidc.issuer` is `{}`", config.issuer))
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use serde_json::json;

    #[test]
    fn provider_without_keys_gets_advice() {
        let token = format!("{}.e30.AA", URL_SAFE_NO_PAD.encode(r#"{"alg":"HS256"}"#));
        let refusal = verify(&token, &serde_json::from_str("{}").unwrap()).unwrap_err();
        assert!(refusal.contains("give the provider a signing key"), "{refusal}");
    }

    #[test]
    fn accepts_only_a_signature_by_a_published_key() {
        let [own, other] = [(); 2].map(|()| Ed25519KeyPair::generate().unwrap());
        let public = URL_SAFE_NO_PAD.encode(own.public_key());
        let keys = vec![
            json!({"kty": "?"}),
            json!({"kty": "oct", "k": public}),
            json!({"kty": "OKP", "crv": "Ed25519", "x": public}),
        ];
        let keys = KeySet { keys };
        let check = |algorithm: &str, key: &Ed25519KeyPair| {
            let parts = [json!({"alg": algorithm}), json!({"sub": "7"})]
                .map(|it| URL_SAFE_NO_PAD.encode(it.to_string()));
            let message = parts.join(".");
            let token = format!("{message}.{}", URL_SAFE_NO_PAD.encode(key.sign(message.as_bytes())));
            verify(&token, &keys)
                .map_or_else(|reason| reason, |claims| claims.text("sub").unwrap().to_owned())
        };
        assert_eq!(check("EdDSA", &own), "7");
        assert!(
            check("EdDSA", &other).contains("matches no key")
                && check("RS256", &own).contains("matches no key")
        );
        assert!(check("HS256", &own).contains("shared secret") && check("none", &own).contains("not signed"));
    }

    #[test]
    fn names_the_claim_that_is_wrong() {
        let config = OidcConfig {
            issuer: "https://id.example".into(),
            client_id: "q".into(),
            ..OidcConfig::default()
        };
        for (change, expect) in [
            (json!({"exp": 941}), ""),
            (json!({"aud": ["other", "q"], "azp": "q", "nbf": 1059}), ""),
            (json!({"iss": "https://id.example/"}), "the issuer of the ID token is `https://id.example/`"),
            (json!({"aud": "other"}), "audience is `other`"),
            (json!({"aud": ["other", "q"]}), "authorized party"),
            (json!({"azp": "other"}), "authorized party"),
            (json!({"exp": 939}), "expired 61 s ago"),
            (json!({"exp": "2000"}), "no expiry"),
            (json!({"nbf": 1061}), "not valid yet"),
            (json!({"nonce": null}), "nonce"),
            (json!({"sub": ""}), "no subject"),
        ] {
            let mut claims = json!({"iss": config.issuer, "aud": "q", "exp": 2000, "nonce": "n", "sub": "7"});
            claims.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
            let result =
                check(&Claims::deserialize(claims).unwrap(), &config, "n", WallTime(1_000_000_000_000));
            let reason = result.err().unwrap_or_default();
            assert!(reason.contains(expect) && reason.is_empty() == expect.is_empty(), "{change}: {reason}");
        }
    }
}
