//! The tokens of an OAuth 2 provider (JWT, RFC 7519), and its keys (JWKS, RFC 7517).

mod keys;
mod source;
#[doc(hidden)]
pub mod testing;
#[cfg(test)]
mod tests;
mod token;

pub use keys::KeySet;
pub use source::{KeySource, UrlFiles};
pub use token::{Rules, Token, TokenError};
