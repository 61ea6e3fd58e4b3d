// Registers schemas with references at one node, and decodes their records with another.
// Usage: kafkajs.cjs URL URL

const assert = require("node:assert");
const { SchemaRegistry, SchemaType } = require("@kafkajs/confluent-schema-registry");

const login = JSON.parse(process.env.CLIENT_LOGIN || "null");
const auth = login ? { username: login.user, password: login.password } : undefined;
const [writing, reading] = process.argv.slice(2).map((host) => new SchemaRegistry({ host, auth }));

const avro = (name, field, type) =>
  JSON.stringify({ type: "record", namespace: "js", name, fields: [{ name: field, type }] });
const json = (name, field, type) =>
  JSON.stringify({
    $id: `https://shop.test/${name}`,
    type: "object",
    properties: { [field]: type },
  });
const CASES = [
  [SchemaType.AVRO, "js.Place", avro("Place", "city", "string"), avro("Order", "to", "js.Place")],
  [
    SchemaType.JSON,
    "https://shop.test/place",
    json("place", "city", { type: "string" }),
    json("order", "to", { $ref: "https://shop.test/place" }),
  ],
  [
    SchemaType.PROTOBUF,
    "js/place.proto",
    'syntax = "proto3"; package js; message Place { string city = 1; }',
    'syntax = "proto3"; package js; import "js/place.proto"; message Order { Place to = 1; }',
  ],
];

async function main() {
  for (const [type, name, place, order] of CASES) {
    const subject = `js-place-${type}`;
    await writing.register({ type, schema: place }, { subject });
    const own = { type, schema: order, references: [{ name, subject, version: 1 }] };
    const { id } = await writing.register(own, { subject: `js-${type}` });
    assert.equal((await reading.register(own, { subject: `js-${type}` })).id, id);
    assert.equal(await reading.getLatestSchemaId(`js-${type}`), id);
    const decoded = await reading.decode(await writing.encode(id, { to: { city: "Köln" } }));
    assert.equal(decoded.to.city, "Köln");
  }
}

main();
