//! Attacks on an aggregator by a client with a socket or a stolen key. Each test checks the response, and that
//! well-behaved agents are unaffected.
//!
//! ```text
//!   wire/   hand-written frames, headers and Huffman    raw           a socket, TLS and frames
//!   forge   invalid certificates                        good_agents   well-behaved agents
//!   siege   the aggregator under attack                 the rest      the attacks, by target
//! ```

mod call;
mod certificate;
mod configuration;
mod flood;
mod forge;
mod good_agents;
mod host;
mod identity;
mod raw;
mod siege;
mod slow_clients;
mod token;
mod weak_crypto;
mod wire;
