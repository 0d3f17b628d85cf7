//! Validates the options that stand beside a receiver's type. One that would have no effect is an error.

use super::redis::RedisUrl;
use super::{InvalidKey, ReceiverConfig, checked_timeout, smtp};
use crate::egress::Egress;
use quorate_fetch::HttpSettings;

/// The egress for one receiver.
pub(super) fn apply(config: &ReceiverConfig, egress: &Egress) -> Result<Egress, InvalidKey> {
    if let Some((key, problem)) = misplaced(config) {
        return Err(InvalidKey::new(key, problem));
    }

    let timeout = config.timeout.map(checked_timeout).transpose();
    let timeout = timeout.map_err(|problem| InvalidKey::new("timeout", problem))?;
    let default = if config.smtp.is_some() { smtp::COMMAND_TIMEOUT } else { egress.timeout() };
    let (tls, http) = match &config.http_config {
        Some(http) => {
            let settings = http
                .strict_settings()
                .map_err(|(key, problem)| InvalidKey::new(format!("http_config.{key}"), problem))?;
            (http.tls_config.clone(), settings)
        }
        None => (config.tls_config.clone().unwrap_or_default(), HttpSettings::default()),
    };
    tls.validate().map_err(|problem| InvalidKey::new("tls_config", format!("is invalid: {problem}")))?;
    let egress = egress.with_options(timeout.unwrap_or(default), tls, http);

    // Like `DATABASE_URL`, `REDIS_URL` comes from the host's administrator and names an internal server.
    let is_from_url = config.redis.as_ref().and_then(|redis| RedisUrl::usable_by(redis, &egress)).is_some();
    Ok(if is_from_url { egress.with_private_networks() } else { egress })
}

fn misplaced(config: &ReceiverConfig) -> Option<(&'static str, &'static str)> {
    let is_http = config.smtp.is_none() && config.redis.is_none() && config.log.is_none();
    let uses_tls = config.smtp.as_ref().is_some_and(|smtp| smtp.security != smtp::Security::None)
        || config.redis.as_ref().is_some_and(|redis| redis.tls);

    let token_files = [
        config.slack.as_ref().map(|it| &it.token_file),
        config.ntfy.as_ref().map(|it| &it.token_file),
        config.webhook.as_ref().map(|it| &it.token_file),
        config.alertmanager.as_ref().map(|it| &it.token_file),
    ];
    let has_token = token_files.into_iter().flatten().any(|file| !file.as_os_str().is_empty());

    let http = config.http_config.as_ref();
    let has_tls = config.tls_config.is_some();
    let rules = [
        (http.is_some() && !is_http, "http_config", "is only for receivers that use HTTP"),
        (
            http.is_some_and(|http| http.authenticates() && has_token),
            "http_config",
            "cannot set `basic_auth` or `authorization`, since `token_file` is set",
        ),
        (
            has_tls && is_http,
            "tls_config",
            "is only for SMTP and Redis: set `http_config.tls_config` instead",
        ),
        (has_tls && !uses_tls, "tls_config", "needs TLS to be on: see `smtp.security` or `redis.tls`"),
        (config.max_alerts > 0 && config.webhook.is_none(), "max_alerts", "is only for webhooks"),
        (config.redis_keys.is_some() && config.redis.is_none(), "redis_keys", "is only for Redis"),
        (
            !config.send_resolved && config.alertmanager.is_some(),
            "send_resolved",
            "must be true for an Alertmanager, where alerts would keep firing",
        ),
    ];

    rules.into_iter().find(|(applies, ..)| *applies).map(|(_, key, problem)| (key, problem))
}
