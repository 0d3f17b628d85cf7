//! What each type of receiver declares in its own file: a constant `TYPE`, and [`Section`] for its `Config`.

use super::template::TemplateSupport;
use super::{Links, Opened, ReceiverConfig};
use crate::egress::{Egress, Url};
use crate::routing::Protocol;
use std::sync::Arc;
use std::time::Duration;

/// What holds for every receiver of a type.
pub(crate) struct ReceiverType {
    /// Its name in a sentence.
    pub title: &'static str,
    pub protocol: Protocol,
    /// Whether `http_config` applies.
    pub uses_http: bool,
    /// The default of `timeout`, if the usual one is too short.
    pub timeout: Option<Duration>,
    /// Whether it is for programs instead of people.
    pub is_unattended: bool,
    /// Whether a person would see a later notification that only adds the cause.
    pub shows_follow_up: bool,
    pub templates: TemplateSupport,
    /// Why it can be defined only in the configuration file, if so.
    pub file_only: Option<&'static str>,
}

impl ReceiverType {
    /// A service that shows people each message that it gets over HTTP. Types state how they differ from it.
    pub(super) const fn new(title: &'static str) -> ReceiverType {
        ReceiverType {
            title,
            protocol: Protocol::Message,
            uses_http: true,
            timeout: None,
            is_unattended: false,
            shows_follow_up: true,
            templates: TemplateSupport::None,
            file_only: None,
        }
    }
}

/// A type's section, `[notify.receiver.NAME.TYPE]`. A key `KEY_file` is the secret `KEY` of a stored receiver.
pub(crate) trait Section {
    /// Validates the keys and creates the receiver, without I/O.
    fn open(&self, context: &Context<'_>) -> Opened;

    /// The full key that names the server, such as `webhook.url`, and its value. `None` if it is in a file.
    fn server(&self) -> Option<(&'static str, Server<'_>)>;

    /// Whether it sends a bearer token, which leaves no room for the credentials of `http_config`.
    fn has_bearer_token(&self) -> bool {
        false
    }

    /// Whether `tls_config` applies. It does not to HTTP.
    fn uses_tls_config(&self) -> bool {
        false
    }

    /// Whether the host's administrator has named its server as an internal one.
    fn is_internal(&self, _egress: &Egress) -> bool {
        false
    }

    /// Refuses a stored receiver that would open, but fail later.
    fn validate_stored(&self, _has_secrets: bool) -> Result<(), &'static str> {
        Ok(())
    }
}

/// What a receiver is opened with, besides its section.
pub(crate) struct Context<'a> {
    /// Has the keys that stand beside the section.
    pub receiver: &'a ReceiverConfig,
    pub links: &'a Links,
    pub egress: &'a Arc<Egress>,
}

/// Where a receiver connects to.
#[derive(Clone, Copy)]
pub(crate) enum Server<'a> {
    Url(&'a Url),
    Host(&'a str),
}

/// A section that a receiver has.
pub(crate) struct TypedSection<'a> {
    /// The key of the section.
    pub name: &'static str,
    pub of_type: &'static ReceiverType,
    pub section: &'a dyn Section,
}

/// Declares `ReceiverConfig` with its defaults. The fields in `types` are the only list of the receiver types.
macro_rules! receiver_config {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $config:ident {
            $($(#[$first_doc:meta])* pub $first:ident: $first_type:ty = $first_default:expr,)*
            types {
                $($(#[$doc:meta])* pub $name:ident: Option<$module:ident::Config>,)*
            }
            $($(#[$last_doc:meta])* pub $last:ident: $last_type:ty = $last_default:expr,)*
        }
    ) => {
        $(#[$attribute])*
        $visibility struct $config {
            $($(#[$first_doc])* pub $first: $first_type,)*
            $($(#[$doc])* pub $name: Option<$module::Config>,)*
            $($(#[$last_doc])* pub $last: $last_type,)*
        }

        impl Default for $config {
            fn default() -> $config {
                $config { $($first: $first_default,)* $($name: None,)* $($last: $last_default,)* }
            }
        }

        impl $config {
            /// Each type, with the key of its section.
            pub(crate) const TYPES: &[(&str, &ReceiverType)] = &[$((stringify!($name), &$module::TYPE)),*];

            /// The sections of types that it has. A valid receiver has one.
            pub(crate) fn sections(&self) -> Vec<TypedSection<'_>> {
                let mut found = Vec::new();
                $(if let Some(section) = &self.$name {
                    found.push(TypedSection { name: stringify!($name), of_type: &$module::TYPE, section });
                })*
                found
            }
        }
    };
}
pub(super) use receiver_config;
