//! Prepares a start with a damaged `hosts`, `server.crt` or `server.key`. Each can be made from the others.

use super::local::{LOOPBACK, names_in};
use crate::init::{InitError, StatePaths, replace};
use quorate_common::damaged;
use quorate_common::tls::{TlsError, load_certificates, load_key};
use std::io;
use std::path::Path;

/// Sets an unparsable certificate or key aside, so that it is reissued, and rewrites a lost `hosts`.
pub fn server_files(paths: &StatePaths) -> Result<(), InitError> {
    keep_if_unparsable(&paths.server_key, load_key(&paths.server_key).err());
    keep_if_unparsable(&paths.server_chain, load_certificates(&paths.server_chain).err());

    let is_lost = match std::fs::read(&paths.hosts) {
        Ok(content) => content.is_empty() || content.contains(&0),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    };
    if !is_lost || paths.hosts.is_symlink() {
        return Ok(());
    }

    damaged::mark(&paths.hosts);
    let chain = load_certificates(&paths.server_chain).unwrap_or_default();
    let Some(names) = chain.first().and_then(names_in) else {
        let source = io::Error::other("it is damaged or missing: write one host name or IP address per line");
        return Err(InitError::Read { path: paths.hosts.clone(), source });
    };

    let mut hosts: Vec<&str> =
        names.iter().map(String::as_str).filter(|name| !LOOPBACK.contains(name)).collect();
    if hosts.is_empty() {
        hosts.push("127.0.0.1");
    }

    tracing::warn!(hosts = hosts.join(", "), "rewriting `hosts` from the server certificate");
    replace(&paths.hosts, &(hosts.join("\n") + "\n"))
}

/// A link shows that the file is managed elsewhere.
fn keep_if_unparsable(path: &Path, error: Option<TlsError>) {
    if matches!(error, Some(TlsError::Pem { .. })) && !path.is_symlink() {
        damaged::keep_or_warn(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ca::Authority;
    use crate::ca::local::{read_hosts, sync_server};
    use crate::init::{Options, init};
    use quorate_common::model::time::WallTime;
    use quorate_common::tls::Credential;

    const NOW: WallTime = WallTime(1_795_000_000_000_000_000);

    #[tokio::test]
    async fn each_server_file_is_made_from_the_others() {
        let dir = tempfile::tempdir().unwrap();
        let (state, hosts) = (dir.path().join("state"), vec!["a.example".to_owned()]);
        let options = Options { dir: state.clone(), name: "agg".into(), hosts, trust_domain: "q".into() };
        let paths = init(&options, NOW).await.unwrap().paths;
        let authority = Authority::load(&paths.authority).unwrap();
        for file in ["hosts", "server.crt", "server.key"] {
            std::fs::write(state.join(file), [0; 100]).unwrap();
            server_files(&paths).unwrap();
            assert_eq!(read_hosts(&paths).unwrap(), options.hosts);
            sync_server(&authority, &paths, &options.hosts, NOW).unwrap();
            assert!(Credential::load(&paths.server_chain, &paths.server_key).is_ok(), "{file}");
            assert_eq!(damaged::list(&state), [file]);
            std::fs::remove_file(damaged::kept_path(&state.join(file))).unwrap();
        }
    }
}
