//! The `set-address` command: points an enrolled node at its aggregator's new address, keeping its identity.

use super::{configure_for_start, runtime};
use crate::cli::SetAddress;
use crate::enrol::{self, IdentityPaths};
use quorate_common::error::chain;
use quorate_common::program::{Failure, print};
use quorate_common::service::Service;
use quorate_common::{atomic_file, tls};
use quorate_proto::connect::{Options, channel};
use std::path::Path;
use std::sync::Arc;

/// Runs `set-address`.
pub(crate) fn set(flags: &SetAddress) -> Result<(), Failure> {
    let (config, _) = configure_for_start(&flags.common)?;
    if !config.aggregators.is_empty() {
        let text = "`aggregators` in the configuration overrides the stored address: remove it and try again";
        return Err(Failure::Failed(text.to_owned()));
    }

    let dir = &config.state_dir;
    let address = Service::AGENT.with_state(dir, || replace(flags, &enrol::paths(dir)))?;
    print(&format!("The aggregator's address is {address}."));

    match Service::AGENT.if_running(dir, "restart")? {
        true => print("Restarted quorate-agent."),
        false => print("Next: restart the agent."),
    }
    Ok(())
}

/// Verifies the new address, then stores it. Returns that of the gRPC listener.
fn replace(flags: &SetAddress, paths: &IdentityPaths) -> Result<String, Failure> {
    crate::identity::look(paths).map_err(|error| Failure::failed(&error))?;
    let grpc = address(&flags.host, flags.grpc_port, &paths.aggregators)?;
    let enrolment = address(&flags.host, flags.enroll_port, &paths.enrolment)?;

    // The enrolment listener needs no client certificate, so this works after the node's has expired.
    let tls = tls::load_certificates(&paths.roots).and_then(|roots| tls::client_config(&roots, None));
    let tls = Arc::new(tls.map_err(|error| Failure::failed(&error))?);
    runtime()?.block_on(async { channel(&enrolment, tls, Options::CALL).await.map(drop) }).map_err(|error| {
        Failure::Failed(format!(
            "{}\nnothing was changed: check that `{}` is in the aggregator's `hosts` file, and reload the aggregator",
            chain(&error),
            flags.host
        ))
    })?;

    for (path, address) in [(&paths.enrolment, &enrolment), (&paths.aggregators, &grpc)] {
        atomic_file::replace(path, format!("{address}\n").as_bytes(), atomic_file::PRIVATE)
            .map_err(|error| Failure::Failed(format!("failed to write `{}`: {error}", path.display())))?;
    }
    Ok(grpc)
}

/// `host` with `port`, or else with the port in the address file.
fn address(host: &str, port: Option<u16>, file: &Path) -> Result<String, Failure> {
    let stored = || enrol::read_addresses(file).ok()?.first()?.rsplit_once(':')?.1.parse().ok();
    let port: u16 = port.or_else(stored).ok_or_else(|| {
        Failure::Failed(format!("found no port in `{}`: pass --grpc-port and --enroll-port", file.display()))
    })?;
    match (host.parse::<std::net::Ipv6Addr>(), host.contains(':')) {
        (Ok(_), _) => Ok(format!("[{host}]:{port}")),
        (_, false) => Ok(format!("{host}:{port}")),
        (_, true) => Err(Failure::Failed(format!(
            "`{host}` is not a host name or IP address: give ports with --grpc-port and --enroll-port"
        ))),
    }
}
