//! `quorate-agent rollout enable`, `disable` and `check`.

use super::Host;
use super::settings::Settings;
use crate::upkeep::{Inspection, inspect_and_test, local_members};
use quorate_common::atomic_file;
use quorate_common::program::print;
use quorate_common::terminal::text::clean;
use quorate_probe::adapter::Adapter;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::process::Command;

const UNIT: &str = "quorate-rollout.service";
const NEEDRESTART_FILE: &str = "/etc/needrestart/conf.d/quorate.conf";
const NEEDRESTART_HOOK: &str = include_str!("../../../deploy/needrestart/quorate.conf");
const NEEDRESTART_WARNING: &str = "Warning: needrestart's restarts now wait until \
    `quorate nodes ok-to-stop NODE --strict` allows them, and are dropped after 6 hours.";
const TEMPLATE: &str = r#"# All that a rollout can run on this host. The actions `reboot` and `upgrade` are built in.
#
# [action.restart-shop]
# command = ["/usr/bin/systemctl", "restart", "shop"]
#
# [hook.drain]
# before = ["/usr/local/bin/drain"]
# after = ["/usr/local/bin/undrain"]
"#;

pub(crate) fn enable(host: &Host, wants_switchover: bool, wants_needrestart: bool) -> Result<(), String> {
    if !host.settings.is_file() {
        write(&host.settings, TEMPLATE, atomic_file::PRIVATE)?;
    }
    if wants_switchover {
        add_switchovers(host)?;
    }
    Settings::load(&host.settings)?;
    if wants_needrestart {
        write(Path::new(NEEDRESTART_FILE), NEEDRESTART_HOOK, atomic_file::PUBLIC)?;
        print(NEEDRESTART_WARNING);
    }

    systemctl("enable")?;
    print(&format!("Enabled {UNIT}: operators can now roll this host."));
    check(host).map(drop)
}

pub(crate) fn disable() -> Result<(), String> {
    systemctl("disable")?;
    print(&format!("Disabled {UNIT}."));
    if Path::new(NEEDRESTART_FILE).is_file() {
        print(&format!("needrestart still waits for its turn; to end that, delete {NEEDRESTART_FILE}."));
    }
    Ok(())
}

/// Prints what the host would do, and returns whether nothing is known to keep it from coming back.
pub(crate) fn check(host: &Host) -> Result<bool, String> {
    let settings = Settings::load(&host.settings)?;
    print(&format!("Actions: {}", list(settings.action.into_keys())));
    print(&format!("Hooks: {}", list(settings.hook.into_keys())));
    print(&format!("Switchovers: {}", list(settings.switchover.into_keys())));

    let Inspection { obstacles, tests, .. } = inspect_and_test(&(host.agent_config)()?);
    print(&format!("Configurations tested: {}", list(tests.tested.into_iter())));
    if !tests.skipped.is_empty() {
        print(&format!("Configurations not tested: {}", list(tests.skipped.into_iter())));
    }

    for obstacle in &obstacles {
        print(&clean(&format!("It may not come back: {obstacle}")));
    }
    Ok(obstacles.is_empty())
}

fn list(names: impl Iterator<Item = String>) -> String {
    let names: Vec<String> = names.collect();
    if names.is_empty() { "none".to_owned() } else { clean(&names.join(", ")) }
}

/// Adds a section for each kind of member on the host that has none.
fn add_switchovers(host: &Host) -> Result<(), String> {
    let mut known = Settings::load(&host.settings)?.switchover_kinds();
    let mut sections = String::new();
    for (kind, listeners) in local_members(&(host.agent_config)()?) {
        let adapter =
            Adapter::named(&kind).filter(|adapter| adapter.can_switch_over() && !known.contains(&kind));
        let Some(adapter) = adapter else { continue };
        let Some(address) = local_address(&listeners, adapter.port) else {
            print(&format!("{kind} does not listen on port {}: add its switchover by hand.", adapter.port));
            continue;
        };

        sections.push_str(&format!("\n[switchover.{kind}]\nurl = \"{kind}://{address}\"\n"));
        known.push(kind);
    }
    if sections.is_empty() {
        return Ok(());
    }

    let path = host.settings.with_extension("d").join("switchover.toml");
    let head = "# Add the credentials and TLS keys that a server needs, as in a check.\n";
    let text = std::fs::read_to_string(&path).unwrap_or_else(|_| head.to_owned());
    write(&path, &(text + &sections), atomic_file::PRIVATE)
}

fn local_address(listeners: &[SocketAddr], port: u16) -> Option<SocketAddr> {
    let listener = listeners.iter().find(|listener| listener.port() == port)?;
    Some(if listener.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, port).into() } else { *listener })
}

fn write(path: &Path, text: &str, mode: u32) -> Result<(), String> {
    let created =
        std::fs::DirBuilder::new().recursive(true).mode(0o755).create(path.parent().unwrap_or(path));
    let written = created.and_then(|()| atomic_file::replace(path, text.as_bytes(), mode));
    written.map_err(|error| format!("failed to write `{}`: {error}", path.display()))?;

    print(&format!("Wrote {}.", path.display()));
    Ok(())
}

fn systemctl(verb: &str) -> Result<(), String> {
    let status = Command::new("systemctl").args([verb, "--now", "--quiet", UNIT]).status();
    if status.is_ok_and(|status| status.success()) {
        return Ok(());
    }
    Err(format!(
        "`systemctl {verb} --now {UNIT}` failed; without the unit, run `quorate-agent rollout run` as root"
    ))
}
