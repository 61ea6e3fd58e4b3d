use super::*;
use crate::base::env::Env;
use laminarmq_metadata::{FormerKey, KeyBook};
use laminarmq_types::access::PublicKey;
use laminarmq_types::ids::NodeId;

fn id(number: u8) -> NodeId {
    NodeId::new(number.into()).unwrap()
}

fn key(number: u8) -> PublicKey {
    PublicKey([number; 32])
}

/// Nodes 1 and 2 have the keys 1 and 2, node 3 has none, and key 4 was removed.
fn book(revision: u64, is_required: bool) -> KeyBook {
    KeyBook {
        revision,
        is_required,
        keys: [1, 2].map(|it| (id(it), key(it))).into(),
        former: vec![(key(4), FormerKey::Removed)],
    }
}

#[test]
fn each_phase_admits_only_its_links() {
    use Credential::{Founder, Key, None};
    // Whether node 1 admits the link during an adoption, at the founding, and once TLS is required.
    for (node, credential, admitted) in [
        (2, Key(key(2)), [true; 3]),
        (2, None, [false; 3]),
        (2, Key(key(1)), [false; 3]),
        (2, Founder(key(9)), [false; 3]),
        (3, None, [true, false, false]),
        (3, Key(key(9)), [true, false, false]),
        (3, Founder(key(9)), [true, true, false]),
        (3, Founder(key(2)), [false; 3]),
        (3, Founder(key(4)), [false; 3]),
    ] {
        let phases = [(false, false), (true, false), (true, true)];
        let found = phases.map(|(began_secured, is_required)| {
            let known = KnownKeys {
                book: book(1, is_required),
                began_secured,
            };
            known.admits(id(1), id(node), credential)
        });
        assert_eq!(found, admitted, "node {node} with {credential:?}");
    }
}

#[test]
fn no_node_can_end_the_requirement_or_restore_older_keys() {
    let trust = Trust::plain(Env::system());
    trust.learn(&book(5, true));
    trust.learn(&KeyBook {
        revision: 4,
        ..KeyBook::default()
    });
    assert_eq!(trust.with(|it| it.book.clone()), book(5, true));
    trust.adopt(&KnownKeys {
        book: book(6, false),
        began_secured: false,
    });
    assert_eq!(trust.with(|it| it.book.clone()), book(6, true));
}
