//! Authorisation: every method, by every kind of caller, on both ports of a real aggregator.
//!
//! `permissions.rs` holds the expected results, `callers.rs` makes the certificates and `call.rs` makes untyped
//! calls.

mod audit;
mod call;
mod callers;
mod impersonation;
mod matrix;
mod offboard;
mod permissions;
mod rest;
