//! The parts of the product whose other tests through the binary need Python or real clients, once each and across a SIGKILL.
//! Records, groups, queues and logins have their own modules in this program.

mod backup;
mod cluster;
mod http_api;
mod registry;

use std::path::Path;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{http, laminarmq, ok, words};
use laminarmq_testkit::free_port_block;
use serde_json::Value;

/// A single node with its HTTP API. It is killed when dropped.
struct Node {
    broker: Broker,
    http_port: u16,
}

impl Node {
    fn start(directory: &Path, flags: &[&str]) -> Self {
        let http_port = free_port_block(1);
        let mut serve = laminarmq(directory);
        serve.args(["serve", "--http", &format!("127.0.0.1:{http_port}")]);
        let broker = Broker::start_with(serve.args(flags), "127.0.0.1:0");
        Self { broker, http_port }
    }

    /// Runs a command line, which must succeed. Returns its stdout.
    #[track_caller]
    fn run(&self, line: &str) -> String {
        ok(&mut self.broker.command(&words(line)))
    }

    /// Sends a request with a JSON body, unless that is null. Returns the status and the JSON of the response.
    #[track_caller]
    fn call(&self, request_line: &str, body: &Value) -> (u16, Value) {
        let body = (!body.is_null()).then(|| body.to_string());
        let response = http::send(self.http_port, request_line, body.as_deref());
        let json = serde_json::from_str(&response.body);
        (
            response.status,
            json.unwrap_or_else(|_| panic!("not JSON: {response:?}")),
        )
    }

    /// The same for a request that must succeed.
    #[track_caller]
    fn ok(&self, request_line: &str, body: &Value) -> Value {
        let (status, json) = self.call(request_line, body);
        assert!(
            (200..300).contains(&status),
            "{request_line}: {status} {json}"
        );
        json
    }
}
