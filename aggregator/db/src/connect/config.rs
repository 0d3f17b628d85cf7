//! The validated meaning of a URL's parameters.

use super::login::Authentication;
use super::parameters::{Parameters, invalid};
use super::tls::TlsConfig;
use super::transport::{Address, Endpoint, Keepalive};
use quorate_common::config::Environment;
use sqlx::ConnectOptions;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

/// The default limit for each address, from dialling until the session is ready.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// As in libpq 15.
const CONNECT_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// Also stands for libpq's "forever". Callers give up after 30 s, and should learn the reason first.
const CONNECT_TIMEOUT_MAX: Duration = Duration::from_secs(25);
const DEFAULT_PORT: u16 = 5432;

/// Where and how to connect. Displays as `user@hosts/database`.
pub(crate) struct Config {
    pub(crate) parameters: Parameters,
    /// At least one.
    pub(crate) hosts: Vec<Host>,
    pub(super) user: String,
    pub(super) database: String,
    pub(super) timeout: Duration,
    pub(super) tls: TlsConfig,
    pub(super) authentication: Authentication,
    pub(super) keepalive: Keepalive,
    /// For sqlx's end of the relay.
    pub(super) driver: PgConnectOptions,
}

/// One item of the list of hosts.
pub(crate) struct Host {
    /// A DNS name, an IP address, or the directory of a Unix socket.
    pub(crate) name: String,
    /// From `hostaddr`. The name is then only for TLS and the password file.
    pub(crate) address: Option<IpAddr>,
    pub(crate) port: u16,
}

impl Config {
    /// Errors complete "the database URL ...".
    pub(crate) fn parse(url: &str, environment: &Environment) -> Result<Config, String> {
        let parameters = Parameters::parse(url, environment)?;
        refuse_impossible(&parameters)?;

        // Knows the process's user, and finds the local server's socket.
        let defaults = PgConnectOptions::new_without_pgpass();
        let user = parameters.get("user").unwrap_or(defaults.get_username()).to_owned();

        let timeout = match parameters.positive("connect_timeout")? {
            Some(seconds) => {
                Duration::from_secs(seconds.into()).clamp(CONNECT_TIMEOUT_MIN, CONNECT_TIMEOUT_MAX)
            }
            None => parameters.get("connect_timeout").map_or(CONNECT_TIMEOUT, |_| CONNECT_TIMEOUT_MAX),
        };

        let hosts = hosts(&parameters, defaults.get_host())?;
        let mut driver = defaults.ssl_mode(PgSslMode::Disable).disable_statement_logging();
        if parameters.get("statement-cache-capacity").is_some() {
            let capacity = parameters.positive("statement-cache-capacity")?.unwrap_or(0);
            driver = driver.statement_cache_capacity(capacity as usize);
        }

        Ok(Config {
            database: parameters.get("dbname").unwrap_or(&user).to_owned(),
            tls: TlsConfig::parse(&parameters)?,
            authentication: Authentication::parse(&parameters)?,
            keepalive: Keepalive::parse(&parameters)?,
            parameters,
            hosts,
            user,
            timeout,
            driver,
        })
    }

    /// The host, and its address if that says more.
    pub(super) fn describe(&self, endpoint: &Endpoint) -> String {
        let host = &self.hosts[endpoint.host];
        match endpoint.address {
            Address::Tcp(address) if host.name.parse() != Ok(address.ip()) => {
                format!("{host} ({})", address.ip())
            }
            _ => host.to_string(),
        }
    }
}

impl Host {
    /// The address, unless it must be looked up.
    pub(super) fn fixed_address(&self) -> Option<Address> {
        let socket = |directory: &str| Address::Unix(format!("{directory}/.s.PGSQL.{}", self.port).into());
        match self.address {
            _ if self.name.starts_with('/') && self.address.is_none() => Some(socket(&self.name)),
            Some(address) => Some(Address::Tcp((address, self.port).into())),
            None => self.name.strip_prefix('@').map(|name| socket(&format!("\0{name}"))),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Host { name, port, .. } = self;
        if name.contains(':') { write!(f, "[{name}]:{port}") } else { write!(f, "{name}:{port}") }
    }
}

impl fmt::Display for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts: Vec<_> = self.hosts.iter().map(Host::to_string).collect();
        write!(f, "{}@{}/{}", self.user, hosts.join(","), self.database)
    }
}

fn refuse_impossible(parameters: &Parameters) -> Result<(), String> {
    let rules: [(&str, &[&str], &str); 4] = [
        (
            "target_session_attrs",
            &["any", "read-write", "primary"],
            "Quorate writes, so it needs the primary: use `read-write`, `primary` or `any`",
        ),
        (
            "gssencmode",
            &["disable", "prefer"],
            "GSSAPI is not supported: remove it, and use `sslmode=verify-full`",
        ),
        ("sslnegotiation", &["postgres"], "direct TLS is not supported: remove it"),
        ("sslcertmode", &["disable", "allow"], "use `allow` or `disable`"),
    ];

    for (name, possible, fix) in rules {
        if parameters.get(name).is_some_and(|value| !possible.contains(&value)) {
            return Err(invalid(name, fix));
        }
    }
    Ok(())
}

fn hosts(parameters: &Parameters, default: &str) -> Result<Vec<Host>, String> {
    let [names, addresses, ports] = ["host", "hostaddr", "port"].map(|name| parameters.list(name));
    let count = names.len().max(addresses.len()).max(1);
    if [&names, &addresses].iter().any(|list| ![0, count].contains(&list.len())) {
        return Err(invalid("hostaddr", "list one address for each host"));
    }
    if ![0, 1, count].contains(&ports.len()) {
        return Err(invalid("port", "list one port, or one for each host"));
    }

    let host = |at: usize| -> Result<Host, String> {
        let [name, address, port] = [names.get(at), addresses.get(at), ports.get(at).or(ports.first())]
            .map(|item| item.copied().filter(|item| !item.is_empty()));
        let port = port.map_or(Some(DEFAULT_PORT), |port| port.trim().parse().ok());
        let name = name.or(address).unwrap_or(default).trim_start_matches('[').trim_end_matches(']');
        let address = address.map(str::parse).transpose();
        Ok(Host {
            name: name.to_owned(),
            address: address.map_err(|_| invalid("hostaddr", "use IP addresses, and put names in `host`"))?,
            port: port.ok_or_else(|| invalid("port", "use a number up to 65535"))?,
        })
    };

    (0..count).map(host).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(rest: &str) -> Result<Config, String> {
        Config::parse(&format!("postgresql://{rest}"), &Environment::from_iter([("PGUSER", "env")]))
    }

    #[test]
    fn reads_hosts_as_libpq_does() {
        for (url, expect) in [
            ("u:p@a:1,[::1]:2,c/d?target_session_attrs=read-write", "u@a:1,[::1]:2,c:5432/d"),
            ("a,b/d?port=7", "env@a:7,b:7/d"),
            ("x:9/d?host=a,b&user=me%40x&dbname=e", "me@x@a:9,b:9/e"),
            ("u@/?host=/run/postgresql,b&port=1,2", "u@/run/postgresql:1,b:2/u"),
            ("u@%2Frun%2Fpg:5/d", "u@/run/pg:5/d"),
            ("u:p@ss@a/d", "u@a:5432/d"),
            ("/d?hostaddr=192.0.2.1,::1", "env@192.0.2.1:5432,[::1]:5432/d"),
            (
                "a/d?application_name=x&ssl=true&gssencmode=disable&keepalives_idle=30&sslsni=0",
                "env@a:5432/d",
            ),
            ("a/d?ssl-mode=REQUIRE&ssl-ca=/ca&statement-cache-capacity=0", "env@a:5432/d"),
        ] {
            assert_eq!(parse(url).map(|config| config.to_string()).as_deref(), Ok(expect), "{url}");
        }
        let config = parse("a,b/d?hostaddr=,192.0.2.1&options=-c+a%3D1&options=-c%20b=2").unwrap();
        let addresses: Vec<_> = config.hosts.iter().map(Host::fixed_address).collect();
        assert_eq!(addresses, [None, Some(Address::Tcp("192.0.2.1:5432".parse().unwrap()))]);
        assert_eq!(config.parameters.get("options"), Some("-c a=1 -c b=2"));
    }

    #[test]
    fn connect_timeout_has_bounds() {
        for (value, expect) in [("", 5), ("10", 10), ("1", 2), ("0", 25), ("-1", 25), ("600", 25)] {
            assert_eq!(parse(&format!("a?connect_timeout={value}")).unwrap().timeout.as_secs(), expect);
        }
    }

    #[test]
    fn names_the_parameter_and_the_fix_but_no_password() {
        for (query, expect) in [
            ("target_session_attrs=read-only", "`target_session_attrs`: Quorate writes"),
            ("target_session_attrs=standby", "use `read-write`"),
            ("target_session_attrs=prefer-standby", "use `read-write`"),
            ("connect_timeout=5s", "`connect_timeout`: use a whole number"),
            ("channel_binding=hunter2", "`channel_binding`: use one of disable, prefer, require"),
            ("require_auth=md5,!password", "`require_auth`"),
            ("port=1,2,3", "`port`: list one port"),
            ("port=65536", "`port`: use a number"),
            ("hostaddr=192.0.2.1", "`hostaddr`: list one address"),
            ("hostaddr=a,b", "`hostaddr`: use IP addresses"),
            ("sslrootcert=system&sslmode=require", "use `verify-full`"),
            ("ssl_max_protocol_version=TLSv1.1", "`ssl_max_protocol_version`"),
            ("gssencmode=require", "GSSAPI is not supported"),
            ("sslpassword=hunter2", "`sslpassword`: decrypt the key"),
            ("sslcrl=/crl", "`sslcrl`: revocation lists"),
            ("pgbouncer=true", "`pgbouncer`: correct or remove it"),
            ("password=x&hunter2", "percent-encode"),
            ("hunter2@db/state", "percent-encode"),
            ("hunter2=@db/state", "percent-encode"),
        ] {
            let error = parse(&format!("a,b/d?{query}")).err().unwrap_or_else(|| panic!("{query}"));
            assert!(error.contains(expect) && !error.contains("hunter2"), "{query}: {error}");
        }
    }
}
