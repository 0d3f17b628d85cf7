//! Reads the backends of HAProxy's configuration.

use super::health::{Check, CheckLines};
use super::server::Server;
use crate::redundancy::files::Files;
use crate::redundancy::{Upstream, UpstreamServer};
use crate::setup::LocalServer;
use std::collections::BTreeMap;
use std::path::Path;

const DEFAULT_FILE: &str = "/etc/haproxy/haproxy.cfg";
/// The sections without backends. Some have `server` lines of their own.
const OTHER_SECTIONS: &str = "acme cache crt-store fcgi-app frontend global healthcheck http-errors log-forward \
    log-profile mailers peers program resolvers ring traces userlist";
/// How many `track` settings are followed from one server.
const TRACKS_MAX: usize = 8;
const LINES_MAX: usize = 50_000;

/// A `defaults`, `backend` or `listen` section, with what it inherits.
#[derive(Clone, Default)]
struct Section {
    name: String,
    default_server: Server,
    servers: Vec<Server>,
    check: CheckLines,
    is_disabled: bool,
    /// Whether a client may be sent to its usual server while that is down.
    persists: bool,
}

pub(super) fn upstreams(server: &LocalServer<'_>) -> Option<Vec<Upstream>> {
    let backends = backends(&lines(server)?)?;
    Some(backends.iter().flat_map(|backend| backend.pools(&backends)).collect())
}

/// The words of each line of all files.
fn lines(server: &LocalServer<'_>) -> Option<Vec<Vec<String>>> {
    let mut files = Files::new(server);
    let mut lines = Vec::new();
    for path in paths(&server.arguments()) {
        let is_directory = server.host_path(path).is_dir();
        let path = Path::new(path);
        let pattern = if is_directory { path.join("*.cfg") } else { path.to_owned() };

        for file in files.expand(&pattern)? {
            lines.extend(files.read(&file)?.lines().map(words).filter(|line| !line.is_empty()));
        }
    }

    // Each line after `.if` depends on the server's version or environment.
    let has_condition = lines.iter().any(|line| line[0] == ".if");
    if has_condition || files.has_newer || lines.len() > LINES_MAX { None } else { Some(lines) }
}

pub(super) fn paths(arguments: &[String]) -> Vec<&str> {
    let mut paths = Vec::new();
    let mut words = arguments.iter().map(String::as_str);
    while let Some(word) = words.next() {
        match word {
            "-f" => paths.extend(words.next()),
            "--" => paths.extend(words.by_ref()),
            _ => {}
        }
    }
    if paths.is_empty() { vec![DEFAULT_FILE] } else { paths }
}

/// Removes quotes, escapes and the comment. Variables stay as they are.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut quote = None;
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' if quote != Some('\'') => match chars.next() {
                Some('r') => word.push('\r'),
                Some('n') => word.push('\n'),
                Some(escaped @ (' ' | '#' | '\\' | '"' | '\'')) => word.push(escaped),
                _ => word.push('\\'),
            },
            _ if quote == Some(c) => quote = None,
            _ if quote.is_some() => word.push(c),
            '"' | '\'' => quote = Some(c),
            '#' => break,
            _ if c.is_whitespace() => words.push(std::mem::take(&mut word)),
            _ => word.push(c),
        }
    }

    words.push(word);
    words.retain(|word| !word.is_empty());
    words
}

fn backends(lines: &[Vec<String>]) -> Option<Vec<Section>> {
    let mut backends = Vec::new();
    let mut named_defaults: BTreeMap<String, Section> = BTreeMap::new();
    let mut last_defaults = Section::default();

    for section in lines.chunk_by(|_, next| !starts_section(&next[0])) {
        let (header, body) = section.split_first()?;
        let is_defaults = header[0] == "defaults";
        if !is_defaults && header[0] != "backend" && header[0] != "listen" {
            continue;
        }

        let mut section = match header.as_slice() {
            [.., from, name] if from == "from" => named_defaults.get(name).cloned()?,
            _ if is_defaults => Section::default(),
            _ => last_defaults.clone(),
        };
        section.name = header.get(1).cloned().unwrap_or_default();
        section.apply(body);

        if is_defaults {
            named_defaults.insert(section.name.clone(), section.clone());
            last_defaults = section;
        } else if !section.is_disabled {
            backends.push(section);
        }
    }
    Some(backends)
}

fn starts_section(word: &str) -> bool {
    matches!(word, "defaults" | "backend" | "listen") || OTHER_SECTIONS.split(' ').any(|name| name == word)
}

impl Section {
    fn apply(&mut self, lines: &[Vec<String>]) {
        let mut check = CheckLines::default();
        for line in lines {
            let words: Vec<&str> = line.iter().map(String::as_str).collect();
            match words.as_slice() {
                ["default-server", settings @ ..] => self.default_server.apply(settings),
                ["server", name, address, settings @ ..] => {
                    let mut server = self.default_server.named(name, address);
                    server.apply(settings);
                    self.servers.push(server);
                }
                ["disabled"] => self.is_disabled = true,
                ["enabled"] => self.is_disabled = false,
                ["option", "persist"] | ["force-persist", ..] => self.persists = true,
                other => check.apply(other),
            }
        }
        self.check = check.inherit(&self.check);
    }

    fn pools(&self, backends: &[Section]) -> Vec<Upstream> {
        let mut pooled = Vec::new();
        let mut alone = Vec::new();
        for server in self.servers.iter().filter(|server| server.is_in_service()) {
            let Some(address) = server.address.clone() else { continue };
            match self.check_of(server, backends) {
                Some(Check::Liveness) if !self.persists => pooled.push(address),
                Some(Check::Http(request)) if !self.persists => {
                    pooled.push(UpstreamServer { health: Some(request), ..address });
                }
                _ => alone.push(address),
            }
        }
        Upstream::pools(&self.name, pooled, alone)
    }

    /// The server's own check, or that of the server on the same host that it tracks.
    fn check_of(&self, server: &Server, backends: &[Section]) -> Option<Check> {
        let host = &server.address.as_ref()?.host;
        let mut backend = self;
        let mut server = server;

        for _ in 0..TRACKS_MAX {
            let Some(track) = &server.track else {
                return server.is_checked.then(|| backend.check.check_of(server));
            };
            let (backend_name, name) =
                track.split_once('/').unwrap_or((backend.name.as_str(), track.as_str()));
            backend = backends.iter().find(|other| other.name == backend_name)?;
            server = backend.servers.iter().find(|other| other.name == name)?;
            if !server.is_in_service() || server.address.as_ref()?.host != *host {
                return None;
            }
        }
        None
    }
}
