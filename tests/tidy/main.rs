//! Repository checks that the compiler cannot make.
//!
//! Each rule maps a file tree to its violations, and is also tested on planted violations. If a rule gets in the way,
//! change it here.

#![allow(unreachable_pub, reason = "an executable has no public interface")]

#[cfg(test)]
mod counts;
#[cfg(test)]
mod crates;
#[cfg(test)]
mod documents;
#[cfg(test)]
mod examples;
#[cfg(test)]
mod files;
#[cfg(test)]
mod kinds;
#[cfg(test)]
mod links;
#[cfg(test)]
mod metrics;
#[cfg(test)]
mod modules;
#[cfg(test)]
mod parameters;
mod source;
#[cfg(test)]
mod statements;
#[cfg(test)]
mod superseded;
#[cfg(test)]
mod supply;
#[cfg(test)]
mod surface;
#[cfg(test)]
mod tree;
#[cfg(test)]
mod wire;
