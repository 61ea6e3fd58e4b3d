use std::cell::RefCell;

use std::sync::atomic::AtomicUsize;

use super::*;
use crate::limits::BUFFER_PIECE_BYTES_MAX;

const BLOCK: usize = BUFFER_BLOCK_BYTES_MIN;

/// A file, its buffer, and all that was appended.
struct Store {
    file: RefCell<Vec<u8>>,
    buffer: WriteBuffer,
    limits: WriteBehind,
    content: RefCell<Vec<u8>>,
}

impl Store {
    fn within(memory: usize) -> Self {
        Self {
            file: b"written".to_vec().into(),
            buffer: WriteBuffer::default(),
            limits: WriteBehind::new(memory, |_| true),
            content: b"written".to_vec().into(),
        }
    }

    fn push(&self, length: usize) -> bool {
        let mut content = self.content.borrow_mut();
        let bytes = Vec::from_iter((0..=250).cycle().skip(content.len()).take(length));
        let (front, back) = bytes.split_at(length / 3);
        let slices = [IoSlice::new(front), IoSlice::new(back)];
        let is_taken = (self.buffer).push(content.len() as u64, &slices, u64::MAX, &self.limits)
            == Pushed::Taken;
        if is_taken {
            content.extend(bytes);
        }
        is_taken
    }

    fn write(&self, end: u64, meanwhile: impl Fn()) -> io::Result<()> {
        self.buffer.write(end, |piece| {
            meanwhile();
            let mut file = self.file.borrow_mut();
            assert_eq!(piece.range().start, file.len() as u64);
            piece
                .appends()
                .iter()
                .for_each(|slice| file.extend(slice.iter()));
            Ok(())
        })
    }

    fn read(&self, start: usize, end: usize) -> io::Result<Bytes> {
        self.buffer.read(start as u64, end - start, |length| {
            let file = self.file.borrow();
            let bytes = file.get(start..start + length);
            Ok(bytes.ok_or(io::ErrorKind::UnexpectedEof)?.to_vec().into())
        })
    }

    fn assert_readable(&self) {
        let content = self.content.borrow();
        let cuts = (0..content.len()).step_by(BLOCK / 2 + 7);
        let cuts = Vec::from_iter(cuts.chain([6, 7, 8, BLOCK + 7, content.len()]));
        for (&start, &end) in cuts.iter().flat_map(|a| cuts.iter().map(move |b| (a, b))) {
            if start < end {
                let read = self.read(start, end).ok();
                assert!(read.as_deref() == content.get(start..end), "{start}..{end}");
            }
        }
        let beyond = self.read(0, content.len() + 1).unwrap_err();
        assert_eq!(beyond.kind(), io::ErrorKind::UnexpectedEof);
    }
}

#[test]
fn reads_find_each_byte_before_during_and_after_its_write() {
    let store = Store::within(1 << 20);
    assert!(store.push(100) && store.push(BLOCK - 100) && store.push(2 * BLOCK + 1));
    store.assert_readable();
    let meanwhile = || {
        assert!(store.push(BLOCK + 5));
        store.assert_readable();
    };
    store.write(WriteBuffer::ALL, meanwhile).unwrap();
    assert_eq!(store.file.borrow().len(), 7 + 3 * BLOCK + 1);
    store.assert_readable();
    store.write(WriteBuffer::ALL, || ()).unwrap();
    assert!(store.file == store.content);
    assert!(!store.buffer.starts_before(WriteBuffer::ALL));
}

#[test]
fn piece_that_begins_after_the_wanted_end_keeps_waiting() {
    let store = Store::within(1 << 20);
    assert!(store.push(10));
    store.write(7, || panic!("the file has these")).unwrap();
    store.write(8, || ()).unwrap();
    assert_eq!(store.file.borrow().len(), 17);
}

#[test]
fn memory_is_limited_and_returns_with_the_write() {
    let store = Store::within(2 * BLOCK);
    assert!(!store.push(2 * BLOCK + 1) && store.limits.bytes() == 0);
    assert!(store.push(BLOCK + 1) && !store.push(BLOCK) && store.push(BLOCK - 1));
    assert_eq!(store.limits.bytes(), 2 * BLOCK);
    store.assert_readable();
    store.write(WriteBuffer::ALL, || ()).unwrap();
    assert_eq!(store.limits.bytes(), 0);

    let store = Store::within(usize::MAX / 2);
    assert!(store.push(BUFFER_PIECE_BYTES_MAX) && !store.push(1));
}

#[test]
fn blocks_are_large_only_after_a_long_piece() {
    let store = Store::within(1 << 20);
    let long = BUFFER_BLOCK_PART * BUFFER_BLOCK_BYTES_MAX;
    assert!(store.push(long));
    store.write(WriteBuffer::ALL, || ()).unwrap();
    assert!(store.push(BLOCK + 1));
    assert_eq!(store.limits.bytes(), BUFFER_BLOCK_BYTES_MAX);
    assert!(store.push(BUFFER_BLOCK_BYTES_MAX));
    let content = store.content.borrow().clone();
    assert!(store.read(long, content.len()).unwrap() == content[long..]);
    store.write(WriteBuffer::ALL, || ()).unwrap();
    assert!(store.push(1));
    store.write(WriteBuffer::ALL, || ()).unwrap();
    assert!(store.push(1));
    assert_eq!(store.limits.bytes(), BLOCK);
}

#[test]
fn failed_write_is_not_repeated_and_its_bytes_stay_readable() {
    let store = Store::within(1 << 20);
    assert!(store.push(2 * BLOCK));
    let full = |_: &Piece| Err(io::ErrorKind::StorageFull.into());
    let error = store.buffer.write(WriteBuffer::ALL, full).unwrap_err();
    assert!(!is_out_of_room(&error), "a caller would retry");
    let again = store.write(WriteBuffer::ALL, || panic!("a second write"));
    assert_eq!(again.unwrap_err().to_string(), error.to_string());
    assert!(!store.push(1));
    store.assert_readable();
}

#[test]
fn write_that_finds_the_disk_full_is_repeated_while_the_reserve_lasts() {
    for (needed, succeeds) in [(2, true), (3, false)] {
        let released = Arc::new(AtomicUsize::new(0));
        let reserve = Arc::clone(&released);
        let make_room = move || reserve.fetch_add(1, Ordering::Relaxed) < 2;
        let store = Store {
            limits: WriteBehind::with_reserve(1 << 20, |_| true, make_room),
            ..Store::within(0)
        };
        assert!(store.push(BLOCK + 1));
        let written = store.buffer.write(WriteBuffer::ALL, |piece| {
            assert_eq!((piece.range().start, piece.length()), (7, BLOCK + 1));
            if released.load(Ordering::Relaxed) < needed {
                Err(io::ErrorKind::StorageFull.into())
            } else {
                Ok(())
            }
        });
        assert_eq!(written.is_ok(), succeeds);
    }
}
