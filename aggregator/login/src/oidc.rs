//! The authorization code flow of OpenID Connect, with PKCE.
//!
//! ```text
//!   begin ─→ flow secret, kept by the browser tab ─→ provider ─→ code ─→ finish ─→ ID token ─→ account and role
//! ```
//!
//! The state, the nonce and the PKCE verifier are hashes of the flow secret. The aggregator stores nothing in between,
//! so a login survives a restart or a failover, and unauthenticated clients can fill no table.

mod claims;
mod id_token;

use crate::config::{OidcConfig, is_secure};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use claims::Claims;
use http::header::{ACCEPT, CONTENT_TYPE, HeaderValue};
use quorate_common::model::identity::Role;
use quorate_common::model::time::{BootTime, Now};
use quorate_common::secret::{NoRandomness, Secret};
use quorate_common::tls::sha256;
use quorate_fetch::{Auth, Credential, Dialer, HttpClient, HttpOptions, Request, Trace, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use url::form_urlencoded;

const TIMEOUT: Duration = Duration::from_secs(6);
const METADATA_LIFE: Duration = Duration::from_secs(300);
/// Requests that waited for one that timed out share its result.
const FAILURE_LIFE: Duration = TIMEOUT;

/// Why a login through the provider failed. The text is shown to the user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OidcError {
    /// The provider is unreachable, or its responses are invalid.
    #[error("{0}")]
    Provider(String),
    /// The code, the state or the ID token is not acceptable.
    #[error("{0}")]
    Refused(String),
    /// The user is who they claim to be, but has no role.
    #[error("{reason}")]
    Unmapped {
        /// As in [`Account::id`].
        account: [u8; 32],
        /// Which groups were found.
        reason: String,
    },
    /// The user is who they claim to be, but the provider left out the groups. The user keeps the sessions and the role.
    #[error("{reason}")]
    GroupsOmitted {
        /// As in [`Account::id`].
        account: [u8; 32],
        /// What to change at the provider.
        reason: String,
    },
}

/// A user of the provider who may log in.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Account {
    /// A hash of the issuer and the subject, which never change.
    pub id: [u8; 32],
    /// A readable name, in ASCII. It need not be unique.
    pub name: String,
    /// The highest role of the user's groups.
    pub role: Role,
}

/// What the browser sends after the provider has redirected it back.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Callback {
    flow: String,
    state: String,
    code: String,
    /// The issuer, from providers that implement RFC 9207.
    iss: Option<String>,
}

/// A client of the configured provider.
pub struct Provider {
    config: OidcConfig,
    metadata: Mutex<Option<(BootTime, Discovered)>>,
}

type Discovered = Result<Arc<Metadata>, OidcError>;

#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    access_token: Option<String>,
}

impl From<NoRandomness> for OidcError {
    fn from(error: NoRandomness) -> OidcError {
        OidcError::Provider(error.to_string())
    }
}

impl Provider {
    /// `None` if no provider is configured. Connects on first use, so the aggregator starts without it.
    pub fn new(config: &OidcConfig) -> Option<Provider> {
        (!config.issuer.is_empty()).then(|| Provider { config: config.clone(), metadata: Mutex::default() })
    }

    /// The name for the login button.
    pub fn label(&self) -> &str {
        &self.config.label
    }

    /// Returns the provider's login URL, and the flow secret that [`Provider::finish`] needs.
    pub async fn begin(&self, redirect_uri: &str, now: BootTime) -> Result<(String, String), OidcError> {
        let mut url = endpoint(&self.metadata(now).await?.authorization_endpoint)?;
        let flow = URL_SAFE_NO_PAD.encode(Secret::random(32)?.expose());
        let scopes = self.config.scopes.iter().map(String::as_str).filter(|scope| *scope != "openid");
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.config.client_id),
            ("redirect_uri", redirect_uri),
            ("scope", &std::iter::once("openid").chain(scopes).collect::<Vec<_>>().join(" ")),
            ("state", &derive(&flow, "state")),
            ("nonce", &derive(&flow, "nonce")),
            ("code_challenge", &URL_SAFE_NO_PAD.encode(sha256(derive(&flow, "verifier").as_bytes()))),
            ("code_challenge_method", "S256"),
        ]);
        Ok((url.into(), flow))
    }

    /// Exchanges the code, verifies the ID token, and maps the user's groups to a role.
    pub async fn finish(
        &self,
        callback: &Callback,
        redirect_uri: &str,
        now: Now,
    ) -> Result<Account, OidcError> {
        if callback.state != derive(&callback.flow, "state") {
            let text = "the state is not that of the login that this tab began: log in again";
            return Err(OidcError::Refused(text.to_owned()));
        }

        if let Some(issuer) = &callback.iss {
            id_token::check_issuer("the response", issuer, &self.config).map_err(OidcError::Refused)?;
        }

        let metadata = self.metadata(now.boot).await?;
        let tokens: Tokens =
            self.fetch("token endpoint", self.exchange(&metadata, callback, redirect_uri)?).await?;

        // Logins are rare, so fresh keys cost little and follow every rotation.
        let keys = self.fetch("key set", Request::get(endpoint(&metadata.jwks_uri)?)).await?;
        let claims = id_token::verify(&tokens.id_token, &keys).map_err(OidcError::Refused)?;
        let nonce = derive(&callback.flow, "nonce");
        id_token::check(&claims, &self.config, &nonce, now.wall).map_err(OidcError::Refused)?;
        self.with_userinfo(claims, &metadata, tokens.access_token).await?.account(&self.config)
    }

    /// Many providers put only the subject in the ID token.
    async fn with_userinfo(
        &self,
        claims: Claims,
        metadata: &Metadata,
        access_token: Option<String>,
    ) -> Result<Claims, OidcError> {
        let claim = &self.config.groups_claim;
        let has_groups =
            claims.get(claim).is_some() && (claim != "email" || claims.get("email_verified").is_some());
        let is_complete = has_groups && claims.get(&self.config.name_claim).is_some();
        let Some((url, token)) = metadata.userinfo_endpoint.as_ref().zip(access_token) else {
            return Ok(claims);
        };
        if is_complete {
            return Ok(claims);
        }

        let request =
            Request { auth: Auth::bearer(Credential::Text(token.into())), ..Request::get(endpoint(url)?) };
        match self.fetch("userinfo endpoint", request).await {
            Ok(more) => claims.with(more),
            Err(_) if has_groups => Ok(claims),
            Err(error) => Err(error),
        }
    }

    fn exchange(
        &self,
        metadata: &Metadata,
        callback: &Callback,
        redirect_uri: &str,
    ) -> Result<Request, OidcError> {
        let unreadable = |error| OidcError::Provider(format!("`login.oidc.client_secret_file`: {error}"));
        let secret = self.config.secret().map(|secret| secret.read()).transpose().map_err(unreadable)?;
        let mut request =
            Request { method: http::Method::POST, ..Request::get(endpoint(&metadata.token_endpoint)?) };

        let mut form = form_urlencoded::Serializer::new(String::new());
        form.extend_pairs([
            ("grant_type", "authorization_code"),
            ("code", &callback.code),
            ("redirect_uri", redirect_uri),
            ("code_verifier", &derive(&callback.flow, "verifier")),
        ]);

        let methods = &metadata.token_endpoint_auth_methods_supported;
        match secret {
            Some(secret) if methods.is_empty() || methods.iter().any(|it| it == "client_secret_basic") => {
                let encode =
                    |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                request.auth = Auth::basic(
                    encode(&self.config.client_id).as_bytes(),
                    encode(secret.expose()).as_bytes(),
                );
            }
            secret => {
                form.append_pair("client_id", &self.config.client_id);
                form.extend_pairs(secret.as_ref().map(|secret| ("client_secret", secret.expose())));
            }
        }

        request.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
        Ok(Request { body: form.finish().into(), ..request })
    }

    async fn metadata(&self, now: BootTime) -> Discovered {
        let mut cached = self.metadata.lock().await;
        if let Some((_, discovered)) = cached.as_ref().filter(|(until, _)| now < *until) {
            return discovered.clone();
        }
        let discovered = self.discover().await;
        let life = if discovered.is_ok() { METADATA_LIFE } else { FAILURE_LIFE };
        *cached = Some((now + life, discovered.clone()));
        discovered
    }

    async fn discover(&self) -> Discovered {
        let url = format!("{}/.well-known/openid-configuration", self.config.issuer.trim_end_matches('/'));
        let metadata: Metadata = self.fetch("discovery document", Request::get(endpoint(&url)?)).await?;
        id_token::check_issuer("the discovery document", &metadata.issuer, &self.config)
            .map_err(OidcError::Provider)?;
        Ok(Arc::new(metadata))
    }

    async fn fetch<T: DeserializeOwned>(&self, what: &str, mut request: Request) -> Result<T, OidcError> {
        let failed = |cause: &dyn std::fmt::Display| {
            OidcError::Provider(format!("the provider's {what} failed: {cause}"))
        };
        let settings = self.config.http().settings().map_err(|(_, problem)| failed(&problem))?;

        let options = HttpOptions {
            tls: self.config.tls_config.clone(),
            // A redirect could leave HTTPS.
            follow_redirects: false,
            body_bytes_max: 1 << 20,
            ..HttpOptions::default()
        };
        let mut client = HttpClient::new(Dialer::default(), options).with_settings(Arc::new(settings));
        let mut trace = Trace::default();
        request.headers.insert(ACCEPT, HeaderValue::from_static("application/json"));

        let exchange = async {
            let mut response = client.send(&request, &mut trace).await?;
            Ok((response.status, response.bytes().await?))
        };
        let result = tokio::time::timeout(TIMEOUT, exchange).await;
        let (status, body) =
            result.unwrap_or_else(|_| Err(trace.timed_out(TIMEOUT))).map_err(|error| failed(&error))?;
        if status.is_success() {
            return serde_json::from_slice(&body)
                .map_err(|error| failed(&format!("unexpected JSON: {error}")));
        }

        let body: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        let parts = ["error", "error_description"].iter().filter_map(|key| body[key].as_str());
        let cause = parts.fold(format!("HTTP {status}"), |text, part| format!("{text}: {part:.200}"));
        match body["error"].as_str() {
            Some("invalid_grant") => {
                Err(OidcError::Refused(format!("the provider refused the code: {cause}")))
            }
            _ => Err(failed(&cause)),
        }
    }
}

fn derive(flow: &str, purpose: &str) -> String {
    URL_SAFE_NO_PAD.encode(sha256(format!("{purpose} {flow}").as_bytes()))
}

fn endpoint(url: &str) -> Result<Url, OidcError> {
    let parsed = url.parse().ok().filter(is_secure);
    parsed.ok_or_else(|| {
        OidcError::Provider(format!("the provider's endpoint `{url:.200}` is not an https URL"))
    })
}
