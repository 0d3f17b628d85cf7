//! Describes a tool to the client, and turns its arguments into a command.

use crate::cli::{Cli, Command};
use anyhow::{Context, anyhow, bail, ensure};
use clap::Parser;
use rmcp::model::{JsonObject, ToolAnnotations};
use serde_json::{Value, json};

/// More items would not fit in a reply.
const COUNT_MAX: u64 = 1000;

/// A command that changes nothing.
pub(super) struct Tool {
    pub name: &'static str,
    pub description: &'static str,
    /// The words after `quorate`.
    pub words: &'static str,
    /// The command's positional argument.
    pub subject: Subject,
    /// The flags that a caller may set, by their long names.
    pub flags: &'static [Parameter],
}

/// A name, a type and a description.
pub(super) struct Parameter(pub &'static str, pub Kind, pub &'static str);

/// Whether a command has a positional argument.
pub(super) enum Subject {
    None,
    Required(Parameter),
    /// With the words that replace the tool's if it is given.
    Optional(Parameter, &'static str),
}

/// The type of a parameter.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Text,
    List,
    Count,
    Switch,
}

impl Tool {
    /// The entry in the list of tools.
    pub(super) fn definition(&self) -> rmcp::model::Tool {
        let mut properties = JsonObject::new();
        for Parameter(name, kind, description) in self.parameters() {
            let mut property = match kind {
                Kind::Text => json!({ "type": "string" }),
                Kind::List => json!({ "type": "array", "items": { "type": "string" } }),
                Kind::Count => json!({ "type": "integer", "minimum": 1, "maximum": COUNT_MAX }),
                Kind::Switch => json!({ "type": "boolean" }),
            };
            property["description"] = json!(description);
            properties.insert((*name).to_owned(), property);
        }

        let mut schema = JsonObject::new();
        schema.insert("type".to_owned(), json!("object"));
        schema.insert("properties".to_owned(), Value::Object(properties));
        schema.insert("additionalProperties".to_owned(), json!(false));
        if let Subject::Required(Parameter(name, ..)) = &self.subject {
            schema.insert("required".to_owned(), json!([name]));
        }

        let annotations = ToolAnnotations::new().read_only(true).destructive(false).open_world(false);
        rmcp::model::Tool::new(self.name, self.description, schema).with_annotations(annotations)
    }

    /// Checks the arguments as the CLI does.
    pub(super) fn command(&self, arguments: &JsonObject) -> anyhow::Result<Command> {
        let cli = Cli::try_parse_from(self.line(arguments)?).map_err(|error| {
            // What follows the first paragraph is the usage of the CLI.
            let text = error.to_string();
            let problem = text.split("\n\n").next().unwrap_or_default();
            anyhow!("{}", problem.trim_start_matches("error: "))
        })?;
        Ok(cli.command)
    }

    /// A value is joined to its flag or follows `--`, so it cannot become a flag or a subcommand.
    fn line(&self, arguments: &JsonObject) -> anyhow::Result<Vec<String>> {
        let names: Vec<&str> = self.parameters().map(|parameter| parameter.0).collect();
        if let Some(unknown) = arguments.keys().find(|name| !names.contains(&name.as_str())) {
            bail!("unknown argument `{unknown}`: `{}` takes {}", self.name, names.join(", "));
        }

        let mut words = self.words;
        let mut subjects = Vec::new();
        match &self.subject {
            Subject::None => {}
            Subject::Required(parameter) => {
                subjects = parameter.values(arguments)?;
                ensure!(!subjects.is_empty(), "`{}` is required: {}", parameter.0, parameter.2);
            }
            Subject::Optional(parameter, other_words) => {
                subjects = parameter.values(arguments)?;
                if !subjects.is_empty() {
                    words = *other_words;
                }
            }
        }

        let mut line = vec!["quorate".to_owned()];
        line.extend(words.split(' ').map(str::to_owned));
        for flag in self.flags {
            for value in flag.values(arguments)? {
                line.push(match flag.1 {
                    Kind::Switch => format!("--{}", flag.0),
                    _ => format!("--{}={value}", flag.0),
                });
            }
        }

        line.push("--".to_owned());
        line.extend(subjects);
        Ok(line)
    }

    fn parameters(&self) -> impl Iterator<Item = &Parameter> {
        let subject = match &self.subject {
            Subject::None => None,
            Subject::Required(parameter) | Subject::Optional(parameter, _) => Some(parameter),
        };
        subject.into_iter().chain(self.flags)
    }
}

impl Parameter {
    /// The argument as text. Models send `null` or an empty string for one that they mean to leave out.
    fn values(&self, arguments: &JsonObject) -> anyhow::Result<Vec<String>> {
        let Parameter(name, kind, _) = self;
        let value = arguments.get(*name).unwrap_or(&Value::Null);
        if value.is_null() || value.as_str() == Some("") {
            return Ok(Vec::new());
        }

        match (kind, value) {
            (Kind::Text | Kind::List, Value::String(text)) => Ok(vec![text.clone()]),
            (Kind::Text, Value::Number(number)) => Ok(vec![number.to_string()]),
            (Kind::Text, _) => bail!("`{name}` must be a string"),
            (Kind::List, _) => serde_json::from_value::<Vec<String>>(value.clone())
                .with_context(|| format!("`{name}` must be a list of strings")),
            (Kind::Count, _) => match value.as_u64() {
                Some(count @ 1..=COUNT_MAX) => Ok(vec![count.to_string()]),
                _ => bail!("`{name}` must be an integer from 1 to {COUNT_MAX}"),
            },
            (Kind::Switch, Value::Bool(true)) => Ok(vec![value.to_string()]),
            (Kind::Switch, Value::Bool(false)) => Ok(Vec::new()),
            (Kind::Switch, _) => bail!("`{name}` must be true or false"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::catalog::{TOOLS, find};
    use super::*;

    /// The parsed command, or the error.
    fn parsed(tool: &str, arguments: Value) -> String {
        match find(tool).unwrap().command(arguments.as_object().unwrap()) {
            Ok(command) => format!("{command:?}"),
            Err(error) => format!("{error:#}"),
        }
    }

    #[test]
    fn every_parameter_exists_in_its_command() {
        let cli = crate::words();
        let command = |words: &str| words.split(' ').fold(&cli, |it, word| it.find_subcommand(word).unwrap());
        for tool in TOOLS {
            for Parameter(name, kind, _) in tool.flags {
                let flag = command(tool.words).get_arguments().find(|flag| flag.get_long() == Some(*name));
                let flag = flag.unwrap_or_else(|| panic!("{} lacks --{name}", tool.words));
                assert_eq!(flag.get_action().takes_values(), !matches!(kind, Kind::Switch), "{name}");
            }

            let words = match tool.subject {
                Subject::None => continue,
                Subject::Required(_) => tool.words,
                Subject::Optional(_, words) => words,
            };
            assert_eq!(command(words).get_positionals().count(), 1, "{words}");
        }
    }

    #[test]
    fn values_stay_values() {
        for (tool, arguments, expect) in [
            ("quorums", json!({"name": "remove"}), r#"Show { name: "remove" }"#),
            ("logs", json!({"query": "--follow"}), r#"query: ["--follow"], follow: false"#),
            ("events", json!({"node": "--help"}), r#"node: Some("--help")"#),
            ("promql", json!({"query": "-up"}), r#"expression: "-up""#),
            ("ok_to_stop", json!({"nodes": ["a", "-h"], "strict": true}), r#"["a", "-h"], strict: true"#),
            ("ok_to_stop", json!({"nodes": "a", "strict": false}), r#"["a"], strict: false"#),
            ("nodes", json!({"name": "", "cluster": null, "label": []}), "List(Filter { cluster: None"),
        ] {
            let command = parsed(tool, arguments);
            assert!(command.contains(expect), "{command}");
        }
    }

    #[test]
    fn errors_name_the_argument() {
        for (tool, arguments, expect) in [
            ("health", json!({"node": "a"}), "unknown argument `node`: `health` takes cluster"),
            ("logs", json!({"follow": true}), "unknown argument `follow`"),
            ("ok_to_stop", json!({"nodes": []}), "`nodes` is required"),
            ("ok_to_stop", json!({"nodes": [1]}), "`nodes` must be a list of strings"),
            ("ok_to_stop", json!({"nodes": ["a"], "strict": "yes"}), "`strict` must be true or false"),
            ("events", json!({"limit": 1001}), "`limit` must be an integer from 1 to 1000"),
            ("events", json!({"since": "lately"}), "is not a time such as"),
            ("rollout_plan", json!({"action": "reboot"}), "--all"),
        ] {
            let error = parsed(tool, arguments);
            assert!(error.contains(expect) && !error.contains("Usage"), "{error}");
        }
    }
}
