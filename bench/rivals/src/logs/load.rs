//! The work of one run, and its timing.

#![expect(clippy::disallowed_methods, reason = "this is what is measured")]

use std::time::{Duration, Instant};

/// A run ends early once its values, and 100 bytes for each, have this size.
const RUN_BYTES_MAX: usize = 256 << 20;
/// Number of appends between two looks at the clock.
const APPENDS_PER_LOOK: usize = 16;

pub struct Load<'a> {
    pub value: &'a [u8],
    /// Records in each append.
    pub batch: usize,
    /// Threads or tasks.
    pub writers: usize,
    pub time: Duration,
}

/// Records per second.
#[derive(Clone, Copy, Default)]
pub struct Rates {
    pub append: f64,
    pub read: f64,
}

pub struct Written {
    pub records: usize,
    time: Duration,
}

impl Load<'_> {
    /// One item for each append of a writer that begins now.
    pub fn turns(&self) -> impl Iterator<Item = usize> + use<> {
        let deadline = Instant::now() + self.time;
        let most = RUN_BYTES_MAX / (self.value.len() + 100) / self.batch / self.writers;
        (0..most).take_while(move |turn| {
            !turn.is_multiple_of(APPENDS_PER_LOOK) || Instant::now() < deadline
        })
    }

    /// `write` returns the number of its appends.
    pub fn time(&self, write: impl FnOnce() -> usize) -> Written {
        let start = Instant::now();
        Written {
            records: write() * self.batch,
            time: start.elapsed(),
        }
    }

    /// `append` gets the number of its turn.
    pub fn write(&self, mut append: impl FnMut(usize)) -> Written {
        self.time(|| self.turns().inspect(|turn| append(*turn)).count())
    }

    /// `append` gets the numbers of its thread and of its turn.
    pub fn write_concurrently(&self, append: impl Fn(usize, usize) + Sync) -> Written {
        let write = &|writer| self.turns().inspect(|turn| append(writer, *turn)).count();
        self.time(|| {
            std::thread::scope(|scope| {
                let threads = Vec::from_iter(
                    (0..self.writers).map(|writer| scope.spawn(move || write(writer))),
                );
                threads
                    .into_iter()
                    .map(|thread| thread.join().expect("a successful run"))
                    .sum()
            })
        })
    }

    /// `read` returns the total length of the values that it has read.
    pub fn read_back(&self, written: &Written, read: impl FnOnce() -> usize) -> Rates {
        let start = Instant::now();
        assert_eq!(
            read(),
            written.records * self.value.len(),
            "every record is read back"
        );
        let rate = |time: Duration| written.records as f64 / time.as_secs_f64();
        Rates {
            append: rate(written.time),
            read: rate(start.elapsed()),
        }
    }
}
