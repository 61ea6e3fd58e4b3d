//! The log of the schema registry: a node that loads a checkpoint has the schemas of its writer.
//!
//! Input: one entry in each line.

use laminarmq_schema::registry::{Checkpoint, Entry, Follower, Registry};

/// Applies the entries up to the first invalid one.
pub fn check(input: &[u8]) {
    let mut log = Vec::from_iter(input.split(|byte| *byte == b'\n').map(<[u8]>::to_vec));
    let checkpoint = Checkpoint::of(&replay(&log, 0), 1);
    log.truncate(usize::try_from(checkpoint.at).expect("it is an index"));
    log.extend(checkpoint.entries.iter().map(Entry::encode));
    let [whole, loaded] =
        [0, checkpoint.at].map(|start| Checkpoint::of(&replay(&log, start), 2).entries);
    assert_eq!(whole, loaded);
}

fn replay(log: &[Vec<u8>], start: i64) -> Registry {
    let mut registry = Registry::default();
    let mut follower = Follower::default();
    follower.restart(&mut registry, start);
    while let Some(entry) = log.get(usize::try_from(follower.position()).expect("it is an index")) {
        if follower
            .feed(&mut registry, follower.position(), entry)
            .is_err()
        {
            break;
        }
    }
    registry
}

/// A log with each kind of change.
pub fn seeds() -> Vec<Vec<u8>> {
    let changes = [
        concat!(
            r#""register":{"subject":"a","version":1,"id":7,"definition":{"schema":"x"},"#,
            r#""fingerprint":"00000000-0000-0000-0000-000000000001"}"#
        ),
        r#""configure":{"subject":"a","settings":{"mode":"IMPORT","extended":{"alias":"b"}}}"#,
        r#""delete":{"subject":"a","version":1,"deletion":"soft"}"#,
        r#""delete":{"subject":"a","deletion":"permanent"}"#,
        r#""skip_ids":{"count":9}"#,
        r#""reserve_ids":{"last":99}"#,
    ];
    let entries = changes.map(|change| {
        format!(r#"{{"command":{{"token":0,"seen":9,"cluster":"c","change":{{{change}}}}}}}"#)
    });
    vec![entries.join("\n").into()]
}
