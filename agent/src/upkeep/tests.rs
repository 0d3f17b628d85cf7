//! Readings of simulated hosts.

use super::*;
use crate::sample::HostPaths;
use std::path::PathBuf;

struct Host {
    root: tempfile::TempDir,
    config: AgentConfig,
}

impl Host {
    fn with(files: &[(&str, &str)]) -> Host {
        let root = tempfile::tempdir().unwrap();
        let config = AgentConfig { path: HostPaths::below(root.path()), ..AgentConfig::default() };
        let host = Host { root, config };
        for (path, text) in files {
            host.write(path, text);
        }
        host
    }

    fn path(&self, path: &str) -> PathBuf {
        let path = self.root.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    }

    fn write(&self, path: &str, text: &str) {
        std::fs::write(self.path(path), text).unwrap();
    }

    fn link(&self, path: &str, target: &str) {
        std::os::unix::fs::symlink(target, self.path(path)).unwrap();
    }

    /// It has systemd but no bus. Process 7 listens on port 80.
    fn running_nginx(uid: u32, cgroup: &str) -> Host {
        let mut host = Host::with(&[
            ("run/systemd/system/unit", ""),
            ("proc/1/maps", ""),
            ("proc/7/status", &format!("Name:\tnginx\nUid:\t{uid}\t{uid}\nGid:\t5\t5\n")),
            ("proc/7/cgroup", &format!("0::/{cgroup}\n")),
            ("proc/net/tcp", &format!("heading\n0: 00000000:0050 00000000:0000 0A 0:0 0:0 0 {uid} 0 9\n")),
        ]);
        host.config.obstacles.ignore.push("systemd:*".to_owned());
        host
    }

    fn obstacles(&self) -> String {
        ids(&inspect(&self.config).obstacles)
    }
}

fn ids(obstacles: &[Obstacle]) -> String {
    obstacles.iter().map(|it| it.id.as_str()).collect::<Vec<_>>().join(" ")
}

#[test]
fn compares_mounts_with_fstab() {
    for (mounts, fstab, expect) in [
        ("/dev/sdb /mnt/a ext4 rw", "", "mount:/mnt/a"),
        ("nas:/a /a nfs4 rw", "# nas:/a /a nfs", "mount:/a"),
        ("/dev/sdb /a ext4 rw", "UUID=\"b\"\t/a/  ext4 defaults", ""),
        ("/dev/sdb /a ext4 rw", "UUID=b /a ext4 noauto", "mount:/a"),
        ("/dev/sdb /a ext4 rw", "UUID=c /a ext4 nofail", "device:UUID=c"),
        ("", "UUID=c /a ext4 nofail", ""),
        ("", "/dev/sdc /a ext4 defaults", "device:/dev/sdc"),
        ("tmpfs /a tmpfs rw\ntank/b /b zfs rw\n/dev/sdb /var/lib/kubelet/c ext4 rw", "", ""),
        ("auto /home autofs rw\nnas:/ann /home/ann nfs rw", "", ""),
    ] {
        let host = Host::with(&[("proc/1/mounts", mounts), ("etc/fstab", fstab), ("dev/disk/by-uuid/b", "")]);
        assert_eq!(host.obstacles(), expect, "{mounts} with {fstab}");
    }
}

#[test]
fn finds_obstacles_in_files() {
    let installed = ("var/lib/dpkg/status", "Status: install ok installed");
    for (files, expect) in [
        (&[installed, ("var/lib/dpkg/updates/tmp.i", ""), ("boot/initrd.img-6", "small")][..], ""),
        (&[installed, ("var/lib/dpkg/updates/0000", "")], "packages:broken"),
        (&[("var/lib/dpkg/status", "Status: install ok half-configured")], "packages:broken"),
        (&[("etc/crypttab", "# a b\nb UUID=b\nc UUID=c none luks")], "disk:b disk:c"),
        (&[("etc/crypttab", "a UUID=a /etc/key\nb UUID=b - luks,tpm2-device=auto")], ""),
        (&[("run/systemd/container", ""), ("proc/1/mounts", "/dev/vda /lab ext4 ro")], ""),
        (&[("run/systemd/system/unit", "")], "systemd:unread"),
    ] {
        assert_eq!(Host::with(files).obstacles(), expect, "{files:?}");
    }
}

#[test]
fn the_configuration_filters_obstacles() {
    let mut host = Host::with(&[("proc/1/mounts", "/dev/a /srv/a/b xfs rw\n/dev/c /c xfs rw")]);
    host.config.obstacles.ignore.push("mount:/srv*".to_owned());
    assert_eq!(host.obstacles(), "mount:/c");

    host.config.map.instances_only = true;
    assert_eq!(host.obstacles(), "");
}

#[test]
fn a_server_needs_a_unit_or_a_restart_policy() {
    let id = "ab".repeat(32);
    let container = format!("system.slice/docker-{id}.scope");
    for (cgroup, policy, expect) in [
        ("system.slice/nginx.service", "", ""),
        ("user.slice/session-1.scope", "", "process:80"),
        (&container, "no", "container:web"),
        (&container, "always", ""),
    ] {
        let host = Host::running_nginx(0, cgroup);
        let directory = format!("var/lib/docker/containers/{id}");
        host.write(&format!("{directory}/config.v2.json"), r#"{"Name":"/web"}"#);
        host.write(
            &format!("{directory}/hostconfig.json"),
            &format!(r#"{{"RestartPolicy":{{"Name":"{policy}"}}}}"#),
        );
        assert_eq!(host.obstacles(), expect, "{cgroup}");
    }
}

#[test]
fn a_configuration_test_has_the_owner_of_its_daemon() {
    for (uid, cgroup, executable, expect) in [
        (0, "system.slice/nginx.service", "/usr/sbin/nginx (deleted)", Some((0, 5))),
        (33, "system.slice/shop.service", "/usr/sbin/nginx", Some((33, 5))),
        (0, "system.slice/shop.service", "/usr/bin/passwd", None),
        (0, "user.slice/session-1.scope", "/usr/sbin/nginx", None),
    ] {
        let host = Host::running_nginx(uid, cgroup);
        host.link("proc/7/exe", executable);
        host.link("proc/7/root", "../..");

        let (reader, _) = read_services(&host.config);
        assert_eq!(reader.census().daemon_owner(&reader.listening()[0].0), expect, "{cgroup} {executable}");
    }
}

#[test]
fn a_configuration_test_must_run_and_pass() {
    let owner = (rustix::process::getuid().as_raw(), rustix::process::getgid().as_raw());
    let run = |program: &str| servers::run_test("web", &[program.to_owned()], owner);
    assert_eq!(run("/bin/true"), None);
    assert_eq!(run("true"), None);
    assert_eq!(run("false").unwrap().problem, "web rejects its configuration");
    for program in ["/no/such-server", "no-such-server"] {
        assert!(run(program).unwrap().problem.contains("cannot be tested"));
    }
}

#[test]
fn follows_what_starts_a_unit() {
    let host = Host::with(&[("usr/share/dbus-1/system-services/org.A.service", "SystemdService=a.service")]);
    host.link("run/systemd/system/once.target.wants/a.service", "a.service");
    let unit = |text: &'static str| {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        units::Unit(pairs.map(|(name, value)| (name, vec![value.to_owned()])).collect())
    };

    for (properties, starts) in [
        ("UnitFileState=enabled WantedBy=main.target", true),
        ("UnitFileState=disabled", false),
        ("UnitFileState=disabled SubState=exited", false),
        ("UnitFileState=masked WantedBy=main.target", false),
        ("UnitFileState=enabled WantedBy=off.target", false),
        ("UnitFileState=enabled-runtime WantedBy=parent.service", true),
        ("UnitFileState=enabled-runtime WantedBy=once.target", false),
        ("UnitFileState=disabled TriggeredBy=a.socket", true),
        ("UnitFileState=disabled BusName=org.A Names=a.service", true),
        ("UnitFileState=static FragmentPath=/lib/systemd/system/a.service", true),
        ("UnitFileState=static FragmentPath=/etc/systemd/system/a.service", false),
    ] {
        let mut tested = unit(properties);
        tested.0.entry("SubState").or_insert(vec!["running".to_owned()]);
        let graph = [
            ("a.service", tested),
            ("main.target", unit("Names=default.target")),
            ("off.target", unit("RequiredBy=a.service")),
            ("once.target", unit("WantedBy=main.target")),
            ("parent.service", unit("WantedBy=main.target")),
            ("a.socket", unit("WantedBy=main.target")),
            ("b.service", unit("SubState=auto-restart")),
            ("c.mount", unit("SubState=failed")),
        ];

        let found =
            units::evaluate(&graph.map(|(name, unit)| (name.to_owned(), unit)).into(), &host.config.path);
        assert_eq!(ids(&found.obstacles), if starts { "" } else { "unit:a.service" }, "{properties}");
        assert_eq!(Vec::from_iter(found.failed), ["b.service", "c.mount"]);
    }
}

#[test]
fn compares_the_running_kernel_with_the_installed_ones() {
    let later = "btime 99999999999";
    for (running, file, boot, expect) in [
        ("6.1.0-9-amd64", "boot/vmlinuz-6.1.0-10-amd64", "btime 1", Some(true)),
        ("6.1.0-9-amd64", "boot/vmlinuz-6.1.0-10-amd64", later, None),
        ("6.1.0-9-amd64", "boot/vmlinuz-6.1.0-10-rt-amd64", "btime 1", None),
        ("6.1.0-9-amd64", "boot/vmlinuz-6.12.43+deb13-amd64", "btime 1", Some(true)),
        ("5.14.0-427.el9.x86_64", "boot/vmlinuz-5.14.0-503.el9.x86_64+debug", "btime 1", None),
        ("6.1.0-9-amd64", "boot/vmlinuz-6.1.0-9-amd64", later, Some(false)),
        ("6.1.0-9-amd64", "boot/vmlinuz-6.1.0-9-amd64", "btime 1", Some(true)),
        ("5.14.0-427.el9.x86_64", "boot/vmlinuz-5.14.0-427.2.1.el9_4.x86_64", "btime 1", Some(true)),
        ("5.14.0-427.el9.x86_64", "boot/vmlinuz-0-rescue-99", later, None),
        ("6.1.0-9-amd64", "run/systemd/container", later, Some(false)),
    ] {
        let host = Host::with(&[("proc/sys/kernel/osrelease", running), (file, ""), ("proc/stat", boot)]);
        assert_eq!(inspect(&host.config).due.kernel, expect, "{running} with {file}");
    }
}

#[test]
fn only_replaced_code_makes_a_service_outdated() {
    for (mapping, expect) in [
        ("r-xp 0 fe:00 1  /usr/lib/libssl.so.3 (deleted)", "nginx.service"),
        ("r-xp 0 fe:00 1  /usr/lib/libssl.so.3", ""),
        ("r--p 0 fe:00 1  /usr/lib/locale/locale-archive (deleted)", ""),
        ("r-xp 0 00:01 1  /memfd:jit (deleted)", ""),
    ] {
        let host = Host::running_nginx(0, "system.slice/nginx.service");
        host.write("proc/7/maps", &format!("1000-2000 {mapping}\n"));
        assert_eq!(inspect(&host.config).due.outdated_services.unwrap().concat(), expect, "{mapping}");
    }
}

#[test]
fn the_agent_uses_roots_report_for_twenty_minutes() {
    let host = Host::running_nginx(0, "system.slice/nginx.service");
    host.write("etc/crypttab", "data UUID=a");
    host.write("run/reboot-required", "");
    publish(&host.config, &mut UpdateCounter::default()).unwrap();
    for unreadable in ["etc/crypttab", "proc/1/maps"] {
        std::fs::remove_file(host.path(unreadable)).unwrap();
    }

    for (minutes, obstacles, values) in [(19, "disk:data", &[1.0, 0.0][..]), (21, "", &[1.0])] {
        let mut now = SystemClock.now();
        now.wall.0 += minutes * 60_000_000_000;
        let mut findings = Findings::default();
        findings.refresh(&host.config, &read_services(&host.config).0, now.wall);

        assert_eq!(ids(&findings.obstacles), obstacles);
        assert_eq!(due_series(&DueReader::default().read(&host.config, now, true)).1, values);
    }
}

#[test]
fn counts_what_package_managers_print() {
    let apt = "Inst mod-security [1] (2 Debian:12.14/oldstable [amd64]) [a-security:amd64 ]\n\
        Inst libssl3 [1] (2 Ubuntu:24.04/noble-updates, Ubuntu:24.04/noble-security [amd64])\n\
        Inst new (2 Debian-Security:12/oldstable-security [amd64])\n\
        Conf libssl3 (2 Ubuntu:24.04/noble-security [amd64])";
    assert_eq!(packages::apt_updates(apt), packages::Updates { all: Some(2), security: Some(1) });

    let dnf = "\na.noarch  2-1  base\nlong.x86_64\n    2.0-1  base\nObsoleting Packages\nb.noarch  2-1  base";
    assert_eq!(packages::dnf_updates(dnf), 2);
    assert_eq!(
        packages::rpm_duplicates("a.i686\na.x86_64\nb.noarch\nb.noarch\nkernel.x86_64\nkernel.x86_64"),
        1
    );
}

#[test]
fn only_a_requested_inspection_considers_tests_and_names_the_skipped() {
    let host = Host::running_nginx(0, "system.slice/nginx.service");
    assert!(inspect(&host.config).tests.skipped.is_empty());
    assert_eq!(inspect_and_test(&host.config).tests.skipped, ["nginx"]);
}

#[test]
fn the_agent_takes_roots_counts() {
    let host = Host::with(&[("var/lib/rpm/rpmdb.sqlite", "rows")]);
    let updates = Some(packages::Updates { all: Some(3), security: Some(1) });
    RootReport { updates, ..RootReport::default() }.write(&host.config.path).unwrap();

    let due = DueReader::default().read(&host.config, SystemClock.now(), true);
    assert_eq!((due.updates, due.security_updates), (Some(3), Some(1)));
}

#[test]
fn a_zero_needs_fresh_security_lists() {
    for (fresh, old, security) in [
        ("a-security_InRelease", "a_InRelease", Some(0)),
        ("a_InRelease", "a-security_InRelease", None),
        ("a_InRelease", "a_InRelease", None),
        ("a/primary.xml", "a/updateinfo.xml", Some(0)),
        ("b/primary.xml", "a/updateinfo.xml", None),
    ] {
        let host = Host::with(&[(fresh, "")]);
        std::fs::File::create(host.path(old)).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();

        let counted = packages::Updates { all: Some(3), security: Some(0) };
        let known = updates::without_stale_zeros(
            counted,
            &[host.path(fresh), host.path(old)],
            SystemClock.now().wall,
        );
        assert_eq!(known, packages::Updates { all: Some(3), security }, "{old}");
    }
}

#[test]
fn a_running_installation_is_not_broken() {
    let host = Host::with(&[("var/lib/dpkg/status", "Status: install ok unpacked")]);
    host.link("proc/locks", "/proc/locks");
    let lock = std::fs::File::create(host.path("var/lib/dpkg/lock-frontend")).unwrap();
    assert_eq!(host.obstacles(), "packages:broken");

    rustix::fs::fcntl_lock(&lock, rustix::fs::FlockOperation::LockExclusive).unwrap();
    assert_eq!(host.obstacles(), "");
}
