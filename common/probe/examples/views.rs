//! Prints the views of a service's members and their assessment, for work on an adapter.
//!
//! Usage: `views URL...`, such as `etcd://127.0.0.1`. An argument may also be a check as JSON. The views go to standard
//! output in the form of `common/servers/tests/views`.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command-line tool")]

use quorate_probe::CheckConfig;
use quorate_probe::adapter::{Adapter, Survey, View};
use std::error::Error;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut views = Vec::new();
    let mut adapter = None;
    for argument in std::env::args().skip(1) {
        let check = if argument.starts_with('{') {
            serde_json::from_str(&argument)?
        } else {
            CheckConfig::new("view", argument)
        };
        check.validate()?;
        adapter = check.all_urls().find_map(Adapter::of_url);
        match check.read_view().await {
            Ok(view) => views.push(view),
            Err(report) => eprintln!("{}: {}: {}", report.endpoint, report.reason, report.message),
        }
    }
    println!("{}", serde_json::to_string(&views)?);
    let members = View::most_trusted(&views).map(|view| &view.members[..]).unwrap_or_default();
    let adapter = adapter.ok_or("usage: views KIND://HOST...")?;
    eprintln!("{:?}", adapter.assess(&Survey::new(&views.iter().collect::<Vec<_>>(), members)));
    Ok(())
}
