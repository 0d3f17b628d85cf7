//! Checks the units for required and forbidden settings, and with `systemd-analyze`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

const PROGRAMS: [&str; 2] = ["quorate-agent", "quorate-aggregator"];

/// Settings shared by both units.
const BOTH: &str = "\
    Type=notify NotifyAccess=main WatchdogSec=30 Restart=on-failure RestartSec=2 StartLimitIntervalSec=0 \
    RestartPreventExitStatus=78 UMask=0077 ConfigurationDirectory=quorate \
    NoNewPrivileges=yes ProtectSystem=strict ProtectKernelTunables=yes ProtectKernelModules=yes \
    ProtectKernelLogs=yes ProtectControlGroups=yes SystemCallErrorNumber=EPERM LockPersonality=yes \
    RestrictSUIDSGID=yes RestrictRealtime=yes RestrictNamespaces=yes MemoryDenyWriteExecute=yes \
    SystemCallArchitectures=native SystemCallFilter=@system-service RemoveIPC=yes KeyringMode=private \
    CapabilityBoundingSet= AmbientCapabilities= Nice=5 OOMScoreAdjust=-500";
/// What both units set, each to a value of its own.
const LIMITS: &str = "MemoryHigh MemoryMax CPUWeight IOSchedulingClass TasksMax LimitNOFILE TimeoutStopSec";
/// Settings that would hide from the agent what it measures.
const HIDES: &str = "ProtectProc ProcSubset PrivateMounts PrivateDevices PrivateNetwork PrivateUsers RootDirectory RootImage \
    InaccessiblePaths TemporaryFileSystem PrivatePIDs PrivateIPC DynamicUser PrivateTmp ProtectHostname \
    ProtectClock";

pub fn deploy() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().join("deploy")
}

/// The lines of a unit that set something.
fn settings(name: &str) -> BTreeSet<String> {
    let text = fs::read_to_string(deploy().join("systemd").join(name)).unwrap();
    let set = text.lines().filter(|line| line.contains('=') && !line.starts_with('#'));
    set.map(str::to_owned).collect()
}

#[test]
fn units_have_required_settings() {
    for program in PROGRAMS {
        let set = settings(&format!("{program}.service"));
        for expect in BOTH.split_whitespace() {
            assert!(set.contains(expect), "{program}: lacks {expect}");
        }
        for name in LIMITS.split_whitespace() {
            assert!(set.iter().any(|line| line.starts_with(&format!("{name}="))), "{program}: lacks {name}=");
        }
        let short = program.strip_prefix("quorate-").unwrap();
        for expect in [
            format!("ExecStart=/usr/bin/{program} run --config /etc/quorate/{short}.toml"),
            format!("User={program}"),
            format!("StateDirectory={program}"),
            format!("CacheDirectory={program}"),
            format!("RuntimeDirectory={program}"),
        ] {
            assert!(set.contains(&expect), "{program}: lacks {expect}");
        }
    }
}

#[test]
fn reload_signals_before_a_failed_check_can_end_it() {
    for program in PROGRAMS {
        let text = fs::read_to_string(deploy().join(format!("systemd/{program}.service"))).unwrap();
        let commands: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("ExecReload=")).collect();
        let short = program.strip_prefix("quorate-").unwrap();
        let check = format!("/usr/bin/{program} check-config --config /etc/quorate/{short}.toml");
        assert_eq!(commands, ["/bin/kill -HUP $MAINPID", check.as_str()]);
    }
}

#[test]
fn installed_config_sets_nothing_and_has_valid_examples() {
    for (name, program) in
        [("agent", env!("CARGO_BIN_EXE_agent")), ("aggregator", env!("CARGO_BIN_EXE_aggregator"))]
    {
        let text = fs::read_to_string(deploy().join(format!("etc/{name}.toml"))).unwrap();
        assert!(text.parse::<toml::Table>().unwrap().is_empty(), "{name}.toml pins a value");

        // Examples have no space after the `#`.
        let examples: Vec<_> = text
            .lines()
            .filter_map(|line| line.strip_prefix('#'))
            .filter(|line| !line.starts_with(' '))
            .collect();
        assert!(examples.len() > 2, "{examples:?}");
        let file = tempfile::NamedTempFile::with_suffix(".toml").unwrap();
        fs::write(&file, examples.join("\n")).unwrap();
        let checked =
            Command::new(program).args(["check-config", "--config"]).arg(file.path()).output().unwrap();
        assert!(checked.status.success(), "{name}: {}", String::from_utf8_lossy(&checked.stderr));
    }
}

#[test]
fn agent_unit_hides_nothing_it_measures() {
    let files = ["quorate-agent.service", "notify-reload.conf", "ptrace.conf", "read-logs.conf", "lxc.conf"];
    let set: BTreeSet<String> = files.iter().flat_map(|name| settings(name)).collect();
    for name in HIDES.split_whitespace() {
        assert!(!set.iter().any(|line| line.starts_with(&format!("{name}="))), "{name}= hides something");
    }
    assert!(set.contains("ProtectHome=read-only"), "anything stricter hides mounts below /home");
    assert!(set.contains("RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK"));
    assert!(set.contains("SystemCallFilter=adjtimex clock_adjtime clock_adjtime64"), "for timex");
    assert!(set.contains("CapabilityBoundingSet=CAP_SYS_PTRACE CAP_DAC_READ_SEARCH"), "in ptrace.conf");
    let all = "/proc/cpuinfo /proc/diskstats /proc/loadavg /proc/meminfo /proc/stat /proc/swaps /proc/uptime";
    let bound = format!("BindReadOnlyPaths=-{}", all.replace(' ', " -"));
    assert!(set.contains(&bound), "in lxc.conf");
}

#[test]
fn aggregator_unit_allows_only_network_access() {
    let set = settings("quorate-aggregator.service");
    for expect in [
        "ProtectProc=invisible",
        "ProcSubset=pid",
        "PrivateMounts=yes",
        "PrivateDevices=yes",
        "PrivateUsers=yes",
        "PrivateTmp=yes",
        "ProtectHostname=yes",
        "ProtectClock=yes",
        "ProtectHome=yes",
        "RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6",
    ] {
        assert!(set.contains(expect), "lacks {expect}");
    }
    assert!(!set.iter().any(|line| line.starts_with("PrivateNetwork=")));
}

const ANALYZE: &str = "systemd-analyze";
/// That of systemd 254 or later.
const NEWER_ANALYZE: &str = "systemd-analyze-newer";

fn analyze(analyzer: &str, args: &[&str], path: &Path) -> Output {
    let mut command = Command::new(analyzer);
    command.args(args).arg(path).env("SYSTEMD_COLORS", "0");
    command.output().unwrap_or_else(|error| panic!("failed to run {analyzer}: {error}"))
}

/// Has systemd verify a unit with drop-ins. The programs need not be installed.
fn verify(analyzer: &str, program: &str, drop_ins: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    let unit = format!("{program}.service");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_agent"), dir.path().join(program)).unwrap();
    let copy = |name: &str, to: &Path| {
        let text = fs::read_to_string(deploy().join("systemd").join(name)).unwrap();
        fs::write(to.join(name), text.replace("=/usr/bin/", &format!("={}/", dir.path().display()))).unwrap();
    };
    copy(&unit, dir.path());
    let below = dir.path().join(format!("{unit}.d"));
    fs::create_dir(&below).unwrap();
    for name in drop_ins {
        copy(name, &below);
    }
    let output = analyze(analyzer, &["verify", "--man=no", "--recursive-errors=no"], &dir.path().join(&unit));
    let written = [output.stdout, output.stderr].concat();
    assert!(
        output.status.success() && written.is_empty(),
        "{program}: {}",
        String::from_utf8_lossy(&written)
    );
}

#[test]
#[ignore = "needs systemd"]
fn systemd_accepts_units() {
    verify(ANALYZE, "quorate-agent", &[]);
    verify(ANALYZE, "quorate-agent", &["ptrace.conf", "read-logs.conf", "lxc.conf"]);
    verify(ANALYZE, "quorate-aggregator", &[]);
}

#[test]
#[ignore = "needs systemd"]
fn newer_systemd_accepts_drop_in() {
    verify(NEWER_ANALYZE, "quorate-agent", &["notify-reload.conf"]);
    verify(NEWER_ANALYZE, "quorate-aggregator", &["notify-reload.conf"]);
}

#[test]
#[ignore = "needs systemd"]
fn security_exposure_score_is_low() {
    for (program, tenths_max) in [("quorate-agent", 30), ("quorate-aggregator", 20)] {
        let unit = deploy().join("systemd").join(format!("{program}.service"));
        let output = analyze(
            ANALYZE,
            &["security", "--offline=true", "--no-pager", &format!("--threshold={tenths_max}")],
            &unit,
        );
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let overall = text.lines().find(|line| line.contains("Overall exposure level")).expect("a verdict");
        let words: Vec<&str> = overall.split_whitespace().collect();
        let at = words.iter().position(|word| word.ends_with(".service:")).unwrap();
        let exposure: f64 = words[at + 1].parse().unwrap();
        quorate_tests::figure::figure(&format!("{program}-exposure"), exposure);
        assert!(exposure * 10.0 <= f64::from(tenths_max), "{overall}");
        assert!(output.status.success(), "{overall}");
    }
}
