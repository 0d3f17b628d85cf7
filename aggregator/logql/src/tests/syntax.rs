//! Formatting, error messages and limits of the parser.

use super::*;

fn error(text: &str) -> String {
    Query::parse(text).map(drop).expect_err(text).to_string()
}

#[test]
fn formats_queries() {
    for (text, expected) in [
        (
            "{ a = \"#\",b=~`x` } # comment\n|=\"c\"or`d`|json x=\"y\",z",
            r##"{a="#", b=~`x`} |= "c" or `d` | json x="y", z"##,
        ),
        (r#"({})"#, "({})"),
        (
            r#"{}|logfmt --strict|a>-1,(b=ip("::1")or c="d")"#,
            r#"{} | logfmt --strict | a > -1, (b = ip("::1") or c="d")"#,
        ),
        (
            "SUM by(a,b)(rate ({}[5m]offset -1h))/on(a)group_left sum (vector(1))>bool-1",
            "SUM by (a, b) (rate({}[5m] offset -1h)) / on (a) group_left sum(vector(1)) > bool -1",
        ),
    ] {
        assert_eq!(Query::parse(text).unwrap().to_string(), expected);
        assert_eq!(Query::parse(expected).unwrap().to_string(), expected);
    }
}

#[test]
fn errors_give_the_position() {
    assert_eq!(
        error("{a=\"é\"}\n  |= \"é\" | jsno"),
        "parse error at line 2, col 12: the stage `jsno` is not supported; did you mean `json`?"
    );
    assert_eq!(
        error(r#"{a="b""#),
        "parse error at line 1, col 7: syntax error: unexpected end of query, expecting `}`"
    );
}

#[test]
fn refuses_by_name() {
    for (text, expected) in [
        ("", "expecting a stream selector"),
        ("up", "unexpected `up`, expecting a stream selector"),
        ("{a='b'}", "not single quotes"),
        (r#"{a="\d"}"#, "invalid escape `\\d`; double the backslash"),
        (r#"{a="\xff"}"#, "not valid UTF-8"),
        (r#"{a="b}"#, "literal not terminated"),
        (r#"{a=~"a)|(b"}"#, r#"invalid regex "a)|(b": unopened group"#),
        (r#"{} |~ "(?=a)""#, "look-around"),
        (r#"{} |~ ip("::1")"#, "ip() is only allowed with |= and !="),
        (r#"{} |= ip("10.0.0.9-10.0.0.1")"#, "is not an IP address, range or network"),
        (r#"{} |> "<a>""#, "cannot have named captures"),
        (r#"{} | pattern "<_> x""#, "needs at least one named capture"),
        (r#"{} | pattern "<a><b>""#, "directly follows another capture"),
        (r#"{} | pattern "<a> <a>""#, "appears twice"),
        (r#"{} | regexp "(a)""#, "needs at least one named capture"),
        (r#"{} | json a="b..c""#, "invalid JSON path"),
        ("{} | logfmt --lax", "unexpected `--lax`"),
        ("{} | grep error", r#"use |= "text""#),
        (r#"{"level":"warn""#, "a stream selector has the form"),
        ("{} | distinct a", "the stage `distinct` is not supported"),
        (r#"{} | a == "b""#, "compare strings with ="),
        ("{} | a > 5parsecs", "`5parsecs` is not a number, duration or size"),
        ("{} | line_format `{{ query .a }}`", "unknown function `query`"),
        ("{} | label_format a=b, a=c", "sets `a` twice"),
        ("{} | label_format __error__=a", "cannot be formatted"),
        ("{} | unwrap a", "`unwrap` is only allowed in a range function"),
        ("{}[5m]", "a range needs a function"),
        ("sum({})", "needs a range function"),
        ("rate({})", "expecting a range such as [5m]"),
        ("rate({}[0s])", "a positive duration"),
        ("rate({}[$__auto])", "dashboard variable"),
        ("rate({}[5m:1m])", "subqueries are not supported"),
        ("rate({}[5m] @ 1)", "the @ modifier is not supported"),
        ("rate({}[5m]) offset 1h", "unexpected `offset`"),
        ("rate({}[5m]) by (a)", "`rate` does not allow grouping"),
        ("count_over_time({} | unwrap a [5m])", "does not allow `unwrap`"),
        ("sum_over_time({}[5m])", "add | unwrap"),
        ("sum_over_time({} | unwrap a | json [5m])", "only label filters can follow `unwrap`"),
        ("sum_over_time({} | unwrap hex(a) [5m])", "unexpected `hex`"),
        ("abs(vector(1))", "the function `abs` is not supported"),
        ("increase({}[5m])", "the function `increase` is not supported"),
        ("approx_topk(1, vector(1)) by (a)", "`approx_topk` does not allow grouping"),
        ("group by (a) (vector(1))", "the function `group` is not supported"),
        ("vector(1) atan2 vector(1)", "unexpected `atan2`"),
        ("logql_range_0", "expecting a stream selector"),
        ("topk(0, vector(1))", "must be a positive integer"),
        ("sum(1)", "`sum` needs series"),
        ("vector(1) or 0", "`or` needs series on both sides"),
        ("vector(1) + bool 1", "does not allow `bool`"),
        ("rate({}[1m]) + on (a) group_left (a) vector(1)", "must not occur in ON and GROUP clause at once"),
        (r#"label_replace(vector(1), "1", "", "", "")"#, "not a valid label name"),
    ] {
        let message = error(text);
        assert!(
            message.starts_with("parse error at line 1, col ") && message.contains(expected),
            "{text}: {message}"
        );
    }
}

#[test]
fn a_selector_takes_a_variable_with_2000_values() {
    let jobs: Vec<String> =
        (0..2000).map(|at| format!(r"ip-10-1-{at}\\.eu-west-1\\.compute\\.internal")).collect();
    let (source, list) = (stream(&["a"]), jobs.join("|"));
    assert_eq!(select(&format!(r#"{{job=~"({list}|a)"}}"#), &source).len(), 1);
    assert_eq!(select(&format!(r#"{{job=~"({list})"}}"#), &source).len(), 0);
}

#[test]
fn limits_hold_on_a_small_stack() {
    let nested = |before: &str, inner: &str, after: &str, levels| {
        format!("{}{inner}{}", before.repeat(levels), after.repeat(levels))
    };
    let check = move || {
        for (text, expected) in [
            (nested("(", "{}", ")", 9_000), "nests deeper than 64"),
            (nested("sum(", "vector(1)", ")", 9_000), "nests deeper than 64"),
            (nested("1^", "1", "", 9_000), "nests deeper than 64"),
            (nested("1+", "1", "", 9_000), "limit 2048"),
            (format!("rate({})", nested("(", "{}[1m]", ")", 9_000)), "nests deeper than 64"),
            (format!("{{}} | {}", nested("(", "a=1", ")", 9_000)), "nests deeper than 64"),
            (format!("{{}} | {}", nested("a=1,", "a=1", "", 9_000)), "nests deeper than 64"),
            (format!("{{}} |~ `{}`", nested("(", "a", ")", 5_000)), "invalid regex"),
            (format!("{{}}{}", " | json".repeat(300)), "more than 256 stages"),
            (format!("{{}} |~ `a`{}", " or `a`".repeat(300)), "too many regular expressions"),
            (format!("{{}} |~ `{}`", r"\pL".repeat(100)), "64 Unicode classes"),
            ("{} |~ `((a{99}){99}){99}`".to_owned(), "repeats more than 1000 times"),
            (format!("{{}} |~ `{}`", ".{1000}".repeat(30)), "it is too large"),
            (" ".repeat(70_000), "limit 65536"),
        ] {
            assert!(error(&text).contains(expected), "{text:.40}: {:.200}", error(&text));
        }
        let source = stream(&["a"]);
        let regex = nested("(?:b|", "a", ")", 110);
        let deepest = nested("sum(", &format!("count_over_time({{}} |~ `{regex}` [1s])"), ")", 62);
        assert_eq!(range(&deepest, &source, 1, 1, 1), "{} 1");
        assert_eq!(
            select(&format!("{{}} | {}", nested("a=1 or ", r#"job="a""#, "", 5_000)), &source).len(),
            1
        );
    };
    std::thread::Builder::new().stack_size(1 << 20).spawn(check).unwrap().join().unwrap();
}
