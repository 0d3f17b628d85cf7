//! Gives a section the keys of [`HttpConfig`](quorate_fetch::HttpConfig).
//!
//! `#[serde(flatten)]` would lose the positions of errors, and the suggestions for unknown keys.

/// Declares a struct that has `basic_auth`, `authorization` and `tls_config`, and adds the other HTTP options.
///
/// A field's default follows it after `=`, unless it is that of its type.
macro_rules! http_section {
    (@default) => { Default::default() };
    (@default $value:expr) => { $value };
    ($(#[$attribute:meta])* $visibility:vis struct $name:ident { $($fields:tt)* }) => {
        http_section! {
            @declare $(#[$attribute])* $visibility struct $name { $($fields)* }
            bearer_token: Option<quorate_fetch::SecretText>,
            bearer_token_file: std::path::PathBuf,
            #[serde(deserialize_with = "quorate_fetch::shape::http_headers")]
            http_headers: BTreeMap<String, quorate_fetch::Header>,
            proxy_url: quorate_fetch::SecretText,
            proxy_password_file: std::path::PathBuf,
            no_proxy: String,
            proxy_from_environment: bool,
            #[serde(deserialize_with = "quorate_fetch::shape::proxy_connect_header")]
            proxy_connect_header: BTreeMap<String, Vec<quorate_fetch::SecretText>>,
        }
    };
    (
        @declare $(#[$attribute:meta])* $visibility:vis struct $name:ident {
            $($(#[$field_attribute:meta])* pub $field:ident: $kind:ty $(= $default:expr)?,)*
        }
        $($(#[$option_attribute:meta])* $option:ident: $option_kind:ty,)*
    ) => {
        $(#[$attribute])*
        $visibility struct $name {
            $($(#[$field_attribute])* pub $field: $kind,)*
            $(
                $(#[$option_attribute])*
                #[serde(skip_serializing_if = "quorate_common::config::is_default")]
                pub(crate) $option: $option_kind,
            )*
        }

        impl Default for $name {
            fn default() -> $name {
                $name { $($field: http_section!(@default $($default)?),)* $($option: Default::default(),)* }
            }
        }

        impl $name {
            /// The options of the HTTP client.
            pub(crate) fn http_config(&self) -> quorate_fetch::HttpConfig {
                let mut http = quorate_fetch::HttpConfig::default();
                // The shipped configuration lists both kinds of authentication as empty tables.
                http.basic_auth = Some(self.basic_auth.clone()).filter(|table| *table != Default::default());
                http.authorization = Some(self.authorization.clone()).filter(|table| *table != Default::default());
                http.tls_config.clone_from(&self.tls_config);
                $(http.$option.clone_from(&self.$option);)*
                http
            }

            /// Replaces the options of the HTTP client.
            pub(crate) fn with_http_config(self, http: quorate_fetch::HttpConfig) -> $name {
                $name {
                    basic_auth: http.basic_auth.unwrap_or_default(),
                    authorization: http.authorization.unwrap_or_default(),
                    tls_config: http.tls_config,
                    $($option: http.$option,)*
                    ..self
                }
            }
        }
    };
}

pub(crate) use http_section;

#[cfg(test)]
mod tests {
    use crate::logs::LogDestinationConfig;
    use crate::remote_read::RemoteReadConfig;
    use quorate_fetch::HttpConfig;
    use serde_json::{from_value, json};

    #[test]
    fn every_http_option_reaches_the_client() {
        let keys = json!({
            "basic_auth": {"username_file": "/u"}, "authorization": {"credentials": "a"},
            "bearer_token": "b", "bearer_token_file": "/b", "http_headers": {"A": {"values": ["c"]}},
            "proxy_url": "p", "proxy_password_file": "/p", "no_proxy": "n", "proxy_from_environment": true,
            "proxy_connect_header": {"B": ["d"]}, "tls_config": {"server_name": "s"},
        });
        let http: HttpConfig = from_value(keys.clone()).unwrap();
        assert_eq!(http.keys().len(), json!(http).as_object().unwrap().len(), "set every option here");
        assert_eq!(
            from_value::<LogDestinationConfig>(keys.clone()).unwrap().destination().http_config(),
            http
        );
        assert_eq!(from_value::<RemoteReadConfig>(keys).unwrap().destination().http_config(), http);
    }
}
