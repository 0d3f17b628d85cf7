//! Finds users' rules that report the same problem as an enabled built-in rule, so that it would be notified twice.
//!
//! A rule overlaps if it reads a metric that marks the problem. Thresholds are not compared: both rules fire once the
//! problem is bad enough.

use crate::preset::{self, DefaultPresets};
use crate::{Kind, Origin, Rule, RuleSet, built_in};
use promql_parser::parser::Expr;
use promql_parser::parser::token::{T_EQLC, T_LAND, T_LOR, T_LSS, T_LTE, T_LUNLESS, T_NEQ};
use quorate_common::config::Problem;
use quorate_promql::{Query, Selection};
use serde::Deserialize;
use std::collections::BTreeMap;

/// The job of the series of checks.
const CHECK_JOB: &str = "check";
/// Labels by which a rule selects a part of what a built-in rule covers.
const SCOPES: [&str; 7] = ["node", "instance", "cluster", "zone", "mountpoint", "device", "name"];

/// An entry of `overlaps` in a built-in rule's declaration: a condition by which another rule reports its problem.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Overlap {
    /// A metric that the condition finds to be 0.
    outage: Option<String>,
    /// The jobs of which it must select that metric.
    job: Option<Jobs>,
    /// Metrics of which the condition reads one, in any way. The remaining keys narrow this.
    metrics: Vec<String>,
    /// For each label, values of which it must select one.
    labels: BTreeMap<String, Vec<String>>,
    /// Text that it must contain.
    with: Option<String>,
    /// Text that it must not contain.
    without: Option<String>,
    /// Whether it must read nothing else.
    alone: bool,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Jobs {
    Hosts,
    NotHosts,
    Checks,
    NotChecks,
}

impl RuleSet {
    /// A warning for each rule in a file that overlaps enabled built-in rules. `host_job` is the job of agents' series.
    pub fn overlaps(&self, host_job: &str) -> Vec<Problem> {
        let mut groups = self.groups.clone();
        // Every installation has these. Which others `default` enables is stored in the registry.
        preset::select(&mut groups, &self.config, DefaultPresets::Core);
        let built_in = groups.iter().filter(|group| group.origin == Origin::Shipped).flat_map(|it| &it.rules);
        let enabled: Vec<&str> = built_in.map(|rule| &*rule.name).collect();

        let mut found = Vec::new();
        for group in &groups {
            let Origin::File(file) = &group.origin else { continue };
            let on_metrics =
                group.rules.iter().filter(|it| matches!(it.kind, Kind::Alert(_)) && it.logql.is_none());
            for rule in on_metrics {
                let mut names = overlapped(rule, host_job);
                names.retain(|name| enabled.contains(name));
                names.sort_unstable();
                names.dedup();

                if !names.is_empty() {
                    let place = format!("{}:{}", file.display(), rule.line);
                    found.push(Problem { place, message: message(rule, &names) });
                }
            }
        }
        found
    }
}

fn message(rule: &Rule, built_in: &[&str]) -> String {
    let plural = if built_in.len() > 1 { "s" } else { "" };
    let names = built_in.join("` and `");
    let name = &rule.name;
    let quoted = built_in.join("\", \"");
    let advice = match scope(&rule.expr) {
        Some(label) => format!(
            "it selects by `{label}`, so keep the built-in rule{plural} for the rest, \
             and either write an inhibit rule or add \"{name}\" to `rules.disabled`"
        ),
        None => format!("add either \"{name}\" or \"{quoted}\" to `rules.disabled`"),
    };
    format!(
        "rule `{name}` overlaps the built-in rule{plural} `{names}`, so one problem is notified twice: {advice}"
    )
}

/// A label that restricts a query to some nodes, filesystems or units. A matcher that only excludes some does not.
fn scope(query: &Query) -> Option<&'static str> {
    let selections = query.selections();
    let is_restricted = |label: &&str| {
        selections
            .iter()
            .any(|(selection, _)| !may_have(selection, label, "") && !may_have(selection, label, "?"))
    };
    SCOPES.into_iter().find(is_restricted)
}

/// The built-in rules that report what this one does, enabled or not.
fn overlapped(rule: &Rule, host_job: &str) -> Vec<&'static str> {
    let mut found = Vec::new();
    let mut open = vec![rule.expr.expr()];
    while let Some(expr) = open.pop() {
        match expr {
            Expr::Paren(inner) => open.push(&inner.expr),
            // The right side only narrows the result.
            Expr::Binary(binary) if matches!(binary.op.id(), T_LAND | T_LUNLESS) => open.push(&binary.lhs),
            Expr::Binary(binary) if binary.op.id() == T_LOR => open.extend([&*binary.lhs, &*binary.rhs]),
            _ => found.extend(outages(&rule.expr, expr, host_job).into_iter().chain(measures(expr))),
        }
    }
    found
}

/// For a condition such as `up == 0`.
fn outages(query: &Query, expr: &Expr, host_job: &str) -> Vec<&'static str> {
    let Expr::Binary(binary) = expr else { return Vec::new() };
    let (Expr::VectorSelector(selector), Expr::NumberLiteral(number)) = (&*binary.lhs, &*binary.rhs) else {
        return Vec::new();
    };
    let is_outage = match binary.op.id() {
        T_EQLC | T_LTE => number.val == 0.0,
        T_LSS | T_NEQ => number.val == 1.0,
        _ => false,
    };
    if !is_outage {
        return Vec::new();
    }

    let selection = query.selection(selector);
    let Some(metric) = selection.metric() else { return Vec::new() };
    let selects = |job| may_have(&selection, "job", job);
    let selects_other =
        |job| selection.exact().iter().all(|(name, values)| *name != "job" || *values != [job]);
    let selects_any = |jobs| match jobs {
        Jobs::Hosts => selects(host_job),
        Jobs::NotHosts => selects_other(host_job),
        Jobs::Checks => selects(CHECK_JOB),
        Jobs::NotChecks => selects_other(CHECK_JOB),
    };
    declaring(|overlap| overlap.outage.as_deref() == Some(metric) && overlap.job.is_none_or(selects_any))
}

/// For a condition on the usage or state of a host's resources.
fn measures(expr: &Expr) -> Vec<&'static str> {
    let text = expr.to_string();
    let selections = Query::parse(&text).map(|query| query.selections()).unwrap_or_default();

    declaring(|overlap| {
        selections.iter().any(|(selection, _)| overlap.is_read_by(selection))
            && overlap.with.as_ref().is_none_or(|part| text.contains(part))
            && overlap.without.as_ref().is_none_or(|part| !text.contains(part))
            && (!overlap.alone || selections.len() == 1)
    })
}

/// The built-in rules that declare such an overlap.
fn declaring(applies: impl Fn(&Overlap) -> bool) -> Vec<&'static str> {
    let rules = built_in::all().filter(|(_, declaration)| declaration.overlaps.iter().any(&applies));
    rules.map(|(name, _)| name).collect()
}

impl Overlap {
    fn is_read_by(&self, selection: &Selection) -> bool {
        let selects_one = |(label, values): (&String, &Vec<String>)| {
            values.iter().any(|value| may_have(selection, label, value))
        };
        self.metrics.iter().any(|metric| selection.metric() == Some(metric))
            && self.labels.iter().all(selects_one)
    }
}

fn may_have(selection: &Selection, label: &str, value: &str) -> bool {
    selection.all(|matcher| matcher.name != label || matcher.is_match(value))
}

#[cfg(test)]
mod tests {
    use crate::config::Config;
    use crate::revise;

    fn warnings(expr: &str, disabled: &[&str]) -> Vec<String> {
        let off = disabled.iter().map(|name| (*name).to_owned()).collect();
        let file = ("own.toml".to_owned(), format!("[[rule]]\nname = 'Own'\nexpr = '{expr}'"));
        let rules = revise(&Config { files: Vec::new(), off, ..Config::default() }, &[file]).unwrap();
        rules.overlaps("node").iter().map(ToString::to_string).collect()
    }

    #[test]
    fn names_the_built_in_rules_that_report_the_same_problem() {
        for (expr, expect) in [
            ("up == 0", "NodeDown TargetDown"),
            (r#"up{job="node"} < 1"#, "NodeDown"),
            (r#"up{job=~"nginx|redis"} != 1"#, "TargetDown"),
            ("probe_success == 0", "ServiceDown"),
            (r#"probe_success{job="blackbox"} == 0"#, ""),
            ("pg_up == 0 or redis_up == 0", "PostgreSQLDown RedisDown"),
            (
                r#"100 - avg by (instance) (irate(node_cpu_seconds_total{mode="idle"}[5m])) * 100 > 80"#,
                "CpuUsageHigh",
            ),
            (r#"rate(node_cpu_seconds_total{mode="steal"}[5m]) > 0.1"#, ""),
            (r#"node_load5 > count without (cpu, mode) (node_cpu_seconds_total{mode="idle"})"#, ""),
            ("node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes < 0.1", "HighMemoryUsage"),
            ("node_filesystem_avail_bytes < 1e9 and node_filesystem_readonly == 0", "DiskUsageHigh"),
            ("predict_linear(node_filesystem_free_bytes[1h], 3600) < 0", "DiskFullIn4Hours"),
            ("node_filesystem_readonly == 1", "FilesystemReadOnly"),
            ("queue_depth > 5 unless on (node) up == 0", ""),
            ("sum(up) < 3", ""),
        ] {
            let warning = warnings(expr, &[]).concat();
            let names: Vec<&str> = warning.split('"').skip(3).step_by(2).collect();
            assert_eq!(names.join(" "), expect, "{expr}: {warning}");
        }
    }

    #[test]
    fn a_narrow_rule_is_no_reason_to_disable_the_built_in_one() {
        for (matcher, is_narrow) in [
            (r#"mountpoint="/data""#, true),
            (r#"node=~"db.*""#, true),
            (r#"mountpoint!="/boot""#, false),
            (r#"node=~".+""#, false),
        ] {
            let warning = warnings(&format!("node_filesystem_avail_bytes{{{matcher}}} < 1e9"), &[]).concat();
            assert_eq!(warning.contains("keep the built-in rule"), is_narrow, "{warning}");
            assert_eq!(warning.contains("\"DiskUsageHigh\""), !is_narrow, "{warning}");
        }
    }

    #[test]
    fn disabling_either_rule_ends_the_warning() {
        let expect = "own.toml:1: rule `Own` overlaps the built-in rule `NodeDown`, so one problem is notified twice: \
                      add either \"Own\" or \"NodeDown\" to `rules.disabled`";
        assert_eq!(warnings("up == 0", &["TargetDown"]), [expect]);
        assert_eq!(warnings("up == 0", &["TargetDown", "NodeDown"]), [""; 0]);
        assert_eq!(warnings("up == 0", &["Own"]), [""; 0]);
    }
}
