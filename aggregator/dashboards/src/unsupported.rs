//! Lists the parts of a dashboard that the browser does not draw, by the table that the browser itself uses.

use crate::model::{Model, list, text};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

static SUPPORT: LazyLock<Value> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../../web/src/dashboard/support.json")).unwrap_or_default()
});

/// Where data sources have their query.
const QUERY_KEYS: [&str; 9] =
    ["expr", "expression", "query", "rawSql", "target", "measurement", "scenarioId", "metricName", "panelId"];
/// Ends a cycle of panels that use each other's queries.
const HOPS_MAX: usize = 4;
const DATE_FORMATS: [&str; 3] = ["date", "date:iso", "date:seconds"];
const LINES_MAX: usize = 200;

/// One line for each such part.
pub(crate) fn of(model: &Model) -> Vec<String> {
    let variables = list(&model.json()["templating"]["list"]).iter().filter_map(|variable| {
        let problem = of_variable(variable, model)?;
        Some(format!("variable `{:.80}`: {problem}", text(&variable["name"])))
    });

    let unusable = unusable_variables(model);
    let panels = model.panels().into_iter().flat_map(|panel| {
        let title = panel["title"].as_str().filter(|title| !title.is_empty());
        let name = title
            .map_or_else(|| format!("{:.20}", panel["id"].to_string()), |title| format!("`{title:.80}`"));
        of_panel(panel, model, &unusable).into_iter().map(move |part| format!("panel {name}: {part}"))
    });

    let lost: BTreeSet<&str> =
        model.panels().into_iter().flat_map(|panel| list(&panel["notConverted"])).map(text).collect();
    let layout = lost.into_iter().map(|part| format!("layout: {part:.80}"));
    let mut lines: Vec<String> = layout.chain(variables).chain(panels).collect();
    if lines.len() > LINES_MAX {
        let more = lines.split_off(LINES_MAX).len();
        lines.push(format!("and {more} more"));
    }
    lines
}

fn of_variable(variable: &Value, model: &Model) -> Option<String> {
    if let Some(kind) = lacking("variables", variable["type"].as_str()) {
        return Some(format!("the type `{kind:.80}`"));
    }
    let source = lacking("datasources", source_type(&variable["datasource"], model))?;
    let is_queried = matches!(text(&variable["type"]), "query" | "adhoc") && source != "mixed";
    is_queried.then(|| format!("the data source `{source:.80}`"))
}

/// Those that are not supported, and those that depend on them.
fn unusable_variables(model: &Model) -> BTreeSet<&str> {
    let mut dependents: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut pending = Vec::new();
    for variable in list(&model.json()["templating"]["list"]) {
        let name = text(&variable["name"]);
        let query = &variable["query"];
        for part in [query, &query["query"], &query["stream"], &variable["regex"]] {
            for parent in names_in(text(part)) {
                dependents.entry(parent).or_default().push(name);
            }
        }
        if !name.is_empty() && of_variable(variable, model).is_some() {
            pending.push(name);
        }
    }

    let mut unusable = BTreeSet::new();
    while let Some(name) = pending.pop() {
        unusable.insert(name);
        pending.extend(dependents.remove(name).unwrap_or_default());
    }
    unusable
}

fn of_panel(panel: &Value, model: &Model, unusable: &BTreeSet<&str>) -> Vec<String> {
    if panel["libraryPanel"].is_object() && panel["type"].is_null() {
        return vec!["a library panel".to_owned()];
    } else if text(&panel["type"]).is_empty() {
        return vec!["a missing type".to_owned()];
    } else if let Some(kind) = lacking("panels", panel["type"].as_str()) {
        return vec![format!("the type `{kind:.80}`")];
    } else if list(&SUPPORT["panelsWithoutQueries"]).contains(&panel["type"]) {
        return Vec::new();
    }

    let (origin, steps) = origin_of(panel, model);
    let mut parts = of_options(panel);
    let mut templates = vec![&origin["interval"], &origin["timeFrom"], &origin["timeShift"]];
    for target in targets(origin) {
        let expr = text(&target["expr"]);
        parts.extend(check("data source", "datasources", source_of(origin, target, model)));
        parts.extend(check("query format", "queryFormats", text(&target["format"])));
        parts.extend(formats_in(expr).filter_map(|name| check("variable format", "variableFormats", name)));
        if panel["type"] == "logs" && expr.trim_start().starts_with(|it: char| it.is_ascii_alphabetic()) {
            parts.insert("a metric query in a logs panel".to_owned());
        }
        templates.extend([&target["expr"], &target["legendFormat"], &target["interval"], &target["step"]]);
    }

    for step in steps {
        parts.extend(of_transformation(step));
        templates.push(step);
    }

    for template in templates {
        let template = template.to_string();
        for name in names_in(&template) {
            if unusable.contains(name) {
                parts.insert(format!("the variable `{name:.80}`"));
            }
        }
    }

    for time in [text(&origin["timeFrom"]), text(&origin["timeShift"])] {
        if !time.contains('$') && !is_relative_time(time.trim()) {
            parts.insert(format!("the relative time `{time:.80}`"));
        }
    }

    parts.into_iter().collect()
}

fn of_options(panel: &Value) -> BTreeSet<String> {
    let mut parts = BTreeSet::new();
    for name in list(&panel["options"]["reduceOptions"]["calcs"]).iter().map(text) {
        let rank = name.strip_prefix('p').and_then(|rank| rank.parse::<u8>().ok());
        if !matches!(rank, Some(1..=99)) {
            parts.extend(check("calculation", "calculations", name));
        }
    }

    for entry in list(&panel["fieldConfig"]["overrides"]) {
        parts.extend(check("override matcher", "matchers", text(&entry["matcher"]["id"])));
    }

    let has_styles = panel["styles"].is_array() && panel["options"]["showHeader"].is_null();
    if panel["type"] == "table-old" || (panel["type"] == "table" && has_styles) {
        parts.extend(check("transformation", "oldTableTransforms", text(&panel["transform"])));
    }

    parts.extend(check("x-axis mode", "xAxisModes", text(&panel["xaxis"]["mode"])));
    parts
}

fn of_transformation(step: &Value) -> Vec<String> {
    let id = text(&step["id"]);
    let format = text(&step["options"]["format"]);
    let mut parts: Vec<String> = check("transformation", "transformations", id).into_iter().collect();
    let known = list(&SUPPORT["transformationFormats"][id]);
    if !format.is_empty() && !known.is_empty() && !known.iter().any(|it| it == format) {
        parts.push(format!("the format `{format:.80}` of {id}"));
    }
    for format in formats_in(&step.to_string()).filter(|format| !DATE_FORMATS.contains(format)) {
        parts.extend(check("variable format", "variableFormats", format));
    }
    parts
}

/// The panel whose queries this one draws, through the source `-- Dashboard --`, and all that transforms them.
fn origin_of<'a>(mut panel: &'a Value, model: &'a Model) -> (&'a Value, Vec<&'a Value>) {
    let mut steps: Vec<&Value> = list(&panel["transformations"]).iter().collect();
    let mut is_transformed = true;
    for _ in 0..HOPS_MAX {
        let queries = targets(panel);
        let &[target] = queries.as_slice() else { break };
        if target["panelId"].is_null() || source_of(panel, target, model) != "dashboard" {
            break;
        }
        let Some(named) = model.panels().into_iter().find(|it| it["id"] == target["panelId"]) else { break };
        panel = named;
        is_transformed &= target["withTransforms"] == true;
        if is_transformed {
            steps.extend(list(&panel["transformations"]));
        }
    }

    steps.retain(|step| step["disabled"] != true && step["topic"] != "annotations");
    (panel, steps)
}

/// The queries that are not hidden or blank.
fn targets(panel: &Value) -> Vec<&Value> {
    let is_blank = |target: &Value| QUERY_KEYS.iter().all(|key| target[key].is_null() || target[key] == "");
    list(&panel["targets"]).iter().filter(|target| target["hide"] != true && !is_blank(target)).collect()
}

/// Whether this is a number of seconds, or has only operations such as `-1d` and `/w`.
fn is_relative_time(time: &str) -> bool {
    let is_number = |digits: &str| digits.bytes().all(|it| it.is_ascii_digit());
    let is_unit = |it: char| "smhdwMQy".contains(it);
    is_number(time)
        || time.trim_start_matches("now").split_inclusive(is_unit).all(|operation| {
            let count = operation.strip_suffix(is_unit);
            count.is_some_and(|count| {
                count == "/" || (!count.is_empty() && is_number(count.trim_start_matches(['+', '-', ' '])))
            })
        })
}

/// The names in the `$name`, `${name}` and `[[name]]` references of a text.
fn names_in(text: &str) -> impl Iterator<Item = &str> {
    let references = text.split('$').skip(1).chain(text.split("[[").skip(1));
    references.filter_map(|rest| {
        rest.trim_start_matches('{').split(|it: char| !it.is_ascii_alphanumeric() && it != '_').next()
    })
}

/// The formats of the `${name:format}` references in a text.
fn formats_in(text: &str) -> impl Iterator<Item = &str> {
    text.split("${").skip(1).filter_map(|reference| Some(reference.split_once('}')?.0.split_once(':')?.1))
}

/// The type of a query's data source; empty for PromQL or LogQL whose source has only a name.
fn source_of<'a>(panel: &'a Value, target: &'a Value, model: &'a Model) -> &'a str {
    let shared = source_type(&panel["datasource"], model).filter(|kind| *kind != "mixed");
    let own = source_type(&target["datasource"], model)
        .filter(|kind| *kind != "mixed" && shared != Some("dashboard"));
    own.or(shared).unwrap_or(if target["expr"].is_null() { "unknown" } else { "" })
}

/// The type of a data source, which may be given by a variable or by an input of an export for sharing.
fn source_type<'a>(source: &'a Value, model: &'a Model) -> Option<&'a str> {
    let name = source.as_str().or_else(|| source["uid"].as_str()).unwrap_or_default();
    let stated = match (name, text(&source["type"])) {
        ("-- Mixed --", _) => return Some("mixed"),
        ("-- Dashboard --", _) => return Some("dashboard"),
        ("-- Grafana --", _) | ("grafana", "datasource") => return Some("grafana"),
        // The type `datasource` leaves the choice to the UID.
        (_, "" | "datasource") => None,
        (_, kind) if lacking("datasources", Some(kind)).is_none() => return Some(kind),
        (_, kind) => Some(kind),
    };
    let Some(name) = names_in(name).next() else { return stated };

    let variables = list(&model.json()["templating"]["list"]);
    let variable = variables.iter().find(|it| it["name"] == name && it["type"] == "datasource");
    let input = list(&model.json()["__inputs"]).iter().find(|it| it["name"] == name);
    variable.and_then(|it| it["query"].as_str()).or(input.and_then(|it| it["pluginId"].as_str())).or(stated)
}

/// Describes the part if the table lacks it.
fn check(what: &str, table: &str, name: &str) -> Option<String> {
    lacking(table, Some(name)).map(|name| format!("the {what} `{name:.80}`"))
}

/// The name, unless it is empty or in that part of the table.
fn lacking<'a>(table: &str, name: Option<&'a str>) -> Option<&'a str> {
    name.filter(|name| !name.is_empty() && !list(&SUPPORT[table]).iter().any(|known| known == name))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The browser's tests have the same cases.
    #[test]
    fn lists_the_panels_that_the_browser_refuses() {
        let model = Model::parse(include_bytes!("../../web/tests/support-cases.json"), "a").unwrap();
        for panel in model.panels() {
            let (title, parts) =
                (panel["title"].as_str().unwrap(), of_panel(panel, &model, &unusable_variables(&model)));
            assert_eq!(parts.len(), usize::from(title.starts_with("no:")), "{title}: {parts:?}");
        }
        assert_eq!(
            of(&model)[..3],
            [
                "variable `filters`: the type `groupby`",
                "variable `foreign`: the data source `influxdb`",
                "panel `no: format in a transformation`: the variable format `unknown`"
            ]
        );
    }
}
