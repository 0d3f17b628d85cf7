//! The drop-in file that monitors a known service, and the commands that give the agent the access that it needs.

use super::program::{Kind, Program};
use super::{Coverage, Service, Socket};
use quorate_common::terminal::text::quoted;
use std::fmt::Write;
use std::io::Read;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// nginx's status page gets the first free port from here.
const STATUS_PORT: u16 = 8971;
const SERVICE_USER: &str = "quorate-agent";
const READ_LOGS: &str = "/etc/systemd/system/quorate-agent.service.d/read-logs.conf";
const REDIS_TIMEOUT: Duration = Duration::from_secs(2);

/// What is missing for one service.
pub(crate) struct Recipe {
    /// The name of the file, check, scrape job and log source.
    pub name: String,
    /// Shell commands for root, and comments on them.
    pub grants: Vec<String>,
    /// A file that the operator must fill.
    pub password_file: Option<PathBuf>,
    sections: String,
}

impl Recipe {
    /// `None` if there is nothing to add. Passwords go in `directory`, which holds the drop-in files. Blocks.
    pub(crate) fn of(
        service: &Service,
        coverage: &Coverage<'_>,
        sockets: &[Socket],
        directory: &Path,
        needs_password: impl Fn(SocketAddr) -> bool,
    ) -> Option<Recipe> {
        let (row, program) = (coverage.describe(service), service.program?);
        let name = free_name(service, program, coverage, directory).filter(|_| row.built_in)?;
        let password_file = directory.join(format!("{name}.password"));
        let mut recipe = Recipe { name, grants: Vec::new(), password_file: None, sections: String::new() };
        let (address, user) = (service.local_address(), agent_user(coverage));
        let mut login = String::new();
        if program.kind == Kind::Redis && !(row.check && row.metrics) && needs_password(address) {
            login = recipe.add_password(&password_file, &user, "Redis' password");
        }
        if !row.check {
            let url = match program.kind {
                Kind::Postgres => format!("postgres://{address}"),
                Kind::Redis => format!("redis://{address}"),
                Kind::Nginx => format!("tcp://{address}"),
                // MySQL blocks a host whose connections keep ending before the handshake.
                Kind::Other if program.name == "mysql" => format!("mysql://{address}"),
                // Its process may not run until the first connection.
                Kind::Other if service.is_socket_activated => format!("tcp://{address}"),
                // Many servers log a connection that does not speak their protocol.
                Kind::Other => format!("process:{}", service.process),
            };
            let name = &recipe.name;
            write!(recipe.sections, "\n[[check]]\nname = {name:?}\nurl = {url:?}\n{login}").ok();
        }
        match program.kind {
            _ if row.metrics => {}
            Kind::Postgres => recipe.add_postgres(service, coverage, &password_file),
            Kind::Redis => {
                recipe.add_job(&address.to_string(), &format!("[scrape.scrape_configs.redis]\n{login}"))
            }
            Kind::Nginx => recipe.add_nginx(sockets),
            Kind::Other => {}
        }
        if let Some(logs) = service.log_directory(&coverage.config.path).filter(|_| row.logs == Some(false)) {
            recipe.add_logs(&logs, program.kind);
        }
        Some(recipe)
    }

    /// The text of the file. It repeats the grants, which are printed only while the service is not monitored.
    pub(crate) fn text(&self) -> String {
        let needs = if self.grants.is_empty() { "" } else { " It needs these commands, as root:" };
        let grants: String = self.grants.iter().map(|line| format!("#   {line}\n")).collect();
        format!(
            "# Written by `quorate-agent discover`; edit it as you like.{needs}\n{grants}{}",
            self.sections
        )
    }

    fn add_job(&mut self, target: &str, collector: &str) {
        let name = &self.name;
        let targets =
            format!("static_configs = [{{ targets = [{target:?}], labels = {{ service = {name:?} }} }}]");
        let job = format!("[[scrape.scrape_configs]]\njob_name = {name:?}\nscrape_interval = \"15s\"");
        write!(self.sections, "\n{job}\n{targets}\n{collector}").ok();
    }

    /// Returns the key that names the file.
    fn add_password(&mut self, file: &Path, user: &str, what: &str) -> String {
        let (path, user) = (quoted(file), quoted(Path::new(user)));
        self.grants.push(format!("test -e {path} || install -m 400 -o {user} /dev/null {path}"));
        self.grants.push(format!("# Write {what} into {path}. Do this before you reload the agent."));
        self.password_file = Some(file.to_owned());
        format!("password_file = {:?}\n", file.to_string_lossy())
    }

    /// Over the Unix socket, the server accepts the role with the name of the agent's user without a password.
    fn add_postgres(&mut self, service: &Service, coverage: &Coverage<'_>, password_file: &Path) {
        let (port, user) = (service.port(), agent_user(coverage));
        let directories = ["run/postgresql", "tmp"].map(|directory| coverage.config.path.join(directory));
        let role = format!("CREATE ROLE \"{}\" LOGIN IN ROLE pg_monitor", user.replace('"', "\"\""));
        let login = match directories
            .iter()
            .find(|directory| directory.join(format!(".s.PGSQL.{port}")).try_exists().unwrap_or(false))
        {
            Some(directory) => {
                self.grants.push("# A standby gets the role from its primary.".to_owned());
                self.grants
                    .push(format!("runuser -u postgres -- psql -p {port} -c {}", quoted(Path::new(&role))));
                format!("socket_directory = {:?}\n", directory.to_string_lossy())
            }
            None => {
                self.grants.push(format!("# In psql, as a superuser: {role} PASSWORD '...'"));
                self.add_password(password_file, &user, "that password")
            }
        };
        let collector = format!("[scrape.scrape_configs.postgresql]\nusername = {user:?}\n{login}");
        self.add_job(&service.local_address().to_string(), &collector);
    }

    fn add_nginx(&mut self, sockets: &[Socket]) {
        let is_free = |port: &u16| sockets.iter().all(|socket| socket.address.port() != *port);
        let address = format!("127.0.0.1:{}", (STATUS_PORT..u16::MAX).find(is_free).unwrap_or(STATUS_PORT));
        let server = format!(
            "server {{ listen {address}; access_log off; location = /stub_status {{ stub_status; }} }}"
        );
        self.grants.push(format!("echo '{server}' > /etc/nginx/conf.d/quorate-status.conf"));
        self.grants.push("nginx -t && systemctl reload nginx".to_owned());
        self.add_job(&address, "[scrape.scrape_configs.nginx]\n");
    }

    fn add_logs(&mut self, directory: &Path, kind: Kind) {
        let (name, paths) = (&self.name, directory.join("*.log"));
        let source = format!(
            "name = {name:?}\npaths = [{:?}]\nlabels = {{ service = {name:?} }}",
            paths.to_string_lossy()
        );
        // A statement's further lines begin with a tab.
        let records = if kind == Kind::Postgres { "multiline_start = '^\\S'\n" } else { "" };
        write!(self.sections, "\n[[logs.file]]\n{source}\n{records}").ok();
    }
}

/// The command that lets the agent's user read a service's logs; `None` if it can. `can_read` tests that user's access.
pub(crate) fn log_grant(
    service: &Service,
    coverage: &Coverage<'_>,
    can_read: impl Fn(&Path) -> bool,
) -> Option<String> {
    let directory = service.log_directory(&coverage.config.path)?;
    let files = std::fs::read_dir(&directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let logs = files.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
    let closed: Vec<PathBuf> = logs.chain([directory.clone()]).filter(|path| !can_read(path)).collect();
    let has_capability = Path::new(READ_LOGS).try_exists().unwrap_or(false);
    let group = closed.first().filter(|_| !has_capability)?.metadata().ok()?.gid();
    // The service's own group may write its data, so only the one that exists for reading logs is joined.
    let is_for_group =
        |path: &PathBuf| path.metadata().is_ok_and(|it| it.gid() == group && it.mode() & 0o040 != 0);
    match name_of("/etc/group", group).filter(|name| name == "adm" && closed.iter().all(is_for_group)) {
        Some(name) => Some(format!("usermod -aG {name} {}", quoted(Path::new(&agent_user(coverage))))),
        None => {
            let files = ["/usr/local", "/usr"]
                .map(|prefix| format!("{prefix}/share/quorate-agent/systemd/read-logs.conf"));
            let file = &files[usize::from(!Path::new(&files[0]).try_exists().unwrap_or(false))];
            let warning = "# This lets the agent read every file on the host.";
            Some(format!("{warning}\ninstall -D -m 644 {file} {READ_LOGS} && systemctl daemon-reload"))
        }
    }
}

/// The program's name, with the port if that is unusual or the name is in use.
fn free_name(
    service: &Service,
    program: &Program,
    coverage: &Coverage<'_>,
    directory: &Path,
) -> Option<String> {
    let config = coverage.config;
    let is_free = |name: &String| {
        let mut used =
            config.check.iter().map(|it| &it.name).chain(config.logs.file.iter().map(|it| &it.name));
        !used.any(|used| used == name)
            && !config.scrape.jobs().has(name)
            && !directory.join(format!("{name}.toml")).try_exists().unwrap_or(false)
    };
    let is_usual =
        !matches!(program.kind, Kind::Postgres | Kind::Redis) || program.ports.contains(&service.port());
    let with_port = format!("{}-{}", program.name, service.port());
    is_usual.then(|| program.name.to_owned()).into_iter().chain([with_port]).find(is_free)
}

/// The owner of the state directory, or else the user of the packages.
fn agent_user(coverage: &Coverage<'_>) -> String {
    let owner = coverage.config.state_dir.metadata().ok().and_then(|it| name_of("/etc/passwd", it.uid()));
    owner.unwrap_or_else(|| SERVICE_USER.to_owned())
}

/// The name of a user or group.
fn name_of(file: &str, id: u32) -> Option<String> {
    let (text, id) = (std::fs::read_to_string(file).ok()?, id.to_string());
    text.lines().find(|line| line.split(':').nth(2) == Some(&id))?.split(':').next().map(String::from)
}

/// Asks the server, because a password can be set in many places. Blocks.
pub(crate) fn redis_needs_password(address: SocketAddr) -> bool {
    let ask = || {
        let (mut stream, mut reply) = (TcpStream::connect_timeout(&address, REDIS_TIMEOUT)?, [0; 5]);
        stream.set_read_timeout(Some(REDIS_TIMEOUT))?;
        std::io::Write::write_all(&mut stream, b"PING\r\n")?;
        stream.read_exact(&mut reply).map(|()| &reply == b"-NOAU")
    };
    ask().unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn asks_redis_whether_it_needs_a_password() {
        for (reply, expected) in [("-NOAUTH Authentication required.\r\n", true), ("+PONG\r\n", false)] {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            let address = listener.local_addr().unwrap();
            std::thread::spawn(move || {
                let mut stream = listener.accept().unwrap().0;
                stream.read_exact(&mut [0; 6]).unwrap();
                std::io::Write::write_all(&mut stream, reply.as_bytes()).unwrap();
            });
            assert_eq!(redis_needs_password(address), expected);
        }
    }
}
