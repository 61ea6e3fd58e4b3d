// The responses about records, queues, jobs and schedules.

interface Decoded {
  schema_id: number;
  format: string;
  json?: string;
  json_with_branches?: string;
  message?: string;
  error?: string;
}
interface Valued {
  value?: string | null;
  value_base64?: string;
  value_decoded?: Decoded;
}
/** A key or a value that is about to be written. */
interface Part extends Valued {
  /** Whether the broker is to encode it with the topic's schema. */
  isEncoded?: boolean;
}
/** A record that is about to be written. */
interface NewRecord {
  key: Part;
  value: Part;
  headers: LogRecord["headers"];
  /** The message of Protobuf; empty for the first. */
  message: string;
}
interface LogRecord extends Valued {
  partition: number;
  offset: number;
  timestamp: number;
  key?: string | null;
  key_base64?: string;
  key_decoded?: Decoded;
  headers: (Valued & { key: string })[];
}
interface RecordPage {
  records: LogRecord[];
  cursor: string;
  end: boolean;
  remaining?: number;
  unavailable_partitions?: number[];
  held_back_partitions?: number[];
}
interface JobCounts {
  ready: number | null;
  held: number | null;
  delayed: number | null;
  failed: number | null;
  estimated: boolean;
}
/** Times are seconds. */
interface QueueSettings {
  max_deliveries: number | null;
  backoff: number;
  max_backoff: number;
  lease: number;
  max_delay: number;
  max_bytes: number | null;
  max_held: number | null;
  id_window: number | null;
  rate: string | null;
  burst: number | null;
}
interface Queue extends JobCounts, QueueSettings {
  name: string;
  dead: number | null;
  oldest_age: number | null;
  problems: string[];
  partitions: number;
  order: "none" | "key";
  dead_letter_queue: string | null;
  dead_letters_of?: string[];
  paused: boolean;
  paused_until: number | null;
  schedules: number;
  mirrored: boolean;
  mirror: MirrorState | null;
  partition_states: (JobCounts & { partition: number; start_offset: number | null })[];
}
/** Where an append has stored a record. */
interface Place {
  partition: number;
  offset: number;
  duplicate?: boolean;
  original?: "cancelled" | "purged";
}
interface DeadLetter {
  queue: string;
  job: string | null;
  deliveries: number | null;
  cause: string | null;
  reason: string | null;
  detail: string | null;
}
interface JobWait {
  cause: string;
  text: string;
  until?: number | null;
  job?: string;
}
interface Schedule {
  name: string;
  cron: string | null;
  tz: string | null;
  every: number | null;
  value: string | null;
  headers: Values | null;
  missed: string;
  overlap: string;
  pause: { cause: string; text: string } | null;
  next: number[];
  last_run: { job: string; due: number; finished: boolean } | null;
  skipped: number | null;
  problem: string | null;
}
interface Job extends LogRecord {
  state: "ready" | "held" | "delayed" | "failed" | "finished";
  deliveries: number | null;
  due?: number | null;
  last_error?: string | null;
  replaced_by?: string;
  /** A list of the oldest jobs lacks this and the next four. */
  waits?: JobWait[];
  held_until?: number | null;
  outcome?: "accepted" | "cancelled" | "dead" | null;
  letter?: string | null;
  schedule?: { name: string; due: number } | null;
  dead_letter?: DeadLetter;
  /** Set by the console: of the record, only the partition and the offset are known. */
  lacksRecord?: boolean;
}
