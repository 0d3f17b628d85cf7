//! The scrape job of each built-in collector, with its grants. A grant can be run twice, and on a replica.

use super::coverage::findings_job;
use super::draft::Draft;
use super::nginx::{DEFAULT_FILE, Nginx, STATUS_FILE, STATUS_PORTS};
use super::process::{argument, unix_sockets};
use super::recipe::{Context, Recipe, agent_user, name_of};
use super::redis;
use quorate_common::terminal::text::quoted;
use quorate_probe::reason;
use quorate_servers::KINDS;
use quorate_servers::setup::{LocalServer, Setup, path_key, shell_word};
use serde_json::json;
use std::fmt::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

impl Recipe {
    pub(super) fn add_collector(&mut self, context: &Context<'_>, nginx: &Nginx) {
        let service = context.service;
        // These two are set up from what their servers answer, and from their configuration files.
        match service.program_name() {
            quorate_servers::redis::NAME => self.add_redis(context),
            quorate_servers::nginx::NAME => self.add_nginx(context, nginx),
            "" if service.ports().into_iter().any(is_database_port) => {
                self.note("findings", "add the collector of a database behind a proxy by hand");
            }
            _ => match setup(context) {
                Some(Ok(setup)) => self.add_setup(context, setup),
                Some(Err(why)) => self.note("metrics", why),
                None => {}
            },
        }
    }

    /// Adds the grants of a job that exists, unless it logs in with a password.
    pub(super) fn repeat_grants(&mut self, context: &Context<'_>) {
        if let Some(Ok(setup)) = setup(context)
            && !setup.needs_password
        {
            self.grants.extend(setup.grants);
        }
    }

    fn add_setup(&mut self, context: &Context<'_>, setup: Setup) {
        self.grants.extend(setup.grants);
        let mut keys = setup.keys;
        if setup.needs_password {
            keys += &path_key("password_file", &self.add_password(context, "that password"));
        }

        let target = context.service.address_of(setup.port).to_string();
        self.add_job(&target, context.service.program_name(), &keys);
    }

    /// A check with a password, if Redis asks for one and it is found. It answers `NOAUTH` even while it loads.
    pub(super) fn redis_login(&mut self, context: &Context<'_>, port: u16) -> Option<Draft> {
        if context.service.program_name() != quorate_servers::redis::NAME {
            return None;
        }

        let draft = context.trial(port).draft("redis");
        draft.run(context.runtime).err().filter(|it| it.reason == reason::AUTH)?;
        password_source(context)?;
        Some(draft.with("password_file", self.add_password(context, "Redis' password").to_string_lossy()))
    }

    fn add_job(&mut self, target: &str, collector: &str, keys: &str) {
        let name = &self.name;
        let target = json!(target);
        let targets =
            format!("static_configs = [{{ targets = [{target}], labels = {{ service = {name:?} }} }}]");
        let (name, filter) = if self.is_beside_exporter {
            (findings_job(name), "findings_only = true\n")
        } else {
            (name.clone(), "")
        };
        let job = format!("[[scrape.scrape_configs]]\njob_name = {name:?}\nscrape_interval = \"15s\"");
        self.has_collector = true;
        write!(self.sections, "\n{job}\n{targets}\n[scrape.scrape_configs.{collector}]\n{filter}{keys}").ok();
    }

    fn add_password(&mut self, context: &Context<'_>, what: &str) -> PathBuf {
        let file = context.directory.join(format!("{}.password", self.name));
        if self.password_file.replace(file.clone()).is_none() {
            let path = quoted(&file);
            let user = shell_word(&agent_user(context.coverage));
            self.grants.push(format!("test -s {path} || install -m 400 -o {user} /dev/null {path}"));
            self.grants.push(match password_source(context) {
                Some(source) => format!(
                    r#"test -s {path} || sed -n 's/"* *$//; s/^requirepass  *"*//p' {} | tail -n 1 > {path}"#,
                    quoted(&source)
                ),
                None => format!("# Write {what} into {path}."),
            });
        }
        file
    }

    fn add_redis(&mut self, context: &Context<'_>) {
        let sockets = match context.service.container.as_str() {
            "" => unix_sockets(context.service.pid(), &context.coverage.config.path),
            _ => Vec::new(),
        };

        // The server is asked, because a password can be set in many places.
        let answered = context.service.ports().into_iter().find_map(|port| {
            let trial = context.trial(port);
            let failure =
                trial.draft("redis").run(context.runtime).err().map(|it| it.reason).unwrap_or_default();
            let is_plain =
                ![reason::PROTOCOL, reason::CONNECTION_CLOSED, reason::TIMEOUT].contains(&failure.as_str());
            is_plain.then(|| (trial.address.to_string(), failure == reason::AUTH))
        });

        let Some((target, is_locked)) = answered.or_else(|| self.redis_socket(context, sockets.first()?))
        else {
            return self
                .note("metrics", "no port answers without TLS, and no Unix socket is open to its own group");
        };

        let login =
            is_locked.then(|| path_key("password_file", &self.add_password(context, "Redis' password")));
        self.add_job(&target, "redis", &login.unwrap_or_default());
    }

    /// The target, and whether it needs a password.
    fn redis_socket(&mut self, context: &Context<'_>, socket: &Path) -> Option<(String, bool)> {
        let file = socket.metadata().ok()?;
        if file.mode() & 0o002 == 0 {
            if file.mode() & 0o020 == 0 || file.gid() == 0 {
                return None;
            }
            let group = name_of("/etc/group", file.gid())?;
            name_of("/etc/passwd", context.service.uid).filter(|user| *user == group)?;
            self.grants.push("# This group may also read Redis' data and configuration.".to_owned());
            self.grants.push(format!(
                "usermod -aG {} {}",
                shell_word(&group),
                shell_word(&agent_user(context.coverage))
            ));
        }
        let password = redis::setting(context.service, "requirepass", &context.coverage.config.path);
        Some((format!("unix:{}", socket.display()), password.is_some()))
    }

    fn add_nginx(&mut self, context: &Context<'_>, nginx: &Nginx) {
        let is_free = |port: &u16| {
            context.sockets.iter().all(|it| it.address.port() != *port)
                && !context.coverage.scrapes_port(*port)
        };

        // Root must not test a configuration that another user controls.
        let directory = if context.service.uid == 0 { nginx.drop_ins.as_ref() } else { None };

        // Moving the page of an earlier installation would close a port that has just got a check.
        let port = nginx.status_port.or_else(|| STATUS_PORTS.into_iter().find(is_free));
        let Some((directory, port)) = directory.zip(port) else {
            return self.note("metrics", "add a `stub_status` page and its job by hand");
        };

        self.grants.push("# A status page on loopback.".to_owned());
        let mut labelled = String::new();
        if context.coverage.config.path.join("sys/fs/selinux/enforce").is_file() {
            let label = |verb: &str| format!("semanage port {verb} -t http_port_t -p tcp {port}");
            self.grants.push("# SELinux lets nginx listen only on labelled ports.".to_owned());
            labelled = format!("({} || {}) && ", label("-a"), label("-m"));
        }

        let address = format!("127.0.0.1:{port}");
        let file = quoted(&directory.join(STATUS_FILE));
        let server = format!(
            "server {{ listen {address}; access_log off; location = /stub_status {{ stub_status; }} }}"
        );

        let mut program = if nginx.file == DEFAULT_FILE {
            "nginx".to_owned()
        } else {
            format!("nginx -c {}", shell_word(&nginx.file))
        };
        if let Some(prefix) = argument(context.service.pid(), "-p", &context.coverage.config.path) {
            write!(program, " -p {}", shell_word(&prefix)).ok();
        }

        let reload = match context.service.unit.as_str() {
            "nginx.service" => "systemctl reload nginx".to_owned(),
            _ => format!("{program} -s reload"),
        };

        // A file that nginx rejects would keep it from starting.
        self.grants
            .push(format!("{labelled}echo '{server}' > {file} && {program} -t && {reload} || rm -f {file}"));
        self.add_job(&address, "nginx", &format!("connections_max = {}\n", nginx.connections_max()));
    }
}

/// What the service's kind proposes for its collector, if it has one.
fn setup(context: &Context<'_>) -> Option<Result<Setup, &'static str>> {
    let service = context.service;
    let collector = service.collector()?;
    let paths = &context.coverage.config.path;
    let resolve = |path: &str| paths.join(path);

    let mut server = LocalServer::new(&resolve);
    server.process.clone_from(&service.process);
    server.pid = service.pid();
    server.uid = service.uid;
    server.user = name_of("/etc/passwd", service.uid);
    server.ip = service.address_of(service.port()).ip();
    server.port = service.port();
    server.sockets = unix_sockets(service.pid(), paths);
    server.is_in_container = !service.container.is_empty();
    server.agent_user = agent_user(context.coverage);
    Some((collector.setup)(&server))
}

fn is_database_port(port: u16) -> bool {
    let mut collected = KINDS.iter().filter(|kind| kind.collector.is_some());
    collected.any(|kind| kind.port == port && kind.program.as_ref().is_some_and(|it| it.is_database))
}

/// The configuration file with a password that Redis accepts.
fn password_source(context: &Context<'_>) -> Option<PathBuf> {
    let (file, password) = redis::setting(context.service, "requirepass", &context.coverage.config.path)?;
    let port = context.service.port();
    let login = context.trial(port).draft("redis").with("password", password);
    (port == 0 || login.run(context.runtime).err().is_none_or(|it| it.reason != reason::AUTH)).then_some(file)
}
