use super::*;

fn sum(shares: &Descriptors, nodes: usize) -> usize {
    let links = (nodes - 1) * LINKS_PER_NODE + shares.handshakes;
    let clients = shares.connections + shares.pending_logins;
    DESCRIPTORS_RESERVED + shares.log_files + clients + shares.http + links
}

#[test]
fn shares_add_up_to_the_limit() {
    for nodes in [1, 3, 32] {
        for limit in [400, 1024, 4096, 20_000, 1 << 20] {
            let shares = Descriptors::of(limit, 4096, nodes).expect("enough");
            assert_eq!(sum(&shares, nodes), limit, "{shares:?}");
            assert!(shares.connections > 0 && shares.log_files > 0, "{shares:?}");
            assert_eq!(shares.with_pending_logins(0), shares);
            let secured = shares.with_pending_logins(1024);
            assert_eq!(sum(&secured, nodes), limit, "{secured:?}");
            assert!(
                secured.pending_logins > 0 && secured.log_files > 0,
                "{secured:?}"
            );
        }
    }
}

#[test]
fn descriptors_unused_by_connections_go_to_log_files() {
    let shares = Descriptors::of(20_000, 4096, 1).expect("enough");
    assert_eq!(shares.connections, 4096);
    assert!(shares.log_files > 15_000);
    let small = Descriptors::of(256, 4096, 1).expect("enough");
    assert!(small.connections > 150 && small.log_files > 50, "{small:?}");
}

#[test]
fn limit_below_minimum_is_rejected_with_the_minimum() {
    for nodes in [1, 3, 32] {
        for limit in 0..100 {
            if let Err(enough) = Descriptors::of(limit, 4096, nodes) {
                assert!(enough > limit);
                assert!(Descriptors::of(enough, 4096, nodes).is_ok(), "{enough}");
                assert_eq!(Descriptors::of(enough - 1, 4096, nodes), Err(enough));
            }
        }
    }
}
