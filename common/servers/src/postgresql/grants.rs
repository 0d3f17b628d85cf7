//! The role of the collector. Over its Unix socket, the server accepts the role with the name of the agent's user
//! without a password.

use crate::discovery::Upgrade;
use crate::setup::{LocalServer, Setup, path_key, shell_word};
use quorate_common::terminal::text::quoted;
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

pub(super) fn setup(server: &LocalServer<'_>) -> Result<Setup, &'static str> {
    let username = format!("username = {:?}\n", server.agent_user);
    let role = format!("\"{}\"", server.agent_user.replace('"', "\"\""));

    if let Some((directory, port)) = socket(server) {
        return Ok(Setup {
            port,
            keys: username + &path_key("socket_directory", &directory),
            grants: grants(server, &role, &directory, port),
            ..Setup::default()
        });
    }
    if server.port == 0 {
        return Err("the server has no socket on this host");
    }

    let create =
        format!("# In psql, as a superuser: CREATE ROLE {role} LOGIN IN ROLE pg_monitor PASSWORD '...';");
    Ok(Setup { port: server.port, keys: username, grants: vec![create], needs_password: true, target: None })
}

/// An earlier release printed fewer grants. A job that logs in with a password gets none.
pub(super) fn upgrade(server: &LocalServer<'_>) -> Upgrade {
    match setup(server) {
        Ok(setup) if !setup.needs_password => Upgrade { grants: setup.grants, ..Upgrade::default() },
        _ => Upgrade::default(),
    }
}

/// The directory of the server's socket, and the port in its name.
fn socket(server: &LocalServer<'_>) -> Option<(PathBuf, u16)> {
    let tmp = server.host_path("tmp");
    let mut sockets = server.sockets.clone();
    // The agent's unit may have a `/tmp` of its own.
    sockets.sort_by_key(|path| path.starts_with(&tmp));
    for directory in ["run/postgresql", "tmp"] {
        sockets.push(server.host_path(&format!("{directory}/.s.PGSQL.{}", server.port)));
    }

    // Any user can create a socket in `/tmp`.
    let is_own = |path: &PathBuf| {
        !path.starts_with(&tmp) && path.try_exists().unwrap_or(false)
            || path.symlink_metadata().is_ok_and(|file| file.uid() == server.uid)
    };
    let socket = sockets.into_iter().find(is_own)?;
    let port = socket.extension()?.to_str()?.parse().ok()?;
    Some((socket.parent()?.to_owned(), port))
}

fn grants(server: &LocalServer<'_>, role: &str, directory: &Path, port: u16) -> Vec<String> {
    let create = format!("CREATE ROLE {role} LOGIN IN ROLE pg_monitor");
    if server.host_path(&format!("proc/{}/cwd/standby.signal", server.pid)).is_file() {
        return vec![format!(
            "# A standby gets its grants from the primary. If that has no agent, run there: {create}"
        )];
    }

    let owner = match &server.user {
        Some(user) if server.uid != 0 => user,
        _ => "postgres",
    };
    let psql = format!("runuser -u {} -- psql -Xqw -h {} -p {port}", shell_word(owner), quoted(directory));
    let run = |sql: &str| format!("{psql} -d postgres -c {}", shell_word(sql));
    let databases = "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate";
    let sequences = shell_word(SEQUENCE_GRANTS);

    vec![
        "# A role with pg_monitor. For warnings, the other commands reveal sequences and the configuration \
         files, with any LDAP or RADIUS secrets."
            .to_owned(),
        run(&format!(
            "DO $$BEGIN {create}; EXCEPTION WHEN duplicate_object THEN GRANT pg_monitor TO {role}; END$$"
        )),
        run(&format!("GRANT EXECUTE ON FUNCTION pg_show_all_file_settings(), pg_hba_file_rules() TO {role}")),
        format!(
            "{psql} -d postgres -Atc '{databases}' | \
             while read -r db; do PGDATABASE=\"$db\" {psql} -c {sequences} || true; done"
        ),
    ]
}
