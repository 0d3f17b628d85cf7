//! The adapters for clustered services, which are in `quorate-servers`. Their readers run as checks.

pub use crate::compat::REFRESH_LABEL;
pub use quorate_servers::adapter::{Adapter, Assessment, Standing, Survey, View, Writes, clustered};
pub use quorate_servers::client::TLS_SUFFIX;

use crate::check::CheckConfig;
use quorate_fetch::Dialer;
use quorate_servers::adapter::MemberReader;
use std::collections::BTreeSet;
use std::net::IpAddr;

impl CheckConfig {
    /// Moves the leader of the service at its URL away from the host with the addresses `own`, if it is there.
    /// Returns one line for the operator. A cancellation skips the cleanup, so let it end by itself.
    ///
    /// `preferred` only ranks the members that the server lists.
    ///
    /// # Errors
    /// The check is invalid, or no other member was seen to take over.
    pub async fn switch_over(&self, own: &BTreeSet<IpAddr>, preferred: &[IpAddr]) -> Result<String, String> {
        self.only_member()?.switch_over(own, preferred).await
    }

    /// Whether the member at its URL refuses a connection, as a stopped one does.
    pub async fn refuses_connection(&self) -> bool {
        let Ok(member) = self.only_member() else { return false };
        member.refuses_connection().await
    }

    fn only_member(&self) -> Result<MemberReader, String> {
        self.validate().map_err(|error| error.message)?;
        let urls: Vec<&str> = self.all_urls().collect();
        let [url] = urls[..] else { return Err("a switchover takes one `url`".into()) };

        let adapter = Adapter::of_url(url).ok_or("the scheme is not that of a clustered service")?;
        MemberReader::new(adapter, url, self.client_options(), Dialer::default())
    }
}
