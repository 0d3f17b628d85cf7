//! The templates that a receiver's templates can call: those of `notify.template_files`, and the built-in ones.

use super::functions::ALERTMANAGER;
use crate::receiver::escape::line;
use quorate_common::file_pattern::Matches;
use quorate_common::text::{is_utf16, strip_bom};
use quorate_template::{Library, Template, TemplateError};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

const FILE_BYTES_MAX: u64 = 1 << 20;
/// Stand-ins for Alertmanager's templates.
const BUILT_IN: &str = include_str!("built_in.tmpl");
/// The services whose `SERVICE.default.FIELD` is the subject, and those where it is the list of alerts.
const SUBJECTS: &str = "slack.title discord.title msteams.title msteams.summary msteamsv2.title email.subject \
    pagerduty.description";
const LISTS: &str = "telegram.message discord.message msteams.text msteamsv2.text";

/// Named templates.
#[derive(Debug, Default)]
pub struct TemplateFiles {
    library: Library,
    /// Without the built-in templates.
    own: Library,
    paths: Vec<PathBuf>,
    problems: Vec<String>,
    is_for_stored_receivers: bool,
}

impl TemplateFiles {
    /// Reads the files that match the patterns, in order. A file that cannot be used is left out.
    pub fn read(patterns: &[PathBuf]) -> TemplateFiles {
        let mut files = TemplateFiles::default();
        match Template::parse(&built_in(), &ALERTMANAGER) {
            Ok(built_in) => files.library.add("", &built_in),
            Err(error) => files.problems.push(format!("the built-in templates are invalid: {error}")),
        }

        for found in patterns.iter().flat_map(|pattern| expand(pattern)) {
            match found.and_then(|path| Ok((parse_file(&path)?, path))) {
                Ok((template, path)) => {
                    let name = path.file_name().unwrap_or_default().to_string_lossy();
                    files.library.add(&name, &template);
                    files.own.add(&name, &template);
                    files.paths.push(path);
                }
                Err(problem) => files.problems.push(line(&problem)),
            }
        }
        files
    }

    /// Only the built-in templates: the host's files may hold API keys, which a stored receiver could send anywhere.
    pub(super) fn for_stored_receivers() -> Arc<TemplateFiles> {
        static BUILT_IN_ONLY: LazyLock<Arc<TemplateFiles>> = LazyLock::new(|| {
            Arc::new(TemplateFiles { is_for_stored_receivers: true, ..TemplateFiles::read(&[]) })
        });
        BUILT_IN_ONLY.clone()
    }

    /// The files that are in use.
    pub fn paths(&self) -> &[PathBuf] {
        &self.paths
    }

    /// Why files were left out.
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    /// Checks a receiver's template.
    ///
    /// # Errors
    /// It is invalid, or calls a template that is not defined. The text continues a sentence about the template.
    pub fn check(&self, source: &str) -> Result<(), String> {
        self.parse(source).map(drop)
    }

    /// Whether a template calls one from the files, directly or through a built-in one. A blank definition
    /// replaces nothing, so it does not count.
    pub fn is_used_by(&self, source: &str) -> bool {
        let template = Template::parse(source, &ALERTMANAGER);
        template.is_ok_and(|it| self.library.calls(&it).iter().any(|name| self.own.has_body(name)))
    }

    /// Whether a template is valid and gives an empty result for all alerts.
    pub fn gives_nothing(&self, source: &str) -> bool {
        self.parse(source).is_ok_and(|template| self.library.gives_nothing(&template))
    }

    pub(super) fn parse(&self, source: &str) -> Result<Template, String> {
        let template = Template::parse(source, &ALERTMANAGER);
        let template =
            template.map_err(|error| line(&format!("is invalid at {}", locate(source, &error))))?;
        let undefined = self.library.calls(&template).into_iter().find(|name| !self.library.contains(name));
        match undefined {
            Some(name) if self.is_for_stored_receivers => Err(format!(
                "calls the template {name:?}, which is not built in: only a receiver in the configuration file can use `notify.template_files`"
            )),
            Some(name) => Err(format!(
                "calls the template {name:?}, which is neither built in nor in a usable file: define it in `notify.template_files`"
            )),
            None => Ok(template),
        }
    }

    pub(super) fn library(&self) -> &Library {
        &self.library
    }
}

fn built_in() -> String {
    let aliases = |names: &str, target: &str| -> String {
        let names = names.split_whitespace().map(|name| name.replace('.', ".default."));
        names
            .map(|name| format!("{{{{ define {name:?} }}}}{{{{ template {target:?} . }}}}{{{{ end }}}}"))
            .collect()
    };
    [BUILT_IN, &aliases(SUBJECTS, "__subject"), &aliases(LISTS, "quorate.alerts")].concat()
}

/// As in Alertmanager, a pattern may match nothing. A path without wildcards must exist.
fn expand(pattern: &Path) -> Vec<Result<PathBuf, String>> {
    let text = pattern.to_string_lossy();
    if !pattern.is_absolute() {
        return vec![Err(format!("`{text}` is not an absolute path"))];
    }
    if !text.contains(['*', '?', '[']) {
        return vec![Ok(pattern.to_owned())];
    }

    match Matches::of(Path::new("/"), &text) {
        Ok(Matches { files, unreadable, .. }) => {
            let errors =
                unreadable.into_iter().map(|(path, error)| Err(format!("`{}`: {error}", path.display())));
            files.into_iter().filter(|path| !path.is_dir()).map(Ok).chain(errors).collect()
        }
        Err(reason) => vec![Err(format!("`{text}` is an invalid pattern: {reason}"))],
    }
}

fn parse_file(path: &Path) -> Result<Template, String> {
    let fail = |cause: &dyn std::fmt::Display| format!("failed to read `{}`: {cause}", path.display());

    // Opening a pipe would block.
    if !path.metadata().map_err(|error| fail(&error))?.is_file() {
        return Err(fail(&"it is not a regular file"));
    }

    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read.map_err(|error| fail(&error))? as u64 > FILE_BYTES_MAX {
        return Err(fail(&format!("it is larger than {FILE_BYTES_MAX} bytes")));
    }

    let text = match std::str::from_utf8(strip_bom(&bytes)) {
        Ok(text) if !is_utf16(&bytes) => text,
        _ => return Err(fail(&"it is not UTF-8")),
    };

    // As in Go, a wrong call in one definition does not affect the others.
    let parsed = Template::parse_like_go(text, &ALERTMANAGER).map(|(template, _)| template);
    parsed.map_err(|error| format!("`{}` is invalid at {}", path.display(), locate(text, &error)))
}

/// `line 2, column 7: CAUSE`.
fn locate(text: &str, error: &TemplateError) -> String {
    let before: String = text.chars().take(error.character.saturating_sub(1)).collect();
    let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
    format!("line {}, column {column}: {}", before.matches('\n').count() + 1, error.message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_directory_is_a_problem() {
        let root = tempfile::tempdir().unwrap();
        let patterns = [root.path().join("loop/*.tmpl")];
        assert!(TemplateFiles::read(&patterns).problems.is_empty());
        std::os::unix::fs::symlink("loop", root.path().join("loop")).unwrap();
        assert!(TemplateFiles::read(&patterns).problems[0].contains("loop`: failed to read"));
    }
}
