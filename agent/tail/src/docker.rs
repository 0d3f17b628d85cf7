//! The files of Docker's `json-file` logging driver.

use crate::multiline::Piece;
use crate::time::rfc3339;
use quorate_common::disk::{Disk, SystemDisk};
use serde_json::Value;
use std::borrow::Cow;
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

/// Decodes messages until no line is incomplete, and returns their length. Docker splits a line every 16 KiB, and
/// the other output stream can come between the parts.
pub(crate) fn lines<'a>(chunk: &'a [u8], is_forced: bool, lines: &mut Vec<Piece<'a>>) -> Option<usize> {
    let (mut at, mut incomplete) = (0, [None::<usize>; 2]);
    for end in memchr::memchr_iter(b'\n', chunk) {
        let raw = &chunk[at..end];
        at = end + 1;
        if let Ok(Message { log, stream, time }) = serde_json::from_slice(raw) {
            let is_stderr = stream == "stderr";
            let slot = &mut incomplete[usize::from(is_stderr)];
            let index = slot.unwrap_or(lines.len());
            match lines.get_mut(index) {
                Some(line) => line.text.to_mut().extend_from_slice(log.as_bytes()),
                None => {
                    lines.push(Piece { text: Cow::Owned(log.into_bytes()), is_stderr, at_ns: rfc3339(time) })
                }
            }
            let text = lines[index].text.to_mut();
            *slot = text.pop_if(|byte| *byte == b'\n').is_none().then_some(index);
            text.pop_if(|byte| slot.is_none() && *byte == b'\r');
        } else {
            lines.push(Piece { text: raw.into(), ..Piece::default() });
        }
        if incomplete == [None; 2] {
            return Some(at);
        }
    }
    if !is_forced {
        lines.clear();
    }
    (!lines.is_empty()).then_some(at)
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
