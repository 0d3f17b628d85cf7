//! Limits on the work and memory of templates.
//!
//! Work is measured in bytes allocated or scanned; other operations have a fixed price. All expansions of one rule
//! evaluation share a budget. Once it is spent, each expansion still gets a small allowance, so an expensive template
//! does not break the ordinary labels and annotations beside it.

use crate::pattern::Patterns;

/// The default for the longest string value, and the longest output of one expansion.
const TEXT_BYTES_MAX: usize = 64 << 10;
/// Price of one action, operand or loop iteration.
pub const STEP_COST: usize = 64;

/// Work of one expansion: the guaranteed allowance and the limit.
const WORK_MIN: usize = 16 << 10;
const WORK_MAX: usize = 16 << 20;
/// Work of one rule evaluation.
const RULE_WORK_MAX: usize = 128 << 20;
/// Output that every expansion may produce.
const OUTPUT_BYTES_MIN: usize = 2 << 10;
/// Output for one result, in strings of the longest size, and for one rule evaluation. Alerts keep it in memory.
const RESULT_OUTPUT_TEXTS_MAX: usize = 2;
const RULE_OUTPUT_BYTES_MAX: usize = 8 << 20;

/// What the templates of one rule evaluation have used so far.
pub struct Budget {
    text_bytes_max: usize,
    work: usize,
    output_bytes: usize,
    result_output_bytes: usize,
    /// Work left for the current expansion.
    work_left: usize,
    pub(crate) patterns: Patterns,
}

impl Default for Budget {
    fn default() -> Budget {
        Budget::new(TEXT_BYTES_MAX)
    }
}

impl Budget {
    /// An unused budget that allows strings of this length.
    pub fn new(text_bytes_max: usize) -> Budget {
        let text_bytes_max = text_bytes_max.max(OUTPUT_BYTES_MIN);
        let patterns = Patterns::default();
        Budget { text_bytes_max, work: 0, output_bytes: 0, result_output_bytes: 0, work_left: 0, patterns }
    }

    /// Forgets what was used, but keeps the compiled patterns.
    pub fn renew(&mut self) {
        self.work = 0;
        self.output_bytes = 0;
        self.result_output_bytes = 0;
    }

    /// The longest string value.
    pub fn text_bytes_max(&self) -> usize {
        self.text_bytes_max
    }

    /// Starts on the labels and annotations of another result.
    pub fn next_result(&mut self) {
        self.result_output_bytes = 0;
    }

    /// Starts an expansion and returns how long its output may be.
    pub(crate) fn begin(&mut self) -> usize {
        self.work_left = RULE_WORK_MAX.saturating_sub(self.work).clamp(WORK_MIN, WORK_MAX);
        let of_rule = RULE_OUTPUT_BYTES_MAX.saturating_sub(self.output_bytes);
        let of_result =
            (RESULT_OUTPUT_TEXTS_MAX * self.text_bytes_max).saturating_sub(self.result_output_bytes);
        of_rule.min(of_result).clamp(OUTPUT_BYTES_MIN, self.text_bytes_max)
    }

    /// Records the output of a finished expansion.
    pub fn end(&mut self, output_bytes: usize) {
        self.output_bytes += output_bytes;
        self.result_output_bytes += output_bytes;
    }

    /// Pays for work before it is done.
    pub fn spend(&mut self, cost: usize) -> Result<(), String> {
        self.work += cost.min(self.work_left);
        self.work_left = self
            .work_left
            .checked_sub(cost)
            .ok_or("work limit exceeded; use fewer loops, queries or regular expressions")?;
        Ok(())
    }
}

/// Fails if a string of this length exceeds the limit.
pub fn check_length(bytes: usize, limit: usize) -> Result<(), String> {
    if bytes > limit { Err(format!("longer than {limit} bytes")) } else { Ok(()) }
}
