//! Time and randomness, injected so that tests and the simulator can supply their own. No other code in
//! this crate reads a system clock or random numbers.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Clocks of the host.
pub trait Clock: Send + Sync + 'static {
    /// Wall clock: milliseconds since 1970-01-01 UTC.
    fn now_ms(&self) -> i64;

    /// Monotonic clock, for measuring durations: never goes back. Defaults to the wall clock.
    fn monotonic(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.now_ms()).unwrap_or(0))
    }

    /// Time since the host booted, including suspend; never jumps. Comparing it with the wall clock reveals
    /// jumps of the wall clock. Defaults to [`Clock::monotonic`].
    fn since_boot(&self) -> Duration {
        self.monotonic()
    }

    /// Identifies the current boot of the host. If it has changed, writes that were not synced before may
    /// be lost. `None` if the system does not provide it.
    fn boot_id(&self) -> Option<String> {
        None
    }
}

/// A source of random numbers.
pub trait Entropy: Send + Sync + 'static {
    /// 64 random bits.
    fn next_u64(&self) -> u64;
}

/// A clock and a source of random numbers. Cheap to clone.
#[derive(Clone)]
pub struct Env {
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
}

impl fmt::Debug for Env {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Env").finish_non_exhaustive()
    }
}

impl Env {
    /// Creates an environment from its parts.
    pub fn new(clock: Arc<dyn Clock>, entropy: Arc<dyn Entropy>) -> Self {
        Self { clock, entropy }
    }

    /// The system clocks and random number generator.
    pub fn system() -> Self {
        Self::new(Arc::new(SystemClock::new()), Arc::new(SystemEntropy))
    }

    /// Wall clock: milliseconds since 1970-01-01 UTC.
    pub fn now_ms(&self) -> i64 {
        self.clock.now_ms()
    }

    /// Monotonic clock; never goes back.
    pub fn monotonic(&self) -> Duration {
        self.clock.monotonic()
    }

    /// Time since the host booted; never jumps.
    pub fn since_boot(&self) -> Duration {
        self.clock.since_boot()
    }

    /// Identifies the current boot of the host, if the system provides it; see [`Clock::boot_id`].
    pub fn boot_id(&self) -> Option<String> {
        self.clock.boot_id()
    }

    /// 64 random bits.
    pub fn next_u64(&self) -> u64 {
        self.entropy.next_u64()
    }

    /// 16 random bytes.
    pub fn next_bytes16(&self) -> [u8; 16] {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&self.next_u64().to_le_bytes());
        bytes[8..].copy_from_slice(&self.next_u64().to_le_bytes());
        bytes
    }
}

struct SystemClock {
    start: Instant,
}

impl SystemClock {
    #[expect(
        clippy::disallowed_methods,
        reason = "this is the outermost clock; everything else asks Env"
    )]
    fn new() -> Self {
        Self {
            start: Instant::now(),
        }
    }
}

impl Clock for SystemClock {
    fn boot_id(&self) -> Option<String> {
        #[cfg(target_os = "macos")]
        let id = laminarmq_control::sysctl::boot_id()?;
        // Linux provides it; see random(4).
        #[cfg(not(target_os = "macos"))]
        let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        Some(id.trim().to_owned()).filter(|id| !id.is_empty())
    }

    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }

    #[cfg(any(target_os = "linux", target_os = "macos"))]
    fn since_boot(&self) -> Duration {
        #[cfg(target_os = "linux")]
        let clock = rustix::time::ClockId::Boottime;
        // Unlike the clock of `Instant`, it continues while a Mac sleeps.
        #[cfg(target_os = "macos")]
        let clock = rustix::time::ClockId::Monotonic;
        let time = rustix::time::clock_gettime(clock);
        let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
        let nanoseconds = u32::try_from(time.tv_nsec).unwrap_or(0);
        Duration::new(seconds, nanoseconds)
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "this is the outermost clock; everything else asks Env"
    )]
    fn now_ms(&self) -> i64 {
        // A clock before 1970 is wrong, but not a reason to stop: records get the time 0.
        let since = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap_or_default();
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    }
}

struct SystemEntropy;

impl Entropy for SystemEntropy {
    fn next_u64(&self) -> u64 {
        getrandom::u64().expect("the operating system provides random numbers")
    }
}

/// Waits by the clock of the runtime, between two rounds of periodic work.
pub async fn pause(duration: Duration) {
    let _ = tokio::time::timeout(duration, std::future::pending::<()>()).await;
}
