//! One process per node id: the rules for its connections.

use super::*;

const TIMEOUT: Duration = Duration::from_secs(4);

struct Node(Arc<Sessions>);

impl Node {
    /// Connects as node 1. The registered directory is `own`.
    fn connect(
        &self,
        lane: Lane,
        run: u64,
        directory: &str,
        seconds: u64,
    ) -> Result<Session, HandshakeError> {
        let caller = Caller {
            process: Some(Process {
                run,
                directory: directory.to_owned(),
            }),
            address: ([127, 0, 0, 1], 1000 + u16::try_from(run).unwrap()).into(),
        };
        let place = (NodeId::new(1).unwrap(), lane);
        let now = Duration::from_secs(seconds);
        Sessions::enter(&self.0, place, caller, now, TIMEOUT, |id| id == "own")
    }
}

fn is_open(session: &mut Session) -> bool {
    session.replaced.try_recv() == Err(oneshot::error::TryRecvError::Empty)
}

#[test]
fn a_second_process_is_rejected_while_the_first_one_sends_frames() {
    let node = Node(Arc::default());
    let mut first = node.connect(Lane::Live, 1, "own", 10).unwrap();
    for directory in ["own", "other"] {
        let error = node.connect(Lane::Bulk, 2, directory, 13).err().unwrap();
        assert!(error.text.contains("127.0.0.1:1001"), "{error}");
    }
    first.last_frame.set(Duration::from_secs(13));
    assert!(node.connect(Lane::Live, 2, "own", 16).is_err());
    assert!(is_open(&mut first));
    // The same process reconnects before the loss of its connection was detected.
    let mut again = node.connect(Lane::Live, 1, "own", 16).unwrap();
    assert!(!is_open(&mut first) && is_open(&mut again));
    // A host that restarted after a power loss did not close its connections.
    assert!(node.connect(Lane::Live, 2, "own", 20).is_ok());
    assert!(!is_open(&mut again));
}

#[test]
fn a_closed_connection_does_not_delay_the_restarted_process() {
    let node = Node(Arc::default());
    drop(node.connect(Lane::Live, 1, "own", 10).unwrap());
    assert!(node.connect(Lane::Live, 2, "own", 10).is_ok());
}

/// Another node that started while the registered one restarted, or was disconnected, gives way.
#[test]
fn the_registered_directory_replaces_another_one() {
    let node = Node(Arc::default());
    let mut live = node.connect(Lane::Live, 2, "other", 10).unwrap();
    let mut bulk = node.connect(Lane::Bulk, 2, "other", 10).unwrap();
    let _own = node.connect(Lane::Live, 1, "own", 11).unwrap();
    assert!(!is_open(&mut live) && !is_open(&mut bulk));
    assert!(node.connect(Lane::Live, 2, "other", 11).is_err());
}
