//! The adapters for clustered services, which are in `quorate-servers`. Their readers run as checks.

pub use quorate_servers::adapter::{Adapter, Assessment, Standing, Survey, View, Writes, clustered};
pub use quorate_servers::client::TLS_SUFFIX;

/// A label of a check. Its reader may reuse costly answers until the value changes.
///
/// It is a label because an older agent refuses a check with a key that it does not know.
pub const REFRESH_LABEL: &str = "refresh";
