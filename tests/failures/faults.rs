//! Fault injection: lost nodes, bad networks, signals and descriptor exhaustion. The harness provides the swarm, the
//! chaos proxy and the network namespaces.

mod descriptors;
mod detect;
mod packet_loss;
mod page;
mod pipeline;
mod receivers;
mod stop;
mod swarm;
