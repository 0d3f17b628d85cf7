//! The `cert_name` condition: the server's certificate covers a name, regardless of its issuer.

use crate::check::CheckConfig;
use crate::protocol::Failure;
use crate::report::reason;
use quorate_fetch::Trace;

pub(crate) fn validate(check: &CheckConfig) -> Result<(), String> {
    let Some(name) = &check.cert_name else { return Ok(()) };
    let is_label =
        |it: &str| !it.is_empty() && it.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if !name.split('.').all(is_label) || name.parse::<std::net::IpAddr>().is_ok() {
        return Err(format!("`cert_name` must be a DNS name, not {name:?}"));
    }
    // After a redirect, the trace may hold another server's certificate.
    let is_https = check.all_urls().any(|url| url.to_ascii_lowercase().starts_with("https:"));
    if is_https && check.http.follow_redirects != Some(false) {
        return Err("`cert_name` needs `http.follow_redirects = false`".to_owned());
    }
    Ok(())
}

pub(crate) fn verify(check: &CheckConfig, trace: &Trace) -> Result<(), Failure> {
    let Some(wanted) = &check.cert_name else { return Ok(()) };
    let fail = |found: &str| {
        Err(Failure::new(reason::TLS_HOSTNAME, format!("`cert_name` is {wanted}, but {found}")))
    };
    let Some(chain) = &trace.chain else { return fail("the server sent no readable certificate") };
    let served = chain.dns_names();
    if served.is_empty() {
        return fail("the certificate has no DNS subject alternative name");
    }
    if served.iter().any(|name| covers(name, wanted)) {
        return Ok(());
    }

    let shown: String = served.join(",").escape_debug().take(200).collect();
    fail(&format!("the certificate is for {shown}"))
}

fn covers(served: &str, wanted: &str) -> bool {
    match served.strip_prefix("*.") {
        Some(parent) => wanted.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(parent)),
        None => served.eq_ignore_ascii_case(wanted),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_covers_one_label() {
        for (name, expect) in [("a.Shop.test", true), ("shop.test", false), ("a.b.shop.test", false)] {
            assert_eq!(covers("*.shop.test", name), expect, "{name}");
        }
    }

    #[test]
    fn a_name_that_cannot_be_checked_is_refused() {
        for (url, name, expect) in [
            ("tcp://127.0.0.1:1", "shop", "applies only"),
            ("http://127.0.0.1:1", "shop", "applies only"),
            ("https://127.0.0.1:1", "shop", "follow_redirects"),
            ("tls://127.0.0.1:1", "", "DNS name"),
        ] {
            let check = CheckConfig { cert_name: Some(name.to_owned()), ..CheckConfig::new("a", url) };
            assert!(check.validate().unwrap_err().to_string().contains(expect), "{url}");
        }
    }
}
