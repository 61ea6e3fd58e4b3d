//! The schema registry.

use std::fs;

use laminarmq_testkit::commands::words;
use serde_json::{Value, json};

use super::Node;

const REGISTER: &str = "POST /subjects/parcels-value/versions";

fn parcel(city_type: &str) -> Value {
    let fields = json!([{"name": "city", "type": city_type}]);
    let schema = json!({"type": "record", "name": "Parcel", "fields": fields});
    json!({"schema": schema.to_string()})
}

#[test]
fn schema_keeps_its_id_and_guards_its_topic() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = Node::start(dir.path(), &[]);
    let id = node.ok(REGISTER, &parcel("string"))["id"].take();
    assert!(id.is_u64(), "{id}");
    assert_eq!(node.call(REGISTER, &parcel("int")).0, 409, "incompatible");
    node.run("topic create parcels -c schema.validation=value");
    node.broker.produce(
        &words("parcels --schema parcels-value"),
        br#"{"city": "Bonn"}"#,
    );
    drop(node);

    let node = Node::start(dir.path(), &[]);
    let latest = node.ok("GET /subjects/parcels-value/versions/latest", &Value::Null);
    assert_eq!(latest["id"], id);
    let plain = dir.path().join("plain");
    fs::write(&plain, "no schema\n").expect("written");
    let error = node
        .broker
        .fails(&["produce", "parcels", plain.to_str().expect("text")]);
    assert!(error.contains("schema"), "{error}");
    let decoded = node.run("consume parcels -o start -e --decode");
    assert_eq!(
        serde_json::from_str::<Value>(&decoded).expect("one record"),
        json!({"city": "Bonn"})
    );
}
