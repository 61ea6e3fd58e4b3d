//! `laminarmq quota`, and the audit log of the process.

use serde_json::{Value, json};

use laminarmq_testkit::commands::secured::Machine;
use laminarmq_testkit::commands::words;

#[test]
fn quotas_are_set_listed_deleted_and_audited() {
    let mut secured = Machine::new().serve(&["--audit-log", "/dev/stdout"]);
    let ok = |line| secured.ok(&words(line));
    ok("quota set --principal User:shop --produce 10MB --request-percent 50%");
    ok("quota set --principal shop --consume 1.5KiB/s");
    ok("quota set --principal shop --default-client-id --produce 1g");
    let table = [
        "PRINCIPAL CLIENT-ID PRODUCE CONSUME REQUESTS",
        "shop - 10.0MiB/s 1.5KiB/s 50%",
        "shop <default> 1.0GiB/s - -",
    ];
    assert_eq!(words(&ok("quota list")), words(&table.join(" ")));

    ok("quota delete --principal shop --default-client-id");
    ok("quota delete --principal shop --produce");
    let listed: Value = serde_json::from_str(&ok("quota list --json")).unwrap();
    let expected = json!([{
        "principal": "shop",
        "default_principal": false,
        "client_id": null,
        "default_client_id": false,
        "producer_byte_rate": null,
        "consumer_byte_rate": 1536,
        "request_percentage": 50.0,
    }]);
    assert_eq!(listed, expected);

    for (line, cause) in [
        ("quota delete --principal shop --produce", "no such quota"),
        ("quota set --principal shop", "no limit"),
        ("quota set --principal shop --produce 0", "above 0"),
        ("quota set --principal * --produce 1", "--default-principal"),
        ("quota set --produce 1MB", "--user only says"),
    ] {
        let error = secured.fails(&words(line));
        assert!(error.contains(cause), "{line}: {error}");
    }

    let mut lines = std::iter::from_fn(|| secured.broker.process.line());
    let audited = lines.find(|it| it.starts_with('{')).unwrap();
    let audited: Value = serde_json::from_str(&audited).unwrap();
    assert_eq!(audited["request"], "AlterClientQuotas");
}
