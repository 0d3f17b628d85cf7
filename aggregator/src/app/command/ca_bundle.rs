//! The `ca export` and `ca import` commands, which set up further aggregators and keep their CA current.

use super::host_addresses;
use crate::app::listeners::local_admin;
use crate::app::{configure, runtime};
use crate::cli::{CaExport, CaImport};
use crate::config::AggregatorConfig;
use quorate_common::atomic_file;
use quorate_common::model::time::WallTime;
use quorate_common::program::{Failure, print};
use quorate_common::service::Service;
use quorate_identity::ca::bundle::Bundle;
use quorate_identity::init::StatePaths;
use std::io::{self, Read, Write};
use std::path::Path;

const SERVICE: Service = Service::AGGREGATOR;
/// A bundle has a few kilobytes.
const BUNDLE_BYTES_MAX: u64 = 1 << 20;

/// Runs `ca export`.
pub(crate) fn export(flags: &CaExport) -> Result<(), Failure> {
    let dir = configure(&(&flags.common).into())?.value.state_dir;
    let bundle = SERVICE.with_state(&dir, || Bundle::export(&StatePaths::below(&dir)).map_err(failed))?;
    let bytes = serde_json::to_vec(&bundle).map_err(failed)?;
    if flags.file == Path::new("-") {
        return io::stdout().write_all(&bytes).and_then(|()| io::stdout().flush()).map_err(failed);
    }

    let file = flags.file.display();
    atomic_file::create(&flags.file, &bytes, atomic_file::PRIVATE)
        .map_err(|error| Failure::Failed(format!("failed to create `{file}`: {error}")))?;
    print(&format!(
        "Wrote {file}. It contains private keys: delete it after `quorate-aggregator ca import`."
    ));
    Ok(())
}

/// Runs `ca import`.
pub(crate) fn import(flags: &CaImport, now: WallTime) -> Result<(), Failure> {
    let config = configure(&(&flags.common).into())?.value;
    let bundle = read(&flags.file)?;
    let dir = &config.state_dir;
    let paths = StatePaths::below(&config.state_dir);
    if !paths.authority.try_exists().map_err(failed)? {
        return provision(&bundle, flags, &config, now);
    }

    if !flags.address.is_empty() {
        let hosts = paths.hosts.display();
        return Err(Failure::Failed(format!(
            "this host is set up already: omit --address, or edit `{hosts}`"
        )));
    }

    SERVICE.with_state(dir, || bundle.update(&paths, now).map_err(failed))?;
    print(&format!("Updated the CA and the admin credential in {}.", dir.display()));

    if !SERVICE.if_running(dir, "reload")? {
        print("If the aggregator is running, reload it (SIGHUP).");
    }
    Ok(())
}

fn provision(
    bundle: &Bundle,
    flags: &CaImport,
    config: &AggregatorConfig,
    now: WallTime,
) -> Result<(), Failure> {
    let dir = &config.state_dir;
    let paths = StatePaths::below(&config.state_dir);
    let hosts = match flags.address.is_empty() {
        true => runtime()?.block_on(host_addresses::find(config.listen.grpc.ip())),
        false => flags.address.clone(),
    };
    SERVICE.with_state(dir, || {
        bundle.provision(&paths, (&flags.name, &hosts), now).map_err(failed)?;
        local_admin::write_config_with(
            &paths,
            config.listen.grpc,
            crate::app::ha::shards::own_addresses(config),
        );
        Ok(())
    })?;

    print(&format!("Set up {} with a server certificate for {}.", dir.display(), hosts.join(", ")));
    print("\nUse the other host's configuration; for a new shard, change only `[ha] shard`. Then start it:");
    print(&format!("\n  {}", SERVICE.start_command(dir, flags.common.config.as_deref())));
    Ok(())
}

fn read(file: &Path) -> Result<Bundle, Failure> {
    let mut bytes = Vec::new();
    let read = match file == Path::new("-") {
        true => io::stdin().take(BUNDLE_BYTES_MAX).read_to_end(&mut bytes),
        false => {
            std::fs::File::open(file).and_then(|file| file.take(BUNDLE_BYTES_MAX).read_to_end(&mut bytes))
        }
    };
    let file = file.display();
    read.map_err(|error| Failure::Failed(format!("failed to read `{file}`: {error}")))?;
    // The parser's message could quote a key.
    serde_json::from_slice(&bytes)
        .map_err(|_| Failure::Failed(format!("`{file}` is not the output of `quorate-aggregator ca export`")))
}

fn failed(error: impl std::error::Error + 'static) -> Failure {
    Failure::failed(&error)
}
