//! Converts Grafana's schema V2, with its alpha and beta versions, to the classic model.
//!
//! The classic model has one level of rows, so tabs and nested rows become rows that are named by their path.
//! Each panel lists in `notConverted` what it has lost, for the import's report and the panel's warning.

use crate::model::{ModelError, list, text};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const SCHEMA_VERSION: u32 = 41;
const COLUMNS: u64 = 24;
const ROW_PIXELS: u64 = 38;
/// Keeps sums of positions from overflowing.
const POSITION_MAX: u64 = 1 << 20;
/// The classic model has the index of each of these words.
const HIDES: &[&str] = &["dontHide", "hideLabel", "hideVariable"];
const REFRESHES: &[&str] = &["never", "onDashboardLoad", "onTimeRangeChanged"];
const SORTS: &[&str] = &[
    "disabled",
    "alphabeticalAsc",
    "alphabeticalDesc",
    "numericalAsc",
    "numericalDesc",
    "alphabeticalCaseInsensitiveAsc",
    "alphabeticalCaseInsensitiveDesc",
    "naturalAsc",
    "naturalDesc",
];

pub(crate) fn to_classic(spec: &Value) -> Result<Value, ModelError> {
    let elements = spec["elements"].as_object().into_iter().flatten();
    let mut grid = Grid {
        elements: elements.map(|(name, element)| (name.as_str(), element)).collect(),
        variables: Vec::new(),
        panels: Vec::new(),
        bottom: 0,
    };
    grid.variables.extend(list(&spec["variables"]));
    grid.add(&spec["layout"], &Value::Null)?;

    let time = &spec["timeSettings"];
    let variables = variables(&grid.variables)?;
    let annotations: Vec<Value> = list(&spec["annotations"]).iter().map(annotation).collect();
    let classic = json!({
        "schemaVersion": SCHEMA_VERSION,
        "panels": grid.panels,
        "templating": {"list": variables},
        "annotations": {"list": annotations},
        "time": {"from": time["from"], "to": time["to"]},
        "timezone": time["timezone"],
        "weekStart": time["weekStart"],
        "refresh": time["autoRefresh"],
    });
    Ok(merged(&[spec, &classic], &["elements", "layout", "variables", "timeSettings"]))
}

struct Grid<'a> {
    /// Those that have no place yet. Each is placed once, which bounds the size of the result.
    elements: BTreeMap<&'a str, &'a Value>,
    variables: Vec<&'a Value>,
    panels: Vec<Value>,
    bottom: u64,
}

impl<'a> Grid<'a> {
    /// `row` is the classic row that the layout is in, or null.
    fn add(&mut self, layout: &'a Value, row: &Value) -> Result<(), ModelError> {
        let sections = match text(&layout["kind"]) {
            "GridLayout" | "AutoGridLayout" => return self.add_panels(layout, row),
            "RowsLayout" => list(&layout["spec"]["rows"]),
            "TabsLayout" => list(&layout["spec"]["tabs"]),
            kind => {
                return Err(ModelError::Invalid(format!(
                    "the dashboard has the unknown layout `{kind:.80}`"
                )));
            }
        };

        for section in sections {
            let spec = &section["spec"];
            self.variables.extend(list(&spec["variables"]));
            let mut titles = vec![text(&row["title"]), text(&spec["title"])];
            titles.retain(|title| !title.is_empty());

            let title = format!("{:.200}", titles.join(" / "));
            let repeat = spec["repeat"]["value"].as_str().or(row["repeat"].as_str());
            let repeat = repeat.map(|name| format!("{name:.200}"));
            let collapsed = spec["collapse"] == true || row["collapsed"] == true;
            let mut lost = losses(spec, row);
            if row["repeat"].is_string() && spec["repeat"]["value"].is_string() {
                lost.insert("the repeat of an outer row or tab");
            }

            let inner = json!({
                "type": "row",
                "title": title,
                "repeat": repeat,
                "collapsed": collapsed,
                "notConverted": lost,
            });
            self.add(&spec["layout"], &inner)?;
        }
        Ok(())
    }

    fn add_panels(&mut self, layout: &Value, row: &Value) -> Result<(), ModelError> {
        let header = json!({"gridPos": {"x": 0, "y": self.bottom, "w": COLUMNS, "h": 1}, "panels": []});
        let has_header =
            !self.panels.is_empty() || !text(&row["title"]).is_empty() || row["repeat"].is_string();
        self.bottom += u64::from(has_header);

        let top = self.bottom;
        let mut panels = Vec::new();
        for (index, item) in (0_u64..).zip(list(&layout["spec"]["items"])) {
            let item = &item["spec"];
            let repeat = &item["repeat"];
            let name = text(&item["element"]["name"]);
            let element = self.elements.remove(name).ok_or_else(|| {
                ModelError::Invalid(format!("the layout's element `{name:.80}` is missing or used twice"))
            })?;
            let [x, y, width, height] = position(layout, item, index);
            self.bottom = self.bottom.max(top + y + height);

            let lost = losses(item, row);
            let lost = (!lost.is_empty()).then_some(lost);
            let place = json!({
                "gridPos": {"x": x, "y": top + y, "w": width, "h": height},
                "repeat": repeat["value"],
                "repeatDirection": repeat["direction"],
                "maxPerRow": repeat["maxPerRow"],
                "notConverted": lost,
            });
            panels.push(panel(&element["spec"], &place));
        }

        if has_header {
            let mut header = merged(&[row, &header], &["notConverted"]);
            if row["collapsed"] == true {
                header["panels"] = Value::Array(std::mem::take(&mut panels));
            }
            self.panels.push(header);
        }

        self.panels.append(&mut panels);
        Ok(())
    }
}

/// What a row, tab or item loses, including the losses of the classic `row` that it is in.
fn losses<'a>(spec: &Value, row: &'a Value) -> BTreeSet<&'a str> {
    let mut lost: BTreeSet<&str> = list(&row["notConverted"]).iter().map(text).collect();
    if !list(&spec["conditionalRendering"]["spec"]["items"]).is_empty() {
        lost.insert("the rules for showing and hiding");
    }
    lost
}

/// The x, y, width and height of an item within its layout.
fn position(layout: &Value, item: &Value, index: u64) -> [u64; 4] {
    let number = |value: &Value, default: u64| value.as_u64().unwrap_or(default).min(POSITION_MAX);
    if layout["kind"] == "GridLayout" {
        return ["x", "y", "width", "height"].map(|key| number(&item[key], 0));
    }

    let spec = &layout["spec"];
    let columns = number(&spec["maxColumnCount"], 3).min(list(&spec["items"]).len() as u64).clamp(1, COLUMNS);
    let width = COLUMNS / columns;

    let height = match text(&spec["rowHeightMode"]) {
        "short" => 5,
        "tall" => 14,
        "custom" => number(&spec["rowHeight"], 320).div_ceil(ROW_PIXELS),
        _ => 9,
    };
    [index % columns * width, index / columns * height, width, height]
}

fn panel(spec: &Value, place: &Value) -> Value {
    let data = &spec["data"]["spec"];
    let drawing = &spec["vizConfig"];
    let targets: Vec<Value> = list(&data["queries"]).iter().map(target).collect();
    let transformations: Vec<Value> = list(&data["transformations"])
        .iter()
        .map(|step| merged(&[&json!({"id": plugin(step)}), &step["spec"]], &[]))
        .collect();

    let datasource = match targets.as_slice() {
        [] => Value::Null,
        [only] => only["datasource"].clone(),
        _ => json!({"type": "datasource", "uid": "-- Mixed --"}),
    };

    let own = json!({
        "type": plugin(drawing),
        "datasource": datasource,
        "targets": targets,
        "transformations": transformations,
    });
    merged(&[spec, &data["queryOptions"], &drawing["spec"], &own, place], &["data", "vizConfig"])
}

fn target(query: &Value) -> Value {
    let spec = &query["spec"];
    let own =
        json!({"refId": spec["refId"], "hide": spec["hidden"], "datasource": source(spec, &spec["query"])});
    merged(&[&spec["query"]["spec"], &own], &[])
}

fn annotation(annotation: &Value) -> Value {
    let spec = &annotation["spec"];
    let query = &spec["query"];
    let own = json!({"datasource": source(spec, query), "target": query["spec"]});
    merged(&[&spec["legacyOptions"], &query["spec"], spec, &own], &["query", "legacyOptions"])
}

/// The variables of rows and tabs become those of the dashboard.
fn variables(all: &[&Value]) -> Result<Vec<Value>, ModelError> {
    let mut by_name: BTreeMap<&str, &Value> = BTreeMap::new();
    let mut converted = Vec::new();
    for &one in all {
        let name = text(&one["spec"]["name"]);
        match by_name.insert(name, one) {
            None => converted.push(variable(one)),
            Some(other) if other == one => {}
            Some(_) => {
                return Err(ModelError::Invalid(format!("two variables are named `{name:.80}`: rename one")));
            }
        }
    }
    Ok(converted)
}

fn variable(variable: &Value) -> Value {
    let spec = &variable["spec"];
    let kind = text(&variable["kind"]).trim_end_matches("Variable").to_lowercase();
    let index = |key: &str, words: &[&str]| words.iter().position(|word| spec[key] == *word).unwrap_or(0);
    let common = json!({"type": kind, "hide": index("hide", HIDES), "refresh": index("refresh", REFRESHES)});

    let own = match kind.as_str() {
        "query" => {
            let query = &spec["query"]["spec"];
            let query = query.get("__legacyStringValue").unwrap_or(query);
            json!({"query": query, "datasource": source(spec, &spec["query"]), "sort": index("sort", SORTS)})
        }
        "text" => json!({"type": "textbox"}),
        "datasource" => json!({"query": spec["pluginId"]}),
        "adhoc" if variable["group"].is_string() => json!({"datasource": source(spec, variable)}),
        "switch" => {
            let [on, off] = ["enabledValue", "disabledValue"].map(|key| text(&spec[key]).replace(',', "\\,"));
            let query = format!("{off} ,{on} ");
            json!({"type": "custom", "query": query, "current": {"value": spec["current"]}})
        }
        _ => Value::Null,
    };

    merged(&[spec, &common, &own], &[])
}

/// The alpha version has the data source beside the query, and later ones have it inside.
fn source(owner: &Value, query: &Value) -> Value {
    let inside = json!({"type": plugin(query), "uid": query["datasource"]["name"]});
    merged(&[&inside, &owner["datasource"]], &[])
}

/// Early versions have a plug-in's ID as `kind`.
fn plugin(part: &Value) -> &Value {
    part.get("group").unwrap_or(&part["kind"])
}

/// One object with the keys of all parts, except nulls and `dropped`. Later parts win.
fn merged(parts: &[&Value], dropped: &[&str]) -> Value {
    let mut object = serde_json::Map::new();
    for (key, value) in parts.iter().filter_map(|part| part.as_object()).flatten() {
        if !value.is_null() && !dropped.contains(&key.as_str()) {
            object.insert(key.clone(), value.clone());
        }
    }
    Value::Object(object)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The browser's tests draw the same dashboard.
    fn example() -> Value {
        let file: Value = serde_json::from_str(include_str!("../../web/tests/schema-v2.json")).unwrap();
        file["spec"].clone()
    }

    #[test]
    fn converts_layouts_queries_and_variables() {
        let classic = to_classic(&example()).unwrap();
        for (path, expected) in [
            ("/panels/0/title", json!("Shop / Now")),
            ("/panels/1/gridPos", json!({"x": 6, "y": 1, "w": 6, "h": 4})),
            ("/panels/1/type", json!("stat")),
            ("/panels/1/datasource", json!({"type": "prometheus", "uid": "main"})),
            ("/panels/1/transformations/0/id", json!("reduce")),
            ("/panels/2/panels/0/gridPos", json!({"x": 0, "y": 6, "w": 24, "h": 9})),
            ("/panels/2/panels/0/type", json!("logs")),
            ("/panels/2/panels/0/targets/0/datasource", json!({"type": "loki", "uid": "old"})),
            ("/templating/list/0/query", json!("query_result(2048)")),
            ("/templating/list/0/hide", json!(2)),
            ("/time/from", json!("now-5m")),
        ] {
            assert_eq!(classic.pointer(path), Some(&expected), "{path}");
        }
        assert!(classic["elements"].is_null());
    }

    #[test]
    fn reports_nested_repeats_and_hiding_rules() {
        let mut spec = example();
        let tab = &mut spec["layout"]["spec"]["tabs"][0]["spec"];
        tab["repeat"] = json!({"value": "site"});
        tab["conditionalRendering"] = json!({"spec": {"items": [{"kind": "ConditionalRenderingData"}]}});
        tab["layout"]["spec"]["rows"][0]["spec"]["repeat"] = json!({"value": "host"});
        let model = crate::model::Model::parse(spec.to_string().as_bytes(), "a").unwrap();
        let counts: Vec<usize> = model.panels().iter().map(|it| list(&it["notConverted"]).len()).collect();
        assert_eq!(counts, [0, 2, 0, 1]);
        assert_eq!(
            crate::unsupported::of(&model),
            ["layout: the repeat of an outer row or tab", "layout: the rules for showing and hiding"]
        );
    }

    #[test]
    fn refuses_what_it_would_draw_wrongly() {
        let twins = json!([{"spec": {"name": "a"}}, {"spec": {"name": "a", "query": "b"}}]);
        for (key, value, cause) in
            [("elements", json!({}), "`size` is missing"), ("variables", twins, "named `a`")]
        {
            let mut spec = example();
            spec[key] = value;
            let error = to_classic(&spec).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
