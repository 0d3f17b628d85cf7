//! Validates the configuration of files, and compiles its globs and regular expressions.

use super::config::{DockerConfig, LineFormat, LogFileConfig, Start};
use super::{Charset, Glob};
use crate::multiline::RecordStart;
use crate::parse::Parser;
use crate::settings::{DOCKER, labels, patterns, regex, search};
use crate::time::TimeParser;
use ::glob::Pattern;
use quorate_common::model::label::Labels;
use quorate_regexp::compile_bytes;
use std::time::Duration;

const REGEX_BYTES_MAX: usize = 4 << 20;

/// A `[[logs.file]]` section, or Docker's files.
pub(crate) struct FileSettings {
    pub name: String,
    pub globs: Vec<Glob>,
    pub exclude: Vec<Pattern>,
    pub labels: Labels,
    pub start: Start,
    pub parser: Parser,
    /// The configuration says where the time is, so that time overrides a container runtime's.
    pub prefers_own_time: bool,
    pub charset: Charset,
    pub detect_cri: bool,
    pub follow_links: bool,
    pub multiline_start: Option<RecordStart>,
    pub multiline_timeout: Duration,
    pub partial_line_timeout: Option<Duration>,
    /// Set for Docker's files.
    pub excluded_containers: Option<Vec<Pattern>>,
}

pub(crate) fn file(config: &LogFileConfig) -> Result<FileSettings, String> {
    if config.paths.is_empty() {
        return Err("needs `paths`, such as [\"/var/log/app/*.log\"]".to_owned());
    }

    let start = Some(&config.multiline_start).filter(|text| !text.is_empty());
    Ok(FileSettings {
        name: config.name.clone(),
        globs: config.paths.iter().map(|path| Glob::new(path)).collect::<Result<_, _>>()?,
        exclude: patterns("exclude", &config.exclude)?,
        labels: labels(&config.name, &config.labels)?,
        start: config.start,
        parser: parser(config)?,
        prefers_own_time: !config.regex.is_empty()
            || !config.time_field.is_empty()
            || !matches!(config.time_format.as_str(), "" | "auto"),
        charset: Charset::named(&config.encoding)?,
        detect_cri: config.detect_cri,
        follow_links: config.follow_links,
        partial_line_timeout: Some(config.partial_line_timeout.duration()).filter(|wait| !wait.is_zero()),
        multiline_start: start
            .map(|text| regex("multiline_start", text, |text| compile_bytes(text, REGEX_BYTES_MAX)))
            .transpose()?
            .map(RecordStart::new),
        multiline_timeout: config.multiline_timeout.duration(),
        excluded_containers: None,
    })
}

fn parser(config: &LogFileConfig) -> Result<Parser, String> {
    let pattern = match (config.format, config.regex.as_str()) {
        (LineFormat::Regex, "") => return Err("`format = \"regex\"` needs `regex`".to_owned()),
        (_, "") => None,
        (LineFormat::Auto | LineFormat::Regex, text) => Some(regex("regex", text, search)?),
        _ => return Err("`regex` needs `format = \"regex\"`".to_owned()),
    };
    let time = TimeParser::new(&config.time_format, &config.time_zone)?;
    Parser::new(config, pattern, time)
}

pub(crate) fn docker(config: &DockerConfig) -> Result<FileSettings, String> {
    let directory = Pattern::escape(&config.directory.to_string_lossy());
    let files = LogFileConfig {
        name: DOCKER.to_owned(),
        paths: vec![format!("{directory}/*/*-json.log")],
        labels: config.labels.clone(),
        start: config.start,
        multiline_start: config.multiline_start.clone(),
        time_format: "none".to_owned(),
        ..LogFileConfig::default()
    };
    let excluded_containers = Some(patterns("exclude_containers", &config.exclude_containers)?);
    Ok(FileSettings { excluded_containers, ..file(&files)? })
}
