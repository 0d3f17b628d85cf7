//! The file in which root's service passes its findings to the sandboxed agent. Any user can read it.

use super::packages::Updates;
use crate::discover::read_text;
use crate::sample::HostPaths;
use quorate_common::model::time::WallTime;
use quorate_probe::upkeep::Obstacle;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};

const DIRECTORY: &str = "run/quorate-rollout";
const FILE: &str = "inspection.json";
const AGE_S_MAX: u64 = 20 * 60;

#[derive(Default, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub(super) struct RootReport {
    pub obstacles: Vec<Obstacle>,
    pub outdated_services: Option<Vec<String>>,
    pub updates: Option<Updates>,
}

impl RootReport {
    /// `None` if it is missing, malformed or old.
    pub(super) fn read(paths: &HostPaths, now: WallTime) -> Option<RootReport> {
        let path = paths.join(DIRECTORY).join(FILE);
        let age_s = path.metadata().ok()?.mtime().abs_diff(now.as_millis() / 1000);
        if age_s > AGE_S_MAX {
            return None;
        }
        serde_json::from_str(&read_text(&path)).ok()
    }

    pub(super) fn write(&self, paths: &HostPaths) -> std::io::Result<()> {
        let directory = paths.join(DIRECTORY);
        fs::create_dir_all(&directory)?;
        fs::set_permissions(&directory, Permissions::from_mode(0o755))?;

        // A guard may write at the same time as the service.
        let draft = directory.join(format!("{FILE}.{}", std::process::id()));
        fs::write(&draft, serde_json::to_vec(self)?)?;
        fs::set_permissions(&draft, Permissions::from_mode(0o644))?;
        fs::rename(draft, directory.join(FILE))
    }
}
