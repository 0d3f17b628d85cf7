//! Product code can be skimmed: statements are not packed, and functions and files are small.

mod packed;
mod size;
mod syntax;

use crate::tree::{Tree, assert_none};

const FUNCTION_CALLS_MAX: usize = 100;
const FILE_CALLS_MAX: usize = 350;

fn problems(tree: &Tree) -> Vec<String> {
    let product = tree.sources("").filter(|(path, _)| path.contains("/src/") && !tree.is_test(path));
    product.flat_map(|(path, text)| in_file(path, text)).collect()
}

fn in_file(path: &str, text: &str) -> Vec<String> {
    let file = match syn::parse_file(text) {
        Ok(file) => file,
        Err(error) => return vec![format!("{path}:{}: {error}", syntax::line(error.span()))],
    };

    let mut problems = Vec::new();
    for (line, advice) in packed::find(&file) {
        problems.push(format!("{path}:{line}: {advice}"));
    }

    let mut total = 0;
    for size::Function { name, line, calls } in size::functions(&file) {
        total += calls;
        if calls > FUNCTION_CALLS_MAX {
            problems.push(format!(
                "{path}:{line}: `{name}` makes {calls} calls, limit {FUNCTION_CALLS_MAX}; split it"
            ));
        }
    }
    if total > FILE_CALLS_MAX {
        problems.push(format!("{path}: {total} calls without tests, limit {FILE_CALLS_MAX}; split it"));
    }
    problems
}

#[test]
fn repository_passes() {
    assert_none(problems(&Tree::ours()));
}

fn check(text: &str, expect: &str) {
    let found = problems(&Tree::planted(&[("agent/src/a.rs", text)])).join("; ");
    assert_eq!(found.is_empty(), expect.is_empty(), "{text}: {found}");
    assert!(found.contains(expect), "{text}: {found}");
}

#[test]
fn detects_planted_packing() {
    for (body, expect) in [
        ("let (a, b) = (x, y);", "a.rs:2: assigns a tuple"),
        ("let (a, b): (u8, u8) = (x, y);", "assigns a tuple"),
        ("(a, b) = (x, y);", "assigns a tuple"),
        ("let (a, b) = pair();", ""),
        ("let (Some(a), Some(b)) = (x, y) else { return };", ""),
        ("let (Some(a), true) = (x, y) else { return };", "matches a condition"),
        ("if let (Some(a), false) = (x, y) {}", "matches a condition"),
        ("x.filter(|_| is_due);", "`.filter"),
        ("x.filter(|it| it.is_due);", ""),
        ("x.extend(is_due.then_some(y));", "`.extend"),
        ("x.extend(is_due.then(|| y));", "`.extend"),
        ("x.for_each(|it| send(it))", "hides a loop"),
        ("x.any(|it| it.y.any(|it| it.z));", "inside another"),
        ("x.map(|it| it.y).any(|it| it.z);", ""),
    ] {
        check(&format!("fn f() {{\n{body}\n}}"), expect);
    }
    check("#[cfg(test)]\nmod tests { fn f() { let (a, b) = (x, y); } }", "");
}

#[test]
fn sizes_count_calls_and_not_lines() {
    let function = |statement: &str, count: usize| format!("fn f() {{\n{}}}\n", statement.repeat(count));

    check(&function("let a = b();\nlet c = a;\n\n", 100), "");
    check(&function("a(b.c());", 51), "`f` makes 102 calls, limit 100");
    check(&format!("trait A {{ {} }}", function("a();", 101)), "`f` makes 101 calls");
    check(&function("a!();", 88).repeat(4), "352 calls without tests, limit 350");
}
