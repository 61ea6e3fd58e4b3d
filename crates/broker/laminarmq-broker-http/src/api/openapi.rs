//! Generates the OpenAPI document from the types of the operations.

use super::operation::Operation;
use super::problem::Problem;
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

const DESCRIPTION: &str = "Records, topics, queues, groups, nodes, users and ACLs. Times are milliseconds since 1970. A request that does not match \
    this document gets 400; one that matches and cannot be served as it is gets 422. If the broker has logins, so has the API.";

pub(super) fn document(operations: &[Operation], version: &str) -> Value {
    let mut generator = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into())
        .into_generator();
    let mut paths = json!({});
    for operation in operations {
        paths[operation.path][operation.method.as_str().to_lowercase()] =
            describe(operation, &mut generator);
    }
    let mut document = json!({
        "openapi": "3.1.0",
        "info": { "title": "laminarmq", "version": version, "description": DESCRIPTION },
        "paths": paths,
        "security": [{}, { "password": [] }, { "token": [] }],
        "components": {
            "schemas": generator.take_definitions(true),
            "securitySchemes": { "password": { "type": "http", "scheme": "basic" }, "token": { "type": "http", "scheme": "bearer" } },
        },
    });
    add_bounds(&mut document);
    document
}

fn describe(operation: &Operation, generator: &mut SchemaGenerator) -> Value {
    let all = (operation.parameters)(generator).to_value();
    let parameters = all["properties"].as_object().into_iter().flatten().map(|(name, schema)| {
let is_in_path = operation.path.contains(&format!("{{{name}}}"));
let is_required = is_in_path || all["required"].as_array().is_some_and(|required| required.contains(&json!(name)));
let mut parameter = json!({ "name": name, "in": if is_in_path { "path" } else { "query" }, "required": is_required, "schema": without_null(schema.clone()) });
if let Some(description) = schema.get("description") { parameter["description"] = description.clone(); }
parameter
});
    let mut described = json!({ "operationId": operation.id, "summary": operation.summary, "parameters": Vec::from_iter(parameters), "responses": (operation.output)(generator) });
    let problem =
        json!({ "application/problem+json": { "schema": generator.subschema_for::<Problem>() } });
    described["responses"]["default"] = json!({ "description": "Failure", "content": problem });
    (operation.input)(&mut described, generator);
    described
}

/// A parameter is left out, and never null.
fn without_null(mut schema: Value) -> Value {
    if let Some(first) = schema["type"]
        .as_array()
        .and_then(|types| types.first())
        .cloned()
    {
        schema["type"] = first;
    }
    if let Some(values) = schema.get_mut("enum").and_then(Value::as_array_mut) {
        values.retain(|value| !value.is_null());
    }
    schema
        .get("anyOf")
        .and_then(|branches| branches.get(0))
        .cloned()
        .unwrap_or(schema)
}

/// JSON Schema takes the format of an integer for a comment.
fn add_bounds(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            add_own_bounds(fields);
            fields.values_mut().for_each(add_bounds);
        }
        Value::Array(items) => items.iter_mut().for_each(add_bounds),
        _ => {}
    }
}

fn add_own_bounds(schema: &mut Map<String, Value>) {
    let (min, max) = match schema.get("format").and_then(Value::as_str) {
        Some("int32") => (json!(i32::MIN), json!(i32::MAX)),
        Some("uint32") => (json!(0), json!(u32::MAX)),
        Some("int64") => (json!(i64::MIN), json!(i64::MAX)),
        Some("uint64" | "uint") => (json!(0), json!(u64::MAX)),
        _ => return,
    };
    schema.entry("minimum").or_insert(min);
    schema.entry("maximum").or_insert(max);
}
