//! The exposition formats: Prometheus text 0.0.4 and OpenMetrics 1.0.0.

use super::escaping::{Escaping, is_legacy};
use super::family::{Family, Point};
use quorate_common::model::series::MetricKind;
use quorate_promql::text_of;
use std::fmt::Write;

/// An exposition format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// Prometheus text format.
    Prometheus,
    /// OpenMetrics text format.
    OpenMetrics,
}

impl Format {
    /// Negotiates the format from an `Accept` header. Defaults to Prometheus text.
    pub(crate) fn of(accept: &str) -> Format {
        let best = |format: Format| {
            let weights = accept.split(',').filter(|range| format.is_accepted_by(range)).map(weight);
            weights.fold(0.0_f32, f32::max)
        };
        let open = best(Format::OpenMetrics);
        if open > 0.0 && open >= best(Format::Prometheus) { Format::OpenMetrics } else { Format::Prometheus }
    }

    /// The escaping scheme of the most preferred range of an `Accept` header that selects this format.
    pub(crate) fn escaping(self, accept: &str) -> Option<Escaping> {
        let ranges = accept.rsplit(',').filter(|range| self.is_accepted_by(range));
        let best = ranges.max_by(|left, right| weight(left).total_cmp(&weight(right)))?;
        best.split(';').find_map(|part| Escaping::of(part.trim().strip_prefix("escaping=")?))
    }

    /// The `Content-Type` value.
    pub(crate) fn media_type(self, escaping: Option<Escaping>) -> String {
        let media_type = match self {
            Format::Prometheus => "text/plain; version=0.0.4; charset=utf-8",
            Format::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        };
        escaping.map_or(media_type.to_owned(), |scheme| format!("{media_type}; escaping={}", scheme.as_str()))
    }

    /// Renders all non-empty families. Values are not validated against the metric type. A scraper that asks for no
    /// escaping scheme gets underscores, as from Prometheus.
    pub(crate) fn text(self, families: &[Family], escaping: Option<Escaping>) -> String {
        let mut text = String::new();
        let escaping = escaping.unwrap_or(Escaping::Underscores);
        let families = families.iter().filter(|family| !family.points.is_empty());
        let names = escaping.names(families.clone().map(|family| &*family.name), true);
        for (family, name) in families.zip(names) {
            self.head(&mut text, &name, family);
            for point in &family.points {
                self.point(&mut text, &name, point, escaping);
            }
        }

        if self == Format::OpenMetrics {
            text.push_str("# EOF\n");
        }
        text
    }

    /// Whether a media range selects this format. Wildcards select Prometheus text.
    fn is_accepted_by(self, range: &str) -> bool {
        let mut parts = range.split(';').map(str::trim);
        let media = parts.next().unwrap_or_default().to_ascii_lowercase();
        let version = parts.find_map(|part| part.strip_prefix("version="));
        match self {
            Format::Prometheus => matches!(media.as_str(), "text/plain" | "text/*" | "*/*"),
            Format::OpenMetrics => {
                media == "application/openmetrics-text" && matches!(version, None | Some("1.0.0" | "0.0.1"))
            }
        }
    }

    fn head(self, text: &mut String, name: &str, family: &Family) {
        let kind = match (family.kind, self) {
            (Some(MetricKind::Counter), Format::OpenMetrics) if !name.ends_with("_total") => "unknown",
            (Some(MetricKind::Counter), _) => "counter",
            (Some(MetricKind::Gauge), _) => "gauge",
            (None, Format::Prometheus) => "untyped",
            (None, Format::OpenMetrics) => "unknown",
        };

        // OpenMetrics names a counter family without the `_total` suffix.
        let is_trimmed = self == Format::OpenMetrics && kind == "counter";
        let mut written = String::new();
        push_name(&mut written, if is_trimmed { name.trim_end_matches("_total") } else { name }, true);

        if !family.help.is_empty() {
            writeln!(text, "# HELP {written} {}", family.help).ok();
        }

        writeln!(text, "# TYPE {written} {kind}").ok();
    }

    fn point(self, text: &mut String, name: &str, point: &Point, escaping: Escaping) {
        // A quoted metric name goes inside the braces.
        let mut is_open = !is_legacy(name, true);
        if is_open {
            text.push('{');
        }

        push_name(text, name, true);
        let labels = escaping.names(point.labels.iter().map(|(label, _)| &**label), false);
        for (label, (_, value)) in labels.iter().zip(&point.labels) {
            text.push(if std::mem::replace(&mut is_open, true) { ',' } else { '{' });
            push_name(text, label, false);
            text.push('=');
            push_quoted(text, value);
        }

        if is_open {
            text.push('}');
        }

        write!(text, " {}", text_of(point.value)).ok();
        if let Some(at) = point.at {
            let ms = at.0.div_euclid(1_000_000);
            match self {
                Format::Prometheus => write!(text, " {ms}").ok(),
                Format::OpenMetrics => write!(text, " {}", seconds(ms)).ok(),
            };
        }
        text.push('\n');
    }
}

/// Formats milliseconds as seconds with exactly three decimals.
fn seconds(ms: i64) -> String {
    let sign = if ms < 0 { "-" } else { "" };
    let ms = ms.unsigned_abs();
    format!("{sign}{}.{:03}", ms / 1000, ms % 1000)
}

/// The `q` value of a media range: 1 if absent, 0 if invalid.
fn weight(range: &str) -> f32 {
    let weight = range.split(';').skip(1).find_map(|part| part.trim().strip_prefix("q="));
    weight.map_or(1.0, |weight| weight.trim().parse().unwrap_or(0.0))
}

fn push_name(text: &mut String, name: &str, is_metric: bool) {
    if is_legacy(name, is_metric) { text.push_str(name) } else { push_quoted(text, name) }
}

fn push_quoted(text: &mut String, value: &str) {
    text.push('"');
    for character in value.chars() {
        match character {
            '\\' => text.push_str("\\\\"),
            '"' => text.push_str("\\\""),
            '\n' => text.push_str("\\n"),
            other => text.push(other),
        }
    }
    text.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::catalog;
    use quorate_common::model::time::WallTime;

    #[test]
    fn negotiates_format_from_accept() {
        let check = |accept: &str, expect: Format| assert_eq!(Format::of(accept), expect, "{accept}");
        check("", Format::Prometheus);
        check("*/*", Format::Prometheus);
        check("text/html,*/*;q=0.8", Format::Prometheus);
        check("application/openmetrics-text", Format::OpenMetrics);
        check("application/openmetrics-text; version=1.0.0; q=0.5, text/plain;q=0.7", Format::Prometheus);
        check("application/openmetrics-text;version=2.0.0,text/plain;q=0.1", Format::Prometheus);
        check("application/openmetrics-text;q=0", Format::Prometheus);
        let prometheus = "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.6,\
                          application/openmetrics-text;version=0.0.1;q=0.5,text/plain;version=0.0.4;q=0.2,*/*;q=0.1";
        check(prometheus, Format::OpenMetrics);
    }

    #[test]
    fn quotes_or_escapes_names_as_accepted() {
        let family = Family { name: "cart.items".into(), help: "", kind: None, points: Vec::new() };
        let families = [family.with(&[("a", "1"), ("k8s.pod", "p")], 2.0).with(&[], 3.0)];
        let text = |accept: &str| Format::of(accept).text(&families, Format::of(accept).escaping(accept));
        assert_eq!(
            text("text/plain;version=1.0.0; escaping=allow-utf-8;q=0.4,text/plain;version=0.0.4;q=0.3"),
            "# TYPE \"cart.items\" untyped\n{\"cart.items\",a=\"1\",\"k8s.pod\"=\"p\"} 2\n{\"cart.items\"} 3\n"
        );
        let escaped = "# TYPE cart_items untyped\ncart_items{a=\"1\",k8s_pod=\"p\"} 2\ncart_items 3\n";
        assert_eq!(text(""), escaped);
        assert_eq!(text("text/plain,text/plain;escaping=allow-utf-8;q=0.5"), escaped);
    }

    #[test]
    fn renders_both_formats() {
        let mut family = Family::of(&catalog::REFUSALS).with(&[("reason", "a\"b\\c\nd")], 3.0);
        family.points[0].at = Some(WallTime(1_500_000_000));
        let empty = Family::of(&catalog::SESSIONS);
        let untyped = Family { name: "x".into(), help: "", kind: None, points: Vec::new() };
        let families = [family, empty, untyped.with(&[], f64::NEG_INFINITY)];
        let help = catalog::REFUSALS.help;
        let value = "quorate_refusals_total{reason=\"a\\\"b\\\\c\\nd\"} 3";
        let prometheus = format!(
            "# HELP quorate_refusals_total {help}\n# TYPE quorate_refusals_total counter\n{value} 1500\n\
             # TYPE x untyped\nx -Inf\n"
        );
        assert_eq!(Format::Prometheus.text(&families, None), prometheus);
        let open = format!(
            "# HELP quorate_refusals {help}\n# TYPE quorate_refusals counter\n{value} 1.500\n\
             # TYPE x unknown\nx -Inf\n# EOF\n"
        );
        assert_eq!(Format::OpenMetrics.text(&families, None), open);
    }
}
