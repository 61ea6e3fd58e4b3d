use super::*;
use crate::base::env::Env;
use crate::base::routing::ShardInput;
use laminarmq_metadata::replace_node;
use laminarmq_replica::{
    EntryKind, GroupId, LogIndex, LogPoint, Payload, PeerBody, PeerEntry, PeerMessage, ReplicaId,
    Term,
};
use laminarmq_shard::envelope::Lane;
use std::collections::BTreeMap;
use tokio::sync::mpsc;

fn heartbeat(group: u64, from: u64) -> Envelope {
    let commit = LogIndex(0);
    Envelope {
        group: GroupId(group),
        from: ReplicaId(from),
        to: ReplicaId(1),
        lane: Lane::Live,
        message: PeerMessage {
            term: Term(1),
            body: PeerBody::Heartbeat { commit },
        },
    }
}

#[test]
fn node_can_only_replace_its_own_directory() {
    let [two, three] = [2, 3].map(|number| NodeId::new(number).expect("positive"));
    let command = replace_node(three, 1, "name");
    assert!(is_command_of(three, &command));
    assert!(!is_command_of(two, &command));
    assert!(!is_command_of(two, b"no command"));
}

/// The inbox of node 1, which has group 5, a mailbox of this length, and a budget of 50 000 bytes for each lane of node `two`.
fn inbox(two: NodeId, len: usize) -> (PeerInbox, mpsc::Receiver<ShardInput>, tempfile::TempDir) {
    let (mailbox, inputs) = mpsc::channel(len);
    let router = Arc::new(Router::new(vec![mailbox]));
    router.add(GroupId(5));
    let cell = OnceLock::new();
    assert!(cell.set(router).is_ok());
    let dir = tempfile::tempdir().expect("a directory");
    let epochs = Arc::new(EpochReports::of_files_in(dir.path()));
    let trust = Arc::new(crate::cluster::trust::Trust::plain(Env::system()));
    let nodes = Arc::new(KnownNodes::new(
        laminarmq_metadata::cluster::AddressBook::of_founders([two]),
        "cluster".to_owned(),
        NodeId::ALONE,
        Some(&"a:1".parse().expect("an address")),
        Arc::clone(&trust),
    ));
    let inbox = PeerInbox {
        me: NodeId::new(1).expect("positive"),
        requests: Arc::new(PortRequests::new(Arc::clone(&nodes), trust)),
        nodes,
        leaders: Arc::new(LeaderCache::new()),
        directories: Arc::new(DirectoryIds::of("d", BTreeMap::new())),
        epochs,
        liveness: Arc::new(NodeLiveness::new(two, [])),
        rooms: Arc::new(Rooms::new([two].into_iter())),
        slow_disks: Arc::default(),
        detour_requests: Arc::default(),
        forwarded: Arc::default(),
        relayed: Arc::default(),
        relay_parts: Default::default(),
        transaction_requests: Arc::default(),
        backup_requests: Arc::default(),
        restore_requests: Arc::default(),
        client_addresses: Arc::new(ClientAddresses::new(two, BTreeMap::new())),
        budget: ReceiveBudget::new(100_000),
        time: Arc::new(Timekeeper::open(&Env::system(), None)),
        router: Arc::new(cell),
    };
    (inbox, inputs, dir)
}

#[test]
fn blocked_shard_does_not_stop_the_connection() {
    let two = NodeId::new(2).expect("positive");
    let (inbox, _inputs, _dir) = inbox(two, 1);
    inbox.epochs.confirm(two);
    let is_taken = || {
        matches!(
            inbox.deliver(two, heartbeat(5, 2), Arrival::Last),
            Delivered::Taken
        )
    };
    assert!(is_taken() && !is_taken());
    inbox.router.get().expect("it is set").set_blocked(0, true);
    assert!(is_taken());
}

#[test]
fn entries_wait_while_the_mailboxes_hold_their_budget() {
    let two = NodeId::new(2).expect("positive");
    let (inbox, mut inputs, _dir) = inbox(two, 100);
    inbox.epochs.confirm(two);
    let is_taken = |lane, bytes: usize| {
        let entry = PeerEntry {
            index: LogIndex(1),
            term: Term(1),
            kind: EntryKind::Command,
            flags: 0,
            payload: Payload::whole(vec![0; bytes].into()),
        };
        let mut envelope = Envelope {
            lane,
            ..heartbeat(5, 2)
        };
        envelope.message.body = PeerBody::Append {
            prev: LogPoint::default(),
            commit: LogIndex(0),
            entries: vec![entry],
        };
        matches!(
            inbox.deliver(two, envelope, Arrival::Last),
            Delivered::Taken
        )
    };
    assert_eq!(
        [20_000, 20_000, 20_000, 100].map(|bytes| is_taken(Lane::Live, bytes)),
        [true, true, false, true]
    );
    assert!(is_taken(Lane::Bulk, 20_000));
    while inputs.try_recv().is_ok() {}
    assert_eq!(
        [1 << 20, 2000].map(|bytes| is_taken(Lane::Live, bytes)),
        [true, false]
    );
}

#[test]
fn deliver_drops_wrong_senders_and_returns_message_if_mailbox_is_full() {
    let two = NodeId::new(2).expect("positive");
    let (inbox, mut inputs, _dir) = inbox(two, 1);
    // The node might not know later that this one has voted.
    let early = inbox.deliver(two, heartbeat(5, 2), Arrival::Last);
    assert!(matches!(early, Delivered::Taken) && inputs.try_recv().is_err());
    inbox.epochs.confirm(two);
    for (group, from) in [(5, 3), (5, 0), (6, 2)] {
        let delivered = inbox.deliver(two, heartbeat(group, from), Arrival::Last);
        assert!(matches!(delivered, Delivered::Taken));
        assert!(inputs.try_recv().is_err(), "group {group}, replica {from}");
    }
    assert!(matches!(
        inbox.deliver(two, heartbeat(5, 2), Arrival::Last),
        Delivered::Taken
    ));
    let full = inbox.deliver(two, heartbeat(5, 2), Arrival::Last);
    assert!(matches!(full, Delivered::Full(envelope) if envelope == heartbeat(5, 2)));
    assert!(matches!(inputs.try_recv(), Ok(Input::Peer(_))));
    // A later incarnation of the node's replica is accepted as well.
    let later = heartbeat(5, 1 << 32 | 2);
    assert!(matches!(
        inbox.deliver(two, later, Arrival::Last),
        Delivered::Taken
    ));
    assert!(inputs.try_recv().is_ok());
}

/// With a response from each member, a new node would found the cluster again, and wait for its metadata without end.
#[tokio::test]
async fn only_a_member_gets_a_response_about_data_directories() {
    let [member, stranger] = [2, 3].map(|number| NodeId::new(number).expect("positive"));
    let (inbox, _inputs, _dir) = inbox(member, 1);
    let kind = RequestKind(Rpc::DirectoryId as u8);
    let query = |from| inbox.request(from, kind, Bytes::from_static(b"directory"));
    assert!(!query(member).await.is_empty());
    assert!(query(stranger).await.is_empty());
}
