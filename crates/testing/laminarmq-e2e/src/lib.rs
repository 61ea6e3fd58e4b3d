//! Shared code of the tests of the real `laminarmq` binary: test data and checkers.
//!
//! A checker uses only the results that a client received, and the system calls of the broker. It shares no
//! code with the broker except the protocol codec.

pub mod chaos;
pub mod corpus;
pub mod disk_drill;
pub mod group_journal;
pub mod history;
pub mod hostile;
pub mod idempotent;
pub mod librdkafka;
pub mod load;
pub mod record;
pub mod trace;

pub use laminarmq_testkit::is_long;

/// The seed of a random test: `$LAMINARMQ_SEED`, or a new one from the clock. It is printed, so that a
/// failure can be replayed.
///
/// # Panics
/// If the variable is not a number.
#[must_use]
#[expect(
    clippy::disallowed_methods,
    reason = "each run uses a new seed, and prints it"
)]
pub fn seed() -> u64 {
    let seed = match std::env::var("LAMINARMQ_SEED") {
        Ok(given) => given
            .parse()
            .unwrap_or_else(|error| panic!("LAMINARMQ_SEED={given}: {error}")),
        Err(_) => {
            let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
            let nanoseconds = since_epoch.expect("the clock is past 1970").as_nanos();
            u64::try_from(nanoseconds % 1_000_000_007).expect("below a billion")
        }
    };
    println!("replay with LAMINARMQ_SEED={seed}");
    seed
}
