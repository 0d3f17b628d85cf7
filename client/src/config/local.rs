//! Finds the admin credential of an aggregator on this host, for a CLI that has no credential of its own.

use super::{Addresses, FILE, Partial, Target, Targets};
use quorate_common::config::{Environment, survey};
use quorate_common::service::Service;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const ENROLL: &str = "ask an admin to run `quorate token create --user NAME --role ROLE`, then run the `quorate enroll` \
                      line that it prints";

/// The CLI has no credential; the text says how to get one.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct NoCredential(String);

/// As [`Target::resolve`], but falls back to the local admin credential if nothing names a credential.
pub(crate) fn resolve(
    given: Partial,
    addresses: Option<Addresses>,
    file: Option<&Path>,
    default_dir: Option<&Path>,
) -> anyhow::Result<Targets> {
    let given = Partial { address: addresses.as_ref().map(|all| all.first.clone()), ..given };
    let default_file = default_dir.map(|dir| dir.join(FILE)).filter(|file| file.symlink_metadata().is_ok());
    let found = file.map(Path::to_owned).or(default_file);
    let (first, found) =
        if found.is_some() || given.ca.is_some() || given.cert.is_some() || given.key.is_some() {
            (Target::resolve(given, file, default_dir)?, found)
        } else {
            let state = state_dir();
            (admin(given, &state)?, Some(state.join("admin").join(FILE)).filter(|file| file.is_file()))
        };
    let addresses = addresses.or_else(|| Addresses::in_file(&found?));
    Ok(Targets { first, others: addresses.map(|all| all.others).unwrap_or_default() })
}

/// The state directory of this host's aggregator.
fn state_dir() -> PathBuf {
    #[derive(Default, serde::Deserialize)]
    #[serde(default)]
    struct Aggregator {
        state_dir: Option<PathBuf>,
    }
    let file = Service::AGGREGATOR.default_config();
    let (loaded, _) = survey::<Aggregator>("client", file.as_deref(), &Environment::default());
    loaded.and_then(|loaded| loaded.value.state_dir).unwrap_or_else(|| Service::AGGREGATOR.default_dir())
}

fn admin(given: Partial, state: &Path) -> anyhow::Result<Target> {
    let dir = state.join("admin");
    let [ca, cert, key, config] = ["ca.crt", "admin.crt", "admin.key", FILE].map(|name| dir.join(name));
    let advice = match key.symlink_metadata().map_err(|error| error.kind()) {
        Ok(_) if [&dir, &ca, &cert, &key, &config].iter().any(|path| is_planted_link(path)) => {
            format!(
                "`{}` contains a symbolic link that root did not create, so it is not used",
                dir.display()
            )
        }
        Ok(_) => {
            // Only the address: the service user can write this file, and must not choose what root reads.
            let stored = if config.is_file() { Partial::load(&config)?.address } else { None };
            let address = given.address.or(stored);
            let timeout = given.timeout;
            let local = Partial { address, ca: Some(ca), cert: Some(cert), key: Some(key), timeout };
            return Ok(Target::resolve(local, None, None)?);
        }
        Err(ErrorKind::PermissionDenied) => {
            format!("only root can use this host's admin credential: run the command with sudo, or {ENROLL}")
        }
        Err(_) if state.join("ca").is_dir() => {
            "this host's aggregator has no admin credential: run `quorate-aggregator init --recover`"
                .to_owned()
        }
        Err(_) if state.is_dir() => {
            "this host's aggregator is not set up: run `quorate-aggregator init`".to_owned()
        }
        Err(_) => format!(
            "no credential: run this command as root on the aggregator's host, pass --ca, --cert and --key, or {ENROLL}"
        ),
    };

    Err(NoCredential(advice).into())
}

fn is_planted_link(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_symlink() && metadata.uid() != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(state: &Path, address: Option<&str>) -> Result<Target, String> {
        let given = Partial { address: address.map(|text| text.parse().unwrap()), ..Partial::default() };
        admin(given, state).map_err(|error| error.to_string())
    }

    #[test]
    fn names_the_next_step_until_there_is_a_credential() {
        let dir = tempfile::tempdir().unwrap();
        let state = dir.path().join("state");
        assert!(find(&state, None).unwrap_err().starts_with("no credential: "));
        std::fs::create_dir_all(state.join("admin")).unwrap();
        assert!(find(&state, None).unwrap_err().ends_with("run `quorate-aggregator init`"));
        std::fs::create_dir(state.join("ca")).unwrap();
        assert!(find(&state, None).unwrap_err().contains("init --recover"));
        std::fs::write(state.join("admin/admin.key"), "").unwrap();
        assert_eq!(find(&state, None).unwrap().address.to_string(), "127.0.0.1:7443");
        std::fs::write(state.join("admin/client.toml"), "address = '127.0.0.1:9'\nkey = '/other.key'")
            .unwrap();
        let target = find(&state, None).unwrap();
        assert_eq!((target.address.port, target.key), (9, state.join("admin/admin.key")));
        assert_eq!(find(&state, Some("a:1")).unwrap().address.to_string(), "a:1");
    }
}
