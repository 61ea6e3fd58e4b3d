// Sends events with winston and the CloudEvents SDK, and prints what the SDK reads from the
// records.

const { CloudEvent, Kafka, Mode, emitterFor, httpTransport } = require("cloudevents");
const winston = require("winston");

const base = new URL(process.argv[2]);

async function main() {
  const transport = new winston.transports.Http({
    host: base.hostname,
    port: base.port,
    path: "/v1/topics/winston/records?format=events&key_field=user",
    batch: true,
    batchCount: 3,
    batchInterval: 100,
  });
  const logger = winston.createLogger({ transports: [transport] });
  for (const user of ["a", "b", "c"]) logger.info("logged in", { user });

  const url = new URL("/v1/topics/cloudevents/records", base);
  for (const mode of [Mode.BINARY, Mode.STRUCTURED]) {
    const emit = emitterFor(httpTransport(`${url}?headers=cloudevents`), { mode });
    await emit(new CloudEvent({ id: mode, type: "order.paid", source: "/shop", data: { id: 7 } }));
  }
  const { records } = await (await fetch(url)).json();
  const events = records.map((record) => {
    const headers = Object.fromEntries(record.headers.map(({ key, value }) => [key, value]));
    return Kafka.toEvent({ headers, value: record.value });
  });
  console.log(JSON.stringify(events));
}

main();
