//! Compiles the protocol without protoc and keeps the descriptor set for reflection.
//!
//! `v1` is generated from the frozen `released.pb`, and `current` from what the `.proto` files have gained since.
//! Types that are not in `released.txt` are `#[non_exhaustive]`, so that they can gain fields and variants.

#![allow(clippy::print_stdout, clippy::disallowed_methods, reason = "build scripts print Cargo directives")]

use prost::Message;
use protox::prost_reflect::prost_types::{FileDescriptorSet, ServiceDescriptorProto};
use protox::prost_reflect::{DescriptorPool, FieldDescriptor, MessageDescriptor, ServiceDescriptor};
use std::collections::BTreeSet;
use std::error::Error;
use std::path::{Path, PathBuf};
use tonic_prost_build::Builder;

const RELEASED: &str = include_str!("released.txt");
const FROZEN: &[u8] = include_bytes!("released.pb");
const PACKAGE: &str = "quorate.v1";
/// Shard routing adds this field to responses that are already encoded, so it alone needs no new Rust type.
const ROUTING_FIELD: &str = "shard_omission";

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
    "quorum",
    "user",
    "map",
    "incident",
    "setting",
    "password",
    "rollout",
];

fn main() -> Result<(), Box<dyn Error>> {
    let files: Vec<String> = FILES.iter().map(|name| format!("quorate/v1/{name}.proto")).collect();
    for file in &files {
        println!("cargo::rerun-if-changed={file}");
    }
    let descriptors = protox::compile(&files, ["."])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    let frozen = DescriptorPool::decode(FROZEN)?;
    let mut builder = builder();
    for name in unreleased(&frozen) {
        builder = builder.type_attribute(format!(".{name}"), "#[non_exhaustive]");
    }
    builder.compile_fds(FileDescriptorSet::decode(FROZEN)?)?;
    generate_current(descriptors, &frozen, &out.join("current"))
}

fn builder() -> Builder {
    tonic_prost_build::configure()
        .bytes(".quorate.v1.Frame")
        .bytes(".quorate.v1.Piece")
        .bytes(".quorate.v1.BackupResponse")
        .bytes(".quorate.v1.ShipLogsRequest")
        .build_transport(true)
        .codec_path("crate::codec::Codec")
}

/// Generates the types and services that differ from the frozen ones. They refer to `v1` for all others.
fn generate_current(
    mut descriptors: FileDescriptorSet,
    frozen: &DescriptorPool,
    out: &Path,
) -> Result<(), Box<dyn Error>> {
    let pool = DescriptorPool::from_file_descriptor_set(descriptors.clone())?;
    let unchanged = unchanged_types(&pool, frozen);
    let is_unchanged = |service: &ServiceDescriptor| {
        let mut messages = service.methods().flat_map(|method| [method.input(), method.output()]);
        let before = frozen.get_service_by_name(service.full_name());
        before.is_some_and(|before| before.methods().len() == service.methods().len())
            && messages.all(|message| unchanged.contains(message.full_name()))
    };
    let is_needless = |service: &mut ServiceDescriptorProto| {
        let described = pool.get_service_by_name(&format!("{PACKAGE}.{}", service.name()));
        service.options.as_ref().is_some_and(|options| options.deprecated())
            || described.is_some_and(|service| is_unchanged(&service))
    };
    // Comments are found by position, so only the last services of a file can be left out.
    for file in &mut descriptors.file {
        while file.service.pop_if(is_needless).is_some() {}
    }
    let mut builder = builder().type_attribute(".", "#[non_exhaustive]").generate_default_stubs(true);
    for full_name in &unchanged {
        if let Some((PACKAGE, name)) = full_name.rsplit_once('.') {
            builder = builder.extern_path(format!(".{full_name}"), format!("crate::v1::{name}"));
        }
    }
    std::fs::create_dir_all(out)?;
    Ok(builder.out_dir(out).compile_fds(descriptors)?)
}

/// The full names of the messages and enums that have gained nothing, and contain no type that has.
fn unchanged_types(pool: &DescriptorPool, frozen: &DescriptorPool) -> BTreeSet<String> {
    let sizes = |pool: &DescriptorPool| -> BTreeSet<(String, usize)> {
        let messages =
            pool.all_messages().map(|message| (message.full_name().to_owned(), fields(&message).count()));
        let enums = pool
            .all_enums()
            .map(|enumeration| (enumeration.full_name().to_owned(), enumeration.values().len()));
        messages.chain(enums).collect()
    };
    let mut unchanged: BTreeSet<String> =
        sizes(pool).intersection(&sizes(frozen)).map(|(name, _)| name.clone()).collect();
    while let Some(container) = pool.all_messages().find(|message| {
        unchanged.contains(message.full_name()) && field_types(message).any(|name| !unchanged.contains(&name))
    }) {
        unchanged.remove(container.full_name());
    }
    unchanged
}

fn fields(message: &MessageDescriptor) -> impl Iterator<Item = FieldDescriptor> {
    message.fields().filter(|field| field.name() != ROUTING_FIELD)
}

/// The full names of the protocol's own types among a message's fields.
fn field_types(message: &MessageDescriptor) -> impl Iterator<Item = String> {
    let names = fields(message)
        .map(|field| field.field_descriptor_proto().type_name().trim_start_matches('.').to_owned());
    names.filter(|name| name.starts_with(PACKAGE))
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
