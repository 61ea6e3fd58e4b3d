//! The members of the group `g`, which read the two partitions of the topic `t`.

use serde_json::Value;

use super::broker::{Broker, Running};
use crate::{Deadline, eventually};

/// Reads one line from each of two consumers that share two partitions, in any order.
pub fn lines_of_both(broker: &Broker, readers: [&mut Running; 2], marks: [&str; 2]) {
    for (partition, mark) in ["0", "1"].into_iter().zip(marks) {
        broker.produce(&["t", "-p", partition], format!("{mark}\n").as_bytes());
    }
    let mut lines = readers.map(|reader| reader.line().expect("a line"));
    lines.sort_unstable();
    assert_eq!(lines, marks);
}

/// Waits until this number of members have partitions.
#[track_caller]
pub fn wait_for_readers(broker: &Broker, count: usize) {
    let json = |arguments: &[&str]| -> Value {
        serde_json::from_str(&broker.ok(arguments)).expect("JSON")
    };
    let has_partitions =
        |member: &&Value| !member["partitions"].as_object().expect("a map").is_empty();
    eventually(&format!("{count} readers"), Deadline::seconds(120), || {
        // The group exists once its first member has joined.
        json(&["group", "list", "--json"]).get(0)?;
        let group = json(&["group", "describe", "g", "--json"]);
        let readers = group["members"].as_array()?.iter().filter(has_partitions);
        (group["state"] == "Stable" && readers.count() == count).then_some(())
    });
}
