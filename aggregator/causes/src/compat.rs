//! Superseded functions, for programs written against a release.

impl crate::Notifications {
    #[doc(hidden)]
    pub fn configure(&self, config: &quorate_notify::config::AddedConfig) {
        self.set_config(&config.clone().into());
    }
}
