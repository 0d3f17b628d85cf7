//! Network namespaces behind a router that can cut a link silently: no reset, no ICMP, every link still up. This
//! simulates a broken switch, which no signal to a process can.
//!
//! ```text
//!   hub (aggregator, the test) ──veth── router ──veth── leaf 0 (an agent)
//!     10.77.0.2                 nft drops    └──veth── leaf 1 …
//!                               what is cut
//! ```
//!
//! The host's network is not touched. Names include the process ID. Everything is removed on drop, also after a
//! panic, and leftovers of a killed run are removed at the next start.

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// Where `ip netns` keeps its names.
const NAMES: &str = "/run/netns";
/// An nftables table that drops traffic to and from the addresses in its `cut` set, and between the pairs in `split`.
const RULES: &str = "table inet quorate {
  set cut { type ipv4_addr; }
  set split { type ipv4_addr . ipv4_addr; }
  chain forward {
    type filter hook forward priority 0; policy accept;
    ip saddr @cut drop
    ip daddr @cut drop
    ip saddr . ip daddr @split drop
  }
}
";

/// Why network namespaces are unavailable.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// A command failed, for example for lack of privileges.
    #[error("`{command}` failed: {stderr}")]
    Command {
        /// What was run.
        command: String,
        /// Its standard error.
        stderr: String,
    },
    /// A program is not installed.
    #[error("failed to run `{0}`")]
    Run(String, #[source] io::Error),
    /// The namespace cannot be entered.
    #[error("failed to enter `{}`", .0.display())]
    Enter(PathBuf, #[source] io::Error),
}

/// A network with a hub, a router and leaves.
#[derive(Debug)]
pub struct Network {
    /// Where the aggregator and the test are.
    pub hub: Host,
    /// Where agents are.
    pub leaves: Vec<Host>,
    router: String,
}

/// A namespace with one address.
#[derive(Clone, Debug)]
pub struct Host {
    /// Its address.
    pub address: String,
    name: String,
}

static NETWORKS: AtomicU32 = AtomicU32::new(0);

impl Network {
    /// Creates a network with `leaves` leaf hosts.
    ///
    /// # Errors
    /// Kernel support or privileges are missing, or `ip` and `nft` are not installed.
    pub fn new(leaves: u8) -> Result<Network, NetworkError> {
        remove_stale();
        let stem = format!("quorate-{}-{}-", std::process::id(), NETWORKS.fetch_add(1, Relaxed));
        let host = |at: u8| Host { address: format!("10.77.{at}.2"), name: format!("{stem}{at}") };
        // From here on, `Drop` cleans up a partly built network.
        let network =
            Network { hub: host(0), leaves: (1..=leaves).map(host).collect(), router: format!("{stem}r") };
        network.build()?;
        Ok(network)
    }

    fn build(&self) -> Result<(), NetworkError> {
        let (router, mut links, mut ports) =
            (&self.router, format!("netns add {}\n", self.router), String::new());
        for (at, Host { name, .. }) in self.hosts().enumerate() {
            links += &format!("netns add {name}\n");
            links += &format!("link add v{at} netns {router} type veth peer name eth0 netns {name}\n");
            ports += &format!("addr add 10.77.{at}.1/24 dev v{at}\nlink set v{at} up\n");
        }
        run("ip", &["-batch", "-"], &links)?;
        run("ip", &["-n", router, "-batch", "-"], &ports)?;
        for (at, Host { name, address }) in self.hosts().enumerate() {
            let own = format!("link set lo up\naddr add {address}/24 dev eth0\nlink set eth0 up\n");
            let route = format!("route add default via 10.77.{at}.1\n");
            run("ip", &["-n", name, "-batch", "-"], &(own + &route))?;
        }
        let forward = "echo 1 > /proc/sys/net/ipv4/ip_forward";
        run("ip", &["netns", "exec", router, "sh", "-c", forward], "")?;
        run("ip", &["netns", "exec", router, "nft", "-f", "-"], RULES)
    }

    fn hosts(&self) -> impl Iterator<Item = &Host> {
        std::iter::once(&self.hub).chain(&self.leaves)
    }

    /// Silently drops all traffic to and from a host.
    ///
    /// # Errors
    /// The rule could not be set.
    pub fn cut(&self, host: &Host) -> Result<(), NetworkError> {
        self.change("add", host)
    }

    /// Reconnects a host that was cut off.
    ///
    /// # Errors
    /// The rule could not be removed.
    pub fn heal(&self, host: &Host) -> Result<(), NetworkError> {
        self.change("delete", host)
    }

    /// Silently drops all traffic between two hosts.
    ///
    /// # Errors
    /// The rule could not be set.
    pub fn split(
        &self,
        Host { address: a, .. }: &Host,
        Host { address: b, .. }: &Host,
    ) -> Result<(), NetworkError> {
        let rule = format!("add element inet quorate split {{ {a} . {b}, {b} . {a} }}\n");
        run("ip", &["netns", "exec", &self.router, "nft", "-f", "-"], &rule)
    }

    /// Undoes every [`Network::split`].
    ///
    /// # Errors
    /// The rules could not be removed.
    pub fn rejoin(&self) -> Result<(), NetworkError> {
        run("ip", &["netns", "exec", &self.router, "nft", "-f", "-"], "flush set inet quorate split\n")
    }

    fn change(&self, verb: &str, Host { address, .. }: &Host) -> Result<(), NetworkError> {
        let rule = format!("{verb} element inet quorate cut {{ {address} }}\n");
        run("ip", &["netns", "exec", &self.router, "nft", "-f", "-"], &rule)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        let all = std::iter::once(&self.router).chain(self.hosts().map(|host| &host.name));
        all.for_each(|name| remove(name));
    }
}

impl Host {
    /// Runs `what` on a new thread and runtime inside this namespace. Its sockets and child processes belong to the
    /// namespace.
    ///
    /// # Errors
    /// The namespace cannot be entered.
    ///
    /// # Panics
    /// When `what` panics.
    pub fn run<T, F>(&self, what: impl FnOnce() -> F + Send) -> Result<T, NetworkError>
    where
        T: Send,
        F: Future<Output = T>,
    {
        let inside = || {
            self.enter()?;
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            Ok(runtime.map_err(|error| self.failed(error))?.block_on(what()))
        };
        std::thread::scope(|scope| {
            scope.spawn(inside).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// A command prefix that runs a program in this namespace without changing its process ID.
    pub fn prefix(&self) -> [String; 2] {
        ["nsenter".to_owned(), format!("--net={}", self.path().display())]
    }

    /// Moves the calling thread into the namespace for good.
    fn enter(&self) -> Result<(), NetworkError> {
        let file = File::open(self.path()).map_err(|error| self.failed(error))?;
        move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))
            .map_err(|error| self.failed(error.into()))
    }

    fn path(&self) -> PathBuf {
        PathBuf::from(NAMES).join(&self.name)
    }

    fn failed(&self, error: io::Error) -> NetworkError {
        NetworkError::Enter(self.path(), error)
    }
}

/// Runs a command to its end.
fn run(program: &str, args: &[&str], input: &str) -> Result<(), NetworkError> {
    let command = || format!("{program} {}", args.join(" "));
    let failed = |error| NetworkError::Run(command(), error);
    let mut child = Command::new(program)
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(failed)?;
    // If the command exits before reading its input, its stderr explains why.
    child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes()).ok());
    let ended = child.wait_with_output().map_err(failed)?;
    let text = String::from_utf8_lossy(&ended.stderr).trim().to_owned();
    if ended.status.success() {
        Ok(())
    } else {
        Err(NetworkError::Command { command: command(), stderr: text })
    }
}

fn remove(name: &str) {
    // The namespace may never have been created.
    run("ip", &["netns", "del", name], "").ok();
}

/// Removes namespaces left by killed processes.
fn remove_stale() {
    let Ok(names) = std::fs::read_dir(NAMES) else { return };
    for name in names.flatten().filter_map(|entry| entry.file_name().into_string().ok()) {
        let pid = name.strip_prefix("quorate-").and_then(|rest| rest.split('-').next()?.parse::<u32>().ok());
        let is_alive = |pid: u32| std::fs::metadata(format!("/proc/{pid}")).is_ok();
        if pid.is_some_and(|pid| !is_alive(pid)) {
            remove(&name);
        }
    }
}
