//! The section `[notify.receiver.NAME.http_config]`: the options that every HTTP client takes.

pub use quorate_fetch::{Authorization, BasicAuth, Header, HttpConfig as Config};
