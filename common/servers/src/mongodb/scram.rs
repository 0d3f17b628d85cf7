//! Logs in to MongoDB with SCRAM-SHA-256 (RFC 7677). PostgreSQL's implementation cannot send a user name.

use super::bson::Argument::{Binary, Number, Text};
use super::connection::Connection;
use crate::adapter::access::unreadable;
use crate::reason;
use aws_lc_rs::{hmac, pbkdf2, rand};
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_common::tls::sha256;
use quorate_fetch::FetchError;
use serde::Deserialize;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

const ITERATIONS: RangeInclusive<u32> = 4096..=1_000_000;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Step {
    conversation_id: i32,
    payload: String,
    done: bool,
}

pub(super) async fn log_in(
    connection: &mut Connection,
    username: &str,
    password: &str,
) -> Result<(), FetchError> {
    let mut random = [0; 24];
    rand::fill(&mut random)
        .map_err(|_| FetchError::new(reason::LOCAL_RESOURCES, "failed to generate a nonce"))?;
    let own_nonce = BASE64_STANDARD.encode(random);
    let first = format!("n={},r={own_nonce}", username.replace('=', "=3D").replace(',', "=2C"));
    let payload = format!("n,,{first}");
    let challenge: Step = connection
        .run("saslStart", &[("mechanism", Text("SCRAM-SHA-256")), ("payload", Binary(&payload))])
        .await?;

    let nonce = challenge.attribute("r=").filter(|nonce| nonce.starts_with(&own_nonce));
    let nonce = nonce.ok_or_else(|| unreadable("saslStart", "it has another nonce"))?;
    let salted = challenge.salt(password).await;
    let salted = salted.ok_or_else(|| unreadable("saslStart", "its salt or iteration count is invalid"))?;
    let last = format!("c=biws,r={nonce}");
    let transcript = format!("{first},{},{last}", challenge.payload);
    let client_key = sign(&salted, "Client Key");
    let signature = sign(&sha256(&client_key), &transcript);
    let proof: Vec<u8> = client_key.iter().zip(signature).map(|(key, signature)| key ^ signature).collect();
    let verdict =
        challenge.answer(connection, &format!("{last},p={}", BASE64_STANDARD.encode(proof))).await?;

    let expected = BASE64_STANDARD.encode(sign(&sign(&salted, "Server Key"), &transcript));
    if verdict.attribute("v=") != Some(&expected) {
        return Err(FetchError::new(reason::AUTH, "the server did not prove that it knows the password"));
    }
    if !verdict.done {
        verdict.answer(connection, "").await?;
    }
    Ok(())
}

impl Step {
    fn attribute(&self, prefix: &str) -> Option<&str> {
        self.payload.split(',').find_map(|part| part.strip_prefix(prefix))
    }

    async fn answer(&self, connection: &mut Connection, payload: &str) -> Result<Step, FetchError> {
        connection
            .run(
                "saslContinue",
                &[("conversationId", Number(self.conversation_id)), ("payload", Binary(payload))],
            )
            .await
    }

    async fn salt(&self, password: &str) -> Option<[u8; 32]> {
        let salt = BASE64_STANDARD.decode(self.attribute("s=")?).ok()?;
        let iterations = self.attribute("i=")?.parse().ok().filter(|count| ITERATIONS.contains(count));
        let iterations = NonZeroU32::new(iterations?)?;
        let password = stringprep::saslprep(password).unwrap_or(password.into()).into_owned();
        let derive = move || {
            let mut salted = [0; 32];
            pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, &salt, password.as_bytes(), &mut salted);
            salted
        };
        tokio::task::spawn_blocking(derive).await.ok()
    }
}

fn sign(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}
