//! The account of the collector, which logs in over the server's Unix socket.

use super::PORT;
use crate::setup::{LocalServer, Setup, path_key, shell_word};
use quorate_common::terminal::text::quoted;
use std::net::IpAddr;

const COMMON: [&str; 3] = [
    "PROCESS, REPLICATION CLIENT, REFERENCES ON *.*",
    "SELECT (User, max_user_connections) ON mysql.user",
    "SELECT ON performance_schema.host_cache",
];
const MARIADB: [&str; 2] =
    ["SLAVE MONITOR ON *.*", "SELECT ON performance_schema.events_statements_summary_global_by_event_name"];
const MYSQL: [&str; 2] = [
    "SELECT ON performance_schema.events_errors_summary_global_by_error",
    "SELECT ON performance_schema.replication_group_members",
];

pub(super) fn setup(server: &LocalServer<'_>) -> Result<Setup, &'static str> {
    let socket = server.sockets.iter().find(|path| !path.ends_with("mysqlx.sock"));
    let socket = match socket {
        Some(socket) if !server.is_in_container => socket,
        _ => return Err("the server has no Unix socket on this host; add a job with a password"),
    };

    let account = format!("`{}`@localhost", server.agent_user.replace('`', "``"));
    let mut grants = vec![
        "# REFERENCES reveals the definitions and statistics of tables, for warnings about AUTO_INCREMENT."
            .to_owned(),
    ];
    if is_mariadb(server) {
        grants.extend(mariadb_commands(&account, &quoted(socket), server.ip));
    } else {
        grants.extend(mysql_commands(&account, &quoted(socket)));
    }

    Ok(Setup {
        port: if server.port == 0 { PORT } else { server.port },
        keys: format!("username = {:?}\n{}", server.agent_user, path_key("socket", socket)),
        grants,
        ..Setup::default()
    })
}

fn is_mariadb(server: &LocalServer<'_>) -> bool {
    let program = std::fs::read_link(server.host_path(&format!("proc/{}/exe", server.pid)));
    server.process == "mariadbd" || program.is_ok_and(|path| path.ends_with("mariadbd"))
}

fn mariadb_commands(account: &str, socket: &str, ip: IpAddr) -> [String; 3] {
    let collector = create(account, "unix_socket", &MARIADB);
    let check = format!("CREATE USER IF NOT EXISTS quorate_check@`{ip}` ACCOUNT LOCK");
    let sql = unlogged(&format!("{collector}; {check}"));
    [
        "# The locked account keeps the check out of the error log.".to_owned(),
        "# Set performance_schema = ON to find blocked hosts and more failing statements.".to_owned(),
        format!("mariadb --local-infile=0 -S {socket} -e {sql}"),
    ]
}

fn mysql_commands(account: &str, socket: &str) -> [String; 4] {
    let mysql = format!("mysql --local-infile=0 -S {socket} -e");
    let install = unlogged("INSTALL PLUGIN auth_socket SONAME 'auth_socket.so'");
    [
        "# Add -p if root has a password. With super_read_only, set plugin-load-add=auth_socket.so here,"
            .to_owned(),
        "# and run both commands on the source, the second without `SET sql_log_bin=0`.".to_owned(),
        format!("{mysql} 'SHOW PLUGINS' | grep -q auth_socket || {mysql} {install}"),
        format!("{mysql} {}", unlogged(&create(account, "auth_socket", &MYSQL))),
    ]
}

/// The statements that create an account with the common privileges and some more.
fn create(account: &str, plugin: &str, more: &[&str]) -> String {
    let mut statements = vec![format!("CREATE USER IF NOT EXISTS {account} IDENTIFIED WITH {plugin}")];
    for privilege in COMMON.iter().chain(more) {
        statements.push(format!("GRANT {privilege} TO {account}"));
    }
    statements.join("; ")
}

/// A transaction in a replica's own binary log would break a later failover.
fn unlogged(sql: &str) -> String {
    shell_word(&format!("SET sql_log_bin=0; {sql}"))
}
