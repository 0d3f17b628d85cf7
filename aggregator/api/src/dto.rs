//! Views and JSON records shared by gRPC, REST, live updates and the state files.

pub mod alert;
pub mod alert_view;
pub(crate) mod component;
pub(crate) mod due;
pub mod evidence;
pub(crate) mod listener;
pub(crate) mod service;
