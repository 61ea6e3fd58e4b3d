//! The network between network namespaces, in which each direction can be cut.
//!
//! A cut direction drops packets silently: the receiver's namespace has a rule that drops packets from that
//! address before it looks up the destination. So its rule for local addresses must come after
//! [`CUT_PREFERENCE`]; the script that creates the namespaces must ensure that.

use std::net::Ipv4Addr;
use std::process::Command;
use std::thread;

use laminarmq_testkit::{Deadline, Finished, run};

use laminarmq_testkit::cluster::NODES;

/// The preference of the dropping rules: before all other rules of a namespace.
const CUT_PREFERENCE: &str = "10";
/// Timeout for a call of `ip`.
const CALL_SECONDS: u64 = 30;
/// No program listens on this port: a connection attempt that arrives is refused immediately.
const CLOSED_PORT: u16 = 9;

/// An end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// The client of all nodes.
    Client,
    /// The node with this index.
    Node(usize),
}

/// A namespace and its address.
#[derive(Debug, Clone)]
pub struct Namespace {
    /// The name in `ip netns`.
    pub name: String,
    /// The address for the other namespaces.
    pub address: Ipv4Addr,
}

/// The namespaces, and the cut directions between them.
#[derive(Debug)]
pub struct Network {
    client: Namespace,
    nodes: Vec<Namespace>,
    /// Sender and receiver.
    cut: Vec<(End, End)>,
}

impl Network {
    /// Uses existing namespaces, which must reach each other.
    ///
    /// # Panics
    /// If a cut does not work, or affects other directions.
    #[must_use]
    pub fn new(client: Namespace, nodes: Vec<Namespace>) -> Self {
        let mut network = Self {
            client,
            nodes,
            cut: Vec::new(),
        };
        network.check();
        network
    }

    /// Drops all packets from `from` to `to` from now on.
    ///
    /// # Panics
    /// If the direction is already cut.
    pub fn cut(&mut self, from: End, to: End) {
        assert!(!self.cut.contains(&(from, to)), "{from:?} to {to:?}");
        self.rule("add", from, to);
        self.cut.push((from, to));
    }

    /// The same in both directions.
    ///
    /// # Panics
    /// As [`Self::cut`].
    pub fn cut_both(&mut self, one: End, other: End) {
        self.cut(one, other);
        self.cut(other, one);
    }

    /// Removes all cuts.
    pub fn heal(&mut self) {
        for (from, to) in std::mem::take(&mut self.cut) {
            self.rule("del", from, to);
        }
    }

    fn namespace(&self, end: End) -> &Namespace {
        match end {
            End::Client => &self.client,
            End::Node(place) => &self.nodes[place],
        }
    }

    fn rule(&self, change: &str, from: End, to: End) {
        let from = format!("{}/32", self.namespace(from).address);
        let within = &self.namespace(to).name;
        let words = ["-n", within, "rule", change, "pref", CUT_PREFERENCE];
        let mut command = Command::new("ip");
        command.args(words).args(["from", &from, "blackhole"]);
        let _ = run(&mut command, Deadline::seconds(CALL_SECONDS)).success();
    }

    /// Checks that cuts work: otherwise every round would pass.
    fn check(&mut self) {
        let ends = (0..NODES).map(End::Node).chain([End::Client]);
        let ends: Vec<_> = ends.collect();
        let pairs = ends.iter().enumerate();
        let pairs =
            pairs.flat_map(|(at, &one)| ends[at + 1..].iter().map(move |&other| (one, other)));
        let pairs: Vec<_> = pairs.collect();
        let cuts = [(End::Node(0), End::Node(1)), (End::Client, End::Node(2))];
        for (from, to) in cuts {
            self.cut(from, to);
        }
        thread::scope(|scope| {
            for &(one, other) in &pairs {
                let network = &*self;
                scope.spawn(move || {
                    // The response is lost as well if one direction is cut.
                    let is_cut = cuts.contains(&(one, other)) || cuts.contains(&(other, one));
                    let seconds = if is_cut { 1 } else { CALL_SECONDS };
                    let reached = network.reaches(one, other, seconds);
                    assert_eq!(reached, !is_cut, "{one:?} reaches {other:?}");
                });
            }
        });
        self.heal();
        for (from, to) in cuts {
            assert!(self.reaches(from, to, CALL_SECONDS), "{from:?} to {to:?}");
        }
    }

    /// Whether a connection attempt gets a reply.
    fn reaches(&self, from: End, to: End, seconds: u64) -> bool {
        let attempt = format!(
            "exec 3<>/dev/tcp/{}/{CLOSED_PORT}",
            self.namespace(to).address
        );
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.namespace(from).name]);
        command.args(["timeout", &seconds.to_string(), "bash", "-c", &attempt]);
        let Finished { status, stderr, .. } =
            run(&mut command, Deadline::seconds(seconds + CALL_SECONDS));
        // `timeout` exits with 124 if it ended the command.
        match status.code() {
            Some(124) => false,
            _ if stderr.contains("Connection refused") => true,
            _ => panic!("{from:?} to {to:?}: {status}: {stderr}"),
        }
    }
}
