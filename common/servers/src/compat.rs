//! Superseded functions, for programs written against a release.

#![allow(missing_docs, reason = "each item is documented under its current name")]

use crate::adapter::View;
use std::ops::Deref;

/// A check, which `quorate-probe` defines above this crate.
pub trait ViewSource: Sync {
    type Error;

    fn view(&self) -> impl Future<Output = Result<View, Self::Error>> + Send;
}

// A caller may rely on the coercion of a reference to a smart pointer.
impl<T: Deref<Target: ViewSource> + Sync> ViewSource for T {
    type Error = <T::Target as ViewSource>::Error;

    async fn view(&self) -> Result<View, Self::Error> {
        <T::Target as ViewSource>::view(self).await
    }
}

impl View {
    #[doc(hidden)]
    pub async fn read<C: ViewSource>(check: &C) -> Result<View, C::Error> {
        check.view().await
    }
}
