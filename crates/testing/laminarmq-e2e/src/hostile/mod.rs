//! Malformed requests that a broker must survive: requests of every supported kind, and mutations of them.
//!
//! A case is a frame with the responses that are allowed for it. The cases are determined by a seed.

mod case;
mod mutate;
mod probe;
mod valid;

pub use case::{Case, Class, cases};
pub use probe::{Outcome, Prober, Tallies, Tally};
pub use valid::valid_requests;
