//! TLS, certificates and SASL mechanisms, for the broker and the client. This crate is internal: its interface may change in any
//! release. All cryptographic primitives are those of `aws-lc-rs`.

#![allow(
    missing_docs,
    reason = "an internal crate: comments only where the name does not say it"
)]

pub mod http;
pub mod node;
pub mod oauth;
pub mod permissions;
pub mod sasl;
mod seal;
mod secret;
mod stream;
pub mod tls;

pub use seal::Seal;
pub use secret::{Secret, SecretFileError, random, write_private};
pub use stream::{BlockingStream, ReadAhead, ReadHalf, Stream, WriteHalf};
