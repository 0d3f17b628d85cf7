//! The manual's configuration examples pass `check-config`.

use crate::tree::{Tree, assert_none};
use quorate_tests::process::Process;
use quorate_tests::programs;
use regex::Regex;
use std::ffi::OsStr;
use std::fs::{DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;

/// Creates a stand-in for each file below `dir` that an example reads.
fn create_files(example: &str, dir: &Path) {
    let identity = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    for found in Regex::new(r#"(\w+)_file = "(.*?)""#).unwrap().captures_iter(example) {
        if !Path::new(&found[2]).starts_with(dir) {
            continue;
        }
        let content = match &found[1] {
            "ca" | "cert" => identity.cert.pem(),
            "key" => identity.signing_key.serialize_pem(),
            "config" => "scrape_configs: []".to_owned(),
            "url" if found[2].ends_with("database-url") => "postgres://quorate@localhost/quorate".to_owned(),
            "url" => "https://example.org/".to_owned(),
            _ => "secret".to_owned(),
        };
        write(Path::new(&found[2]), &content);
    }
}

fn write(path: &Path, content: &str) {
    // Whatever the umask, no other user may be able to change a configuration with scripts.
    DirBuilder::new().recursive(true).mode(0o755).create(path.parent().unwrap()).unwrap();
    std::fs::write(path, content).unwrap();
    std::fs::set_permissions(path, Permissions::from_mode(0o644)).unwrap();
}

/// The first line of `example` names its file.
async fn check(example: &str) -> Result<(), String> {
    let scratch = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir().unwrap();
    let dir = scratch.path();
    let file = example.lines().next().unwrap_or_default().trim();
    let example = example.replace("\"/etc/", &format!("\"{}/etc/", dir.display()));
    let example =
        Regex::new(r#""script:/.*?""#).unwrap().replace_all(&example, r#""script:/bin/true""#).into_owned();
    let example = Regex::new(r#"(?m)^(command|before|after) = \["/.*?""#)
        .unwrap()
        .replace_all(&example, r#"$1 = ["/bin/true""#)
        .into_owned();
    create_files(&example, dir);
    let (program, name) = match file {
        "# /etc/vector/vector.toml" => return Ok(()),
        "# ~/.config/quorate/top.toml" => (programs!().client, "top.toml"),
        "# /etc/quorate/aggregator.toml" => (programs!().aggregator, "config/example.toml"),
        _ if file.starts_with("# /etc/quorate/agent.") => (programs!().agent, "config/example.toml"),
        _ if file.starts_with("# /etc/quorate/rollout.") => (programs!().agent, "rollout.toml"),
        _ if file.starts_with("# /etc/quorate/rules.d/") => (programs!().aggregator, "rules/example.toml"),
        _ => return Err(format!("an example begins with `{file}`, expected a comment that names its file")),
    };
    let path = dir.join(name);
    write(&path, &example);
    let config = dir.join("config");
    if program == programs!().aggregator {
        // The defaults would read the files of an installation on this host.
        let base = format!("rules.files = ['{0}/rules/*']\ndashboards.files = []", dir.display());
        write(&config.join("base.toml"), &base);
    }
    if name == "rollout.toml" {
        // Without it, the obstacles of the machine that runs the test would count.
        write(&config.join("base.toml"), "map.instances_only = true");
    }
    let args: &[&OsStr] = match name {
        "top.toml" => &["check-config".as_ref(), path.as_ref()],
        "rollout.toml" => &[
            "rollout".as_ref(),
            "check".as_ref(),
            "--config".as_ref(),
            config.as_ref(),
            "--rollout-config".as_ref(),
            path.as_ref(),
            "--turn-dir".as_ref(),
            dir.as_ref(),
        ],
        _ => &["check-config".as_ref(), "--config".as_ref(), config.as_ref(), "--dir".as_ref(), dir.as_ref()],
    };
    let ended = Process::run(dir, "check", &program, args).await;
    if ended.code == Some(0) { Ok(()) } else { Err(ended.stderr) }
}

#[tokio::test]
async fn examples_are_valid() {
    let block = Regex::new("(?s)```toml\n(.*?)```").unwrap();
    let mut problems = Vec::new();
    for (path, page) in Tree::ours().0.iter().filter(|(path, _)| path.starts_with("docs/")) {
        for example in block.captures_iter(page) {
            problems.extend(check(&example[1]).await.err().map(|error| format!("{path}: {error}")));
        }
    }
    assert_none(problems);
}

#[tokio::test]
async fn detects_planted_violations() {
    for file in ["agent.d/a.toml", "aggregator.toml", "rules.d/a.toml"] {
        let error = check(&format!("# /etc/quorate/{file}\nmisspelt = 1")).await.unwrap_err();
        assert!(error.contains("misspelt"), "{error}");
    }
    assert!(check("[rules]").await.unwrap_err().contains("names its file"));
}
