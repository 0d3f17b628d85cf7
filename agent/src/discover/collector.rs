//! The scrape job of each built-in collector, with its grants. A grant can be run twice, and on a replica.

use super::coverage::findings_job;
use super::draft::Draft;
use super::process::unix_sockets;
use super::recipe::{Context, Recipe, agent_user};
use super::trial::Trial;
use quorate_common::terminal::text::quoted;
use quorate_probe::reason;
use quorate_servers::setup::{LocalServer, Setup, path_key, shell_word};
use quorate_servers::{KINDS, Kind};
use serde_json::json;
use std::fmt::Write;
use std::path::PathBuf;

impl Recipe {
    pub(super) fn add_collector(&mut self, context: &Context<'_>) {
        let service = context.service;
        if service.program.is_none() && service.ports().into_iter().any(is_database_port) {
            return self.note("findings", "add the collector of a database behind a proxy by hand");
        }

        let Some(kind) = service.kind() else { return };
        let Some(collector) = &kind.collector else { return };
        match (collector.setup)(&server_for_setup(context, kind)) {
            Ok(setup) => self.add_setup(context, kind, setup),
            Err(why) => self.note("metrics", why),
        }
    }

    /// Adds what a job that an earlier release wrote may lack.
    pub(super) fn upgrade_job(&mut self, context: &Context<'_>) {
        let Some(kind) = context.service.kind() else { return };
        let Some(upgrade) = kind.discovery.upgrade else { return };

        let needs = upgrade(&server_for_setup(context, kind));
        self.grants.extend(needs.grants);
        for (what, why) in needs.notes {
            self.note(what, &why);
        }
    }

    /// A check with a password, if the server asks for one and it is found.
    pub(super) fn check_with_login(&mut self, context: &Context<'_>, port: u16) -> Option<Draft> {
        let kind = context.service.kind().filter(|kind| kind.discovery.password.is_some())?;
        let draft = context.trial(port).draft_for(kind);
        if !is_login_refused(context, &draft) || password_command(context, kind).is_none() {
            return None;
        }
        Some(draft.with("password_file", self.add_password(context, kind).to_string_lossy()))
    }

    fn add_setup(&mut self, context: &Context<'_>, kind: &Kind, setup: Setup) {
        self.grants.extend(setup.grants);
        let mut keys = setup.keys;
        if setup.needs_password {
            keys += &path_key("password_file", &self.add_password(context, kind));
        }

        let target = setup.target.unwrap_or_else(|| context.service.address_of(setup.port).to_string());
        self.add_job(&target, kind.name, &keys);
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

    fn add_password(&mut self, context: &Context<'_>, kind: &Kind) -> PathBuf {
        let file = context.directory.join(format!("{}.password", self.name));
        if self.password_file.replace(file.clone()).is_some() {
            return file;
        }

        let path = quoted(&file);
        let user = shell_word(&agent_user(context.coverage));
        self.grants.push(format!("test -s {path} || install -m 400 -o {user} /dev/null {path}"));

        let what = kind.discovery.password.as_ref().map_or("that password", |lookup| lookup.description);
        self.grants.push(match password_command(context, kind) {
            Some(command) => format!("test -s {path} || {command} > {path}"),
            None => format!("# Write {what} into {path}."),
        });
        file
    }
}

fn server_for_setup<'a>(context: &Context<'a>, kind: &'static Kind) -> LocalServer<'a> {
    let Context { service, coverage, sockets, runtime, .. } = *context;
    let mut server = service.local_server(&coverage.config.path);
    server.sockets = unix_sockets(service.pid(), &coverage.config.path);
    server.addresses = service.ports().into_iter().map(|port| context.trial(port).address).collect();
    server.used_ports = sockets.iter().map(|socket| socket.address.port()).collect();
    server.used_ports.extend(coverage.scraped_ports());
    server.agent_user = agent_user(coverage);
    server.run_check = Box::new(move |address| {
        let draft = Trial { runtime, address }.draft_for(kind);
        draft.run(runtime).err().map(|rejection| rejection.reason)
    });
    server
}

fn is_database_port(port: u16) -> bool {
    let mut collected = KINDS.iter().filter(|kind| kind.collector.is_some());
    collected.any(|kind| kind.port == port && kind.program.as_ref().is_some_and(|it| it.is_database))
}

/// The command that prints the password in the server's configuration, unless the server refuses that password.
fn password_command(context: &Context<'_>, kind: &Kind) -> Option<String> {
    let lookup = kind.discovery.password.as_ref()?;
    let password = (lookup.find)(&context.service.local_server(&context.coverage.config.path))?;

    let port = context.service.port();
    let login = context.trial(port).draft_for(kind).with("password", password.value);
    if port != 0 && is_login_refused(context, &login) {
        return None;
    }
    Some(password.command)
}

fn is_login_refused(context: &Context<'_>, draft: &Draft) -> bool {
    draft.run(context.runtime).is_err_and(|rejection| rejection.reason == reason::AUTH)
}
