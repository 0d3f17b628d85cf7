//! Exports stored samples and logs to remote stores.
