//! Serde adapters for tables that hold secrets. The parser's own message would quote a value of the wrong type.

use crate::config::set_keys;
use serde::de::{Deserialize, Deserializer, Error};
use serde::{Serialize, Serializer};

macro_rules! shapes {
    ($($name:ident: $example:literal,)*) => {$(
        #[doc = concat!("Deserialises a table such as `", $example, "`.")]
        ///
        /// # Errors
        /// It has another shape, or an unknown key.
        pub fn $name<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<T, D::Error> {
            T::deserialize(deserializer).map_err(|error| without_value(error, $example))
        }
    )*};
}

shapes! {
    basic_auth: r#"{ username = "...", password = "..." }"#,
    authorization: r#"{ type = "Bearer", credentials = "..." }"#,
    headers: r#"{ X-Key = "..." }"#,
    http_headers: r#"{ X-Key = { secrets = ["..."] } }"#,
    proxy_connect_header: r#"{ X-Key = ["..."] }"#,
}

/// Serialises only the keys of a table that are set.
///
/// # Errors
/// The serialiser fails.
pub fn without_unset<T: Serialize, S: Serializer>(table: &T, serializer: S) -> Result<S::Ok, S::Error> {
    set_keys(table).serialize(serializer)
}

/// Whether no key of a table is set.
pub fn is_unset<T: Serialize>(table: &T) -> bool {
    set_keys(table).is_empty()
}

fn without_value<E: Error>(error: E, example: &str) -> E {
    // The configuration loader suggests the nearest key from this message.
    if error.to_string().starts_with("unknown field `") {
        return error;
    }
    E::custom(format!("expected a table such as {example}"))
}
