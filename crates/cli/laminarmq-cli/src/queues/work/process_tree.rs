//! Kills commands with their descendants. A child such as `timeout` has a process group of its own, which only `/proc` reveals.

use std::collections::{HashMap, HashSet};
use std::fs;

use rustix::process::{Pid, Signal, kill_process_group};

struct Relatives {
    parent: i32,
    group: i32,
}

/// Kills these process groups, and those that children of their members lead.
pub(super) fn kill(mut groups: HashSet<i32>) {
    if groups.is_empty() {
        return;
    }
    let processes = processes();
    while let Some(group) = processes.iter().find_map(|(id, process)| {
        let is_child = groups.contains(&processes.get(&process.parent)?.group);
        (is_child && process.group == *id && !groups.contains(id)).then_some(*id)
    }) {
        groups.insert(group);
    }
    for group in groups.into_iter().filter_map(Pid::from_raw) {
        // The group may have ended just now.
        let _ = kill_process_group(group, Signal::KILL);
    }
}

/// By their ids. Empty without `/proc`.
fn processes() -> HashMap<i32, Relatives> {
    let read = |entry: fs::DirEntry| {
        let id = entry.file_name().to_str()?.parse().ok()?;
        let status = fs::read_to_string(entry.path().join("stat")).ok()?;
        // The name of the program is in parentheses, and the state follows it.
        let mut fields = status.rsplit_once(')')?.1.split_whitespace().skip(1);
        Some((
            id,
            Relatives {
                parent: fields.next()?.parse().ok()?,
                group: fields.next()?.parse().ok()?,
            },
        ))
    };
    fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(read)
        .collect()
}
