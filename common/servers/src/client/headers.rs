//! Validates the request headers of a check. Errors never quote a value.

use super::excerpt;
use http::header::{CONTENT_LENGTH, HeaderMap, HeaderName, HeaderValue, TRANSFER_ENCODING};
use quorate_fetch::SecretText;
use std::collections::BTreeMap;

/// The headers of `http.headers`.
pub fn header_map(pairs: &BTreeMap<String, SecretText>) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        let name = header_name("http.headers", name)?;
        if name == CONTENT_LENGTH || name == TRANSFER_ENCODING {
            return Err(format!("`http.headers`: remove `{name}`, which is derived from the body"));
        }
        let invalid =
            |_| format!("`http.headers`: the value of `{name}` has a line break or control character");
        let value = HeaderValue::from_str(value.expose()).map_err(invalid)?;
        headers.try_append(name, value).map_err(|_| "`http.headers`: too many headers")?;
    }
    Ok(headers)
}

/// The name of a header in the option `key`.
pub fn header_name(key: &str, name: &str) -> Result<HeaderName, String> {
    // A whole header line may have been written as the name.
    let shown = name.split([':', ' ']).next().unwrap_or_default();
    name.parse()
        .map_err(|_| format!("`{key}`: the name that starts with `{}` is invalid", excerpt(shown.as_bytes())))
}
