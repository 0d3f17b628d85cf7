//! What `init` records about the installation's default rule presets.

use super::{Registry, RegistryError};
use quorate_db as db;

impl Registry {
    /// Marks a new installation, which enables only the core presets by default.
    pub(crate) async fn use_core_presets(&self) -> Result<(), RegistryError> {
        let sql = "INSERT INTO default_presets (name) VALUES ('core') ON CONFLICT DO NOTHING";
        db::query(sql).execute(&self.pool).await?;
        Ok(())
    }

    /// Whether only the core presets are enabled by default. False for an installation that predates presets.
    pub async fn uses_core_presets(&self) -> Result<bool, RegistryError> {
        let row = db::query("SELECT name FROM default_presets WHERE name = 'core'");
        Ok(row.fetch_optional(&self.pool).await?.is_some())
    }
}
