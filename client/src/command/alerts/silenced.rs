//! Matches alerts against silences as the aggregator does, because the gRPC API does not say which are silenced.

use crate::view::{Alert, Silence};
use quorate_common::model::alert::AlertState;
use quorate_regexp::LabelMatcher;

/// The matchers of each active silence.
#[derive(Debug, Default)]
pub(crate) struct ActiveSilences(Vec<Vec<LabelMatcher>>);

impl ActiveSilences {
    /// Skips silences with a matcher that this version cannot parse.
    pub(crate) fn new(silences: &[Silence]) -> ActiveSilences {
        let parse = |silence: &Silence| silence.matchers.iter().map(|text| parse_matcher(text)).collect();
        ActiveSilences(
            silences.iter().filter(|silence| silence.state == "active").filter_map(parse).collect(),
        )
    }

    /// Whether an unresolved alert is silenced.
    pub(crate) fn contains(&self, alert: &Alert) -> bool {
        let matches = |it: &LabelMatcher| it.matches(alert.labels.get(&it.name).map_or("", String::as_str));
        alert.state != Some(AlertState::Resolved)
            && self.0.iter().any(|matchers| matchers.iter().all(matches))
    }
}

/// Parses the form that the aggregator lists: a name, bare or as a JSON string, an operator and a JSON string.
fn parse_matcher(text: &str) -> Option<LabelMatcher> {
    let (name, rest) = if text.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
        (strings.next()?.ok()?, text.get(strings.byte_offset()..)?)
    } else {
        let (name, rest) = text.split_at(text.find(['=', '!'])?);
        (name.to_owned(), rest)
    };
    let (operator, value) = rest.split_at(rest.find('"')?);
    let value = serde_json::from_str(value).ok()?;
    LabelMatcher::of_silence(name, value, operator.ends_with('~'), operator.starts_with('!'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::{current, v1};

    #[test]
    fn matches_like_the_aggregator() {
        let labels =
            [("node", "db-3"), ("severity", "page")].map(|(name, value)| (name.into(), value.into()));
        let severity = v1::Severity::Critical.into();
        let message = v1::Alert { labels: labels.into(), severity, ..v1::Alert::default() };
        let alert = Alert::from(current::recode::<current::Alert>(&message));
        let check = |state: v1::SilenceState, matchers: &[&str], expect: bool| {
            let texts = matchers.iter().map(ToString::to_string).collect();
            let silence = v1::Silence { state: state.into(), matchers: texts, ..v1::Silence::default() };
            assert_eq!(ActiveSilences::new(&[silence.into()]).contains(&alert), expect, "{matchers:?}");
        };
        let active = v1::SilenceState::Active;
        check(active, &[], true);
        check(v1::SilenceState::Pending, &[], false);
        check(active, &[r#"node="db-3""#, r#"team!="web""#], true);
        check(active, &[r#"node="db-3""#, r#"team="web""#], false);
        check(active, &[r#"node="db.3""#], false);
        check(active, &[r#"node=~"db-\\d""#], true);
        check(active, &[r#"node=~"db""#], false);
        check(active, &[r#"node!~"db.*""#], false);
        check(active, &[r#"severity="page""#, r#""a=b"!="c""#, r#"node!~"{id}""#], true);
        check(active, &[r#"severity="critical""#], false);
        check(active, &[r#"severity!="page""#], false);
    }
}
