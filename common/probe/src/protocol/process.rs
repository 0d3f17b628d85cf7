//! Checks how many processes match a name, command line, PID file and user. Messages never quote a command line or a
//! file, which may hold secrets.

mod usual_count;
mod workers;

use super::{Failure, Run, compile};
use crate::endpoint::decode;
use crate::probe::HostPaths;
use crate::report::reason;
use quorate_common::clock::{Clock, SystemClock};
use regex::bytes::Regex;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::io::{ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::task::JoinHandle;
use usual_count::UsualCount;
use workers::Scan;

/// The kernel truncates the name of a process.
const NAME_BYTES_MAX: usize = 15;
/// How much of a file is read. Java's class paths make command lines long.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Options for `process` endpoints. A process must meet all conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ProcessOptions {
    /// A regular expression to find in the command line, whose arguments are joined by spaces.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cmdline: Option<String>,
    /// The absolute path of a file whose first line is the PID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pid_file: Option<PathBuf>,
    /// The effective user, as a name in `/etc/passwd` or a UID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The fewest processes that pass. By default 1, or 0 if `max` is 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min: Option<u32>,
    /// The most processes that pass.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<u32>,
}

impl ProcessOptions {
    /// The value of `&command=`: a hash of the program's directory, without what changes with each release.
    ///
    /// The program is the first word that `matches` the check's pattern, or without one, that has the process's `name`.
    pub fn fingerprint(line: &str, name: &str, matches: Option<impl Fn(&str) -> bool>) -> String {
        let words = || line.split(['\0', ' ']).filter(|it| !it.is_empty() && !it.starts_with('-'));
        let program = words().find(|word| match &matches {
            Some(matches) => matches(&format!(" {word}")),
            None => word.rsplit('/').next().is_some_and(|it| it.starts_with(name)),
        });
        let program = program.or_else(|| words().next()).unwrap_or_default();
        let mut hash = Sha256::new();
        hash_directory(&mut hash, program.rsplit_once('/').map_or("", |it| it.0));
        let digest = hash.finalize();
        format!("{:02x}{:02x}", digest[0], digest[1])
    }
}

/// Leaves out what changes with each release.
fn hash_directory(hash: &mut Sha256, directory: &str) {
    let directory = directory.replace("/nix/store/", "/releases/");
    let mut parent = "";
    for part in directory.split('/') {
        if std::mem::replace(&mut parent, part) != "releases" {
            for token in part.split(['-', '_', '.']).filter(|it| !is_release(it)) {
                hash.update(format!("{token}/"));
            }
        }
    }
}

/// A hash of a command line, without the release names in its paths.
fn hash_command(line: &str) -> u64 {
    let mut hash = Sha256::new();
    for word in line.split_whitespace() {
        // A number in a URL or in another argument may select a queue.
        if word.contains('/') && !word.contains("://") {
            hash_directory(&mut hash, word);
        } else {
            hash.update(format!("{word} "));
        }
    }
    first_u64(&hash.finalize())
}

fn first_u64(digest: &[u8]) -> u64 {
    digest.iter().take(8).fold(0, |number, byte| (number << 8) | u64::from(*byte))
}

/// Whether a token of a path may be a version, a date, a commit or a deployment slot.
fn is_release(token: &str) -> bool {
    token.trim_start_matches('v').bytes().all(|b| b.is_ascii_digit() || matches!(b, b'T' | b'Z'))
        || token.len() >= 7 && token.bytes().all(|b| b.is_ascii_hexdigit())
        || matches!(token, "releases" | "current" | "blue" | "green")
}

pub(crate) struct ProcessProbe {
    matcher: Arc<Matcher>,
    /// A scan that outlived its run. Reading the command line of a stuck process can block for good, so there is never
    /// a second one.
    scan: Option<JoinHandle<Result<Scan, Failure>>>,
    /// Only with `&learn`.
    usual: Option<UsualCount>,
}

struct Matcher {
    name: Option<String>,
    /// The name of the parent process, or its first word.
    parent: Option<String>,
    /// See [`ProcessOptions::fingerprint`].
    command: Option<String>,
    cmdline: Option<Regex>,
    options: ProcessOptions,
    min: u32,
}

impl ProcessProbe {
    /// `name` is the URL after `process:` or `process://`; `*` matches any name.
    pub(crate) fn new(name: &str, options: &ProcessOptions) -> Result<ProcessProbe, String> {
        let (name, parent) = name.split_once("?parent=").map_or((name, None), |(name, it)| (name, Some(it)));
        let learning = parent.and_then(|it| it.strip_suffix("&learn"));
        let parent = learning.or(parent);
        let usual = learning.map(|_| UsualCount::default());
        let both = parent.and_then(|it| it.split_once("&command="));
        let (parent, command) = both.map_or((parent, None), |(parent, it)| (Some(parent), Some(it)));
        if let Some(command) =
            command.filter(|it| it.len() != 4 || !it.bytes().all(|b| b.is_ascii_hexdigit()))
        {
            return Err(format!("`command` must be 4 hexadecimal digits, not {command:?}"));
        }

        if let Some(parent) = parent.filter(|it| it.is_empty() || it.contains(['/', '&', '?'])) {
            return Err(format!("`parent` must be a program name without a path, not {parent:?}"));
        }

        let is_narrowed = parent.is_some()
            || options.cmdline.is_some()
            || options.pid_file.is_some()
            || options.user.is_some();
        let matches_everything = name == "*" && !is_narrowed;
        if name.is_empty() || name.starts_with('/') || name.contains('?') || matches_everything {
            return Err("expected a program name without a path, such as process:nginx, or process:* with \
                        `process.cmdline`, `process.pid_file` or `process.user`"
                .into());
        }

        if options.pid_file.as_ref().is_some_and(|path| !path.is_absolute()) {
            return Err("`process.pid_file` must be an absolute path".into());
        }

        let min = options.min.unwrap_or(u32::from(options.max != Some(0)));
        if let Some(max) = options.max.filter(|max| *max < min) {
            return Err(format!("`process.max` is {max}, which is less than `process.min` ({min})"));
        }

        let cmdline =
            options.cmdline.as_deref().map(|pattern| compile("process.cmdline", pattern)).transpose()?;
        let matcher = Matcher {
            name: (name != "*").then(|| decode(name)),
            parent: parent.map(decode),
            command: command.map(str::to_ascii_lowercase),
            cmdline,
            options: options.clone(),
            min,
        };
        Ok(ProcessProbe { matcher: Arc::new(matcher), scan: None, usual })
    }

    /// Saves the usual count in `directory`. An edit of what the check counts selects another file.
    pub(crate) fn save_in(&mut self, directory: &Path, check: &str, url: &str) {
        let Some(usual) = &mut self.usual else { return };
        let digest = Sha256::digest(serde_json::json!([check, url, self.matcher.options]).to_string());
        let key = first_u64(&digest);
        usual.path = Some(directory.join(format!("{key:016x}")));
    }

    pub(crate) async fn run(&mut self, run: &mut Run<'_>) -> Result<(), Failure> {
        if let Some(earlier) = &mut self.scan {
            earlier.await.ok();
        }

        let matcher = self.matcher.clone();
        let paths = run.paths.clone();
        let scanned = self.scan.insert(tokio::task::spawn_blocking(move || matcher.scan(&paths))).await;
        self.scan = None;

        let scan = scanned.map_err(|error| Failure::new(reason::LOCAL_RESOURCES, error.to_string()))??;
        let count = scan.len() as u32;
        run.gauges.set("probe_process_count", f64::from(count));

        let (workers, usual) = match &mut self.usual {
            Some(usual) => usual.update(&scan, self.matcher.min, SystemClock.now().boot).await,
            None => (count, 0),
        };
        self.matcher.evaluate(count)?;

        if workers >= usual {
            return Ok(());
        }

        let others = match count - workers {
            0 => String::new(),
            others => format!(", and {others} with another command"),
        };
        let message = format!(
            "found {workers} of the usual {usual} processes{others}: start the missing worker. If it was removed, run \
             `sudo quorate-agent discover --write`. If the pool autoscales, remove `&learn` from the check's URL"
        );
        Err(Failure::new(reason::PROCESS_MISSING, message))
    }
}

impl Matcher {
    fn scan(&self, paths: &HostPaths) -> Result<Scan, Failure> {
        let procfs = &paths.procfs;

        // With `hidepid`, the processes of other users would seem to be missing.
        read(&procfs.join("1/stat")).map_err(|error| unreadable(&procfs.join("1/stat"), &error))?;
        let uid = self.options.user.as_deref().map(|user| uid_of(user, &paths.rootfs)).transpose()?;

        let pids: Vec<u32> = match &self.options.pid_file {
            Some(path) => pid_in(path, &paths.rootfs)?.into_iter().collect(),
            None => {
                let entries = std::fs::read_dir(procfs).map_err(|error| unreadable(procfs, &error))?;
                entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect()
            }
        };

        // The command line of `quorate check` can contain the pattern.
        let own = self.cmdline.as_ref().and_then(|_| std::fs::read_link(procfs.join("self")).ok());
        let own: Option<u32> = own.and_then(|it| it.to_str()?.parse().ok());
        let mut scan = Scan::new();
        for pid in pids.into_iter().filter(|pid| own != Some(*pid)) {
            let found = self.identify(&procfs.join(pid.to_string()), uid);
            match found.map_err(|error| Failure::io("read a process", &error)) {
                Ok(found) => scan.extend(found.map(|(start, command)| ((start, pid), command))),
                Err(failure) if failure.reason == reason::LOCAL_RESOURCES => return Err(failure),
                // It has exited.
                Err(_) => {}
            }
        }
        Ok(scan)
    }

    /// The start time and the command's hash, if the process matches. The hash is 0 if no condition reads the command.
    fn identify(&self, process: &Path, uid: Option<u32>) -> std::io::Result<Option<(u64, u64)>> {
        let stat = read(&process.join("stat"))?;
        let is_named = |found: &[u8]| self.name.as_ref().is_none_or(|wanted| is_name(found, wanted));
        if !live_name(&stat).is_some_and(is_named) || uid.is_some() && uid != Some(process.metadata()?.uid())
        {
            return Ok(None);
        }

        if let Some(wanted) = &self.parent
            && !has_parent(process, &stat, wanted)?
        {
            return Ok(None);
        }

        let start = stat_number(&stat, 22);
        if self.cmdline.is_none() && self.command.is_none() {
            return Ok(Some((start, 0)));
        }

        let mut line = read(&process.join("cmdline"))?;
        for byte in line.iter_mut().filter(|byte| **byte == 0) {
            *byte = b' ';
        }

        let matches = self.cmdline.as_ref().map(|it| move |word: &str| it.is_match(word.as_bytes()));
        let text = String::from_utf8_lossy(&line);
        let name = self.name.as_deref().unwrap_or("*");
        let is_match = self.cmdline.as_ref().is_none_or(|it| it.is_match(line.trim_ascii_end()))
            && self
                .command
                .as_ref()
                .is_none_or(|it| *it == ProcessOptions::fingerprint(&text, name, matches));
        Ok(is_match.then(|| (start, hash_command(&text))))
    }

    fn evaluate(&self, count: u32) -> Result<(), Failure> {
        let (reason, expected) = match self.options.max {
            Some(max) if count > max => (reason::PROCESS_COUNT, format!("at most {max}")),
            _ if count >= self.min => return Ok(()),
            _ if count == 0 => (reason::NOT_RUNNING, format!("at least {}", self.min)),
            _ => (reason::PROCESS_COUNT, format!("at least {}", self.min)),
        };

        let conditions = [
            self.name.as_ref().map(|name| format!(" named `{name}`")),
            self.parent.as_ref().map(|parent| format!(" with parent `{parent}`")),
            self.command.as_ref().map(|_| " in the directory that `discover` saw".to_owned()),
            self.options.user.as_ref().map(|user| format!(" of user `{user}`")),
            self.options.pid_file.as_ref().map(|path| format!(" from `{}`", path.display())),
            self.cmdline.as_ref().map(|_| " matching `process.cmdline`".to_owned()),
        ];
        let conditions: String = conditions.into_iter().flatten().collect();
        let noun = if count == 1 { "process" } else { "processes" };
        Err(Failure::new(reason, format!("found {count} {noun}{conditions}, expected {expected}")))
    }
}

fn is_name(found: &[u8], wanted: &str) -> bool {
    found == wanted.as_bytes() || Some(found) == wanted.as_bytes().get(..NAME_BYTES_MAX)
}

/// A field of `/proc/PID/stat` after the name, numbered as in proc(5), or 0.
fn stat_number(stat: &[u8], field: usize) -> u64 {
    let stat = String::from_utf8_lossy(stat);
    stat.rsplit(')').next().and_then(|it| it.split_whitespace().nth(field - 3)?.parse().ok()).unwrap_or(0)
}

fn has_parent(process: &Path, stat: &[u8], wanted: &str) -> std::io::Result<bool> {
    let parent = read(&process.with_file_name(stat_number(stat, 4).to_string()).join("stat"))?;
    let name = live_name(&parent).unwrap_or_default();
    // PM2 adds its version to its name.
    Ok(is_name(name, wanted) || name.starts_with(format!("{wanted} ").as_bytes()))
}

/// The name in `/proc/PID/stat`; `None` for a zombie.
fn live_name(stat: &[u8]) -> Option<&[u8]> {
    let open = stat.iter().position(|b| *b == b'(')?;
    let close = stat.iter().rposition(|b| *b == b')')?;
    let mut fields = stat[close + 1..].trim_ascii().split(|b| *b == b' ');
    let state = fields.next()?;
    let threads = fields.nth(16)?;
    // A process whose main thread has exited is shown as a zombie while its other threads run.
    let is_dead = matches!(state, b"Z" | b"X") && matches!(threads, b"0" | b"1");
    if is_dead { None } else { stat.get(open + 1..close) }
}

fn uid_of(user: &str, rootfs: &Path) -> Result<u32, Failure> {
    if let Ok(uid) = user.parse() {
        return Ok(uid);
    }
    let path = rootfs.join("etc/passwd");
    let passwd = read(&path).map_err(|error| unreadable(&path, &error))?;
    let uid = |line: &str| line.strip_prefix(user)?.strip_prefix(':')?.split(':').nth(1)?.parse().ok();
    String::from_utf8_lossy(&passwd).lines().find_map(uid).ok_or_else(|| {
        Failure::new(reason::NOT_RUNNING, format!("the user `{user}` is not in /etc/passwd: use its UID"))
    })
}

/// The PID in a file; `None` if the file is missing or has none, as after a clean stop.
fn pid_in(path: &Path, rootfs: &Path) -> Result<Option<u32>, Failure> {
    let on_host = rootfs.join(path.strip_prefix("/").unwrap_or(path));

    // Opening a FIFO would block.
    let regular = |file: std::fs::Metadata| match file.is_file() {
        true => read(&on_host),
        false => Err(std::io::Error::other("not a regular file")),
    };
    match on_host.metadata().and_then(regular) {
        Ok(text) => {
            let text = String::from_utf8_lossy(&text);
            Ok(text.trim_start_matches('\u{feff}').split_whitespace().next().and_then(|pid| pid.parse().ok()))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unreadable(path, &error)),
    }
}

fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(512);
    std::fs::File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn unreadable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::new(reason::UNSUPPORTED, Failure::io(&format!("read `{}`", path.display()), error).message)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Name, state, threads and command line of PIDs 1 and up.
    const PROCESSES: [(&str, &str, u32, &str); 7] = [
        ("init", "S", 1, "/sbin/init\0"),
        ("java", "S", 40, "java\0-Dpassword=hunter2\0kafka.Kafka\0"),
        ("java", "R", 30, "java\0zookeeper\0"),
        ("java", "Z", 1, ""),
        ("a) Z (b", "S", 1, "odd\0"),
        ("prometheus-node", "S", 5, "prometheus-node-exporter\0"),
        ("headless", "Z", 3, ""),
    ];

    fn host() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        for (pid, (name, state, threads, cmdline)) in (1..).zip(PROCESSES) {
            write(
                &format!("proc/{pid}/stat"),
                &format!("{pid} ({name}) {state} {}{threads} 0\n", "0 ".repeat(16)),
            );
            write(&format!("proc/{pid}/cmdline"), cmdline);
        }
        let uid = root.path().metadata().unwrap().uid();
        write("etc/passwd", &format!("apple:x:{}:1::/:\napp:x:{uid}:1::/:\n", uid + 1));
        write("run/kafka.pid", "\u{feff} 2\r\n/var/lib/kafka\r\n");
        write("run/zombie.pid", "4\n");
        root
    }

    /// The reason and message, or an empty string for a pass.
    fn outcome(root: &Path, name: &str, options: &str) -> String {
        let paths = HostPaths { procfs: root.join("proc"), sysfs: root.join("sys"), rootfs: root.to_owned() };
        match ProcessProbe::new(name, &toml::from_str(options).unwrap()) {
            Ok(ProcessProbe { matcher, .. }) => {
                let failure = matcher.scan(&paths).and_then(|scan| matcher.evaluate(scan.len() as u32)).err();
                failure.map(|failure| format!("{}: {}", failure.reason, failure.message)).unwrap_or_default()
            }
            Err(message) => message,
        }
    }

    #[test]
    fn counts_live_processes_that_meet_all_conditions() {
        let root = host();
        let check =
            |name, options, expect| assert_eq!(outcome(root.path(), name, options), expect, "{options}");
        for name in ["java", "a)%20Z%20(b", "prometheus-node-exporter", "headless"] {
            check(name, "", "");
        }
        check("jav", "", "not_running: found 0 processes named `jav`, expected at least 1");
        check("jav", "max = 0", "");
        check("java", "min = 3", "process_count: found 2 processes named `java`, expected at least 3");
        check("java", "max = 1", "process_count: found 2 processes named `java`, expected at most 1");
        check("java", "max = 1\ncmdline = 'hunter2 kafka.Kafka$'", "");
        let message = "process_count: found 1 process matching `process.cmdline`, expected at most 0";
        check("*", "max = 0\ncmdline = 'hunter2'", message);
        check("java", "user = 'app'", "");
        check("*", "user = 'apple'", "not_running: found 0 processes of user `apple`, expected at least 1");
        check("*", "user = 'ap'", "not_running: the user `ap` is not in /etc/passwd: use its UID");
    }

    #[test]
    fn a_pid_file_must_name_a_live_process() {
        let root = host();
        let run = |name, path| outcome(root.path(), name, &format!("pid_file = '{path}'"));
        assert_eq!(run("java", "/run/kafka.pid"), "");
        for (name, path) in
            [("nginx", "/run/kafka.pid"), ("*", "/run/zombie.pid"), ("*", "/no"), ("*", "/etc/passwd")]
        {
            assert!(run(name, path).starts_with("not_running: found 0 processes "), "{name} {path}");
        }
        assert_eq!(run("*", "/run"), "unsupported: failed to read `/run`: not a regular file");
    }

    #[test]
    fn hidden_processes_are_inconclusive() {
        let root = host();
        std::fs::remove_dir_all(root.path().join("proc/1")).unwrap();
        assert!(outcome(root.path(), "init", "").starts_with("unsupported: failed to read "));
    }

    #[test]
    fn rejects_invalid_definitions() {
        let error = |name, options| outcome(Path::new("/unused"), name, options);
        for name in ["", "*", "/usr/sbin/nginx", "nginx?min=2"] {
            assert!(error(name, "").starts_with("expected a program name"), "{name}");
        }
        assert_eq!(
            error("a", "min = 2\nmax = 1"),
            "`process.max` is 1, which is less than `process.min` (2)"
        );
        assert_eq!(error("a", "pid_file = 'a.pid'"), "`process.pid_file` must be an absolute path");
        assert!(error("a", "cmdline = '('").starts_with("`process.cmdline`: invalid regular expression"));
    }

    #[test]
    fn an_assigned_check_reads_no_pid_file_or_command_line() {
        for (options, is_allowed) in
            [("pid_file = '/a'", false), ("cmdline = 'a'", false), ("user = 'a'", true)]
        {
            let check = crate::CheckConfig {
                process: toml::from_str(options).unwrap(),
                ..crate::CheckConfig::new("a", "process:a")
            };
            check.validate().unwrap();
            assert_eq!(check.validate_assigned().is_ok(), is_allowed, "{options}");
        }
    }

    #[test]
    fn a_parent_excludes_forks_and_strangers() {
        let root = host();
        let start = |pid: u32, name: &str, parent: u32| {
            let stat = format!("{pid} ({name}) S {parent} {}", "1 ".repeat(17));
            std::fs::write(root.path().join(format!("proc/{pid}/stat")), stat).unwrap();
        };
        for (pid, name, parent) in [(2, "PM2 v5: God", 1), (3, "a", 2), (4, "a", 3), (5, "a", 1)] {
            start(pid, name, parent);
        }
        assert_eq!(outcome(root.path(), "a?parent=PM2", "max = 1"), "");
        start(3, "b", 2);
        let message = "not_running: found 0 processes named `a` with parent `PM2`, expected at least 1";
        assert_eq!(outcome(root.path(), "a?parent=PM2", ""), message);
        assert!(outcome(root.path(), "a?parent=", "").starts_with("`parent` must be"));
        crate::CheckConfig::new("a", "process:a?parent=PM2").validate().unwrap();
    }

    #[test]
    fn a_command_survives_a_redeploy_and_excludes_look_alikes() {
        let root = host();
        std::fs::write(root.path().join("proc/2/stat"), format!("2 (php) S {}", "1 ".repeat(18))).unwrap();
        for (first, line, passes) in [
            ("/shop/releases/7", "php /shop/releases/oak/artisan mail", true),
            ("/shop/releases/7", "/opt/php /shop/current/artisan bills --sleep=3", true),
            ("/shop/releases/7", "php -dlog=/var/artisan /shop/deadbeef/artisan mail", true),
            ("/shop/releases/7", "php /blog/releases/7/artisan mail", false),
            ("/srv/app1", "php /srv/app2/artisan mail", false),
            ("/shop-1.2", "php /blog-1.2/artisan mail", false),
            ("/shop-1.2", "php /shop-1.3/artisan mail", true),
            ("/nix/store/x1y-shop", "php /nix/store/z2w-shop/artisan mail", true),
        ] {
            let first = format!("php {first}/artisan mail");
            let saved = ProcessOptions::fingerprint(&first, "artisan", None::<fn(&str) -> bool>);
            let name = format!("php?parent=init&command={saved}&learn");
            std::fs::write(root.path().join("proc/2/cmdline"), line.replace(' ', "\0")).unwrap();
            assert_eq!(
                outcome(root.path(), &name, "cmdline = '[ /]artisan( |$)'").is_empty(),
                passes,
                "{line}"
            );
        }
        assert!(outcome(root.path(), "a?parent=b&command=c", "").starts_with("`command` must be"));
        let check = crate::CheckConfig::new("a", "process:a?parent=b&command=12ab");
        check.validate().unwrap();
        assert!(check.validate_assigned().is_err());
    }

    #[tokio::test]
    async fn fewer_than_usual_is_degraded_and_fewer_than_min_is_down() {
        use crate::State::{Degraded, Down, Up};
        let root = host();
        let paths = HostPaths { procfs: root.path().join("proc"), ..HostPaths::default() };
        std::fs::write(paths.procfs.join("2/stat"), format!("2 (php) S {}", "1 ".repeat(18))).unwrap();
        let learning = "process:php?parent=init&learn";
        let mut earlier = ProcessProbe::new("php?parent=init&learn", &ProcessOptions::default()).unwrap();
        earlier.save_in(root.path(), "a", learning);
        std::fs::write(earlier.usual.unwrap().path.unwrap(), "2").unwrap();
        for (url, min, state, reason) in [
            (learning, None, Degraded, "process_missing"),
            (learning, Some(1), Up, ""),
            (learning, Some(2), Down, "process_count"),
            ("process:php?parent=init", None, Up, ""),
        ] {
            let mut check = crate::CheckConfig::new("a", url);
            (check.process.min, check.degraded_after) = (min, check.down_after);
            check.validate().unwrap();
            let job = crate::Job::new(check).with_process_counts(root.path().into());
            let mut probe = crate::probe::Probe::new(job.into(), url);
            probe.run(&paths, &SystemClock).await;
            assert_eq!((probe.report.state, probe.report.reason.as_str()), (Some(state), reason), "{url}");
        }
    }

    #[tokio::test]
    async fn a_new_release_takes_over_from_a_worker_but_another_command_does_not() {
        for (second, expect) in [("/a/releases/oak/run 1", ""), ("/a/releases/elm/run 2", "process_missing")]
        {
            let root = host();
            let paths = HostPaths { procfs: root.path().join("proc"), ..HostPaths::default() };
            let url = "process:php?parent=init&learn";
            let mut check = crate::CheckConfig::new("a", url);
            (check.process.cmdline, check.degraded_after) = (Some("run".into()), check.down_after);
            let mut probe = crate::probe::Probe::new(crate::Job::new(check).into(), url);
            for (pid, state, line) in [(2, "S", "/a/releases/elm/run 1"), (3, "S", second), (2, "Z", "")] {
                let stat = format!("{pid} (php) {state} {}", "1 ".repeat(19));
                std::fs::write(paths.procfs.join(format!("{pid}/stat")), stat).unwrap();
                std::fs::write(paths.procfs.join(format!("{pid}/cmdline")), line).unwrap();
                for _ in 0..5 {
                    probe.run(&paths, &SystemClock).await;
                }
            }
            assert_eq!(probe.report.reason.as_str(), expect, "{second}");
        }
    }
}
