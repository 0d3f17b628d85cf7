//! Converts inhibit rules.

use crate::fields::Fields;
use crate::report::Level;
use crate::{matchers, set};
use quorate_notify::matcher::are_empty;
use toml::Table;

/// How a Quorate rule confirms that a side is meant to match any alert.
const ANY_ALERT: &str = r#"alertname=~".+""#;

pub(crate) fn convert(file: &Fields<'_>) -> Vec<Table> {
    file.tables("inhibit_rules", "an inhibit rule").iter().map(rule).collect()
}

fn rule(fields: &Fields<'_>) -> Table {
    let mut table = Table::new();
    for side in ["source", "target"] {
        let own = matchers::convert(fields, &format!("{side}_"));
        if side == "source" && own.iter().all(|matcher| matcher.parts().0 == "severity") {
            report_built_in_sources(fields);
        }
        let mut texts = matchers::texts(&own);
        if are_empty(&own) {
            texts.push(ANY_ALERT.to_owned());
        }
        set(&mut table, side, texts);
    }

    set(&mut table, "equal", fields.texts("equal"));

    // A name has no effect on the rule.
    fields.get("name");
    fields.reject_unread();
    table
}

/// A label that both alerts lack counts as equal, and alerts such as `QuorumLost` have no `instance`.
fn report_built_in_sources(fields: &Fields<'_>) {
    let equal = fields.texts("equal");
    if let Some(label) = equal.first()
        && !equal.contains(&"alertname")
    {
        let text = format!(
            "lets a built-in alert without `{label}`, such as QuorumLost, inhibit every target without it; to prevent \
             that, add '{label}!=\"\"' to the source"
        );
        fields.report("equal", Level::Note, text);
    }
}
