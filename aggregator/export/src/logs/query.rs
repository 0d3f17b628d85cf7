//! Writes the LogQL that fetches exported lines. It may select too many, because the caller filters them again.

use super::encode::{ORIGIN, SERVICE_NAME, classic_name, is_added, origin};
use quorate_logs::LabelMatcher;
use std::collections::BTreeMap;

/// Longer patterns are left out, because proxies limit the length of a URL.
const PATTERN_BYTES_MAX: usize = 1_000;
const FILTERS_MAX: usize = 2;

/// The matchers of disjoint selectors that together select the exported streams that satisfy `matchers`.
pub(super) fn selectors(matchers: &[LabelMatcher], external: &BTreeMap<String, String>) -> Vec<String> {
    // A label that is absent here may be present in Loki.
    let may_be_added = |name: &str| is_added(name) || name == SERVICE_NAME || external.contains_key(name);
    let is_same = |it: &&LabelMatcher| {
        classic_name(&it.name) == it.name
            && it.value.len() <= PATTERN_BYTES_MAX
            && !(may_be_added(&it.name) && it.matches(""))
    };
    let own: Vec<&LabelMatcher> = matchers.iter().filter(is_same).collect();
    let with = |more: &[String]| {
        let own = own.iter().map(|it| matcher(&it.name, it.operator(), &it.value));
        own.chain(more.iter().cloned()).collect::<Vec<_>>().join(", ")
    };

    let origin = origin(external);
    let external = external.iter().map(|(name, value)| matcher(name, "=", value));
    let external: Vec<String> = external.collect();
    if !origin.is_empty() {
        return vec![with(&external), with(&[matcher(ORIGIN, "=", &origin)])];
    }

    // Loki requires a positive matcher that an empty value does not satisfy.
    if own.iter().any(|it| !it.is_negated && !it.matches("")) {
        return vec![with(&external)];
    }

    let halves = [matcher("node", "=~", ".+"), format!(r#"node="", {SERVICE_NAME}=~".+""#)];
    halves.map(|half| with(&[&external[..], &[half]].concat())).into()
}

/// Line filters that pass at least the lines that contain one needle of each list, ignoring ASCII case.
pub(super) fn filters(needles: &[Vec<String>]) -> String {
    let is_plain = |needle: &String| needle.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic());
    let patterns = needles.iter().filter(|list| list.iter().all(is_plain)).map(|list| any_of(list));
    let patterns = patterns.filter(|pattern| pattern.len() <= PATTERN_BYTES_MAX).take(FILTERS_MAX);
    patterns.map(|pattern| matcher(" ", "|~ ", &format!("(?i){pattern}"))).collect()
}

pub(super) fn matcher(name: &str, operator: &str, value: &str) -> String {
    format!("{name}{operator}{}", serde_json::Value::from(value))
}

/// A regular expression that matches any of some texts.
pub(super) fn any_of(texts: &[impl AsRef<str>]) -> String {
    let escape = |c: char| r"\.+*?()|[]{}^$".contains(c).then_some('\\').into_iter().chain([c]);
    texts
        .iter()
        .map(|text| text.as_ref().chars().flat_map(escape).collect())
        .collect::<Vec<String>>()
        .join("|")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_allow_for_added_labels_and_quote_values() {
        let check = |pairs: &[(&str, &str)], external: &[(&str, &str)], expect: &[&str]| {
            let own = pairs
                .iter()
                .map(|(name, value)| LabelMatcher::new((*name).into(), (*value).into(), None, false));
            let external = external.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
            assert_eq!(selectors(&own.collect::<Vec<_>>(), &external), expect);
        };
        let (site, origin) = ([("site", "eu")], r#"quorate_origin="site=eu""#);
        check(&[("job", "a\"}"), ("k8s.pod", "x")], &[("shard", "")], &[r#"job="a\"}", shard="""#]);
        check(&[("site", ""), ("service_name", "")], &site, &[r#"site="eu""#, origin]);
        // Not the streams of another installation, whose external label has that value.
        check(&[("site", "us")], &site, &[r#"site="us", site="eu""#, &format!(r#"site="us", {origin}"#)]);
        check(&[("a", "")], &[], &[r#"a="", node=~".+""#, r#"a="", node="", service_name=~".+""#]);
    }

    #[test]
    fn needles_stay_text() {
        let needles = [vec!["é".to_owned()], vec!["a.b".to_owned(), "\"|".to_owned()]];
        assert_eq!(filters(&needles), r#" |~ "(?i)a\\.b|\"\\|""#);
    }
}
