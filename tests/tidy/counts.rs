//! `.ci/count.sh` counts what the test runners report, and a run that went wrong never passes.

use crate::tree::root;
use std::process::Command;

/// `lane ATTRIBUTES STATUS` stands for a runner that writes a JUnit report.
const START: &str = r#"set -euo pipefail
. "$0/common.sh"
. "$0/count.sh"
trap 'summarise $? counts' EXIT
runner() { echo "<testsuites $1>" > report; return "$2"; }
lane() { counted lane report runner "$@"; }
"#;

fn check(script: &str, expect: &str, code: i32) {
    let dir = tempfile::tempdir().unwrap();
    let mut bash = Command::new("bash");
    bash.args(["-c", &format!("{START}{script}")]).arg(root().join(".ci")).current_dir(&dir);
    let output = bash.output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout).lines().last(), Some(expect), "{output:?}");
    assert_eq!(output.status.code(), Some(code), "{script}");
}

#[test]
fn skipped_tests_do_not_count_as_passed() {
    check(r#"lane 'tests="9" skipped="2"' 0; skip 15 absent"#, "7 passed, 0 failed, 17 skipped", 0);
}

#[test]
fn each_failure_counts_and_later_lanes_run() {
    let script = r#"check lint false; lane 'tests="9" failures="2" errors="1"' 100; lane 'tests="4"' 0"#;
    check(script, "10 passed, 4 failed, 0 skipped", 1);
}

#[test]
fn an_incomplete_run_fails() {
    for problem in ["counted silent report true", r#"lane 'tests="0"' 0"#, "kill $$", "stage build false"] {
        check(&format!(r#"lane 'tests="4"' 0; {problem}"#), "4 passed, 1 failed, 0 skipped", 1);
    }
    check(r#"lane 'tests="4"' 137"#, "4 passed, 1 failed, 0 skipped", 1);
}
