//! Which labels a query reads, and whether it can do without the lines.

use super::prefilter::required_labels;
use super::record::{CLASH_SUFFIX, ERROR_DETAILS, Record, Scratch};
use super::required_number::RequiredNumber;
use super::{LabelChoice, Pipeline, Stage, json};
use crate::line_fields::ERROR_FIELD;
use quorate_common::model::label::Labels;
use quorate_logs::{Entry, Hints, Parser, Projection, Rows};

/// Each field is compared with all names, so more would cost more than they save.
const NAMES_MAX: usize = 32;

impl Pipeline {
    /// The fields and metadata that can affect the filters, or the labels `read` after the last stage. `None` stands for
    /// all, in both.
    pub(crate) fn used_names(&self, read: Option<Vec<&str>>) -> Option<Vec<String>> {
        let mut names = read;
        for stage in self.stages.iter().rev() {
            match stage {
                _ if stage.has_templates() => return None,
                Stage::LabelFilter(filter) => {
                    if let Some(names) = &mut names {
                        names.extend(filter.names());
                    }
                }
                Stage::Keep(choices) if names.is_none() => {
                    names = Some(choices.iter().map(LabelChoice::name).chain([ERROR_DETAILS]).collect());
                }
                // What a later `keep` removes is unused, but every label from here on is used.
                _ if names.is_none() && (stage.only_extracts() || matches!(stage, Stage::Unpack)) => {
                    return None;
                }
                _ => {}
            }
        }

        let origins = |name| std::iter::successors(Some(name), |name: &&str| name.strip_suffix(CLASH_SUFFIX));
        let mut names: Vec<&str> =
            names?.into_iter().flat_map(origins).filter(|name| !name.is_empty()).collect();
        names.sort_unstable();
        names.dedup();
        (names.len() <= NAMES_MAX).then(|| names.into_iter().map(str::to_owned).collect())
    }

    /// The hints that need no projection.
    pub(crate) fn hints(&self) -> Hints {
        let mut hints = Hints::default();
        let labels = required_labels(&self.stages, |stage| stage.parser().is_some());
        hints.labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        hints.numbers =
            RequiredNumber::all(&self.stages).iter().map(|number| number.hint(&self.stages)).collect();
        hints
    }

    /// What the stages need in place of the line, given the result of `used_names`. `None` if they need the line.
    pub(crate) fn projection(&self, names: Option<&[String]>) -> Option<Projection> {
        let mut projection = Projection::default();
        for stage in &self.stages {
            match (stage, stage.parser()) {
                (Stage::LineFilter(filter), _) if filter.is_trivial() => {}
                (Stage::LabelFilter(_) | Stage::Drop(_) | Stage::Keep(_), _) => {}
                (_, Some(parser)) if projection.fields.iter().any(|(known, _)| *known == parser) => {}
                (_, Some(parser)) => {
                    // Of two fields that get the same name, the first in the line counts, and columns have no order.
                    let names =
                        names.filter(|names| !names.iter().any(|name| name.ends_with(CLASH_SUFFIX)))?;
                    let error = (parser == Parser::Json).then(|| ERROR_FIELD.to_owned());
                    projection.fields.extend(names.iter().cloned().chain(error).map(|name| (parser, name)));
                }
                _ => return None,
            }
        }

        projection.metadata = names.map(<[String]>::to_vec);
        Some(projection)
    }

    /// A pipeline that needs no line, and passes every entry that this one passes. `None` if it would filter nothing.
    pub(crate) fn label_filters(&self) -> Option<Pipeline> {
        let is_on_labels = |stage: &&Stage| {
            stage.parser().is_some()
                || matches!(stage, Stage::LabelFilter(_) | Stage::Drop(_) | Stage::Keep(_))
        };
        let stages = self.stages.iter().filter(|stage| !matches!(stage, Stage::LineFilter(_)));
        let mut stages: Vec<Stage> = stages.take_while(is_on_labels).cloned().collect();
        stages.truncate(stages.iter().rposition(|stage| matches!(stage, Stage::LabelFilter(_)))? + 1);
        Some(Pipeline { selector: self.selector.clone(), stages })
    }

    /// Like `run`, for one row. The record has neither a line nor a time.
    pub(crate) fn run_row<'a>(
        &self,
        stream: &'a Labels,
        rows: &Rows<'a>,
        row: usize,
        projection: &Projection,
        scratch: &'a mut Scratch,
    ) -> Option<Record<'a>> {
        let metadata = rows.metadata.get(row).copied().unwrap_or_default();
        let mut buffer = Vec::new();
        let mut record = scratch.start(stream, Entry { metadata, ..Entry::new(0, rows.levels[row], "") });
        let mut apply = |stage: &Stage| {
            let Some(parser) = stage.parser() else { return stage.apply(&mut record) };
            for ((_, name), column) in
                projection.fields.iter().zip(&rows.fields).filter(|(it, _)| it.0 == parser)
            {
                let Some(column) = column else { continue };
                match column.value(row, &mut buffer) {
                    Some(cause) if name == ERROR_FIELD => record.labels.fail(json::ERROR_KIND, cause),
                    Some(value) => record.labels.extract(name, value),
                    None => {}
                }
            }
            true
        };

        self.stages.iter().all(&mut apply).then_some(record)
    }
}

impl Stage {
    pub(super) fn parser(&self) -> Option<Parser> {
        match self {
            Stage::Json(parameters) if parameters.is_empty() => Some(Parser::Json),
            Stage::Logfmt(parser) if parser.is_plain() => Some(Parser::Logfmt),
            _ => None,
        }
    }
}
