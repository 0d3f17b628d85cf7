//! Accepts other forms of a command, such as `node show db-1` or `alerts ack ID`, and names the right command for a
//! wrong guess.
//!
//! Only a line that does not parse is rewritten, so a valid line never changes its meaning. A verb is never replaced by
//! a different one that changes something: that gets a tip.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command, Error};
use std::ffi::OsString;

const CREATE: &[&str] = &["add", "create", "new", "invite"];
const DELETE: &[&str] = &["remove", "delete", "rm", "del", "revoke", "expire"];

/// A noun, its verbs, and the words that replace both. The empty verb stands for none.
const FORMS: &[(&[&str], &[&str], &str)] = &[
    (&["alerts"], &["ack", "acknowledge"], "ack"),
    (&["alerts"], &["resolve"], "resolve"),
    (&["alerts", "rules"], &["explain"], "explain"),
    (&["alerts"], &["why"], "why"),
    (&["events"], &["rm"], "events remove"),
    (&["rules"], &["plan"], "plan"),
    (&["gaps"], &["list", "show"], "gaps"),
    (&["audit"], &["list", "show"], "audit"),
    (&["ps"], &["list", "show"], "ps"),
    (&["aggregator"], &["list", "show", "status"], "aggregator"),
    (&["cluster", "clusters"], &["", "list"], "status"),
    (&["cluster", "clusters"], &["show"], "status --cluster"),
    (&["checks"], &["", "list"], "services checks"),
    (&["checks"], &["show"], "services show"),
    (&["preset", "presets"], &["", "list", "show"], "rules presets"),
];

/// A noun, wrong verbs, and the right command.
const TIPS: &[(&str, &[&str], &str)] = &[
    ("users", CREATE, "token create --user NAME --role ROLE"),
    ("dashboards", CREATE, "dashboards import FILE"),
    ("dashboards", DELETE, "dashboards remove UID"),
    ("events", CREATE, "events add TEXT"),
    ("events", DELETE, "events remove ID"),
    ("maintenance", CREATE, "maintenance add --service NAME --for DURATION"),
    ("maintenance", DELETE, "maintenance remove ID"),
    ("notices", CREATE, "notices add TITLE"),
    ("notices", DELETE, "notices remove ID"),
    ("notify", CREATE, "receivers add NAME TYPE KEY=VALUE"),
    ("notify", DELETE, "receivers remove NAME"),
    ("routes", CREATE, "routes add NAME --to RECEIVER"),
    ("routes", DELETE, "routes remove NAME"),
    ("users", DELETE, "users revoke NAME"),
    ("nodes", CREATE, "token create --node NAME"),
    ("nodes", DELETE, "nodes forget NAME"),
    ("token", CREATE, "token create"),
    ("token", DELETE, "token revoke ID"),
    ("silence", CREATE, "silence add MATCHER --for DURATION"),
    ("silence", DELETE, "silence end ID"),
    ("services", CREATE, "services add NAME URL"),
    ("services", DELETE, "services remove NAME"),
    ("checks", CREATE, "services add NAME URL"),
    ("checks", DELETE, "services remove NAME"),
    ("quorum", CREATE, "quorum add KIND HOST"),
    ("quorum", DELETE, "quorum remove NAME"),
    ("rollout", CREATE, "rollout start ACTION --all"),
    ("rollout", DELETE, "rollout cancel ID"),
    ("stops", CREATE, "stops accept SERVICE"),
    ("stops", DELETE, "stops remove SERVICE"),
    ("rules", CREATE, "rules add FILE"),
    ("rules", DELETE, "rules remove RULE"),
    ("alerts", DELETE, "resolve ID"),
    ("alerts", &["silence", "mute"], "silence add MATCHER --for DURATION"),
    ("nodes", &["silence", "mute"], "nodes maintenance NAME on"),
];

/// Words that are no command, and the right command.
const NOT_COMMANDS: &[(&[&str], &str)] = &[
    (&["outage", "outages", "uptime"], "quorate services outages NAME"),
    (&["cause", "causes"], "quorate why ALERT"),
    (&["pattern", "patterns"], "quorate logs --patterns"),
    (&["host", "hosts"], "quorate nodes"),
    (&["list", "ls", "get", "show"], "quorate NOUN list"),
    (&["restore"], "quorate-aggregator restore FILE"),
];

/// Parses a command line, whose first word is the program.
pub(crate) fn parse(command: &Command, line: &[OsString]) -> Result<ArgMatches, Error> {
    let error = match command.clone().try_get_matches_from(line) {
        Ok(matches) => return Ok(matches),
        Err(error) => error,
    };
    let Some((noun_at, noun)) = next_word(command, line, 1) else { return Err(error) };
    let (verb_at, verb) = next_word(command, line, noun_at + 1).unwrap_or((noun_at, ""));

    // `node` takes a name instead of subcommands, and borrows those of `nodes`.
    let subcommand = command.find_subcommand(if noun == "node" && !verb.is_empty() { "nodes" } else { noun });
    let noun = subcommand.map_or(noun, Command::get_name);

    let verbs: Vec<&str> =
        subcommand.iter().flat_map(|it| it.get_subcommands()).map(Command::get_name).collect();
    let form = FORMS.iter().find(|(nouns, verbs, _)| nouns.contains(&noun) && verbs.contains(&verb));
    let is_unknown = matches!(error.kind(), ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand);
    let words = match (form, verb) {
        (Some((.., words)), _) => (*words).to_owned(),
        _ if verbs.contains(&verb) => format!("{noun} {verb}"),
        (_, "" | "ls") if is_unknown && verbs.contains(&"list") => format!("{noun} list"),
        (_, "get" | "describe") if is_unknown && verbs.contains(&"show") => format!("{noun} show"),
        _ => return Err(if is_unknown { with_tip(error, noun, verb, &verbs) } else { error }),
    };

    // Global options before the verb move to the front, where every command accepts them.
    let options = (0..verb_at).filter(|at| *at != noun_at).map(|at| line[at].clone());
    let rest = line[verb_at + 1..].iter().cloned();
    let line = options.chain(words.split(' ').map(OsString::from)).chain(rest);

    // A `list` that the user did not write is no better guess than the line itself.
    let is_guess = verb.is_empty() && form.is_none();
    command.clone().try_get_matches_from(line).map_err(|second| if is_guess { error } else { second })
}

/// The first word from `at` on that is not a global option or its value. `None` at any other option.
fn next_word<'a>(command: &Command, line: &'a [OsString], at: usize) -> Option<(usize, &'a str)> {
    let word = line.get(at)?.to_str()?;
    if !word.starts_with('-') {
        return Some((at, word));
    }
    let mut flags = command.get_arguments().flat_map(|option| {
        let long =
            option.get_long_and_visible_aliases().into_iter().flatten().map(|long| format!("--{long}"));
        long.chain(option.get_short().map(|short| format!("-{short}")))
    });
    let attached = flags.find_map(|flag| word.strip_prefix(&flag))?;
    next_word(command, line, at + if attached.is_empty() { 2 } else { 1 })
}

fn with_tip(mut error: Error, noun: &str, verb: &str, verbs: &[&str]) -> Error {
    let right = TIPS.iter().find(|(own, wrong, _)| *own == noun && wrong.contains(&verb));
    let is_flag =
        matches!(error.get(ContextKind::InvalidArg), Some(ContextValue::String(it)) if it.starts_with('-'));
    let other = NOT_COMMANDS.iter().find(|(words, _)| words.contains(&noun));
    let right = right.map(|(.., command)| format!("quorate {command}")).or(other.map(|it| it.1.to_owned()));
    let tip = match &right {
        Some(command) => format!("use `{command}`"),
        None if verbs.contains(&"show") && !is_flag => {
            format!("`quorate {noun}` takes {}, as in `quorate {noun} show NAME`", verbs.join(", "))
        }
        None if !is_flag
            && FORMS.iter().any(|(nouns, verbs, _)| nouns.contains(&noun) && verbs.contains(&"show")) =>
        {
            format!("`quorate {noun}` takes list and show")
        }
        None => return error,
    };

    if right.is_some() {
        error.remove(ContextKind::SuggestedSubcommand);
    }

    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}

#[cfg(test)]
mod tests {
    use crate::cli::Cli;
    use clap::FromArgMatches;

    fn parse(line: &str) -> Result<String, String> {
        let line: Vec<_> = format!("quorate {line}").split(' ').map(Into::into).collect();
        let matches = super::parse(&crate::words(), &line).map_err(|error| error.to_string())?;
        Ok(format!("{:?}", Cli::from_arg_matches(&matches).unwrap()))
    }

    #[test]
    fn every_noun_takes_list_and_show_in_singular_and_plural() {
        for noun in ["alert", "rule", "service", "silence", "receiver", "target", "token", "user", "event"] {
            for verb in ["", " list", " show x"] {
                assert_eq!(
                    parse(&format!("{noun}{verb}")).unwrap(),
                    parse(&format!("{noun}s{verb}")).unwrap()
                );
            }
        }
    }

    #[test]
    fn other_forms_mean_the_same() {
        for (form, meaning) in [
            ("node show list", "nodes show list"),
            ("-o json node --timeout=1s show x --live", "nodes show x --live -o json --timeout 1s"),
            ("node list --cluster db", "nodes list --cluster db"),
            ("node maintenance x on", "nodes maintenance x on"),
            ("alerts -ojson list", "alerts list -o json"),
            ("alert ack 00ff --for 1h", "ack 00ff --for 1h"),
            ("alerts why 00ff", "why 00ff"),
            ("changes -o json rm e1", "events remove e1 -o json"),
            ("silences --all", "silence list --all"),
            ("rules get x", "rules show x"),
            ("cluster -o csv show db", "status --cluster db -o csv"),
            ("checks", "services checks"),
            ("processes list n1", "ps n1"),
            ("gap show n1", "gaps n1"),
            ("audit list -n 5", "audit -n 5"),
        ] {
            assert_eq!(parse(form).unwrap(), parse(meaning).unwrap(), "{form}");
        }
    }

    #[test]
    fn names_that_are_verbs_stay_names() {
        for (line, expect) in [
            ("node show", r#"Node(Args { name: "show""#),
            ("node forget", r#"Node(Args { name: "forget""#),
            ("services show list", r#"Show { name: "list""#),
            ("services shop --last 1s", r#"name: Some("shop"), last: Some(1s)"#),
        ] {
            assert!(parse(line).unwrap().contains(expect), "{line}");
        }
    }

    #[test]
    fn wrong_guesses_name_the_right_command() {
        for (line, tip) in [
            ("users add ada --role admin", "`quorate token create --user NAME --role ROLE`"),
            ("node delete n1", "`quorate nodes forget NAME`"),
            ("services delete shop", "`quorate services remove NAME`"),
            ("silences expire 00ff", "`quorate silence end ID`"),
            ("checks add shop", "`quorate services add NAME URL`"),
            ("outages shop", "`quorate services outages NAME`"),
            ("events delete e1", "`quorate events remove ID`"),
            ("get nodes", "`quorate NOUN list`"),
            ("nodes db-1", "`quorate nodes show NAME`"),
            ("cluster db", "`quorate cluster` takes list and show"),
            ("node n1 --liev", "'--live'"),
            ("services --last 1h --bad", "'--bad'"),
        ] {
            let error = parse(line).unwrap_err();
            assert!(error.contains(tip), "{line}: {error}");
        }
    }
}
