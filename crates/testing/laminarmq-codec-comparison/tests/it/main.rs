//! Compares `laminarmq-kafka` with `kafka-protocol`, an independent codec. That is large, so `cargo test` leaves these tests to
//! `ci/test`.

#![allow(clippy::unwrap_used, reason = "this is test code")]

#[expect(dead_code, reason = "the tests of the codec itself use the rest")]
#[path = "../../../../laminarmq-kafka/tests/it/batch_support/mod.rs"]
mod batch_support;

mod batches;
mod messages;
mod secrets;
