//! Runs the generator's tests. Cargo builds the library for this target, which checks the fixtures.

use std::process::Command;

#[test]
#[ignore = "needs Python"]
fn generated_fixture_rejects_each_kind_of_break() {
    let output = Command::new("python3")
        .args(["-B", "-m", "pytest", "--quiet", "-p", "no:cacheprovider", "test_generate.py"])
        .env("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("failed to run python3");
    let report = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&report));
}
