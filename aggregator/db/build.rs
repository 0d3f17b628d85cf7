//! Embeds the migrations. `sqlx::migrate!` would compile SQLite, TLS and both drivers a second time, for the host.

#![allow(clippy::print_stdout, clippy::disallowed_methods, reason = "build scripts print Cargo directives")]

use sha2::{Digest, Sha384};
use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;

/// Each set's name for `migrator!`, and its directory.
const SETS: [(&str, &str); 5] = [
    ("leases", "migrations"),
    ("sqlite_registry", "migrations/sqlite/registry"),
    ("sqlite_alerts", "migrations/sqlite/alerts"),
    ("postgres_registry", "migrations/postgres/registry"),
    ("postgres_shard", "migrations/postgres/shard"),
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=migrations");
    let out = std::env::var("OUT_DIR")?;
    for (name, directory) in SETS {
        std::fs::write(Path::new(&out).join(format!("{name}.rs")), migrations(Path::new(directory))?)?;
    }
    Ok(())
}

/// The source of a slice with the directory's files, named `VERSION_DESCRIPTION.sql`, in the order of their versions.
fn migrations(directory: &Path) -> Result<String, Box<dyn Error>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let Some(stem) = name.strip_suffix(".sql") else { continue };
        let (version, description) = stem.split_once('_').ok_or_else(|| format!("{name} has no version"))?;
        let sql = std::fs::read_to_string(directory.join(&name))?;
        files.push((version.parse::<i64>()?, description.replace('_', " "), sql));
    }
    files.sort();
    let mut source = String::from("&[\n");
    for (version, description, sql) in files {
        let (checksum, no_tx) = (Sha384::digest(&sql).to_vec(), sql.starts_with("-- no-transaction"));
        writeln!(
            source,
            "Migration {{ version: {version}, description: Cow::Borrowed({description:?}), \
             migration_type: MigrationType::Simple, sql: SqlStr::from_static({sql:?}), \
             checksum: Cow::Borrowed(&{checksum:?}), no_tx: {no_tx} }},"
        )?;
    }
    Ok(source + "]")
}
