//! The grammar of selectors and pipelines.

use super::lexer::Kind;
use super::{Parsed, Parser, SyntaxError};
use crate::pipeline::ip::IpRange;
use crate::pipeline::label_filter::LabelFilter;
use crate::pipeline::line_filter::{Condition, LineFilter};
use crate::pipeline::logfmt::Logfmt;
use crate::pipeline::pattern::{Pattern, is_name};
use crate::pipeline::{ERROR, LabelChoice, LabelSource, Pipeline, Stage, json};
use crate::selector::{Matcher, Selector};
use crate::template;
use crate::units::{Unit, excerpt};
use memchr::memmem::Finder;
use quorate_common::config::nearest;
use quorate_regexp::{Usage, group_name};
use quorate_template::Template;

const STAGES_MAX: usize = 256;
const STAGE_NAMES: &[&str] = &[
    "json",
    "logfmt",
    "regexp",
    "pattern",
    "unpack",
    "decolorize",
    "line_format",
    "label_format",
    "drop",
    "keep",
];
const MATCH_OPERATORS: &[&str] = &["=", "!=", "=~", "!~"];
const COMPARISONS: &[&str] = &["=", "==", "!=", ">", ">=", "<", "<="];

impl Parser<'_> {
    pub(super) fn log_query(&mut self) -> Parsed<Pipeline> {
        if self.take("(") {
            let pipeline = self.nested(Self::log_query)?;
            return self.expect(")").map(|()| pipeline);
        }
        let pipeline = Pipeline { selector: self.selector()?, stages: self.stages()? };
        match self.is("|") {
            true => {
                Err(self.error("`unwrap` is only allowed in a range function, such as sum_over_time(...)"))
            }
            false => Ok(pipeline),
        }
    }

    pub(super) fn selector(&mut self) -> Parsed<Selector> {
        self.expect("{")?;
        let matchers = if self.is("}") { Vec::new() } else { self.list(Self::matcher)? };
        self.expect("}").map(|()| Selector { matchers })
    }

    fn matcher(&mut self) -> Parsed<Matcher> {
        let name = self.name()?;
        let operator =
            self.attach().take_any(MATCH_OPERATORS).ok_or_else(|| self.unexpected("=, !=, =~ or !~"))?;
        let (value, regex) = match operator.ends_with('~') {
            true => self.attach().regex(Usage::Match).map(|(source, regex)| (source, Some(regex)))?,
            false => (self.attach().string()?, None),
        };
        Ok(Matcher::new(name, value, regex, operator.starts_with('!')))
    }

    /// The stages up to the end of the pipeline, or up to `| unwrap`.
    pub(super) fn stages(&mut self) -> Parsed<Vec<Stage>> {
        let mut stages = Vec::new();
        while stages.len() <= STAGES_MAX {
            let is_unwrap =
                self.ahead(1).text.eq_ignore_ascii_case("unwrap") && self.ahead(2).kind == Kind::Word;
            if let Some(operator) = self.take_any(&["|=", "!=", "|~", "!~", "|>", "!>"]) {
                stages.push(Stage::LineFilter(self.line_filter(operator)?));
            } else if !is_unwrap && self.take("|") {
                stages.push(self.stage()?);
            } else {
                return Ok(stages);
            }
        }

        Err(self.error(format!("the pipeline has more than {STAGES_MAX} stages")))
    }

    fn line_filter(&mut self, operator: &str) -> Parsed<LineFilter> {
        let mut alternatives = vec![self.condition(operator)?];
        while self.take("or") {
            alternatives.push(self.condition(operator)?);
        }
        Ok(LineFilter { alternatives, is_negated: operator.starts_with('!') })
    }

    fn condition(&mut self, operator: &str) -> Parsed<Condition> {
        match operator {
            "|=" | "!=" if self.is("ip") => self.ip().map(Condition::Ip),
            _ if self.is("ip") => Err(self.error("ip() is only allowed with |= and !=")),
            "|~" | "!~" => self.line_regex().map(|regex| Condition::Regex(Box::new(regex))),
            "|>" | "!>" => self.string_as(|text| match Pattern::parse(text)? {
                pattern if pattern.has_names() => {
                    Err("a pattern filter cannot have named captures; use <_>".to_owned())
                }
                pattern => Ok(Condition::Pattern(pattern)),
            }),
            _ => self.string_as(|text| Ok(Condition::Contains(Box::new(Finder::new(text).into_owned())))),
        }
    }

    fn ip(&mut self) -> Parsed<IpRange> {
        self.expect("ip")?;
        self.attach().expect("(")?;
        let range = self.string_as(|text| {
            IpRange::parse(text)
                .ok_or_else(|| format!("{:?} is not an IP address, range or network", excerpt(text)))
        })?;
        self.expect(")").map(|()| range)
    }

    /// What follows a `|`.
    fn stage(&mut self) -> Parsed<Stage> {
        let operator = self.ahead(1).text;
        let is_filter =
            self.is("(") || COMPARISONS.contains(&operator) || MATCH_OPERATORS.contains(&operator);

        // In `| json != "a"`, a line filter follows a parser.
        let precedes_line_filter =
            operator.starts_with('!') && !["pattern", "regexp"].iter().any(|name| self.is(name));
        let name = if !is_filter || precedes_line_filter { self.take_any(STAGE_NAMES) } else { None };
        Ok(match name {
            Some("json") => Stage::Json(self.parameters(|name, path| {
                json::Parameter::new(name, path)
                    .ok_or_else(|| format!("invalid JSON path {:?}", excerpt(path)))
            })?),
            Some("logfmt") => Stage::Logfmt(self.logfmt()?),
            Some("regexp") => self.regexp()?,
            Some("pattern") => self.string_as(|text| match Pattern::parse(text)? {
                pattern if pattern.has_names() => Ok(Stage::Pattern(pattern)),
                _ => Err("the pattern needs at least one named capture, such as <status>".to_owned()),
            })?,
            Some("unpack") => Stage::Unpack,
            Some("decolorize") => Stage::Decolorize,
            Some("line_format") => Stage::LineFormat(self.template()?),
            Some("label_format") => self.label_format()?,
            Some("drop") => Stage::Drop(self.list(Self::label_choice)?),
            Some(_) => Stage::Keep(self.list(Self::label_choice)?),
            None if is_filter => Stage::LabelFilter(self.label_filter()?),
            None if self.is("unwrap") => return Err(self.error("`unwrap` needs a label name")),
            None if self.is("grep") => {
                return Err(self.error(r#"there is no `grep` stage; use |= "text" or |~ "regex""#));
            }
            None if self.peek().kind == Kind::Word => {
                let word = excerpt(self.peek().text);
                let advice = nearest(word, STAGE_NAMES).map(|near| format!("; did you mean `{near}`?"));
                return Err(
                    self.error(format!("the stage `{word}` is not supported{}", advice.unwrap_or_default()))
                );
            }
            None => return Err(self.unexpected("a stage or a label filter")),
        })
    }

    /// The parameters of `json` or `logfmt`: `name` or `name="expression"`.
    fn parameters<T>(&mut self, build: fn(String, &str) -> Result<T, String>) -> Parsed<Vec<T>> {
        if self.peek().kind != Kind::Word {
            return Ok(Vec::new());
        }
        self.list(|parser| {
            let name = parser.name()?;
            if !parser.is("=") {
                return build(name.clone(), &name).map_err(|message| parser.error(message));
            }
            parser.attach().advance();
            parser.attach().string_as(|expression| build(name, expression))
        })
    }

    fn logfmt(&mut self) -> Parsed<Logfmt> {
        let mut logfmt = Logfmt::default();
        while self.peek().kind == Kind::Flag {
            match self.take_any(&["--strict", "--keep-empty"]) {
                Some("--strict") => logfmt.is_strict = true,
                Some(_) => logfmt.keeps_empty = true,
                None => return Err(self.unexpected("--strict or --keep-empty")),
            }
        }
        logfmt.parameters = self.parameters(|name, key| Ok((name, key.trim_matches('"').to_owned())))?;
        Ok(logfmt)
    }

    fn regexp(&mut self) -> Parsed<Stage> {
        let at = self.peek().at;
        let (_, regex) = self.regex(Usage::Search)?;
        let names: Vec<&str> = regex.capture_names().flatten().map(group_name).collect();
        let is_duplicated = names.iter().collect::<std::collections::HashSet<_>>().len() < names.len();
        let message = match names.iter().find(|name| !is_name(name)) {
            Some(name) => format!("`{}` is not a valid label name", excerpt(name)),
            None if names.is_empty() => {
                "the regex needs at least one named capture, such as (?P<status>...)".to_owned()
            }
            None if is_duplicated => "two captures of the regex have the same name".to_owned(),
            None => return Ok(Stage::Regexp(regex)),
        };
        Err(SyntaxError { at, message })
    }

    fn template(&mut self) -> Parsed<Template> {
        self.string_as(|text| template::parse(text).map_err(|error| format!("invalid template: {error}")))
    }

    fn label_format(&mut self) -> Parsed<Stage> {
        let mut assigned = Vec::new();
        let assignments = self.list(|parser| {
            let name = parser.peek().text;
            if name == ERROR {
                return Err(parser.error("__error__ cannot be formatted"));
            }
            if assigned.contains(&name) {
                return Err(parser.error(format!("label_format sets `{}` twice", excerpt(name))));
            }

            assigned.push(name);
            let name = parser.name()?;
            parser.attach().expect("=")?;

            match parser.attach().peek().kind {
                Kind::Word => Ok((name, LabelSource::Rename(parser.name()?))),
                _ => Ok((name, LabelSource::Template(parser.template()?))),
            }
        });

        assignments.map(Stage::LabelFormat)
    }

    fn label_choice(&mut self) -> Parsed<LabelChoice> {
        match MATCH_OPERATORS.contains(&self.ahead(1).text) {
            true => self.matcher().map(LabelChoice::Matcher),
            false => self.name().map(LabelChoice::Name),
        }
    }

    /// `and` binds tighter than `or`.
    pub(super) fn label_filter(&mut self) -> Parsed<LabelFilter> {
        let mut alternatives = Vec::new();
        loop {
            let mut all = vec![self.predicate()?];
            while self.take("and") {
                all.push(self.predicate()?);
            }
            // As in Loki's grammar, a comma or a space takes everything after it as its right operand.
            if self.take(",") || self.is("(") || (self.peek().kind == Kind::Word && !self.is("or")) {
                all.push(self.nested(Self::label_filter)?);
            }
            alternatives.push(combine(all, LabelFilter::All));
            if !self.take("or") {
                return Ok(combine(alternatives, LabelFilter::Any));
            }
        }
    }

    fn predicate(&mut self) -> Parsed<LabelFilter> {
        if self.take("(") {
            let filter = self.nested(Self::label_filter)?;
            return self.expect(")").map(|()| filter);
        }

        let operator = self.ahead(1).text;
        let is_string = matches!(self.ahead(2).kind, Kind::String(_));
        if MATCH_OPERATORS.contains(&operator) && (is_string || operator.ends_with('~')) {
            return self.matcher().map(LabelFilter::Text);
        }

        let name = self.name()?;
        let operator = self.take_any(COMPARISONS).ok_or_else(|| self.unexpected("a comparison"))?;
        if self.is("ip") && matches!(operator, "=" | "!=") {
            return Ok(LabelFilter::Ip { name, range: self.ip()?, is_negated: operator == "!=" });
        }

        let expected = match operator {
            "=" | "!=" => "a quoted string, a number, a duration or a size",
            _ => "a number, a duration or a size; compare strings with = or =~",
        };
        let (unit, limit) = self.signed_number().ok_or_else(|| self.unexpected(expected))?;

        let holds: fn(&f64, &f64) -> bool = match operator {
            "!=" => f64::ne,
            ">" => f64::gt,
            ">=" => f64::ge,
            "<" => f64::lt,
            "<=" => f64::le,
            _ => f64::eq,
        };
        Ok(LabelFilter::Number { name, unit, holds, limit })
    }

    pub(super) fn signed_number(&mut self) -> Option<(Unit, f64)> {
        let Kind::Number(unit, value) = self.ahead(usize::from(self.is("-") || self.is("+"))).kind else {
            return None;
        };
        let sign = self.take_any(&["-", "+"]);
        if sign.is_some() {
            self.attach();
        }
        self.advance();
        Some((unit, if sign == Some("-") { -value } else { value }))
    }
}

fn combine(mut filters: Vec<LabelFilter>, many: fn(Vec<LabelFilter>) -> LabelFilter) -> LabelFilter {
    if filters.len() == 1 { filters.remove(0) } else { many(filters) }
}
