//! Checks that the acknowledged data was synced before each response was sent.

use std::collections::HashMap;
use std::ops::Range;

use laminarmq_testkit::strace::{Call, Step, Trace};

/// Selects the files and responses to check in a trace.
#[derive(Debug, Clone)]
pub struct Watch<'a> {
    /// The prefix of the paths of data files: the partition directory.
    pub directory: &'a str,
    /// The suffix of the paths of data files.
    pub suffix: &'a str,
    /// The prefix of the paths of the journal's files.
    pub journal: &'a str,
    /// The listener of the broker, as `HOST:PORT`.
    pub listener: &'a str,
    /// The correlation ids of the requests to check.
    pub correlations: Range<i32>,
}

/// One response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Response {
    /// The correlation id of its request.
    pub correlation: i32,
    /// The line of the trace on which it is sent.
    pub line: usize,
    /// Whether a data file was written since the previous response.
    pub wrote: bool,
    /// Whether all data written to the data files so far was covered by a successful sync that began after
    /// the write had returned.
    pub synced: bool,
    /// Whether a file of the journal was written since the previous response, and all its data was synced in that way. The other
    /// file may be extended meanwhile.
    pub journaled: bool,
}

/// The result of a check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Responses {
    /// The responses with one of the selected correlation ids, in order.
    pub responses: Vec<Response>,
    /// Number of successful syncs of data files and of the journal.
    pub syncs: usize,
    /// Number of writes to data files.
    pub writes: usize,
}

impl Responses {
    /// Returns the first violation of the guarantee "each request gets one response, after its data was synced".
    #[must_use]
    pub fn violation(&self, expected: Range<i32>) -> Option<String> {
        let received: Vec<_> = self
            .responses
            .iter()
            .map(|response| response.correlation)
            .collect();
        if !received.iter().copied().eq(expected.clone()) {
            return Some(format!(
                "expected the responses {expected:?} in order, got {received:?}"
            ));
        }
        let broken = |it: &&Response| !(it.journaled || (it.wrote && it.synced));
        self.responses.iter().find(broken).map(
            |Response {
                 correlation,
                 line,
                 wrote,
                 ..
             }| {
                let what = if *wrote {
                    "before its data was synced"
                } else {
                    "although nothing was written to a data file or synced in the journal"
                };
                format!("response {correlation} was sent {what} (line {line} of the trace)")
            },
        )
    }
}

/// The writes to one data file, or to one of the journal.
#[derive(Debug, Default)]
struct DataFile {
    entered: usize,
    exited: usize,
    /// Number of writes that are covered by a successful sync.
    synced: usize,
    /// Number of writes that had begun at the previous response.
    responded: usize,
}

/// Judges a response by the writes so far, and marks those as answered.
fn judge_response(
    files: &mut HashMap<&str, DataFile>,
    watch: &Watch<'_>,
    correlation: i32,
    line: usize,
) -> Response {
    let mut response = Response {
        correlation,
        line,
        wrote: false,
        synced: true,
        journaled: false,
    };
    for (path, file) in files {
        let wrote = file.entered > file.responded;
        let synced = file.synced == file.entered;
        if path.starts_with(watch.journal) {
            response.journaled |= wrote && synced;
        } else {
            response.wrote |= wrote;
            response.synced &= synced;
        }
        file.responded = file.entered;
    }
    response
}

/// Checks every selected response in the trace.
#[must_use]
pub fn responses(trace: &Trace, watch: &Watch<'_>) -> Responses {
    let mut found = Responses::default();
    let mut files: HashMap<&str, DataFile> = HashMap::new();
    // For each sync in progress: the files that it covers, and the number of their writes that had returned
    // when it began.
    let mut running: HashMap<usize, Vec<(&str, usize)>> = HashMap::new();

    for step in &trace.steps {
        let (number, enters) = match *step {
            Step::Enter(number) => (number, true),
            Step::Exit(number) => (number, false),
        };
        let call = &trace.calls[number];
        if writes(call) && (is_data(call, watch) || call.target().starts_with(watch.journal)) {
            let file = files.entry(call.target()).or_default();
            if enters {
                file.entered += 1;
                found.writes += usize::from(is_data(call, watch));
            } else {
                file.exited += 1;
            }
        } else if syncs(call) && enters {
            let covers = |path: &str| path == call.target() || syncs_everything(call);
            let covered = files.iter().filter(|(path, _)| covers(path));
            running.insert(
                number,
                covered.map(|(path, file)| (*path, file.exited)).collect(),
            );
        } else if syncs(call) {
            let covered = running.remove(&number).unwrap_or_default();
            if !call.succeeded() {
                continue;
            }
            found.syncs += usize::from(!covered.is_empty());
            for (path, writes) in covered {
                let file = files.entry(path).or_default();
                file.synced = file.synced.max(writes);
            }
        } else if let Some(correlation) = response(call, watch).filter(|_| enters) {
            let judged = judge_response(&mut files, watch, correlation, call.line);
            found.responses.push(judged);
        }
    }
    found
}

fn is_data(call: &Call, watch: &Watch<'_>) -> bool {
    call.target().starts_with(watch.directory) && call.target().ends_with(watch.suffix)
}

fn writes(call: &Call) -> bool {
    matches!(
        call.name.as_str(),
        "write" | "writev" | "pwrite64" | "pwritev" | "pwritev2"
    )
}

fn syncs(call: &Call) -> bool {
    matches!(call.name.as_str(), "fsync" | "fdatasync") || syncs_everything(call)
}

fn syncs_everything(call: &Call) -> bool {
    matches!(call.name.as_str(), "sync" | "syncfs")
}

/// The correlation id, if the call sends the first bytes of a selected response.
fn response(call: &Call, watch: &Watch<'_>) -> Option<i32> {
    let sends = matches!(
        call.name.as_str(),
        "write" | "writev" | "sendto" | "sendmsg" | "sendmmsg"
    );
    let local = call
        .target()
        .strip_prefix("TCP:[")?
        .strip_prefix(watch.listener)?;
    if !sends || !local.starts_with("->") {
        return None;
    }
    let correlation = call.data().get(4..8)?.try_into().ok()?;
    let correlation = i32::from_be_bytes(correlation);
    watch
        .correlations
        .contains(&correlation)
        .then_some(correlation)
}

#[cfg(test)]
#[path = "responses_tests.rs"]
mod tests;
