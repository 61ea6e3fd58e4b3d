//! A cluster of three real nodes, killed if the test fails.

use std::path::Path;

use rustix::process::{Pid, Signal, kill_process};

use super::broker::Running;
use super::{Said, laminarmq, run};

/// The number of ports that the demo uses at most, from the first one on.
const PORTS: u16 = 24;

/// A running `laminarmq cluster demo` that is ready.
#[derive(Debug)]
pub struct Demo {
    pub process: Running,
    /// The addresses of its nodes, as `-b` expects them.
    pub brokers: String,
    /// The output before the cluster was ready.
    pub text: String,
    nodes: Nodes,
}

/// The demo stops its nodes when it is terminated, but a test that fails kills it.
#[derive(Debug)]
struct Nodes(Vec<Pid>);

impl Drop for Nodes {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for pid in &self.0 {
                // The node may have exited already.
                let _ = kill_process(*pid, Signal::KILL);
            }
        }
    }
}

impl Demo {
    /// Starts the demo with its data in `directory/nodes`.
    #[track_caller]
    pub fn start(directory: &Path) -> Self {
        let port = crate::free_port_block(PORTS);
        let brokers = [0, 1, 2].map(|node| format!("127.0.0.1:{}", port + node));
        let mut command = laminarmq(directory);
        command.args(["cluster", "demo", "--data-dir", "nodes", "--port"]);
        let mut process = Running::start(command.arg(port.to_string()));
        let mut lines = Vec::new();
        loop {
            match process.line() {
                Some(line) if line == "ready" => break,
                Some(line) => lines.push(line),
                None => panic!("the demo ended early: {:?}", process.end()),
            }
        }
        let pid = |node: usize| {
            let number = format!("{node} ");
            let line = lines.iter().find(|line| line.trim().starts_with(&number));
            let pid = line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
            Pid::from_raw(pid.expect("a table with pids")).expect("not 0")
        };
        Self {
            process,
            brokers: brokers.join(","),
            nodes: Nodes((1..=3).map(pid).collect()),
            text: lines.join("\n"),
        }
    }

    /// Sends a signal to a node. The first node is 1.
    pub fn signal(&self, node: usize, signal: Signal) {
        kill_process(self.nodes.0[node - 1], signal).expect("the node runs");
    }

    /// Runs a command that connects to these nodes.
    pub fn run(&self, directory: &Path, arguments: &[&str]) -> Said {
        run(directory, &[arguments, &["-b", &self.brokers]].concat())
    }
}
