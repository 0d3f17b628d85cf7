//! End-to-end tests on real processes, one file per feature. Defaults apply, except that agents have no budget.
//!
//! Each test has its own cluster, ports and directory, so they can run together. They mostly wait and use little CPU.

mod acknowledge;
mod backup;
mod cli;
mod clock;
mod delivery;
mod demo;
mod doctor;
mod evidence;
mod explain;
mod flapping;
mod fleet;
mod gap;
mod grpc;
mod host_paths;
mod identity;
mod liveness;
mod mcp;
mod membership;
mod once;
mod outage;
mod page;
mod presets;
mod processes;
mod python;
mod range;
mod rate;
mod reflection;
mod restart;
mod restore_report;
mod resume;
mod rules;
mod self_check;
mod setup;
mod silent_failures;
mod top;
mod topic;
mod watch;
