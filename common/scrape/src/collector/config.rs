//! A job's `postgresql`, `mysql`, `redis` or `nginx` table.

use crate::config::client::ClientConfig;
use crate::config::fields::Fields;
use crate::config::node::Invalid;
use quorate_fetch::Url;
use quorate_probe::CheckConfig;
use quorate_probe::client::PostgresClient;
use std::path::{Path, PathBuf};

const NAMES: [&str; 4] = ["postgresql", "mysql", "redis", "nginx"];
/// The keys of a job that only an HTTP request has, besides those of its client.
const HTTP_KEYS: [&str; 3] = ["scheme", "metrics_path", "params"];
const POSTGRESQL_PORT: u16 = 5432;

/// A built-in collector with its options. Credentials and TLS options are held as a check has them.
pub(crate) enum Config {
    Postgres(Box<PostgresOptions>),
    Mysql { login: Box<CheckConfig>, socket: Option<PathBuf>, is_tls: bool },
    Redis { login: Box<CheckConfig>, is_tls: bool },
    Nginx { connections_max: Option<usize> },
}

pub(crate) struct PostgresOptions {
    login: CheckConfig,
    database: String,
    sslmode: Option<String>,
    socket_directory: Option<PathBuf>,
}

impl Config {
    /// Reads a job's collector, if it has one, and adds the files that it needs to `client`. Also returns `findings_only`.
    pub(crate) fn read(
        job: &mut Fields,
        dir: &Path,
        client: &mut ClientConfig,
    ) -> Result<Option<(Config, bool)>, Invalid> {
        let tables: Vec<_> = NAMES.into_iter().filter_map(|name| Some((name, job.written(name)?))).collect();
        let Some(&(name, node)) = tables.first() else { return Ok(None) };
        if tables.len() > 1 || !job.list("json_metrics")?.is_empty() {
            return Err(
                node.invalid("set only one of `postgresql`, `mysql`, `redis`, `nginx` and `json_metrics`")
            );
        }

        let mut fields = Fields::of(node, &format!("`{name}`"))?;
        let findings_only = fields.flag("findings_only")?.unwrap_or(false);
        if name == "nginx" {
            let connections_max = fields.count("connections_max")?.filter(|max| *max > 0);
            return fields.finish().map(|()| Some((Config::Nginx { connections_max }, findings_only)));
        }

        if client.has_request_options || HTTP_KEYS.into_iter().any(|key| job.get(key).is_some()) {
            let fix = "remove the job's HTTP options, and put `username` and `password_file` in this table";
            return Err(node.invalid(format!("`{name}` does not use HTTP: {fix}")));
        }

        let login = login(&mut fields, dir, client)?;
        let config = match name {
            "mysql" => {
                fields.required("username")?;
                let socket = fields.nonempty("socket")?.map(|path| dir.join(path));
                let is_tls = fields.flag("tls")?.unwrap_or(client.tls != Default::default());
                Config::Mysql { login: Box::new(login), socket, is_tls }
            }
            "redis" => {
                let is_tls = fields.flag("tls")?.unwrap_or(client.tls != Default::default());
                Config::Redis { login: Box::new(login), is_tls }
            }
            _ => Config::Postgres(Box::new(PostgresOptions::read(&mut fields, dir, login)?)),
        };

        fields.finish().map(|()| Some((config, findings_only)))
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Config::Postgres(_) => "postgresql",
            Config::Mysql { .. } => "mysql",
            Config::Redis { .. } => "redis",
            Config::Nginx { .. } => "nginx",
        }
    }

    /// The scheme of its targets' URLs, unless they are HTTP.
    pub(crate) fn scheme(&self) -> Option<&'static str> {
        match self {
            Config::Mysql { is_tls: true, .. } => Some("mysql+tls"),
            Config::Redis { is_tls: true, .. } => Some("rediss"),
            Config::Nginx { .. } => None,
            _ => Some(self.name()),
        }
    }

    pub(crate) fn default_path(&self) -> &'static str {
        if matches!(self, Config::Nginx { .. }) { "/stub_status" } else { "/metrics" }
    }
}

impl PostgresOptions {
    fn read(fields: &mut Fields, dir: &Path, login: CheckConfig) -> Result<PostgresOptions, Invalid> {
        fields.required("username")?;
        let options = PostgresOptions {
            login,
            database: fields.text("database")?.unwrap_or_default().to_owned(),
            sslmode: fields.nonempty("sslmode")?.map(String::from),
            socket_directory: fields.nonempty("socket_directory")?.map(|path| dir.join(path)),
        };
        let example = Url::parse("postgresql://localhost").map_err(|error| error.to_string());
        example.and_then(|url| options.client(&url)).map_err(|message| fields.node.invalid(message))?;
        Ok(options)
    }

    pub(super) fn client(&self, target: &Url) -> Result<PostgresClient, String> {
        let mut url = target.clone();
        for segments in &mut url.path_segments_mut() {
            segments.push(&self.database);
        }
        for mode in &self.sslmode {
            url.query_pairs_mut().append_pair("sslmode", mode);
        }
        let file = format!(".s.PGSQL.{}", url.port().unwrap_or(POSTGRESQL_PORT));
        let socket = self.socket_directory.as_ref().map(|directory| directory.join(file));
        let mut check = self.login.clone();
        check.url = Some(url.into());
        PostgresClient::for_check(&check, socket)
    }
}

fn login(fields: &mut Fields, dir: &Path, client: &mut ClientConfig) -> Result<CheckConfig, Invalid> {
    let mut login = CheckConfig::default();
    login.username = fields.nonempty("username")?.map(String::from);
    login.password = fields.nonempty("password")?.map(Into::into);
    login.password_file = fields.nonempty("password_file")?.map(|file| dir.join(file));
    login.tls = client.tls.clone();
    if login.password.is_some() && login.password_file.is_some() {
        return Err(fields.node.invalid("set only one of `password` and `password_file`"));
    }
    client.files.extend(login.password_file.clone());
    Ok(login)
}
