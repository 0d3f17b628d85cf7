//! Applies a log query's label filters to columns, so that only the lines that pass them are read.

use crate::pipeline::classifier::{Classifier, Usage};
use crate::pipeline::{Pipeline, Scratch};
use quorate_logs::{Projection, Rows};
use quorate_promql::{Budget, Overrun};

pub(super) struct RowFilter {
    pipeline: Pipeline,
    scratch: Scratch,
    classifier: Classifier<bool>,
}

impl RowFilter {
    /// `None` if columns cannot rule out any line.
    pub(super) fn new(pipeline: &Pipeline) -> Option<RowFilter> {
        let pipeline = pipeline.label_filters()?;
        let projection = pipeline.projection(pipeline.used_names(Some(Vec::new())).as_deref())?;
        let classifier = Classifier::new(&pipeline, projection, &[], |_| Usage::Nothing);
        Some(RowFilter { scratch: Scratch::new(&pipeline), pipeline, classifier })
    }

    pub(super) fn projection(&self) -> Projection {
        self.classifier.projection.clone()
    }

    /// The rows that pass.
    pub(super) fn apply(&mut self, rows: &Rows<'_>, budget: &Budget<'_>) -> Result<Vec<usize>, Overrun> {
        let RowFilter { pipeline, scratch, classifier } = self;
        classifier.classify(rows);

        let mut passed = Vec::new();
        for (stream, run) in &rows.runs {
            for row in run.clone() {
                let outcome = &mut classifier.outcomes[classifier.classes[row] as usize];
                if outcome.is_none() {
                    scratch.prepare(budget)?;
                    *outcome =
                        Some(pipeline.run_row(stream, rows, row, &classifier.projection, scratch).is_some());
                }
                if *outcome == Some(true) && rows.range.contains(&rows.positions[row].0) {
                    passed.push(row);
                }
            }
        }
        Ok(passed)
    }
}
