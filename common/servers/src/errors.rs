//! How a kind of server and its drivers word their errors, for the ranking of causes.
//!
//! Expressions match lower-case text, and each of their lines is an alternative.

/// The errors of a kind.
#[non_exhaustive]
pub struct Errors {
    /// An expression for the marks of its drivers, which tie a general error to this kind.
    pub drivers: &'static str,
    /// The fault, words and expression of each class. The first match counts.
    pub classes: &'static [(Fault, &'static str, &'static str)],
}

/// What an error says about the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// It refused this request.
    Rejected,
    /// It refuses requests because of its state, whatever a client sends.
    State,
    /// It has no free connection.
    ConnectionLimit,
    /// Its disk is full.
    DiskFull,
    /// It is starting, or recovering from a crash.
    Starting,
    /// It is shutting down.
    Stopping,
    /// It gave no usable answer.
    Unreachable,
}
