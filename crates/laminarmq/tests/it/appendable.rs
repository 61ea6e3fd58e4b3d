//! Records of the caller's own type.

use laminarmq::{Append, Appendable, Log, LogOptions, MemEnv, poll_ready};

/// A head that is written late, and a body whose checksum is known.
struct Message {
    head: Vec<u8>,
    body: Vec<u8>,
}

impl Appendable for Message {
    fn fields(&self) -> Append<'_> {
        Append {
            kind: 7,
            ..Append::default()
        }
    }

    fn pieces(&self) -> impl AsRef<[&[u8]]> {
        [&*self.head, &*self.body]
    }

    fn known_checksum(&self) -> Option<(&[u8], u32)> {
        Some((&self.head, crc32c::crc32c(&self.body)))
    }
}

#[test]
fn records_with_a_known_checksum_are_read_after_reopening() {
    let lengths = [0, 1, 21, 255, 256, 1129, 70_000];
    let messages = lengths.iter().flat_map(|&body| {
        [0, 21].map(|head| Message {
            head: vec![1; head],
            body: (0..=250).cycle().take(body).collect(),
        })
    });
    let messages = Vec::from_iter(messages);
    let disk = MemEnv::new();
    let open = || poll_ready(Log::open_with(disk.clone(), LogOptions::default())).unwrap();
    let mut log = open();
    let indexes = poll_ready(log.append_from(&messages, None)).unwrap();
    poll_ready(log.close()).unwrap();
    let log = open();
    assert_eq!(indexes.clone().count(), messages.len());
    for (index, message) in indexes.zip(&messages) {
        let record = poll_ready(log.read(index)).unwrap();
        assert_eq!(record.kind, 7);
        assert_eq!(record.value, [&*message.head, &*message.body].concat());
    }
}
