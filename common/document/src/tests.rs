use super::*;

fn show(node: &Node) -> String {
    let place = node.place;
    match &node.value {
        Value::Nothing => format!("{place}-"),
        Value::Scalar(text) => format!("{place}{text:?}"),
        Value::List(items) => format!("{place}[{}]", items.iter().map(show).collect::<Vec<_>>().join(" ")),
        Value::Table(pairs) => {
            let pair = |(key, value): &(Node, Node)| format!("{}={}", show(key), show(value));
            format!("{place}{{{}}}", pairs.iter().map(pair).collect::<Vec<_>>().join(" "))
        }
    }
}

fn check(file: &str, text: &str, expect: &str) {
    let found = match read(Path::new(file), text) {
        Ok(node) => show(&node),
        Err(broken) => broken.iter().map(|it| format!("{}: {it}", it.place)).collect::<Vec<_>>().join("; "),
    };
    assert_eq!(found, expect, "{text}");
}

#[test]
fn records_value_positions() {
    check(
        "a.yml",
        "a: 1\nb:\n  - é: \"x\"\n  -\n",
        r#"1:1{1:1"a"=1:4"1" 2:1"b"=3:3[3:5{3:5"é"=3:8"x"} 4:4-]}"#,
    );
    check("a.json", "{\"a\": [1.50,\n null]}", r#"1:1{1:2"a"=1:7[1:8"1.50" 2:2-]}"#);
    check(
        "a.toml",
        "\"é\" = 1\n[[b]]\nc = [\"x\", true]",
        r#"1:1{1:1"é"=1:7"1" 2:3"b"=2:1[2:1{3:1"c"=3:5[3:6"x" 3:11"true"]}]}"#,
    );
    check("a.yml", "", "1:1-");
}

#[test]
fn expands_and_limits_aliases() {
    check(
        "a.yml",
        "a: &x {b: 1}\nc: {<<: *x, d: 2}",
        r#"1:1{1:1"a"=1:7{1:8"b"=1:11"1"} 2:1"c"=2:4{2:13"d"=2:16"2" 1:8"b"=1:11"1"}}"#,
    );
    let line =
        |level: u32| format!("a{level}: &a{level} [{}]\n", vec![format!("*a{}", level - 1); 10].join(", "));
    let bomb = "a0: &a0 x\n".to_owned() + &(1..9).map(line).collect::<String>();
    let broken = read(Path::new("a.yml"), &bomb).unwrap_err();
    assert_eq!(broken[0].message, "more than 500000 values after expanding aliases");
}

#[test]
fn reports_syntax_error_positions() {
    check("a.yml", &"[".repeat(100_000), "1:256: recursion limit exceeded");
    check(
        "a.yml",
        "a:\u{a0}1\nb: 2",
        "2:2: mapping values are not allowed in this context; line 1 has U+00A0, use an ordinary space",
    );
    check("a.yml", "a: {<<: 1}", "1:10: `<<` at 1:9: expected a table, got a string");
    check("a.toml", &format!("a = {}", "[".repeat(40)), "1:45: unclosed array, expected `]`");
    for (file, text) in [
        ("a.yml", "a: [1\nb: 2"),
        ("a.yml", "a:\n\t- b"),
        ("a.toml", "a = \nb = 2"),
        ("a.yml", "\0\u{1}\u{2}: {"),
    ] {
        assert!(!read(Path::new(file), text).unwrap_err().is_empty(), "{text:?}");
    }
}
