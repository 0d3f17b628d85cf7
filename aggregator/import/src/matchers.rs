//! Converts the three ways to write matchers: `match`, `match_re` and `matchers`.

use crate::fields::Fields;
use crate::report::Level;
use quorate_notify::matcher::{Dialect, MatchOperator, Matcher, parse_list};

/// All matchers of a route, or of the side of an inhibit rule whose keys start with `prefix`.
pub(crate) fn convert(fields: &Fields<'_>, prefix: &str) -> Vec<Matcher> {
    let mut all = Vec::new();
    for (key, how) in [("match", MatchOperator::Is), ("match_re", MatchOperator::Like)] {
        let pairs = fields.table(&format!("{prefix}{key}"));
        for name in pairs.keys() {
            match Matcher::new(name, how, pairs.text(name).unwrap_or_default()) {
                Ok(matcher) => all.push(matcher),
                Err(error) => pairs.report(name, Level::Error, format_args!("is invalid: {error}")),
            }
        }
    }

    let key = format!("{prefix}matchers");
    for text in fields.texts(&key).into_iter().filter(|text| !text.trim().is_empty()) {
        match parse_list(text, Dialect::Alertmanager) {
            Ok(list) => {
                if parse_list(text, Dialect::Lenient).is_ok_and(|selected| selected != list) {
                    let advice = "Alertmanager reads single quotes or a second `=` as part of the value, and so does \
                                  the result; remove them unless that is intended";
                    fields.report(&key, Level::Note, format_args!("has `{text}`: {advice}"));
                }
                all.extend(list);
            }
            Err(error) => fields.report(&key, Level::Error, format_args!("is invalid: {error}")),
        }
    }
    all
}

/// The matchers as a config value.
pub(crate) fn texts(matchers: &[Matcher]) -> Vec<String> {
    matchers.iter().map(ToString::to_string).collect()
}
