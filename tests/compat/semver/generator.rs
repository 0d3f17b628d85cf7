//! Runs the generator's tests. Cargo builds the library for this target, which checks the fixtures.

use quorate_common::config::environment_path;
use std::process::Command;

#[test]
fn generated_fixture_rejects_each_kind_of_break() {
    let python = environment_path("QUORATE_TEST_PYTHON").unwrap_or_else(|| "python3".into());
    let output = Command::new(&python)
        .args(["-B", "-m", "pytest", "--quiet", "-p", "no:cacheprovider", "test_generate.py"])
        .env("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap_or_else(|error| panic!("failed to run {}: {error}", python.display()));
    let report = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&report));
}
