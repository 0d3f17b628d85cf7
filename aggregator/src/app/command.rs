//! The program's commands.

pub(crate) mod ca;
pub(crate) mod ca_bundle;
pub(crate) mod doctor;
pub(crate) mod host_addresses;
pub(crate) mod import;
pub(crate) mod init;
pub(crate) mod migrate_database;
pub(crate) mod restore;
pub(crate) mod run;
pub(crate) mod test_routes;
pub(crate) mod test_rules;
