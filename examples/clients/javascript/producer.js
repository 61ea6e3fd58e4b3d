// Writes three records to the topic "orders", and fails unless the broker has acknowledged all of them.
import { Kafka, Partitioners, logLevel } from "kafkajs";

const brokers = (process.env.LAMINARMQ_BROKERS ?? "localhost:9092").split(",");
const producer = new Kafka({ brokers, logLevel: logLevel.ERROR }).producer({
  // Retries neither duplicate nor reorder records.
  idempotent: true,
  maxInFlightRequests: 1,
  // The same partition for a key as in the Java client and `laminarmq produce`.
  createPartitioner: Partitioners.DefaultPartitioner,
});
const orders = [
  { key: "order-1", value: "created" },
  { key: "order-2", value: "created" },
  { key: "order-1", value: "paid" },
];

await producer.connect();
try {
  // -1 is acks=all. Throws if a record was not acknowledged.
  await producer.send({ topic: "orders", messages: orders, acks: -1 });
  console.log(`wrote ${orders.length} records`);
} finally {
  await producer.disconnect();
}
