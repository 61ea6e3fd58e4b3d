// The responses to dry runs.

interface DryRun<Effect> {
  effect: Effect;
  /** Makes the change, and removes no more than `effect` says. */
  apply: () => Promise<any>;
}

/** What the dialog of a change shows, and does when it is confirmed. */
interface Plan {
  view: Child;
  apply: () => unknown;
  /** Gets the result of `apply`. */
  done?: (result: any) => unknown;
}

interface UnfinishedJobs {
  count: number | null;
  is_exact: boolean;
}
interface TrimEffect {
  records: number;
  blocked_partitions: number[];
  unfinished_jobs: UnfinishedJobs | null;
}
interface TopicDeletion {
  partitions: number;
  records: number | null;
  bytes: number | null;
  unfinished_jobs: UnfinishedJobs | null;
  dead_letters_of: string[];
}
interface Reset {
  partitions: { partition: number; from: number | null; to: number }[];
  skipped: number;
  repeated: number;
}
interface Purge {
  removed: number;
  estimated?: boolean;
  taken_ids: number;
  freed_ids: number;
}
interface QueueDeletion {
  unfinished: number | null;
  dead: number | null;
  dead_letters_of: string[];
}
