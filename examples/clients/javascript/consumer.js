// Prints the records of the topic "orders" as a member of the group "billing", until Ctrl-C.
import { Kafka, logLevel } from "kafkajs";

const brokers = (process.env.LAMINARMQ_BROKERS ?? "localhost:9092").split(",");
const consumer = new Kafka({ brokers, logLevel: logLevel.ERROR }).consumer({ groupId: "billing" });

consumer.on(consumer.events.CRASH, ({ payload }) => {
  if (!payload.restart) {
    process.exitCode = 1;
  }
});
await consumer.connect();
// Finishes the current record, commits, and leaves the group.
process.once("SIGINT", () => consumer.disconnect());

await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
await consumer.run({
  // The client commits the offset of a record only after this function has returned for it.
  eachMessage: async ({ partition, message }) => {
    console.log(`${partition}/${message.offset} ${message.key} ${message.value}`);
  },
});
