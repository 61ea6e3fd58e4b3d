//! Loads the bytes that a sequential reader needs next. The kernel's own window is often shorter than one read of a
//! consumer, so that the disk would be idle while the records are sent.

use std::fs::File;
use std::ops::Range;
use std::sync::Mutex;

use super::open_files::lock;
use super::page_cache::read_cached;

/// The bytes of a file that were requested from the disk for one reader.
#[derive(Debug, Default)]
pub(super) struct Window {
    marks: Mutex<Marks>,
}

/// Positions in the file: `read <= requested`.
#[derive(Debug, Default)]
struct Marks {
    read: u64,
    requested: u64,
}

impl Marks {
    fn is_continued_at(&self, position: u64) -> bool {
        (self.read..=self.requested).contains(&position)
    }
}

impl Window {
    /// Whether a read that ended here has moved on within the window.
    pub(super) fn is_continued_at(&self, position: u64) -> bool {
        let marks = lock(&self.marks);
        position > marks.read && marks.is_continued_at(position)
    }

    /// Requests the bytes after a read, unless they are cached.
    pub(super) fn advance(&self, file: &File, wanted: Range<u64>) {
        let end = wanted.end.min(file.metadata().map_or(0, |it| it.len()));
        let is_cold = end > wanted.start && read_cached(file, end - 1, 1).is_none();
        let mut marks = lock(&self.marks);
        if marks.is_continued_at(wanted.start) {
            marks.read = wanted.start;
        } else if is_cold {
            // A reader that is just behind the last one keeps the bytes of that one in the window.
            if !(wanted.start..=end).contains(&marks.read) {
                marks.requested = wanted.start;
            }
            marks.read = wanted.start;
        }
        if is_cold && end > marks.requested {
            let start = std::mem::replace(&mut marks.requested, end);
            drop(marks);
            request(file, start..end);
        }
    }
}

#[cfg(target_os = "linux")]
fn request(file: &File, range: Range<u64>) {
    /// The kernel shortens a request to the largest one of the disk.
    const STEP: usize = 512 << 10;
    for start in range.clone().step_by(STEP) {
        let length = std::num::NonZero::new((range.end - start).min(STEP as u64));
        // A failure only costs speed.
        let _ = rustix::fs::fadvise(file, start, length, rustix::fs::Advice::WillNeed);
    }
}

#[cfg(not(target_os = "linux"))]
fn request(_file: &File, _range: Range<u64>) {}

#[cfg(test)]
mod tests {
    use super::*;

    /// No read of this descriptor succeeds, as for bytes that are not cached.
    fn cold_file() -> File {
        let dir = tempfile::tempdir().unwrap();
        let file = File::create(dir.path().join("store")).unwrap();
        file.set_len(1000).unwrap();
        file
    }

    fn continued(window: &Window) -> [u8; 5] {
        [50, 150, 450, 950, 1050].map(|position| u8::from(window.is_continued_at(position)))
    }

    #[test]
    fn requested_bytes_stay_in_the_window_until_they_are_read() {
        let (file, window) = (cold_file(), Window::default());
        window.advance(&file, 100..500);
        assert_eq!(continued(&window), [0, 1, 1, 0, 0]);
        window.advance(&file, 400..2000);
        assert_eq!(continued(&window), [0, 0, 1, 1, 0]);
        window.advance(&file, 100..500);
        assert_eq!(continued(&window), [0, 1, 1, 1, 0]);
        window.advance(&file, 1000..3000);
        assert_eq!(continued(&window), [0; 5]);
    }
}
