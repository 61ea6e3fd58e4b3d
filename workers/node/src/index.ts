export { Client, send, type SendOptions, type Sent } from "./client.ts";
export {
  BrokerError,
  ConfigurationError,
  LaminarmqError,
  TlsError,
  UnavailableError,
} from "./errors.ts";
export { Job } from "./job.ts";
export { Postpone, Reject } from "./outcome.ts";
export type { ClientOptions } from "./settings.ts";
export { Worker, type Handler, type Queues, type WorkerOptions } from "./worker.ts";
