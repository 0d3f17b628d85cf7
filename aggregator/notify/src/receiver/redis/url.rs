//! The environment variable `REDIS_URL`.
//!
//! Its password is never copied into the configuration, which is shown, compared and audited. A receiver reads it from
//! here when it is opened.

use super::Config;
use crate::egress::Egress;
use percent_encoding::percent_decode_str;
use quorate_common::config::Environment;
use zeroize::Zeroizing;

/// A parsed `redis://USER:PASSWORD@HOST:PORT/DATABASE`, or `rediss://` for TLS.
pub struct RedisUrl {
    host: String,
    port: u16,
    tls: bool,
    user: String,
    password: Option<Zeroizing<String>>,
    database: Option<u16>,
}

/// Why a URL is invalid. The messages quote none of it, because a mistake can put the password in any part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum RedisUrlError {
    #[error(
        "expected `redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]`, or `rediss://` for TLS, with special \
         characters in the password percent-encoded"
    )]
    Syntax,
    #[error("the path must be a database number from 0 to 65535, and a `/` in the password written as `%2F`")]
    Database,
    #[error(
        "parameters are not supported: set options in `[notify.receiver.redis]`, and write `?` and `#` in the \
         password as `%3F` and `%23`"
    )]
    Parameters,
    #[error("it has a user but no password: write a password alone as `redis://:PASSWORD@HOST`")]
    User,
}

impl RedisUrl {
    /// The variable's name.
    pub const VARIABLE: &str = "REDIS_URL";

    /// Parses the variable; `None` if it is not set.
    ///
    /// # Errors
    /// It is not a Redis URL with a host.
    pub fn of(environment: &Environment) -> Result<Option<RedisUrl>, RedisUrlError> {
        environment.get(RedisUrl::VARIABLE).map(RedisUrl::parse).transpose()
    }

    /// The variable of this process, if it names the server of `config`.
    pub fn naming(config: &Config) -> Option<RedisUrl> {
        RedisUrl::of(&Environment::capture()).ok().flatten().filter(|url| url.is_server_of(config))
    }

    /// As [`RedisUrl::naming`], but a stored receiver gets nothing from the environment.
    pub(crate) fn usable_by(config: &Config, egress: &Egress) -> Option<RedisUrl> {
        if egress.stored_secrets().is_some() { None } else { RedisUrl::naming(config) }
    }

    /// Whether `config` has the same host and port.
    pub fn is_server_of(&self, config: &Config) -> bool {
        self.host.eq_ignore_ascii_case(&config.host) && self.port == config.port
    }

    /// Sets the server and, if the URL has credentials, the user. A URL never turns TLS off for the same server.
    pub fn apply(&self, config: &mut Config) {
        config.tls = self.tls || config.tls && self.is_server_of(config);
        config.host = self.host.clone();
        config.port = self.port;
        if self.password.is_some() {
            config.user = self.user.clone();
            config.password_file = Default::default();
        }
    }

    /// The number of the database, if the URL has one.
    pub fn database(&self) -> Option<u16> {
        self.database
    }

    /// The password, if `config` has the URL's user and would not send it with less protection.
    pub(super) fn password_for(self, config: &Config) -> Option<Zeroizing<String>> {
        let is_as_protected = config.tls || !self.tls;
        if self.user == config.user && is_as_protected { self.password } else { None }
    }

    fn parse(text: &str) -> Result<RedisUrl, RedisUrlError> {
        let url = redis::parse_redis_url(text.trim()).ok_or(RedisUrlError::Syntax)?;
        let tls = match url.scheme() {
            "redis" | "valkey" => false,
            "rediss" | "valkeys" => true,
            _ => return Err(RedisUrlError::Syntax),
        };

        if url.query().is_some() || url.fragment().is_some() {
            return Err(RedisUrlError::Parameters);
        }

        let host = url.host_str().filter(|host| !host.is_empty()).ok_or(RedisUrlError::Syntax)?;
        let path = Some(url.path().trim_matches('/')).filter(|path| !path.is_empty());
        let database = path.map(str::parse).transpose().map_err(|_| RedisUrlError::Database)?;
        let user = decode(url.username())?;
        let password = url.password().map(decode).transpose()?;
        if password.is_none() && !user.is_empty() {
            return Err(RedisUrlError::User);
        }

        let host = host.trim_matches(['[', ']']).to_owned();
        let port = url.port().unwrap_or(6379);
        Ok(RedisUrl { host, port, tls, user, password: password.map(Zeroizing::new), database })
    }
}

fn decode(text: &str) -> Result<String, RedisUrlError> {
    percent_decode_str(text).decode_utf8().map(Into::into).map_err(|_| RedisUrlError::Syntax)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_urls_and_names_mistakes() {
        let parts = |text| {
            RedisUrl::parse(text).map(|RedisUrl { host, port, tls, user, password, database }| {
                format!("{host} {port} {tls} {user:?} {:?} {database:?}", password.as_deref())
            })
        };
        for (text, expect) in [
            ("redis://cache", Ok(r#"cache 6379 false "" None None"#)),
            ("redis://cache/\n", Ok(r#"cache 6379 false "" None None"#)),
            ("redis://:p%40ss@cache:7000/0", Ok(r#"cache 7000 false "" Some("p@ss") Some(0)"#)),
            ("REDISS://ann:a@b@[::1]/3", Ok(r#"::1 6379 true "ann" Some("a@b") Some(3)"#)),
            ("cache:6379", Err(RedisUrlError::Syntax)),
            ("redis://", Err(RedisUrlError::Syntax)),
            ("redis://cache:70000", Err(RedisUrlError::Syntax)),
            ("unix:///run/redis.sock", Err(RedisUrlError::Syntax)),
            ("redis://:a/b@cache", Err(RedisUrlError::Syntax)),
            ("redis://ann:1/b@cache", Err(RedisUrlError::Database)),
            ("rediss://cache?ssl_cert_reqs=none", Err(RedisUrlError::Parameters)),
            ("redis://secret@cache", Err(RedisUrlError::User)),
        ] {
            assert_eq!(parts(text), expect.map(str::to_owned), "{text}");
        }
    }

    #[test]
    fn the_password_is_only_for_the_same_user_and_protection() {
        let check = |user: &str, tls| {
            let config = Config { user: user.into(), tls, ..Config::default() };
            RedisUrl::parse("rediss://ann:secret@cache").unwrap().password_for(&config).is_some()
        };
        assert_eq!([check("ann", true), check("ann", false), check("bob", true)], [true, false, false]);
    }
}
