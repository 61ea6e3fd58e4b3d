//! `cluster token`, and a node that joins with its output.

use laminarmq_testkit::commands::said;
use laminarmq_testkit::commands::secured::{Machine, Secured};

#[test]
fn a_second_machine_joins_with_a_printed_token() {
    let free = laminarmq_testkit::free_addresses(2);
    let [one, two] = [0, 1].map(|it| free[it].to_string());
    let first = Secured::start(&["--cluster-listen", &one]);
    let token = first.ok(&["cluster", "token"]);
    let revoked = first.ok(&["cluster", "token", "--expires", "2d"]);
    assert_eq!(token.split_whitespace().count(), 1, "{token}");
    let [_, id, digits] = token.trim().split('-').collect::<Vec<_>>()[..] else {
        panic!("{token}");
    };
    first.ok(&["cluster", "token", "revoke", &revoked]);
    let listed = first.ok(&["cluster", "token", "list"]);
    assert_eq!(listed.lines().count(), 2, "{listed}");
    assert!(listed.contains(id) && !listed.contains(digits), "{listed}");
    assert!(
        first
            .fails(&["cluster", "token", "--expires", "1y"])
            .contains("30d")
    );

    first.ok(&["user", "create", "shop"]);
    let second = Machine::new();
    let flags = [
        "--secure",
        "--join",
        &one,
        "--cluster-listen",
        &two,
        "--join-token-file",
    ];
    let file = second.write("token", revoked);
    let refused = second.refused(&[&flags[..], &[&file]].concat());
    assert!(refused.stderr.contains("revoked"), "{refused:?}");
    second.write("token", &token);
    let second = second.serve(&[&flags[..], &[&file]].concat());
    assert!(second.ok(&["user", "list"]).contains("shop"));
    let health = said(&mut second.command(&["cluster", "health", "--json"]));
    assert!(
        health.stdout.contains(r#""tls_between_nodes":"required""#),
        "{health:?}"
    );
    for node in [second, first] {
        assert!(!node.stop().1.contains(digits));
    }
}
