//! Measures the read limit of the machine: reads bytes from a plain sender, without decoding.

use std::io::Read as _;
use std::time::Duration;

use laminarmq_client::clock;
use laminarmq_client::{BrokerAddress, ClientOptions};
use laminarmq_text::failure::Failure;

use super::leaders::{Stop, connect};

/// Size of a read, equal to that of a fetch.
const READ_BYTES: usize = 1 << 20;

/// Reads `bytes` bytes, or until the sender closes the connection. Returns their number and the
/// elapsed time.
pub(super) fn read_source(source: &BrokerAddress, bytes: u64) -> Result<(u64, Duration), Failure> {
    let mut stream = connect(source, &ClientOptions::default()).map_err(Stop::into_failure)?;
    let mut buffer = vec![0; READ_BYTES];
    let start = clock::now();
    let mut total = 0;
    while total < bytes {
        let want = usize::try_from(bytes - total).map_or(READ_BYTES, |left| left.min(READ_BYTES));
        let count = stream
            .read(&mut buffer[..want])
            .map_err(|error| Stop::lost("the sender failed", &error).into_failure())?;
        if count == 0 {
            break;
        }
        total += count as u64;
    }
    Ok((total, clock::now().saturating_duration_since(start)))
}
