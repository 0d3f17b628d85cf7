//! A released part of [`RulesConfig`].

use crate::config::RulesConfig;
use quorate_common::config_subset;

config_subset! {
    #[doc(hidden)]
    #[derive(Clone, Debug, PartialEq, serde::Deserialize, serde::Serialize)]
    #[serde(default, deny_unknown_fields)]
    #[non_exhaustive]
    pub struct AddedConfig: RulesConfig {
        pub threshold: Vec<crate::LabelThreshold>,
    }
}
