//! `quorate backup`: saves a running aggregator's state to one file, for restoring on another host.
//!
//! The file gets its final name only once it is complete and synced, so an interrupted backup leaves nothing.

use crate::conn::{Backup, Connection};
use crate::mark::Marks;
use crate::output::Output;
use crate::quantity::{bytes, count};
use crate::text::{Style, Text};
use crate::view::{BackupBegin, BackupFile, BackupPart, Stamp};
use anyhow::Context;
use quorate_common::archive::{self, About, FORMAT, Summary, Writer};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::node::is_name;
use quorate_common::model::time::{BootTime, WallTime};
use std::fs::File;
use std::io::{BufReader, BufWriter};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::{NamedTempFile, TempPath};

/// Size of the file I/O buffer.
const BUFFER_BYTES: usize = 1 << 20;

/// Command-line arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// File to create, or existing directory to create it in; an existing file is never overwritten
    #[arg(value_name = "PATH")]
    pub to: PathBuf,
    /// Exclude all private keys; they must be supplied separately on restore
    #[arg(long)]
    pub without_keys: bool,
    /// Verify the existing backup at PATH instead of creating one
    #[arg(long, conflicts_with = "without_keys")]
    pub verify: bool,
}

/// Creates a backup and prints its path.
pub(crate) async fn run(args: &Args, conn: &Connection, output: &mut Output) -> anyhow::Result<u8> {
    if !args.to.is_dir() {
        refuse(&args.to)?;
        if names_directory(&args.to) {
            let path = args.to.display();
            anyhow::bail!(
                "directory `{path}` does not exist: create it, or give a file name such as `backup.tar`"
            );
        }
    }

    let taken = take(args, conn.backup(args.without_keys).await?, output);
    let file = tokio::select! {
        taken = taken => taken?,
        _ = tokio::signal::ctrl_c() => anyhow::bail!("interrupted; no backup was written"),
    };
    output.show(&file, draw)?;
    Ok(0)
}

/// Verifies a backup by reading all of it.
pub(crate) fn verify(args: &Args, output: &mut Output) -> anyhow::Result<u8> {
    let path = &args.to;
    let named = || format!("`{}`", path.display());
    let input = File::open(path).with_context(|| format!("failed to open {}", named()))?;
    let summary =
        archive::read(BufReader::with_capacity(BUFFER_BYTES, input), &mut ()).with_context(named)?;
    output.show(&described(path.clone(), summary), draw)?;
    Ok(0)
}

async fn take(args: &Args, mut backup: Backup, output: &mut Output) -> anyhow::Result<BackupFile> {
    let BackupPart::Begin(begin) = backup.next().await? else {
        anyhow::bail!("the backup stream has no header")
    };

    let path = if args.to.is_dir() { args.to.join(name(&begin)) } else { args.to.clone() };
    refuse(&path)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let file = tempfile::Builder::new().prefix(".quorate-backup-").tempfile_in(directory);
    let file = file.with_context(|| format!("failed to create a file in `{}`", directory.display()))?;
    let (writer, place) = writing(file, &begin)?;
    let received = receive(backup, writer, Progress::new(&begin), output).await;
    output.progress("");

    let (file, summary, unread) = received?;
    keep(file, place, &path).with_context(|| format!("failed to write `{}`", path.display()))?;
    Ok(BackupFile { unread, ..described(path, summary) })
}

type Out = BufWriter<File>;

fn writing(file: NamedTempFile, begin: &BackupBegin) -> anyhow::Result<(Writer<Out>, TempPath)> {
    let created = begin.created.map_or(0, |created| created.0.as_millis().div_euclid(1_000));
    let about = About {
        format: FORMAT,
        aggregator: begin.aggregator.clone(),
        version: begin.version.clone(),
        created_s: created,
        has_keys: begin.has_keys,
    };
    let (file, place) = file.into_parts();
    Ok((Writer::begin(BufWriter::with_capacity(BUFFER_BYTES, file), about)?, place))
}

async fn receive(
    mut backup: Backup,
    mut writer: Writer<Out>,
    mut progress: Progress,
    output: &mut Output,
) -> anyhow::Result<(Out, Summary, Vec<String>)> {
    loop {
        match backup.next().await? {
            BackupPart::Begin(_) => anyhow::bail!("the backup stream has two headers"),
            BackupPart::File { name, bytes } => {
                progress.files += 1;
                writer.file(&name, bytes)?;
            }
            BackupPart::Data(data) => {
                progress.bytes += data.len() as u64;
                writer.data(&data)?;
                progress.show(output);
            }
            BackupPart::End { files, bytes, unread } => {
                let (out, summary) = writer.finish()?;
                if (files, bytes) != (summary.files, summary.bytes) {
                    anyhow::bail!("{files} files were sent but {} were received", summary.files);
                }
                return Ok((out, summary, unread));
            }
        }
    }
}

/// Syncs the file, then gives it its final name.
fn keep(out: Out, place: TempPath, path: &Path) -> std::io::Result<()> {
    out.into_inner().map_err(std::io::IntoInnerError::into_error)?.sync_all()?;
    place.persist_noclobber(path).map_err(|error| error.error)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
}

/// Whether a path that does not exist is meant as a directory. Other names without an extension remain file names,
/// as scripts use them.
fn names_directory(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    path.as_os_str().as_encoded_bytes().ends_with(b"/") || name == "backup" || name.ends_with("backups")
}

fn refuse(path: &Path) -> anyhow::Result<()> {
    if path.symlink_metadata().is_ok() {
        anyhow::bail!("`{}` already exists: choose another path", path.display());
    }
    Ok(())
}

/// `quorate-agg-20261120T190605Z.tar`
fn name(begin: &BackupBegin) -> String {
    let aggregator = Some(&*begin.aggregator).filter(|name| is_name(name)).unwrap_or("aggregator");
    let created = begin.created.map(|created| created.to_string()).unwrap_or_default();
    let created: String =
        created.split('.').next().unwrap_or_default().chars().filter(|c| c.is_alphanumeric()).collect();
    // A file name holds at most 255 bytes.
    format!("quorate-{aggregator:.100}-{created}Z.tar")
}

fn described(file: PathBuf, Summary { about, files, bytes }: Summary) -> BackupFile {
    let created = Stamp(WallTime(about.created_s.saturating_mul(1_000_000_000)));
    let About { aggregator, version, has_keys, .. } = about;
    BackupFile { file, aggregator, version, created, has_keys, files, bytes, unread: Vec::new() }
}

fn draw(file: &BackupFile, marks: Marks) -> Vec<Text> {
    let BackupFile { file, aggregator, version, created, has_keys, files, bytes: size, unread } = file;
    let what = format!("{}, {}, of {aggregator} {version} at {created}", count(*files, "file"), bytes(*size));
    let line =
        Text::new().with(Style::Bold, file.display().to_string()).with(Style::Plain, format!("  {what}"));

    let (style, keys) = if *has_keys {
        (Style::Warn, "contains the CA keys, which allow impersonating any node: store it securely")
    } else {
        (Style::Plain, "contains no private keys: supply them when restoring")
    };
    let mark = if *has_keys { format!("{} ", marks.of(style)) } else { String::new() };
    let lacks = || {
        let mark = marks.of(Style::Warn);
        let files = unread.join(", ");
        Text::new().with(Style::Warn, format!("  {mark} the aggregator could not read all of {files}"))
    };
    let lacking = (!unread.is_empty()).then(lacks);
    [line, Text::new().with(style, format!("  {mark}{keys}"))].into_iter().chain(lacking).collect()
}

/// Progress of a backup.
struct Progress {
    files: u64,
    bytes: u64,
    files_all: u64,
    bytes_all: u64,
    begun: BootTime,
}

impl Progress {
    fn new(begin: &BackupBegin) -> Progress {
        let files_all = begin.files;
        let bytes_all = begin.bytes;
        Progress { files: 0, bytes: 0, files_all, bytes_all, begun: SystemClock.now().boot }
    }

    fn show(&self, output: &mut Output) {
        output.progress(&self.line(SystemClock.now().boot.since(self.begun)));
    }

    fn line(&self, passed: Duration) -> String {
        let Progress { files, bytes: sent, files_all, bytes_all, .. } = self;
        let rate = (*sent as f64 / passed.as_secs_f64().max(0.001)) as u64;
        // Files can grow between the announced total and their transfer.
        let all = (*bytes_all).max(*sent);
        format!("{files} of {files_all} files, {} of {}, {}/s", bytes(*sent), bytes(all), bytes(rate))
    }
}

#[cfg(test)]
mod tests;
