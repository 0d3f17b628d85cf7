//! Rebuilds when a migration is added: the macro that embeds them tracks only existing files.

#![allow(clippy::print_stdout, reason = "build scripts print Cargo directives")]

fn main() {
    println!("cargo::rerun-if-changed=migrations");
}
