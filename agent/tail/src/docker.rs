//! The files of Docker's `json-file` logging driver.

use crate::multiline::{Output, Part};
use crate::time::rfc3339;
use quorate_common::disk::{Disk, SystemDisk};
use serde_json::Value;
use std::path::Path;

const CONFIG_BYTES_MAX: u64 = 4 << 20;

#[derive(serde::Deserialize)]
struct Message<'a> {
    log: String,
    #[serde(default)]
    stream: &'a str,
    #[serde(default)]
    time: &'a str,
}

/// Decodes a message. Docker splits a line every 16 KiB, and only the last part has the line break.
pub(crate) fn part(line: &[u8]) -> Option<Part<'static>> {
    let Message { log, stream, time } = serde_json::from_slice(line).ok()?;
    let mut bytes = log.into_bytes();
    let is_partial = bytes.pop_if(|byte| *byte == b'\n').is_none();
    let output = if stream == "stderr" { Output::Stderr } else { Output::Stdout };
    Some(Part { bytes: bytes.into(), output, at_ns: rfc3339(time), is_partial })
}

/// What `config.v2.json` says about a container.
pub(crate) struct Container {
    pub name: String,
    pub image: String,
    /// Its Compose service, or else its name.
    pub service: String,
}

impl Container {
    /// The container of a log file. Without a configuration, its name is its short ID.
    pub(crate) fn of(log: &Path) -> Container {
        let content =
            SystemDisk.read(&log.with_file_name("config.v2.json"), CONFIG_BYTES_MAX).unwrap_or_default();
        let config: Value = serde_json::from_slice(&content).unwrap_or_default();
        let text = |pointer| config.pointer(pointer).and_then(Value::as_str);
        let id = || log.file_name().unwrap_or_default().to_string_lossy().chars().take(12).collect();
        let name: String = text("/Name").map_or_else(id, |name| name.trim_start_matches('/').to_owned());
        Container {
            image: text("/Config/Image").unwrap_or_default().to_owned(),
            service: text("/Config/Labels/com.docker.compose.service").unwrap_or(&name).to_owned(),
            name,
        }
    }
}
