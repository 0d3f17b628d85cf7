//! Translates metric and attribute names as Prometheus does by default (`UnderscoreEscapingWithSuffixes`).

/// The suffix that a metric's type calls for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Suffix {
    /// A monotonic sum ends in `_total`.
    Counter,
    /// A gauge with the unit `1` ends in `_ratio`.
    Gauge,
    None,
}

/// The Prometheus name of a metric; empty if `name` has no valid character.
pub(crate) fn metric_name(name: &str, unit: &str, suffix: Suffix) -> String {
    let mut parts: Vec<&str> = words(name).collect();
    if parts.is_empty() {
        return String::new();
    }

    let (main, per) = unit.split_once('/').unwrap_or((unit, ""));

    // Braces hold an annotation, such as `{request}`, which is not a unit.
    let [main, per] = [main, per].map(|unit| if unit.contains(['{', '}']) { "" } else { unit.trim() });
    let main = words(unit_name(main)).collect::<Vec<_>>().join("_");
    if !main.is_empty() && !parts.contains(&main.as_str()) {
        parts.push(&main);
    }

    if words(per).next().is_some() {
        parts.push("per");
        parts.extend(words(period_name(per)));
    }

    let last = match suffix {
        Suffix::Counter => Some("total"),
        Suffix::Gauge if unit == "1" => Some("ratio"),
        _ => None,
    };
    parts.retain(|part| Some(*part) != last);
    parts.extend(last);

    let name = parts.join("_");
    if name.starts_with(|c: char| c.is_ascii_digit()) { format!("_{name}") } else { name }
}

/// The label name of an attribute.
pub(crate) fn label_name(key: &str) -> String {
    let name: String = key.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    match name.as_bytes().first() {
        Some(b'0'..=b'9') => format!("key_{name}"),
        Some(b'_') => format!("key{name}"),
        _ => name,
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != ':').filter(|word| !word.is_empty())
}

/// Spells out a UCUM symbol.
fn unit_name(symbol: &str) -> &str {
    match symbol {
        "1" => "",
        "%" => "percent",
        "ns" => "nanoseconds",
        "us" => "microseconds",
        "ms" => "milliseconds",
        "s" => "seconds",
        "min" => "minutes",
        "h" => "hours",
        "d" => "days",
        "By" => "bytes",
        "KBy" => "kilobytes",
        "MBy" => "megabytes",
        "GBy" => "gigabytes",
        "TBy" => "terabytes",
        "KiBy" => "kibibytes",
        "MiBy" => "mebibytes",
        "GiBy" => "gibibytes",
        // Prometheus spells it this way.
        "TiBy" => "tibibytes",
        "A" => "amperes",
        "Cel" => "celsius",
        "Hz" => "hertz",
        "J" => "joules",
        "V" => "volts",
        "W" => "watts",
        "g" => "grams",
        "m" => "meters",
        other => other,
    }
}

fn period_name(symbol: &str) -> &str {
    match symbol {
        "s" => "second",
        "m" => "minute",
        "h" => "hour",
        "d" => "day",
        "w" => "week",
        "mo" => "month",
        "y" => "year",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_names_get_units_and_suffixes() {
        for (name, unit, suffix, expect) in [
            ("http.server.request.duration", "s", Suffix::None, "http_server_request_duration_seconds"),
            ("shop.orders", "{order}", Suffix::Counter, "shop_orders_total"),
            ("total.sent", "By", Suffix::Counter, "sent_bytes_total"),
            ("sent_bytes_total", "By", Suffix::Counter, "sent_bytes_total"),
            ("cpu.utilization", "1", Suffix::Gauge, "cpu_utilization_ratio"),
            ("queue.length", "1", Suffix::None, "queue_length"),
            ("link.speed", "By/s", Suffix::Gauge, "link_speed_bytes_per_second"),
            ("arrivals", "{packet}/h", Suffix::Gauge, "arrivals_per_hour"),
            ("5xx--größe", "fl oz", Suffix::Gauge, "_5xx_gr_e_fl_oz"),
            ("a:b", "%", Suffix::Gauge, "a:b_percent"),
            ("..", "s", Suffix::Counter, ""),
        ] {
            assert_eq!(metric_name(name, unit, suffix), expect);
        }
    }

    #[test]
    fn label_names_are_never_reserved() {
        let names = ["http.route", "2xx", "_own", "__name__", "größe"].map(label_name);
        assert_eq!(names, ["http_route", "key_2xx", "key_own", "key__name__", "gr__e"]);
    }
}
