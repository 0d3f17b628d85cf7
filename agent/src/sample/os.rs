//! The distribution: `/etc/os-release`, or `/usr/lib/os-release`.

use super::error::SampleError;
use super::labelled::Labelled;
use super::reader::File;
use super::{Sampler, Sink};
use crate::sample::HostPaths;
use quorate_common::catalog::{OS_INFO, OS_VERSION};
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::time::Now;
use std::collections::BTreeMap;

/// Label names, which are the file's keys in lowercase.
const LABELS: [&str; 12] = [
    "build_id",
    "id",
    "id_like",
    "image_id",
    "image_version",
    "name",
    "pretty_name",
    "variant",
    "variant_id",
    "version",
    "version_codename",
    "version_id",
];

const FILES: [&str; 2] = ["etc/os-release", "usr/lib/os-release"];

/// Reads one of two files.
pub(super) struct Os {
    files: [File; 2],
    interval_ms: u32,
    info: Labelled,
}

impl Os {
    /// Reads below `root`, every `interval_ms`.
    pub(crate) fn new(root: &HostPaths, interval_ms: u32) -> Os {
        let files = FILES.map(|path| File::new(root, path));
        Os { files, interval_ms, info: Labelled::default() }
    }
}

impl Sampler for Os {
    fn name(&self) -> &'static str {
        "os"
    }

    fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    fn class(&self) -> SeriesClass {
        SeriesClass::System
    }

    fn sample(&mut self, _now: Now, out: &mut Sink) -> Result<(), SampleError> {
        let [etc, usr] = &mut self.files;
        let found = match etc.read_if_any()? {
            Some((_, bytes)) => Some(read(bytes)),
            None => usr.read_if_any()?.map(|(_, bytes)| read(bytes)),
        };
        let reported = found.unwrap_or_default();
        let pick = |names: &[&'static str]| {
            Labels::new(names.iter().filter_map(|name| Some((*name, reported.get(*name)?.as_str()))))
        };
        let all = pick(&LABELS)?;
        let some = pick(&["id", "id_like", "name"])?;

        if !all.is_empty() {
            self.info.set(&OS_INFO, &all, 1, out)?;
        }
        if let Some(version) = reported.get("version_id").and_then(|text| decimal(text)) {
            self.info.set(&OS_VERSION, &some, OS_VERSION.form.cell(version), out)?;
        }

        self.info.finish(out);
        Ok(())
    }
}

/// The distribution in the form that sysinfo uses, such as `Linux (Debian GNU/Linux 12)`.
pub(super) fn description(root: &HostPaths) -> String {
    let release =
        FILES.iter().find_map(|file| Some(read(File::new(root, file).read().ok()?.1))).unwrap_or_default();
    let parts: Vec<&str> =
        ["name", "version_id"].iter().filter_map(|key| Some(release.get(*key)?.as_str())).collect();
    if parts.is_empty() { "Linux".to_owned() } else { format!("Linux ({})", parts.join(" ")) }
}

/// Parses shell-style `KEY="value"` lines. Other lines are skipped, since this file is edited by hand.
fn read(bytes: &[u8]) -> BTreeMap<String, String> {
    let text = String::from_utf8_lossy(bytes);
    let pairs = text.lines().filter_map(|line| line.trim().split_once('='));
    pairs.map(|(key, value)| (key.to_ascii_lowercase(), unquote(value))).collect()
}

fn unquote(value: &str) -> String {
    let quoted = ['"', '\''].into_iter().find_map(|mark| value.strip_prefix(mark)?.strip_suffix(mark));
    let mut plain = String::new();
    let mut escaped = false;
    for c in quoted.unwrap_or(value).chars() {
        escaped = c == '\\' && !escaped;
        if !escaped {
            plain.push(c);
        }
    }
    plain
}

/// The beginning of a version that is a decimal number: 22.04 of `22.04.3`.
fn decimal(version: &str) -> Option<f64> {
    let digits = |text: &str| text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let whole = digits(version);
    let end = version[whole..].strip_prefix('.').map_or(whole, |rest| whole + 1 + digits(rest));
    if whole > 0 { version[..end].parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::super::golden::{Board, Tree, sample};
    use super::*;

    #[test]
    fn parses_os_release() {
        let (tree, mut board) = (Tree::empty(), Board::default());
        let mut os = Os::new(tree.root(), 60_000);
        let mut check = |path: &str, text: &str, expect: &str| {
            tree.write(path, text);
            assert_eq!(sample(&mut os, &mut board).unwrap(), expect);
        };
        check("usr/lib/os-release", "ID=arch\n", "node_os_info{id=\"arch\"} 1\n");
        check(
            "etc/os-release",
            "# x\nNAME=\"Red \\\"Hat\\\"\"\nID='rhel'\nVERSION_ID=\"8.10\"\nHOME_URL=y\ngarbage\n",
            "node_os_info{id=\"rhel\",name=\"Red \\\"Hat\\\"\",version_id=\"8.10\"} 1\n\
             node_os_version{id=\"rhel\",name=\"Red \\\"Hat\\\"\"} 8.1\n",
        );
        check("etc/os-release", "\u{1}\n", "");
    }

    #[test]
    fn parses_decimal_versions() {
        for (text, expect) in [
            ("12", Some(12.0)),
            ("22.04.3", Some(22.04)),
            ("9-stream", Some(9.0)),
            ("", None),
            ("x1", None),
            (".5", None),
        ] {
            assert_eq!(decimal(text), expect, "{text}");
        }
    }
}
