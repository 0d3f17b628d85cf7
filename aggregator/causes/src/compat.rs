//! Superseded functions, for programs written against a release.

#[doc(hidden)]
impl crate::Notifications {
    pub fn configure(&self, config: &quorate_notify::config::AddedConfig) {
        self.set_config(&config.clone().into());
    }
}
