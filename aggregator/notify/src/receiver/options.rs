//! Validates the options that stand beside a receiver's type. One that would have no effect is an error.

use super::{InvalidKey, ReceiverConfig, checked_timeout};
use crate::egress::Egress;
use quorate_fetch::HttpSettings;

/// The egress for one receiver.
pub(super) fn apply(config: &ReceiverConfig, egress: &Egress) -> Result<Egress, InvalidKey> {
    if let Some((key, problem)) = misplaced(config) {
        return Err(InvalidKey::new(key, problem));
    }

    let timeout = config.timeout.map(checked_timeout).transpose();
    let timeout = timeout.map_err(|problem| InvalidKey::new("timeout", problem))?;
    let default = config.receiver_type().timeout.unwrap_or(egress.timeout());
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

    let is_internal = config.sections().iter().any(|it| it.section.is_internal(&egress));
    Ok(if is_internal { egress.with_private_networks() } else { egress })
}

fn misplaced(config: &ReceiverConfig) -> Option<(&'static str, &'static str)> {
    let sections = config.sections();
    let is_http = sections.iter().all(|it| it.of_type.uses_http);
    let uses_tls = sections.iter().any(|it| it.section.uses_tls_config());
    let has_token = sections.iter().any(|it| it.section.has_bearer_token());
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
