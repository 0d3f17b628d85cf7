//! Starts without the damaged state files that the agent can do without, and reports them in a metric.

use crate::enrol::{self, IdentityPaths};
use crate::epoch::{self, EpochError};
use crate::identity::Identity;
use crate::sample::Inbox;
use quorate_common::appender::{Appendable, SeriesList, series};
use quorate_common::catalog::STATE_FILE_DAMAGED;
use quorate_common::damaged;
use quorate_common::error::chain;
use quorate_common::model::label::Labels;
use quorate_common::model::session::Epoch;
use quorate_common::program::Failure;
use quorate_common::rng::SystemRng;
use quorate_common::shutdown::Shutdown;
use quorate_common::tls::{self, TlsError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Lets the sources read their files first.
const FIRST_REPORT: Duration = Duration::from_secs(3);
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Starts the next epoch, or the first if the counter is damaged.
pub(super) fn begin_epoch(state_dir: &Path) -> Result<Epoch, Failure> {
    let path = match epoch::begin(state_dir, &mut SystemRng) {
        Err(EpochError::Content { path, .. }) => path,
        Err(EpochError::Read(path, error)) if error.kind() == io::ErrorKind::InvalidData => path,
        begun => return begun.map_err(|error| Failure::failed(&error)),
    };
    damaged::keep_or_warn(&path);
    epoch::begin(state_dir, &mut SystemRng).map_err(|error| Failure::failed(&error))
}

/// Loads the identity. A renewal whose files are damaged is repeated, so that they do not replace intact ones.
pub(super) fn load_identity(paths: IdentityPaths) -> Result<Identity, Failure> {
    let is_key_damaged = matches!(tls::load_key(&paths.pending_key), Err(TlsError::Pem { .. }));
    let is_chain_damaged = matches!(tls::load_certificates(&paths.pending_chain), Err(TlsError::Pem { .. }));
    if is_chain_damaged || is_key_damaged && paths.pending_chain.is_file() {
        damaged::keep_or_warn(&paths.pending_chain);
    }
    if is_key_damaged {
        damaged::keep_or_warn(&paths.pending_key);
    }
    if enrol::read_addresses(&paths.enrolment).is_ok_and(|lines| !has_address(&lines)) {
        damaged::keep_or_warn(&paths.enrolment);
    }

    Identity::load(paths).map_err(|error| {
        let fix =
            "if the file is damaged or lost, enrol again with `quorate token create --node NAME --replace`";
        Failure::Failed(format!("{}\n{fix}", chain(&error)))
    })
}

/// Reads the aggregator's addresses. Fails unless one of them can be dialled.
pub(super) fn read_aggregators(paths: &IdentityPaths) -> Result<Vec<String>, Failure> {
    let problem = match enrol::read_aggregators(paths) {
        Ok(lines) if has_address(&lines) => return Ok(lines),
        Ok(_) => format!("`{}` lists no HOST:PORT", paths.aggregators.display()),
        Err(error) => chain(&error),
    };
    Err(Failure::Failed(format!("{problem}: run `quorate-agent set-address`")))
}

fn has_address(lines: &[String]) -> bool {
    let mut addresses = lines.iter().filter_map(|line| line.rsplit_once(':'));
    addresses.any(|(host, port)| !host.contains('\0') && port.parse::<u16>().is_ok())
}

/// Reports the kept files until shutdown.
pub(super) async fn report(state_dir: PathBuf, samples: Inbox, shutdown: Shutdown) {
    let mut appender = None;
    let mut pause = FIRST_REPORT;
    while tokio::time::timeout(pause, shutdown.asked()).await.is_err() {
        pause = (pause * 2).min(REPORT_INTERVAL);
        let dir = state_dir.clone();
        let files = tokio::select! {
            () = shutdown.asked() => return,
            files = tokio::task::spawn_blocking(move || damaged::list(&dir)) => files.unwrap_or_default(),
        };
        if files.is_empty() {
            appender = None;
            continue;
        }

        let labels = files.iter().filter_map(|file| Labels::new([("file", file.as_str())]).ok());
        let list: SeriesList = labels.map(|labels| series(STATE_FILE_DAMAGED.name.into(), labels)).collect();
        let appender = appender.get_or_insert_with(|| samples.appender(REPORT_INTERVAL));

        // The series quota has its own message and metric.
        appender.append(&list, &vec![1.0; list.len()]).ok();
    }
}
