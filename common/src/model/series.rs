//! A series: a metric with labels, and how its values become 64-bit cells.

use super::label::{Labels, is_legacy_metric_name, write_quoted};
use super::words;
use std::sync::Arc;

words! {
    /// The type of a metric.
    MetricKind {
        /// Only increases; a decrease is a reset.
        Counter = "counter",
        /// Goes up and down.
        Gauge = "gauge",
    }
}

words! {
    /// The retention class of a series.
    SeriesClass {
        /// Host and operating system metrics.
        System = "system",
        /// Groups of processes.
        Process = "process",
        /// Everything else.
        Other = "other",
    }
}

words! {
    /// The time span of history that is sealed at once, derived from the sampling interval.
    Window {
        /// Five minutes, for intervals below five seconds.
        Short = "short",
        /// One hour, for intervals below thirty seconds.
        Medium = "medium",
        /// Two hours, for all others.
        Long = "long",
    }
}

impl Window {
    /// The window class of a group that is sampled every `interval_ms`.
    pub const fn of_interval_ms(interval_ms: u32) -> Window {
        match interval_ms {
            0..5_000 => Window::Short,
            5_000..30_000 => Window::Medium,
            _ => Window::Long,
        }
    }
}

/// How a metric's values are encoded in 64 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum CellForm {
    /// `value = cell × unit ÷ 10^scale`, exact as long as the integer is.
    Integer {
        /// Decimal places, 0 to 9.
        scale: u8,
        /// The multiplier, such as 1024 or 4096; at least 1.
        unit: u32,
    },
    /// The bits of an IEEE 754 double.
    Float,
}

impl CellForm {
    /// Unscaled integers.
    pub const COUNT: CellForm = CellForm::Integer { scale: 0, unit: 1 };

    /// Decodes a cell.
    #[inline]
    pub fn value(self, cell: i64) -> f64 {
        match self {
            CellForm::Integer { scale: 0, unit } => cell as f64 * f64::from(unit),
            CellForm::Integer { scale, unit } => cell as f64 * f64::from(unit) / power_of_ten(scale),
            CellForm::Float => f64::from_bits(cell.cast_unsigned()),
        }
    }

    /// The cell nearest to a value. NaN and infinities become 0 in an integer cell, so sources that can produce them
    /// are registered as [`CellForm::Float`].
    #[inline]
    pub fn cell(self, value: f64) -> i64 {
        match self {
            CellForm::Integer { scale, unit } => {
                (value * power_of_ten(scale) / f64::from(unit)).round() as i64
            }
            CellForm::Float => value.to_bits().cast_signed(),
        }
    }
}

/// Uses a table, because it is called for every sample read.
#[inline]
fn power_of_ten(scale: u8) -> f64 {
    const POWERS: [f64; 10] = [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9];
    POWERS.get(usize::from(scale)).copied().unwrap_or_else(|| (0..scale).map(|_| 10.0).product())
}

/// A metric's name, type and value encoding.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Metric {
    /// A valid Prometheus metric name.
    pub name: Arc<str>,
    /// Counter or gauge.
    pub kind: MetricKind,
    /// How values become cells.
    pub form: CellForm,
}

/// One series as registered: a metric with labels.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SeriesSpec {
    /// Its metric.
    pub metric: Metric,
    /// Its own labels, without those that identify the node.
    pub labels: Labels,
}

impl std::fmt::Display for SeriesSpec {
    /// Prometheus syntax: `a{b="c"}`, or `{"a.b",c="d"}` if the name needs quotes.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = &self.metric.name;
        let labels = self.labels.to_string();
        if is_legacy_metric_name(name) {
            return write!(f, "{name}{labels}");
        }
        f.write_str("{")?;
        write_quoted(f, name)?;
        match labels.strip_prefix('{') {
            Some(pairs) => write!(f, ",{pairs}"),
            None => f.write_str("}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_needs_quotes_goes_inside_the_braces() {
        let text = |name: &str, pairs: &[(&str, &str)]| {
            let metric = Metric { name: name.into(), kind: MetricKind::Gauge, form: CellForm::Float };
            SeriesSpec { metric, labels: Labels::new(pairs.iter().copied()).unwrap() }.to_string()
        };
        assert_eq!(text("a:b", &[("c", "d")]), r#"a:b{c="d"}"#);
        assert_eq!(text("a.b", &[("c", "d")]), r#"{"a.b",c="d"}"#);
        assert_eq!(text("a.b", &[]), r#"{"a.b"}"#);
    }

    #[test]
    fn integer_cells_are_exact() {
        let centi = CellForm::Integer { scale: 2, unit: 1 };
        assert_eq!(centi.cell(12.34), 1234);
        assert_eq!(centi.value(1234), 12.34);
        let pages = CellForm::Integer { scale: 0, unit: 4096 };
        assert_eq!(pages.value(3), 12_288.0);
        assert_eq!(pages.cell(12_288.0), 3);
    }

    #[test]
    fn float_cells_keep_their_bits() {
        for value in [0.0, -0.0, f64::NAN, f64::INFINITY, f64::MIN_POSITIVE, f64::MAX] {
            assert_eq!(CellForm::Float.value(CellForm::Float.cell(value)).to_bits(), value.to_bits());
        }
    }

    #[test]
    fn window_follows_interval() {
        for (interval_ms, expect) in [
            (1, Window::Short),
            (4_999, Window::Short),
            (5_000, Window::Medium),
            (29_999, Window::Medium),
            (30_000, Window::Long),
            (3_600_000, Window::Long),
        ] {
            assert_eq!(Window::of_interval_ms(interval_ms), expect);
        }
    }
}
