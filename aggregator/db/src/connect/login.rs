//! The startup message and authentication. They are not left to sqlx, which has no channel binding.

use super::backend::Backend;
use super::error::Failure;
use super::parameters::{Parameters, invalid};
use super::transport::{Address, Encryption, Endpoint, Transport};
use super::{Config, password_file, tls};
use fallible_iterator::FallibleIterator;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{
    ChannelBinding, SCRAM_SHA_256, SCRAM_SHA_256_PLUS, ScramSha256,
};
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;
use std::io;

/// The values of `require_auth`.
const METHODS: [&str; 7] = ["none", "password", "md5", "scram-sha-256", "gss", "sspi", "oauth"];
const USE_SCRAM: &str = "use `scram-sha-256` in the server's pg_hba.conf";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Binding {
    Disable,
    Prefer,
    Require,
}

/// What the client demands of the server's authentication.
pub(super) struct Authentication {
    binding: Binding,
    methods: Vec<&'static str>,
}

impl Authentication {
    pub(super) fn parse(parameters: &Parameters) -> Result<Authentication, String> {
        let bindings =
            [("disable", Binding::Disable), ("prefer", Binding::Prefer), ("require", Binding::Require)];

        // libpq's default, `prefer`, stops no attacker, and would fail through a proxy that re-encrypts.
        let binding = parameters.choice("channel_binding", &bindings)?.unwrap_or(Binding::Disable);
        let mut listed = parameters.list("require_auth");
        let is_negated = listed.iter().all(|method| method.starts_with('!'));
        if is_negated {
            listed = listed.into_iter().filter_map(|method| method.strip_prefix('!')).collect();
        }

        if !listed.iter().all(|method| METHODS.contains(method)) {
            let fix = format!("list some of {}, either all or none with `!`", METHODS.join(", "));
            return Err(invalid("require_auth", &fix));
        }

        let methods = METHODS.into_iter().filter(|method| listed.contains(method) != is_negated).collect();
        Ok(Authentication { binding, methods })
    }

    /// Called before anything that depends on the password is sent.
    fn permit(&self, method: &str, is_bound: bool) -> Result<(), Failure> {
        if !self.methods.contains(&method) {
            let reason = format!("the server uses the authentication method `{method}`");
            return Err(Failure::Login { reason, fix: "change `require_auth`, or the server's pg_hba.conf" });
        }
        if self.binding == Binding::Require && !is_bound {
            let reason = "`channel_binding=require` cannot be met".to_owned();
            let fix = "it needs TLS with an RSA or ECDSA certificate, and `scram-sha-256` in pg_hba.conf";
            return Err(Failure::Login { reason, fix });
        }
        Ok(())
    }
}

/// Logs in at one address. As `sslmode` says, a refusal is followed by an attempt with or without TLS.
pub(super) async fn connect(config: &Config, endpoint: &Endpoint, name: &str) -> Result<Backend, Failure> {
    let (encryption, fallback) = config.tls.attempts();
    let (first, had_tls) = match Transport::open(config, endpoint, encryption).await {
        Err(failure) => (failure, true),
        Ok(transport) => {
            let had_tls = transport.certificate.is_some();
            match log_in(config, endpoint, transport, name).await {
                Ok(backend) => return Ok(backend),
                Err(failure) => (failure, had_tls),
            }
        }
    };
    let differs = |fallback: &Encryption| {
        matches!(endpoint.address, Address::Tcp(_)) && had_tls == (*fallback == Encryption::Off)
    };
    let Some(fallback) = fallback.filter(differs) else {
        return Err(first);
    };
    if !first.may_depend_on_tls() {
        return Err(first);
    }

    let second = match Transport::open(config, endpoint, fallback).await {
        Ok(transport) => log_in(config, endpoint, transport, name).await,
        Err(failure) => Err(failure),
    };
    if had_tls && second.is_ok() {
        tracing::warn!(
            class = "failure",
            server = config.describe(endpoint),
            "connected to PostgreSQL without encryption, because TLS failed: {first}; set `sslmode` to `verify-full` or `disable`"
        );
    }

    let how = if had_tls { "without" } else { "with" };
    second.map_err(|second| Failure::Fallback { first: first.into(), how, second: second.into() })
}

async fn log_in(
    config: &Config,
    endpoint: &Endpoint,
    transport: Transport,
    name: &str,
) -> Result<Backend, Failure> {
    let mut backend = Backend::new(transport.stream);

    // PgBouncer accepts these by default. sqlx relies on the last three.
    let mut startup = vec![
        ("user", config.user.as_str()),
        ("database", config.database.as_str()),
        ("application_name", name),
        ("client_encoding", "UTF8"),
        ("DateStyle", "ISO, MDY"),
        ("TimeZone", "UTC"),
    ];
    startup.extend(config.parameters.get("options").map(|options| ("options", options)));
    backend.send(|output| frontend::startup_message(startup, output)).await?;
    authenticate(config, endpoint, &mut backend, transport.certificate.as_deref()).await?;

    match backend.receive().await? {
        Message::ReadyForQuery(_) => Ok(backend),
        _ => Err(Failure::Protocol),
    }
}

async fn authenticate(
    config: &Config,
    endpoint: &Endpoint,
    backend: &mut Backend,
    certificate: Option<&[u8]>,
) -> Result<(), Failure> {
    let rules = &config.authentication;
    let password = || password_file::password(config, endpoint);
    match backend.receive().await? {
        Message::AuthenticationOk => return rules.permit("none", false),
        Message::AuthenticationCleartextPassword => {
            rules.permit("password", false)?;
            let password = password()?;
            backend.send(|output| frontend::password_message(password.as_bytes(), output)).await?;
        }
        Message::AuthenticationMd5Password(body) => {
            rules.permit("md5", false)?;
            let hash = md5_hash(config.user.as_bytes(), password()?.as_bytes(), body.salt());
            backend.send(|output| frontend::password_message(hash.as_bytes(), output)).await?;
        }
        Message::AuthenticationSasl(body) => {
            let offers = |wanted: &str| body.mechanisms().any(|name| Ok(name == wanted)).unwrap_or(false);
            let certificate = if rules.binding != Binding::Disable { certificate } else { None };
            let (mechanism, binding) =
                match (certificate.and_then(tls::server_end_point), offers(SCRAM_SHA_256_PLUS)) {
                    (Some(hash), true) => (SCRAM_SHA_256_PLUS, ChannelBinding::tls_server_end_point(hash)),
                    // The server then notices if its offer was removed on the way.
                    (Some(_), false) => (SCRAM_SHA_256, ChannelBinding::unrequested()),
                    (None, _) => (SCRAM_SHA_256, ChannelBinding::unsupported()),
                };
            if !offers(mechanism) {
                return Err(unsupported_method());
            }

            rules.permit("scram-sha-256", mechanism == SCRAM_SHA_256_PLUS)?;
            scram(backend, mechanism, ScramSha256::new(password()?.as_bytes(), binding)).await?;
        }
        _ => return Err(unsupported_method()),
    }

    match backend.receive().await? {
        Message::AuthenticationOk => Ok(()),
        _ => Err(Failure::Protocol),
    }
}

async fn scram(backend: &mut Backend, mechanism: &str, mut scram: ScramSha256) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::Login {
        reason: format!("SCRAM authentication failed: {error}"),
        fix: match error.to_string().contains("iteration count") {
            true => "lower the server's `scram_iterations` to 100000 or less, and set the password again",
            false => "check that the URL leads to the right server",
        },
    };

    backend.send(|output| frontend::sasl_initial_response(mechanism, scram.message(), output)).await?;
    let Message::AuthenticationSaslContinue(body) = backend.receive().await? else {
        return Err(Failure::Protocol);
    };

    scram.update(body.data()).map_err(failed)?;
    backend.send(|output| frontend::sasl_response(scram.message(), output)).await?;

    let Message::AuthenticationSaslFinal(body) = backend.receive().await? else {
        return Err(Failure::Protocol);
    };

    scram.finish(body.data()).map_err(failed)
}

fn unsupported_method() -> Failure {
    Failure::Login {
        reason: "the server asks for GSSAPI, SSPI or OAuth, which are not supported".to_owned(),
        fix: USE_SCRAM,
    }
}
