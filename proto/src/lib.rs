//! Quorate's wire protocol.
//!
//! [`v1`] holds the generated messages, services and clients. [`convert`] maps messages to and from the model, and
//! [`codec`] encodes them. [`connect`] opens the channel. [`enrol`] obtains the [`identity`] presented on it, and
//! [`renew`] replaces that. [`probe`] tests the connection for `doctor`.

pub mod codec;
mod compat;
pub mod connect;
pub mod convert;
pub mod enrol;
pub mod identity;
pub mod probe;
pub mod renew;
pub mod status;

/// Messages, servers and clients generated from the frozen descriptors in `released.pb`.
#[allow(
    missing_docs,
    clippy::all,
    clippy::too_many_lines,
    clippy::let_underscore_must_use,
    reason = "generated"
)]
pub mod v1 {
    tonic::include_proto!("quorate.v1");
}

/// The messages and services that are new or have grown since [`v1`] was frozen. It follows the `.proto` files, so it
/// is only for Quorate's own programs.
#[doc(hidden)]
#[allow(
    missing_docs,
    clippy::all,
    clippy::too_many_lines,
    clippy::let_underscore_must_use,
    reason = "generated"
)]
pub mod current {
    include!(concat!(env!("OUT_DIR"), "/current/quorate.v1.rs"));

    /// Converts between the frozen and the current form of one message, which share their encoding.
    pub fn recode<To: prost::Message + Default>(message: &impl prost::Message) -> To {
        To::decode(&*message.encode_to_vec()).unwrap_or_default()
    }
}

/// The compiled descriptors of `quorate.v1`, for reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
