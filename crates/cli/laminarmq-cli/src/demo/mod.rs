//! `laminarmq cluster demo`: a local cluster of three nodes, each in its own process.
//!
//! Without `--data-dir` it plays the [`story`] of a failed node in a temporary directory, and leaves nothing behind.
//! The nodes are ordinary brokers: they are started with the command lines that are shown, and their data directories
//! can be used without the demo.

mod events;
mod nodes;
mod story;

use std::fs;
use std::future::poll_fn;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::task::Poll;

use clap::Args;
use laminarmq_query::quoting::shell_word;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out};
use tokio::signal::unix::{SignalKind, signal};

use self::nodes::Node;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq cluster demo                          watch a cluster grow, and lose a node but no data
  laminarmq cluster demo --data-dir /tmp/demo     three nodes to try things with

Without --data-dir a topic is filled with orders, a node joins, the leader of a partition is killed, and all
acknowledged orders are read back. On a terminal the cluster then keeps running until Ctrl-C. All
files are deleted at the end.
With --data-dir the nodes run until Ctrl-C, and the next start continues with their data.";

const NODES: u16 = 3;
/// The node that joins them in the story.
const JOINER: u16 = NODES + 1;
/// Offset of the HTTP ports from the Kafka ports. The ports for the other nodes follow them.
const HTTP_FROM: u16 = 10;
const PEERS_FROM: u16 = 20;
/// The first port, unless one of the ports is in use.
const PORT: u16 = 19092;
/// The highest first port for which all other ports are valid.
const PORT_MAX: u16 = u16::MAX - PEERS_FROM - NODES;

#[derive(Debug, Args)]
pub(super) struct DemoArgs {
    /// Keep the data and logs of the nodes in this directory; created if missing
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// First port, all on 127.0.0.1: Kafka ports start here, HTTP ports 10 higher, ports between
    /// nodes 20 higher [default: 19092, or the next that are free]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=i64::from(PORT_MAX)))]
    port: Option<u16>,
}

/// The program, the directory and the ports of the nodes.
struct Place {
    program: PathBuf,
    directory: PathBuf,
    /// The directory is deleted at the end.
    is_temporary: bool,
    port: u16,
}

impl Place {
    fn kafka(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.port + id - 1)
    }

    fn http(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.port + HTTP_FROM + id - 1)
    }

    fn all(&self, address: impl Fn(u16) -> String) -> String {
        let all: Vec<_> = (1..=NODES).map(address).collect();
        all.join(",")
    }

    /// The addresses for clients.
    fn brokers(&self) -> String {
        self.all(|id| self.kafka(id))
    }

    fn cluster(&self) -> String {
        self.all(|id| format!("{id}@{}", self.peer(id)))
    }

    fn peer(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.port + PEERS_FROM + (id - 1))
    }

    /// The arguments that start a node, without the program name.
    fn words(&self, id: u16) -> Vec<String> {
        let dir = self.directory.join(format!("node-{id}"));
        let mut words = vec!["serve".to_owned(), "--kafka-env=false".to_owned()];
        let [first, second] = match id {
            JOINER => [
                ("--join", self.kafka(1)),
                ("--cluster-listen", self.peer(id)),
            ],
            _ => [("--node-id", id.to_string()), ("--cluster", self.cluster())],
        };
        if self.is_temporary {
            // The story does not wait as long as a cluster usually does.
            words.extend(["--rebalance-delay=1s", "--leader-rebalance-delay=1s"].map(String::from));
        }
        for (flag, value) in [
            first,
            second,
            ("--listen", self.kafka(id)),
            ("--http", self.http(id)),
            ("--data-dir", dir.display().to_string()),
        ] {
            words.extend([flag.to_owned(), value]);
        }
        words
    }
}

/// A directory that is deleted at the end.
struct Temporary<'a>(&'a Path);

impl Drop for Temporary<'_> {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(self.0) {
            output::warn(
                Harmless::Advice,
                format_args!("cannot delete {}: {error}", self.0.display()),
            );
        }
    }
}

pub(super) async fn run(args: &DemoArgs) -> Result<(), Failure> {
    let program = std::env::current_exe()
        .map_err(|error| Failure::failed(format_args!("cannot find this program: {error}")))?;
    let temporary = std::env::temp_dir().join(format!("laminarmq-demo-{}", std::process::id()));
    let place = Place {
        program,
        directory: args.data_dir.clone().unwrap_or(temporary),
        is_temporary: args.data_dir.is_none(),
        port: args.port.unwrap_or_else(free_port),
    };
    let cannot_listen = |error| Failure::failed(format_args!("cannot listen for signals: {error}"));
    // Before the first node starts, so that a signal stops all of them. Closing the terminal sends a hangup.
    let mut interrupt = signal(SignalKind::interrupt()).map_err(cannot_listen)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(cannot_listen)?;
    let mut hangup = signal(SignalKind::hangup()).map_err(cannot_listen)?;
    let _temporary = match args.data_dir {
        Some(_) => None,
        None => {
            let created = fs::create_dir(&place.directory);
            created.map_err(|error| {
                let path = place.directory.display();
                Failure::failed(format_args!("cannot create {path}: {error}"))
                    .hint("--data-dir names another directory")
            })?;
            Some(Temporary(&place.directory))
        }
    };
    let mut nodes = Vec::new();
    for id in 1..=NODES {
        nodes.push(Node::start(&place.program, &place, id)?);
    }
    let ended = tokio::select! {
        ended = show(args, &place, &mut nodes) => ended,
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
        _ = hangup.recv() => Ok(()),
    };
    nodes::stop(&mut nodes).await;
    ended
}

/// The first port of a block of free ones. Another process may take them until the nodes start, which then fail.
fn free_port() -> u16 {
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let blocks = (PORT..PORT_MAX)
        .step_by(usize::from(PEERS_FROM + NODES) + 7)
        .take(100);
    let free = |first: &u16| {
        let parts = [0, HTTP_FROM, PEERS_FROM].into_iter();
        parts
            .flat_map(|from| from..from + JOINER)
            .all(|offset| is_free(first + offset))
    };
    blocks.into_iter().find(free).unwrap_or(PORT)
}

/// Waits until all nodes are ready. Then it plays the story, or waits until no node is left.
async fn show(args: &DemoArgs, place: &Place, nodes: &mut Vec<Node>) -> Result<(), Failure> {
    output::note("starting three nodes, and waiting for them to form a cluster");
    for node in nodes.iter_mut() {
        node.ready().await?;
    }
    if args.data_dir.is_none() {
        story::play(place, nodes).await?;
        let mut out = Out::stdout();
        if !out.is_terminal() {
            return Ok(());
        }
        out.line("")?;
        out.line("the cluster keeps running; try these in another terminal:")?;
        out.line("")?;
        out.flush()?;
    }
    introduce(args, place, nodes)?;
    watch(place, nodes).await
}

/// Reports nodes that end, until no node is left.
async fn watch(place: &Place, nodes: &mut [Node]) -> Result<(), Failure> {
    let mut running: Vec<_> = nodes
        .iter_mut()
        .map(|node| (node.id, Box::pin(node.child.wait())))
        .collect();
    let all = running.len();
    while !running.is_empty() {
        let ended = poll_fn(|context| {
            let mut polled = running
                .iter_mut()
                .map(|(id, node)| node.as_mut().poll(context).map(|status| (*id, status)));
            polled.find(Poll::is_ready).unwrap_or(Poll::Pending)
        });
        let (id, status) = ended.await;
        running.retain(|(other, _)| *other != id);
        report_exit(place, id, status.ok(), running.len(), all);
    }
    Err(Failure::failed("no node is running"))
}

fn report_exit(place: &Place, id: u16, status: Option<ExitStatus>, left: usize, all: usize) {
    let how = status.map_or_else(String::new, |status| format!(" ({status})"));
    let rest = match left {
        0 => "no node is left",
        _ if left + 1 == all => "the others continue, and no acknowledged record is lost",
        _ => "partitions with only one replica left reject requests until a node is back",
    };
    output::note(format_args!("\nnode {id} ended{how}: {rest}"));
    if left > 0 {
        output::note(format_args!(
            "to restart it:  {}",
            command_line(place.words(id))
        ));
    }
}

/// Prints the addresses of the nodes and example commands.
fn introduce(args: &DemoArgs, place: &Place, nodes: &[Node]) -> Result<(), Failure> {
    let mut table = Table::new(&[
        ("NODE", Align::Right),
        ("PID", Align::Right),
        ("CLIENTS", Align::Left),
        ("HTTP", Align::Left),
        ("LOG", Align::Left),
    ]);
    for node in nodes {
        table.row([
            node.id.to_string(),
            node.pid().map_or_else(String::new, |id| id.to_string()),
            place.kafka(node.id),
            format!("http://{}/", place.http(node.id)),
            node.log.display().to_string(),
        ]);
    }
    let victim = nodes.first().and_then(Node::pid).unwrap_or(0);
    let say = |words: &str| command_line(words.split(' '));
    let mut commands = vec![(
        "variable",
        format!("export LAMINARMQ_BROKERS={}", place.brokers()),
    )];
    if args.data_dir.is_some() {
        commands.extend([
            ("make", say("topic create greetings -p 3 -r 3")),
            (
                "write",
                format!("echo hello | {}", say("produce greetings")),
            ),
            ("read", say("consume greetings -o start")),
            ("look", say("topic describe greetings")),
        ]);
    } else {
        let topic = story::TOPIC;
        commands.extend([
            ("read", say(&format!("consume {topic} -o -5 -n 5"))),
            (
                "write",
                format!("echo hello | {}", say("produce greetings")),
            ),
            ("look", say(&format!("topic describe {topic}"))),
        ]);
    }
    commands.extend([
        ("lose one", format!("kill -9 {victim}")),
        ("health", say("cluster health")),
        ("stop all", "Ctrl-C".to_owned()),
    ]);
    let mut out = Out::stdout();
    out.table(&table)?;
    out.line("")?;
    out.line("each record is acknowledged when two of its three replicas have synced it to disk")?;
    out.line("")?;
    for (what, command) in commands {
        out.line(format_args!("  {what:<9} {command}"))?;
    }
    out.line("")?;
    out.line("ready")?;
    out.flush()
}

/// The shell command that runs this program with these arguments, for pasting.
fn command_line(words: impl IntoIterator<Item: std::fmt::Display>) -> String {
    let called = std::env::args().next().filter(|name| name.contains('/'));
    let program = called.unwrap_or_else(|| String::from("laminarmq"));
    let words = Vec::from_iter(words.into_iter().map(shell_word));
    format!("{} {}", shell_word(program), words.join(" "))
}
