//! Tests the agent's collectors on this host: against node_exporter, and with a hung file system.

mod exporter;
mod fuse;
mod subsystems;
