//! kcat, the command line client based on librdkafka.

use std::net::SocketAddr;
use std::process::Command;

/// A kcat command that connects to the broker at `addr`; the caller adds the mode and its options.
///
/// It does not read kcat's configuration file, so that a developer's settings do not affect the test.
#[must_use]
pub fn kcat(addr: SocketAddr) -> Command {
    let mut command = Command::new("kcat");
    command
        .env("KCAT_CONFIG", "/dev/null")
        .args(["-b", &addr.to_string()]);
    command
}
