//! Prometheus' escaping schemes, for scrapers that do not accept UTF-8 metric and label names.

use quorate_common::model::label::{is_legacy_metric_name, is_legacy_name};
use std::borrow::Cow;
use std::collections::HashMap;

/// How a name such as `http.status_code` is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Escaping {
    /// `"http.status_code"`, in quotes.
    AllowUtf8,
    /// `http_status_code`
    Underscores,
    /// `http_dot_status__code`
    Dots,
    /// `U__http_2e_status__code`
    Values,
}

impl Escaping {
    /// The scheme that the `escaping` parameter of a media type names.
    pub(crate) fn of(parameter: &str) -> Option<Escaping> {
        let all = [Escaping::AllowUtf8, Escaping::Underscores, Escaping::Dots, Escaping::Values];
        all.into_iter().find(|scheme| scheme.as_str() == parameter)
    }

    /// Its name in a media type.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Escaping::AllowUtf8 => "allow-utf-8",
            Escaping::Underscores => "underscores",
            Escaping::Dots => "dots",
            Escaping::Values => "values",
        }
    }

    /// Escapes distinct names so that they stay distinct: one that would collide with another uses `Values`. A
    /// duplicate label name would fail the whole scrape.
    pub(crate) fn names<'a>(
        self,
        names: impl Iterator<Item = &'a str> + Clone,
        is_metric: bool,
    ) -> Vec<Cow<'a, str>> {
        let escaped: Vec<Cow<'a, str>> = names.clone().map(|name| self.name(name, is_metric)).collect();
        if escaped.iter().all(|name| matches!(name, Cow::Borrowed(_))) {
            return escaped;
        }

        let mut uses: HashMap<&str, usize> = HashMap::new();
        for name in &escaped {
            *uses.entry(name).or_default() += 1;
        }

        let distinct = |(name, escaped): (&'a str, &Cow<'a, str>)| match uses.get(&**escaped) {
            Some(1) => escaped.clone(),
            _ => Escaping::Values.name(name, is_metric),
        };
        names.zip(&escaped).map(distinct).collect()
    }

    fn name(self, name: &str, is_metric: bool) -> Cow<'_, str> {
        if self == Escaping::AllowUtf8 || is_legacy(name, is_metric) {
            return name.into();
        }

        let mut out = String::from(if self == Escaping::Values { "U__" } else { "" });
        for (at, next) in name.char_indices() {
            let is_valid =
                next.is_ascii_alphabetic() || next == ':' && is_metric || next.is_ascii_digit() && at > 0;
            match (self, next) {
                _ if is_valid => out.push(next),
                (Escaping::Underscores, _) => out.push('_'),
                (Escaping::Dots, '.') => out.push_str("_dot_"),
                (Escaping::Dots, _) | (_, '_') => out.push_str("__"),
                _ => out.push_str(&format!("_{:x}_", u32::from(next))),
            }
        }
        out.into()
    }
}

/// Whether a name needs neither quotes nor escaping.
pub(crate) fn is_legacy(name: &str, is_metric: bool) -> bool {
    if is_metric { is_legacy_metric_name(name) } else { is_legacy_name(name) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_names_and_keeps_them_distinct() {
        let names = ["a_b", "http.status_code", "1é:", "a.b"];
        for (scheme, expect) in [
            ("allow-utf-8", names),
            ("underscores", ["a_b", "http_status_code", "___", "U__a_2e_b"]),
            ("dots", ["a_b", "http_dot_status__code", "______", "a_dot_b"]),
            ("values", ["a_b", "U__http_2e_status__code", "U___31__e9__3a_", "U__a_2e_b"]),
        ] {
            assert_eq!(Escaping::of(scheme).unwrap().names(names.into_iter(), false), expect);
        }
        assert_eq!(Escaping::Underscores.names(["job:a.b"].into_iter(), true), ["job:a_b"]);
    }
}
