//! promtool's series notation: `up{job="a"}` for labels and `1+2x3 _ stale` for values.

use promql_parser::label::MatchOp;
use promql_parser::parser::Expr;
use quorate_promql::cell::STALE;
use quorate_promql::labels::NAME;
use quorate_promql::{LabelSet, Query};

/// The values of a series. They are expanded as they are read, so `1x1000000` costs nothing.
pub(crate) struct Values(Vec<Run>);

/// One token: `count` steps from `first`, or without samples if that is `None`.
#[derive(Clone, Copy)]
struct Run {
    first: Option<f64>,
    increment: f64,
    count: i64,
}

impl Values {
    /// The samples, if steps are `step_ms` apart.
    pub(crate) fn samples(&self, start_ms: i64, step_ms: i64) -> impl Iterator<Item = (i64, f64)> + '_ {
        let mut next: i64 = 0;
        self.0.iter().flat_map(move |&Run { first, increment, count }| {
            let steps = next..next.saturating_add(count);
            next = steps.end;
            // Repeated addition, as in Prometheus, so that rounding errors match.
            let values = std::iter::successors(first, move |value| {
                Some(if increment == 0.0 { *value } else { value + increment })
            });
            steps.map(move |step| step.saturating_mul(step_ms).saturating_add(start_ms)).zip(values)
        })
    }
}

/// Parses the labels of a series, including its name.
pub(crate) fn labels(text: &str) -> Result<LabelSet, String> {
    if matches!(text.trim(), "" | "{}") {
        return Ok(LabelSet::default());
    }
    let no_series = || format!("expected a series such as up{{job=\"a\"}}, got `{text}`");
    let query = Query::parse(text).map_err(|_| no_series())?;
    let Expr::VectorSelector(selector) = query.expr() else { return Err(no_series()) };
    let name = selector.name.iter().map(|name| (NAME, name.as_str()));
    let matchers = &selector.matchers.matchers;
    if matchers.iter().any(|matcher| matcher.op != MatchOp::Equal) || selector.offset.is_some() {
        return Err(no_series());
    }
    Ok(LabelSet::new(name.chain(matchers.iter().map(|matcher| (&*matcher.name, &*matcher.value)))))
}

/// Parses the values of a series.
pub(crate) fn values(text: &str) -> Result<Values, String> {
    if text.contains("{{") {
        return Err("native histograms are not supported".to_owned());
    }
    let parse =
        |token| run(token).ok_or_else(|| format!("expected values such as 1 2 _ stale 1+2x3, got `{token}`"));
    text.split_whitespace().map(parse).collect::<Result<_, _>>().map(Values)
}

fn run(token: &str) -> Option<Run> {
    let (base, times) = match token.split_once('x') {
        Some((base, times)) => (base, Some(times.parse::<i64>().ok().filter(|times| *times >= 0)?)),
        None => (token, None),
    };
    if base == "_" {
        return Some(Run { first: None, increment: 0.0, count: times.unwrap_or(1) });
    }

    let (first, increment) = match base.parse::<f64>() {
        Ok(value) => (value, 0.0),
        Err(_) if base == "stale" => (STALE, 0.0),
        Err(_) => {
            let is_sign = |(at, c): &(usize, char)| "+-".contains(*c) && !base[..*at].ends_with(['e', 'E']);
            let (at, _) = base.char_indices().skip(1).find(is_sign)?;
            (base[..at].parse().ok()?, base[at..].parse().ok()?)
        }
    };

    // `xN` adds N values after the first.
    Some(Run { first: Some(first), increment, count: times.unwrap_or(0).saturating_add(1) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expands_value_notation() {
        let check = |text: &str, expect: &str| {
            let show = |(at, value): (i64, f64)| match value.to_bits() == STALE.to_bits() {
                true => format!("{at}:stale"),
                false => format!("{at}:{value}"),
            };
            let found =
                values(text).map(|all| all.samples(0, 1).take(7).map(show).collect::<Vec<_>>().join(" "));
            assert_eq!(found.unwrap_or_else(|error| error), expect, "{text}");
        };
        check("1 2.5 _ stale", "0:1 1:2.5 3:stale");
        check("1+2x3 _x2 5x1", "0:1 1:3 2:5 3:7 6:5 7:5");
        check("-1-1x2 1e3-1e2x1 stalex1", "0:-1 1:-2 2:-3 3:1000 4:900 5:stale 6:stale");
        check("1 b", "expected values such as 1 2 _ stale 1+2x3, got `b`");
        check("_x99999999999 1", "99999999999:1");
        check("{{schema:1 sum:3}}x4", "native histograms are not supported");
    }

    #[test]
    fn parses_series_labels() {
        assert_eq!(labels(r#"up{b="1",a="x"}"#).unwrap().to_string(), r#"{__name__="up", a="x", b="1"}"#);
        assert_eq!(labels("{}").unwrap(), LabelSet::default());
        for text in ["up{a!=\"b\"}", "rate(x[5m])", "up offset 5m", "{"] {
            assert!(labels(text).unwrap_err().starts_with("expected a series"), "{text}");
        }
    }
}
