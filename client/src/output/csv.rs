//! Writes a result as CSV (RFC 4180): a header, then one row per listed item.
//!
//! ```text
//!   { nodes: [ {name, facts: {os}}, … ], … }        name,facts.os
//!   { series: [ {labels: {…}, samples: […]} ], … }  one row for each sample, its labels in front
//! ```
//!
//! An object's only list of objects becomes rows. Its sibling fields are dropped at the top level, and repeated in each
//! row further down. Nested objects become dotted columns, lists of scalars are joined by `;`, and the rest is JSON.

use crate::text::clean;
use serde_json::{Map, Value};

/// Cells by column, in the order in which they were met.
type Row = Vec<(String, String)>;

/// The text, every line with its end.
pub(crate) fn text(value: &Value) -> String {
    let things = value.as_array().map(Vec::as_slice);
    let rows = match things.or_else(|| Some(only_list(value.as_object()?)?.1)) {
        Some(things) => things.iter().flat_map(rows).collect(),
        None => rows(value),
    };

    let mut columns: Vec<&str> = Vec::new();
    for (column, _) in rows.iter().flatten() {
        if !columns.contains(&column.as_str()) {
            columns.push(column);
        }
    }

    if rows.iter().flatten().all(|(_, cell)| cell.is_empty()) {
        return String::new();
    }

    let mut text = line(columns.iter().copied());
    for row in &rows {
        let cell = |column: &&str| row.iter().find(|(name, _)| name == column).map_or("", |(_, cell)| cell);
        text += &line(columns.iter().map(cell));
    }
    text
}

fn rows(value: &Value) -> Vec<Row> {
    let Value::Object(fields) = value else { return vec![vec![("value".to_owned(), scalar(value))]] };
    let list = only_list(fields);
    let mut own = Row::new();
    cells("", fields, list.map(|(name, _)| name), &mut own);
    let Some((_, things)) = list else { return vec![own] };
    things.iter().flat_map(rows).map(|row| beside(&own, row)).collect()
}

/// The field that is a list of objects, if there is exactly one. Empty lists do not count.
fn only_list(fields: &Map<String, Value>) -> Option<(&str, &[Value])> {
    let mut lists = fields.iter().filter_map(|(name, value)| {
        let items = value.as_array()?;
        items.first().is_some_and(Value::is_object).then_some((name.as_str(), items.as_slice()))
    });
    let first = lists.next()?;
    lists.next().is_none().then_some(first)
}

/// The sibling fields of a list followed by one of its rows, which wins where both have a column.
fn beside(own: &Row, row: Row) -> Row {
    let known = |name: &str| row.iter().any(|(own, _)| own == name);
    let mut all: Row = own.iter().filter(|(name, _)| !known(name)).cloned().collect();
    all.extend(row);
    all
}

fn cells(prefix: &str, fields: &Map<String, Value>, without: Option<&str>, row: &mut Row) {
    for (name, value) in fields {
        let column = format!("{prefix}{name}");
        match value {
            _ if without == Some(column.as_str()) => {}
            Value::Object(inner) => cells(&format!("{column}."), inner, None, row),
            value => row.push((column, scalar(value))),
        }
    }
}

fn scalar(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) if !items.iter().any(|item| item.is_object() || item.is_array()) => {
            items.iter().map(scalar).collect::<Vec<_>>().join(";")
        }
        other => other.to_string(),
    }
}

fn line<'a>(cells: impl Iterator<Item = &'a str>) -> String {
    cells.map(quoted).collect::<Vec<_>>().join(",") + "\n"
}

fn quoted(cell: &str) -> String {
    // Where the comma is the decimal separator, spreadsheets split cells at semicolons.
    let cell = clean(cell).split(';').map(defuse).collect::<Vec<_>>().join(";");
    if cell.is_empty() {
        return cell;
    }
    // Some readers trim unquoted cells. The style is per writer, so each cell has its own.
    let style = if cell.trim() == cell { csv::QuoteStyle::Necessary } else { csv::QuoteStyle::Always };
    let mut writer = csv::WriterBuilder::new().quote_style(style).buffer_capacity(64).from_writer(Vec::new());
    // Writing to memory cannot fail.
    writer.write_record([cell]).ok();
    String::from_utf8_lossy(&writer.into_inner().unwrap_or_default()).trim_end_matches('\n').to_owned()
}

/// Prefixes an apostrophe to text that a spreadsheet would run as a formula. Numbers stay numbers.
fn defuse(text: &str) -> String {
    let is_formula =
        text.trim_start().starts_with(['=', '+', '-', '@']) && text.trim().parse::<f64>().is_err();
    format!("{}{text}", if is_formula { "'" } else { "" })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn check(value: &Value, expect: &str) {
        assert_eq!(text(value), expect);
    }

    #[test]
    fn lists_become_rows() {
        let value = json!({
            "timestamp": "t",
            "nodes": [
                {"name": "n1", "facts": {"os": "Debian, 12", "cpus": 8}, "reasons": ["a", "b"]},
                {"name": "n\"2", "timestamp": "own", "up": true},
            ],
        });
        let expect = "\
name,facts.os,facts.cpus,reasons,timestamp,up
n1,\"Debian, 12\",8,a;b,,
\"n\"\"2\",,,,own,true
";
        check(&value, expect);
        let samples = json!([{"value": 1.5}, {"value": "NaN"}]);
        let value = json!({"series": [{"labels": {"a": "1"}, "samples": samples}], "left_out": 0});
        check(&value, "labels.a,value\n1,1.5\n1,NaN\n");
    }

    #[test]
    fn no_cell_becomes_a_formula() {
        let value = json!([{"=h": "=1+1", "b": "\t@SUM(A1)", "c": ["x", "+A1"], "d": "-2+3", "e": -1.5, "f": "+Inf"}]);
        check(&value, "'=h,b,c,d,e,f\n'=1+1,' @SUM(A1),x;'+A1,'-2+3,-1.5,+Inf\n");
    }

    #[test]
    fn repeats_sibling_fields() {
        let inner = json!([{"a": 1, "b": 2}, {"b": 3}]);
        check(&json!([{"a": 0, "c": 9, "list": inner}]), "c,a,b\n9,1,2\n9,0,3\n");
    }

    #[test]
    fn everything_else_is_one_row() {
        let two = json!({"components": [{"a": 1}], "resources": [{"b": 2}]});
        check(&two, "components,resources\n\"[{\"\"a\"\":1}]\",\"[{\"\"b\"\":2}]\"\n");
        check(&json!({"nodes": []}), "");
        check(&json!("x\u{1b}[2J\ny"), "value\nx\\u{1b}[2J y\n");
        check(&json!({}), "");
        check(&json!([" a", "", "b"]), "value\n\" a\"\n\nb\n");
    }
}
