//! The log receiver: appends one JSON line per alert to a file.
//!
//! The file is reopened for each page, so log rotation needs no signal.

use super::post::within;
use super::receiver_type::{Context, ReceiverType, Section, Server};
use super::record::records;
use super::{Delivery, DeliveryError, Destination, Links, Notification, Outcome, Receipt};
use std::fs::OpenOptions;
use std::io::{Read, Result, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The section `[notify.receiver.NAME.log]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Absolute path of the file, such as `/var/log/quorate/alerts.log`. The directory must exist.
    pub path: PathBuf,
}

struct Log {
    path: PathBuf,
    links: Links,
}

pub(super) const TYPE: ReceiverType = ReceiverType {
    uses_http: false,
    is_unattended: true,
    file_only: Some("writes a file of the host"),
    ..ReceiverType::new("log")
};

impl Section for Config {
    fn open(&self, context: &Context<'_>) -> super::Opened {
        open_with_links(self, context.links)
    }

    fn server(&self) -> Option<(&'static str, Server<'_>)> {
        None
    }
}

/// Creates the receiver from its config.
///
/// # Errors
///
/// Names the invalid field.
pub fn open(config: &Config) -> super::Opened {
    open_with_links(config, &Links::default())
}

/// As [`open`], with links to the web dashboard.
fn open_with_links(config: &Config, links: &Links) -> super::Opened {
    if config.path.is_absolute() {
        Ok(Arc::new(Log { path: config.path.clone(), links: links.clone() }))
    } else {
        Err(("path", format!("is `{}`, expected an absolute path", config.path.display())))
    }
}

impl Destination for Log {
    async fn send(&self, notification: Notification<'_>) -> Outcome {
        let Notification { page, limit, .. } = notification;
        let text: String = records(page, &self.links).iter().map(|record| format!("{record}\n")).collect();
        let path = self.path.clone();
        within(limit.min(super::FILE_TIMEOUT), async move {
            let name = path.display().to_string();
            let fail = |error: &dyn std::fmt::Display| {
                DeliveryError::retry(format!("failed to write `{name}`: {error}"))
            };
            let written = tokio::task::spawn_blocking(move || append(&path, &text)).await;
            written.map_err(|error| fail(&error))?.map_err(|error| fail(&error))?;
            Ok(Receipt::default())
        })
        .await
        .map(Delivery::to_all)
    }
}

fn append(path: &Path, text: &str) -> Result<()> {
    let mut file = OpenOptions::new().read(true).append(true).create(true).mode(0o640).open(path)?;
    let mut last = [b'\n'];
    if file.seek(SeekFrom::End(0))? > 0 {
        file.seek(SeekFrom::End(-1))?;
        file.read_exact(&mut last)?;
    }
    // A full disk may have left a partial line. Start a new one, so that this record stays readable.
    let begin = if last == [b'\n'] { "" } else { "\n" };
    file.write_all(format!("{begin}{text}").as_bytes())?;
    file.sync_data()
}
