//! An aggregator as the lease tables store it: `NAME at ADDRESS`. Earlier releases read and write the same format.

const SEPARATOR: &str = " at ";

/// An aggregator that holds the lease or waits for it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Holder<'a> {
    pub(super) name: &'a str,
    /// Its gRPC listener, as `host:port`.
    pub(super) address: &'a str,
}

impl<'a> Holder<'a> {
    pub(super) fn encode(&self) -> String {
        [self.name, self.address].join(SEPARATOR)
    }

    /// `None` if the value has no address.
    pub(super) fn decode(stored: &'a str) -> Option<Holder<'a>> {
        stored.rsplit_once(SEPARATOR).map(|(name, address)| Holder { name, address })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_released_format() {
        for (stored, name, address) in
            [("a at db-1:7443", "a", "db-1:7443"), ("a at b at [::1]:1", "a at b", "[::1]:1")]
        {
            let holder = Holder { name, address };
            assert_eq!(holder.encode(), stored);
            assert_eq!(Holder::decode(stored), Some(holder));
        }
        assert_eq!(Holder::decode("a"), None);
    }
}
