//! Compiles the protocol without protoc and keeps the descriptor set for reflection.
//!
//! Types that are not in `released.txt` are `#[non_exhaustive]`, so that they can gain fields and variants.

#![allow(clippy::print_stdout, clippy::disallowed_methods, reason = "build scripts print Cargo directives")]

use prost::Message;
use protox::prost_reflect::DescriptorPool;
use std::path::PathBuf;

const RELEASED: &str = include_str!("released.txt");

const FILES: &[&str] = &[
    "model",
    "shard",
    "evidence",
    "ingest",
    "enrolment",
    "cluster",
    "query",
    "admin",
    "diagnostic",
    "alert",
    "rule",
    "silence",
    "notify",
    "live",
    "check",
    "log",
    "target",
    "maintenance",
    "dashboard",
    "notice",
    "login",
    "event",
    "cause",
    "pattern",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files: Vec<String> = FILES.iter().map(|name| format!("quorate/v1/{name}.proto")).collect();
    for file in &files {
        println!("cargo::rerun-if-changed={file}");
    }
    let descriptors = protox::compile(&files, ["."])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    let mut builder = tonic_prost_build::configure();
    for name in unreleased(&DescriptorPool::from_file_descriptor_set(descriptors.clone())?) {
        builder = builder.type_attribute(format!(".{name}"), "#[non_exhaustive]");
    }
    builder
        .bytes(".quorate.v1.Frame")
        .bytes(".quorate.v1.Piece")
        .bytes(".quorate.v1.BackupResponse")
        .bytes(".quorate.v1.ShipLogsRequest")
        .build_transport(true)
        .codec_path("crate::codec::Codec")
        .compile_fds(descriptors)?;
    Ok(())
}

/// The full names of the outermost new messages and enums. An attribute also applies to the types and oneofs inside.
fn unreleased(pool: &DescriptorPool) -> Vec<String> {
    let is_released = |name: &str| RELEASED.lines().any(|line| line == name);
    let is_outermost_new = |name: &str| {
        !is_released(name) && name.rsplit_once('.').is_none_or(|(parent, _)| is_released(parent))
    };
    let messages = pool.all_messages().map(|message| message.full_name().to_owned());
    let enums = pool.all_enums().map(|enumeration| enumeration.full_name().to_owned());
    let names = messages.chain(enums);
    names.filter(|name| name.strip_prefix("quorate.v1.").is_some_and(is_outermost_new)).collect()
}
