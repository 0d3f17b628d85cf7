//! Groups the commands in `--help` by task, which clap has no setting for.

use clap::Command;

const GROUPS: [(&str, &[&str]); 7] = [
    ("Monitor", &["status", "top", "watch", "nodes", "node", "services", "map", "quorum", "targets"]),
    ("Do planned work", &["rollout", "maintenance", "stops"]),
    ("Respond to alerts", &["alerts", "incidents", "why", "ack", "resolve", "silence", "explain", "notices"]),
    ("Investigate", &["query", "logs", "events", "ps", "snapshot", "gaps", "check", "dashboards", "mcp"]),
    ("Set up alerting", &["rules", "plan", "notify", "routes", "status-page"]),
    ("Administer", &["aggregator", "doctor", "token", "users", "audit", "backup"]),
    ("Get started", &["demo", "enroll", "web", "check-config", "completions", "version"]),
];

/// Replaces the flat list of commands.
pub(crate) fn grouped(command: Command) -> Command {
    let header = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        text += &format!("\n{header}{title}:{header:#}\n");
        for subcommand in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let name = subcommand.get_name();
            let about = subcommand.get_about().unwrap_or_default();
            text += &format!("  {literal}{name:<12}{literal:#}  {about}\n");
        }
    }

    text += &format!("\n{header}Global options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(text)
}

#[cfg(test)]
mod tests {
    #[test]
    fn lists_every_command_once() {
        let help = crate::words().render_help().to_string();
        for command in crate::words().get_subcommands() {
            assert_eq!(help.matches(&format!("\n  {} ", command.get_name())).count(), 1, "{command}: {help}");
        }
    }
}
