//! The clients of `quorate-servers`, with the constructors that take a check.

use super::Check;
use crate::CheckConfig;
use quorate_fetch::{FetchError, Trace};
use quorate_servers::client::Rows;
use quorate_servers::{mysql, postgresql, redis};
use std::path::PathBuf;

pub struct MysqlClient(mysql::MysqlClient);

pub struct PostgresClient(postgresql::PostgresClient);

pub struct RedisClient(redis::RedisClient);

impl MysqlClient {
    pub fn for_check(check: &CheckConfig, socket: Option<PathBuf>) -> Result<MysqlClient, String> {
        mysql::MysqlClient::for_url(url(check), &check.client_options(), socket).map(MysqlClient)
    }

    pub async fn connect(&mut self, trace: &mut Trace) -> Result<(), FetchError> {
        self.0.connect(trace).await
    }

    pub async fn query(&mut self, sql: &str) -> Result<Result<Rows, FetchError>, FetchError> {
        self.0.query(sql).await
    }
}

impl PostgresClient {
    pub fn new(check: &Check, socket: Option<PathBuf>) -> Result<PostgresClient, String> {
        PostgresClient::for_check(&check.config(), socket)
    }

    pub fn for_check(check: &CheckConfig, socket: Option<PathBuf>) -> Result<PostgresClient, String> {
        postgresql::PostgresClient::for_url(url(check), &check.client_options(), socket).map(PostgresClient)
    }

    pub async fn query(
        &mut self,
        sql: &str,
        trace: &mut Trace,
    ) -> Result<Result<Rows, FetchError>, FetchError> {
        self.0.query(sql, trace).await
    }

    pub async fn query_in(&mut self, database: &str, sql: &str) -> Result<Rows, FetchError> {
        self.0.query_in(database, sql).await
    }
}

impl RedisClient {
    pub fn new(check: &Check) -> Result<RedisClient, String> {
        RedisClient::for_check(&check.config())
    }

    pub fn for_check(check: &CheckConfig) -> Result<RedisClient, String> {
        redis::RedisClient::for_url(url(check), &check.client_options()).map(RedisClient)
    }

    #[must_use]
    pub fn with_socket(self, path: PathBuf) -> RedisClient {
        RedisClient(self.0.with_socket(path))
    }

    pub async fn try_command(&mut self, command: &'static str) -> Option<Vec<String>> {
        self.0.try_command(command).await
    }

    pub fn refused(&self) -> Vec<&'static str> {
        self.0.refused()
    }

    pub async fn info(&mut self, trace: &mut Trace) -> Result<String, FetchError> {
        self.0.info(trace).await
    }
}

fn url(check: &CheckConfig) -> &str {
    check.url.as_deref().unwrap_or_default()
}
