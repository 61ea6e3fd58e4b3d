//! Integration tests of the protocol. Tests with their own allocator are separate programs.

#![allow(clippy::unwrap_used, reason = "this is test code")]

mod batch_support;
mod support;

mod batch_filter;
mod batch_hostile;
mod batch_recompress;
mod batch_refused;
mod batch_round_trip;
mod decoding;
mod encoding;
mod golden;
mod hostile;
mod served_page;
mod single_produce;
mod throttle_times;
