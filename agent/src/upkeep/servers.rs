//! Finds the running servers that would not start again.

use super::command::system_command;
use super::{boot_obstacle, is_ignored, obstacle};
use crate::config::AgentConfig;
use crate::discover::{Census, Identity, ServerId};
use crate::serving::Reader;
use quorate_probe::upkeep::Obstacle;
use std::os::unix::process::CommandExt;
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

/// Which of the recognised servers had their configuration tested.
#[derive(Default)]
pub(crate) struct ConfigTests {
    pub tested: Vec<String>,
    pub skipped: Vec<String>,
    pub(super) failures: Vec<Obstacle>,
}

/// A configuration can load code, so each test runs as its server's user.
pub(super) fn test_configurations(census: &Census, config: &AgentConfig) -> ConfigTests {
    let mut tests = ConfigTests::default();
    for server in &census.servers_running(|_| true) {
        let identity = census.identity(server);
        if identity.known.is_none() {
            continue;
        }

        let name = name(&identity);
        let is_wanted = !config.path.has_rootfs() && !is_ignored(&format!("config:{name}"), config);
        if is_wanted
            && let Some(program) = identity.trusted_program()
            && let Some(owner) = census.daemon_owner(server)
            && let Some(words) = program.config_test(&census.local_server(server))
        {
            tests.failures.extend(run_test(name, &words, owner));
            tests.tested.push(name.to_owned());
        } else {
            tests.skipped.push(name.to_owned());
        }
    }
    tests
}

/// The output is dropped, because it may quote a secret.
pub(super) fn run_test(name: &str, words: &[String], (uid, gid): (u32, u32)) -> Option<Obstacle> {
    let (program, arguments) = words.split_first()?;
    let status = system_command(program, TEST_TIMEOUT_S).and_then(|mut command| {
        command.uid(uid).gid(gid);
        command.args(arguments).stdout(Stdio::null()).status().map_err(|error| error.to_string())
    });
    let problem = match status.map(|status| status.code()) {
        Ok(Some(0)) => return None,
        Ok(Some(_)) => format!("{name} rejects its configuration"),
        Ok(None) => format!("the configuration test of {name} crashed or took over {TEST_TIMEOUT_S} s"),
        Err(error) => format!("the configuration of {name} cannot be tested ({error})"),
    };
    Some(obstacle(
        format!("config:{name}"),
        problem,
        &format!("make `{}` pass as user {uid}", words.join(" ")),
    ))
}

fn name(identity: &Identity) -> &str {
    if identity.supervisor.is_empty() { &identity.program } else { &identity.supervisor }
}
