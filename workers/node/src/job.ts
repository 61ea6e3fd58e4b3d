/** A key or a value in a response. Binary data is in the field with `_base64`. */
interface Value {
  value?: string | null;
  value_base64?: string;
}

/** A job as the broker sends it. */
export interface Delivery extends Value {
  queue: string;
  receipt: string;
  deliveries: number;
  partition: number;
  offset: number;
  timestamp: number;
  key?: string | null;
  key_base64?: string;
  headers: ({ key: string } & Value)[];
}

export class Job {
  readonly queue: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: Date;
  /** The number of deliveries that count, including this one. */
  readonly deliveries: number;
  readonly value: Uint8Array;
  /** As UTF-8. */
  readonly key: string | null;
  /** As UTF-8, with the last value of each name. */
  readonly headers: Readonly<Record<string, string>>;
  readonly rawKey: Uint8Array | null;
  readonly rawHeaders: readonly (readonly [name: string, value: Uint8Array | null])[];

  constructor(delivery: Delivery) {
    this.queue = delivery.queue;
    this.partition = delivery.partition;
    this.offset = delivery.offset;
    this.timestamp = new Date(delivery.timestamp);
    this.deliveries = delivery.deliveries;
    this.value = bytesOf(delivery.value, delivery.value_base64) ?? new Uint8Array();
    this.rawKey = bytesOf(delivery.key, delivery.key_base64);
    this.key = this.rawKey && textOf(this.rawKey);
    this.rawHeaders = delivery.headers.map((it) => [it.key, bytesOf(it.value, it.value_base64)]);
    this.headers = Object.fromEntries(this.rawHeaders.map(([name, it]) => [name, textOf(it)]));
  }

  /** The value as UTF-8. */
  text(): string {
    return textOf(this.value);
  }

  /** The value as JSON. Nothing checks that it has the type `Shape`. */
  json<Shape = unknown>(): Shape {
    return JSON.parse(this.text()) as Shape;
  }
}

/** Names a job in the log, as `queue job` does. */
export function nameOf({ queue, partition, offset }: Delivery): string {
  return `job ${partition}-${offset} of ${JSON.stringify(queue)}`;
}

function bytesOf(text: string | null | undefined, base64: string | undefined): Uint8Array | null {
  if (base64 !== undefined) return Buffer.from(base64, "base64");
  return typeof text === "string" ? Buffer.from(text) : null;
}

const decoder = new TextDecoder();

function textOf(bytes: Uint8Array | null): string {
  return bytes ? decoder.decode(bytes) : "";
}
