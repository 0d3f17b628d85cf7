//! Wiring for alerts, evidence and notifications.

pub(crate) mod alert;
pub(crate) mod causes;
pub(crate) mod evidence;
pub(crate) mod pages;
pub(crate) mod removed_checks;
pub(crate) mod settings_copy;
pub(crate) mod subjects;
