//! Finds the running servers that would not start again.

use super::command::system_command;
use super::{boot_obstacle, is_ignored, obstacle};
use crate::config::AgentConfig;
use crate::discover::{Census, Identity, ServerId};
use crate::serving::Reader;
use quorate_probe::upkeep::Obstacle;
use std::process::Stdio;

const TEST_TIMEOUT_S: u32 = 20;

/// The ID has the port, because root may know a name that the agent does not.
pub(super) fn started_by_hand(reader: &Reader) -> Vec<Obstacle> {
    let census = reader.census();
    let describe = |(server, port): &(ServerId, u16)| {
        let program = census.identity(server).program;
        let key = if *port == 0 { program.clone() } else { port.to_string() };
        let name = if program.is_empty() { format!("the server on port {port}") } else { program };

        let problem = format!("{name} runs without a unit, so nothing starts it at boot");
        boot_obstacle(format!("process:{key}"), problem, "run it in an enabled unit")
    };
    reader.listening().iter().filter(|(server, _)| census.lacks_supervisor(server)).map(describe).collect()
}

pub(super) fn without_restart_policy(reader: &Reader) -> Vec<Obstacle> {
    let names = reader.listening().iter().filter_map(|(server, _)| reader.census().one_off_container(server));
    let describe = |name: String| {
        let problem = format!("the container {name} has no restart policy that starts it at boot");
        let fix = format!("run `docker update --restart unless-stopped {name}`");
        boot_obstacle(format!("container:{name}"), problem, &fix)
    };
    names.map(describe).collect()
}

pub(super) fn needing_person(census: &Census) -> Vec<Obstacle> {
    let find = |server: &ServerId| {
        let identity = census.identity(server);
        let why = identity.trusted_program()?.needs_person(&census.local_server(server))?;

        let name = name(&identity);
        let problem = format!("{name} needs a person to start, because {why}");
        Some(obstacle(format!("person:{name}"), problem, "make it start unattended"))
    };
    census.servers_running(|_| true).iter().filter_map(find).collect()
}

/// A configuration can load code, so only those that root's own daemons name are tested.
pub(super) fn failed_tests(census: &Census, config: &AgentConfig) -> Vec<Obstacle> {
    if config.path.has_rootfs() {
        return Vec::new();
    }

    let test = |server: &ServerId| {
        let identity = census.identity(server);
        let words = identity.trusted_program()?.config_test(&census.local_server(server))?;
        run_test(name(&identity), &words, config)
    };
    census.servers_running(|_| true).iter().filter(|it| census.is_root_daemon(it)).filter_map(test).collect()
}

/// The output is dropped, because it may quote a secret.
pub(super) fn run_test(name: &str, words: &[String], config: &AgentConfig) -> Option<Obstacle> {
    let id = format!("config:{name}");
    if is_ignored(&id, config) {
        return None;
    }

    let (program, arguments) = words.split_first()?;
    let status = system_command(program, TEST_TIMEOUT_S).and_then(|mut command| {
        command.args(arguments).stdout(Stdio::null()).status().map_err(|error| error.to_string())
    });
    let problem = match status.map(|status| status.code()) {
        Ok(Some(0)) => return None,
        Ok(Some(_)) => format!("{name} rejects its configuration"),
        Ok(None) => format!("the configuration test of {name} crashed or took over {TEST_TIMEOUT_S} s"),
        Err(error) => format!("the configuration of {name} cannot be tested ({error})"),
    };
    Some(obstacle(id, problem, &format!("make `{}` pass", words.join(" "))))
}

fn name(identity: &Identity) -> &str {
    if identity.supervisor.is_empty() { &identity.program } else { &identity.supervisor }
}
