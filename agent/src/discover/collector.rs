//! The scrape job of each built-in collector, with its grants. A grant can be run twice, and on a replica.

use super::coverage::findings_job;
use super::draft::Draft;
use super::nginx::{DEFAULT_FILE, Nginx, STATUS_FILE, STATUS_PORTS};
use super::process::{argument, unix_sockets};
use super::program::Kind;
use super::recipe::{Context, Recipe, agent_user, name_of};
use super::redis;
use quorate_common::terminal::text::quoted;
use quorate_probe::reason;
use serde_json::json;
use std::fmt::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Dumps include these grants, so they name a role that every server has.
const SEQUENCE_GRANTS: &str = "DO $$DECLARE n text; BEGIN \
    FOR n IN SELECT DISTINCT relnamespace::regnamespace FROM pg_class WHERE relkind = 'S' AND relpersistence <> 't' \
    LOOP EXECUTE format('GRANT SELECT ON ALL SEQUENCES IN SCHEMA %s TO pg_monitor', n); END LOOP; \
    FOR n IN SELECT relowner::regrole FROM pg_class WHERE relkind = 'S' AND relpersistence <> 't' \
    UNION SELECT datdba::regrole FROM pg_database WHERE datname = current_database() \
    LOOP EXECUTE format('ALTER DEFAULT PRIVILEGES FOR ROLE %s GRANT SELECT ON SEQUENCES TO pg_monitor', n); END LOOP; \
    END$$";

impl Recipe {
    pub(super) fn add_collector(&mut self, context: &Context<'_>, nginx: &Nginx) {
        let sockets = || match context.service.container.as_str() {
            "" => unix_sockets(context.service.pid(), &context.coverage.config.path),
            _ => Vec::new(),
        };
        match context.service.kind() {
            Some(Kind::Postgres) => self.add_postgres(context),
            Some(Kind::Mysql) => self.add_mysql(context, &sockets()),
            Some(Kind::Redis) => self.add_redis(context, &sockets()),
            Some(Kind::Nginx) => self.add_nginx(context, nginx),
            None if context.service.ports().iter().any(|it| [3306, 5432, 6379].contains(it)) => {
                self.note("findings", "add the collector of a database behind a proxy by hand");
            }
            Some(Kind::Other) | None => {}
        }
    }

    /// A check with a password, if Redis asks for one and it is found. It answers `NOAUTH` even while it loads.
    pub(super) fn redis_login(&mut self, context: &Context<'_>, port: u16) -> Option<Draft> {
        context.service.kind().filter(|it| *it == Kind::Redis)?;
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
            let user = word(&agent_user(context.coverage));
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

    /// Returns the directory of the server's socket and its port. Over that socket, the server accepts the role with
    /// the name of the agent's user without a password.
    pub(super) fn grant_postgres(&mut self, context: &Context<'_>) -> Option<(PathBuf, u16)> {
        let service = context.service;
        let paths = &context.coverage.config.path;
        let usual =
            ["run/postgresql", "tmp"].map(|it| paths.join(format!("{it}/.s.PGSQL.{}", service.port())));
        let mut sockets = unix_sockets(service.pid(), paths);

        // The agent's unit may have a `/tmp` of its own.
        sockets.sort_by_key(|it| it.starts_with(paths.join("tmp")));

        // Any user can create a socket in `/tmp`.
        let is_own = |it: &PathBuf| {
            !it.starts_with(paths.join("tmp")) && it.try_exists().unwrap_or(false)
                || it.symlink_metadata().is_ok_and(|file| file.uid() == service.uid)
        };

        let socket = sockets.into_iter().chain(usual).find(is_own)?;
        let directory = socket.parent()?;
        let port = socket.extension()?.to_str()?.parse().ok()?;
        let owner = name_of("/etc/passwd", service.uid).filter(|_| service.uid != 0);
        let owner = word(owner.as_deref().unwrap_or("postgres"));

        let role = role(context);
        let psql = format!("runuser -u {owner} -- psql -Xqw -h {} -p {port}", quoted(directory));
        let create = format!("CREATE ROLE {role} LOGIN IN ROLE pg_monitor");
        if paths.join(format!("proc/{}/cwd/standby.signal", service.pid())).is_file() {
            self.grants.push(format!(
                "# A standby gets its grants from the primary. If that has no agent, run there: {create}"
            ));
            return Some((directory.to_owned(), port));
        }

        let run = |sql: &str| format!("{psql} -d postgres -c {}", word(sql));
        let databases = "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate";
        let sequences = word(SEQUENCE_GRANTS);
        self.grants.extend([
            "# A role with pg_monitor. For warnings, the other commands reveal sequences and the configuration \
             files, with any LDAP or RADIUS secrets.".to_owned(),
            run(&format!("DO $$BEGIN {create}; EXCEPTION WHEN duplicate_object THEN GRANT pg_monitor TO {role}; END$$")),
            run(&format!(
                "GRANT EXECUTE ON FUNCTION pg_show_all_file_settings(), pg_hba_file_rules() TO {role}"
            )),
            format!(
                "{psql} -d postgres -Atc '{databases}' | \
                 while read -r db; do PGDATABASE=\"$db\" {psql} -c {sequences} || true; done"
            ),
        ]);

        Some((directory.to_owned(), port))
    }

    fn add_postgres(&mut self, context: &Context<'_>) {
        let service = context.service;
        let user = agent_user(context.coverage);
        let role = role(context);
        let socket = self.grant_postgres(context);
        let port = socket.as_ref().map_or(service.port(), |(_, port)| *port);
        let login = match socket {
            Some((directory, _)) => path_key("socket_directory", &directory),
            None if port == 0 => return self.note("metrics", "the server has no socket on this host"),
            None => {
                let sql = format!("CREATE ROLE {role} LOGIN IN ROLE pg_monitor PASSWORD '...'");
                self.grants.push(format!("# In psql, as a superuser: {sql};"));
                path_key("password_file", &self.add_password(context, "that password"))
            }
        };

        self.add_job(
            &service.address_of(port).to_string(),
            "postgresql",
            &format!("username = {user:?}\n{login}"),
        );
    }

    fn add_mysql(&mut self, context: &Context<'_>, sockets: &[PathBuf]) {
        let service = context.service;
        let user = agent_user(context.coverage);

        let Some(socket) = sockets.iter().find(|it| !it.ends_with("mysqlx.sock")) else {
            return self
                .note("metrics", "the server has no Unix socket on this host; add a job with a password");
        };

        let program =
            std::fs::read_link(context.coverage.config.path.join(format!("proc/{}/exe", service.pid())));
        let account = format!("`{}`@localhost", user.replace('`', "``"));
        let path = quoted(socket);
        let create = format!("CREATE USER IF NOT EXISTS {account} IDENTIFIED WITH");

        // A transaction in a replica's own binary log would break a later failover.
        let local = |sql: &str| word(&format!("SET sql_log_bin=0; {sql}"));
        let grants = |more: [&str; 2]| {
            let common = [
                "PROCESS, REPLICATION CLIENT, REFERENCES ON *.*",
                "SELECT (User, max_user_connections) ON mysql.user",
                "SELECT ON performance_schema.host_cache",
                more[0],
                more[1],
            ];
            common.map(|it| format!("GRANT {it} TO {account}")).join("; ")
        };

        self.grants.push("# REFERENCES reveals the definitions and statistics of tables, for warnings about AUTO_INCREMENT.".to_owned());
        let is_mariadb = service.process == "mariadbd" || program.is_ok_and(|it| it.ends_with("mariadbd"));
        if is_mariadb {
            let errors = "SELECT ON performance_schema.events_statements_summary_global_by_event_name";
            let check = format!(
                "CREATE USER IF NOT EXISTS quorate_check@`{}` ACCOUNT LOCK",
                service.address_of(service.port()).ip()
            );
            let sql = local(&format!(
                "{create} unix_socket; {}; {check}",
                grants(["SLAVE MONITOR ON *.*", errors])
            ));
            self.grants.extend([
                "# The locked account keeps the check out of the error log.".to_owned(),
                "# Set performance_schema = ON to find blocked hosts and more failing statements.".to_owned(),
            ]);
            self.grants.push(format!("mariadb --local-infile=0 -S {path} -e {sql}"));
        } else {
            let errors = "SELECT ON performance_schema.events_errors_summary_global_by_error";
            let group = "SELECT ON performance_schema.replication_group_members";
            let mysql = format!("mysql --local-infile=0 -S {path} -e");
            let install = local("INSTALL PLUGIN auth_socket SONAME 'auth_socket.so'");
            self.grants.extend([
                "# Add -p if root has a password. With super_read_only, set plugin-load-add=auth_socket.so here,".to_owned(),
                "# and run both commands on the source, the second without `SET sql_log_bin=0`.".to_owned(),
                format!("{mysql} 'SHOW PLUGINS' | grep -q auth_socket || {mysql} {install}"),
                format!("{mysql} {}", local(&format!("{create} auth_socket; {}", grants([errors, group])))),
            ]);
        }

        let target = service.address_of(if service.port() == 0 { 3306 } else { service.port() });
        self.add_job(
            &target.to_string(),
            "mysql",
            &format!("username = {user:?}\n{}", path_key("socket", socket)),
        );
    }

    fn add_redis(&mut self, context: &Context<'_>, sockets: &[PathBuf]) {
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
            let group =
                name_of("/etc/group", file.gid()).filter(|_| file.mode() & 0o020 != 0 && file.gid() != 0)?;
            name_of("/etc/passwd", context.service.uid).filter(|user| *user == group)?;
            self.grants.push("# This group may also read Redis' data and configuration.".to_owned());
            self.grants.push(format!("usermod -aG {} {}", word(&group), word(&agent_user(context.coverage))));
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
        let directory = nginx.drop_ins.as_ref().filter(|_| context.service.uid == 0);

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
            format!("nginx -c {}", word(&nginx.file))
        };
        if let Some(prefix) = argument(context.service.pid(), "-p", &context.coverage.config.path) {
            write!(program, " -p {}", word(&prefix)).ok();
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

/// The configuration file with a password that Redis accepts.
fn password_source(context: &Context<'_>) -> Option<PathBuf> {
    let (file, password) = redis::setting(context.service, "requirepass", &context.coverage.config.path)?;
    let port = context.service.port();
    let login = context.trial(port).draft("redis").with("password", password);
    (port == 0 || login.run(context.runtime).err().is_none_or(|it| it.reason != reason::AUTH)).then_some(file)
}

/// The agent's PostgreSQL role, as an identifier.
fn role(context: &Context<'_>) -> String {
    format!("\"{}\"", agent_user(context.coverage).replace('"', "\"\""))
}

/// One word for a shell.
fn word(text: &str) -> String {
    quoted(Path::new(text))
}

fn path_key(key: &str, path: &Path) -> String {
    format!("{key} = {}\n", json!(path.to_string_lossy()))
}
