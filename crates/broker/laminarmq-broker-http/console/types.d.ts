// The parts of the API's responses that the console uses. /openapi.json describes them.

type Child = Node | string | number | null | undefined | false | Child[];
type Query = Record<string, string | number | undefined>;
type Values = Record<string, string>;
type Attributes = Record<string, string | number | boolean | undefined | EventListener>;
type Column<T> = [title: Child, cell: (row: T) => Child, classes?: string];

/** What a page gets. The signal ends its requests when the user leaves it. */
interface Visit {
  root: HTMLElement;
  signal: AbortSignal;
  path: string[];
  query: URLSearchParams;
  session: Session;
  reload: () => unknown;
}

interface Session {
  principal: string;
  has_logins: boolean;
  may_describe_cluster: boolean;
  node: number;
  version: string;
}
interface Health {
  cluster_id: string;
  healthy: boolean;
  problems: { summary: string; next_step: string }[];
  reminders: { summary: string; next_step: string }[];
  backup: { location: string; age_ms: number | null } | null;
  nodes: number;
  partitions: number;
}
interface ClusterNode {
  id: number;
  address: string;
  rack: string | null;
  state: string;
  version: string | null;
  disk_free_bytes: number | null;
  disk_total_bytes: number | null;
  replicas: number | null;
  leaders: number | null;
}
interface Throughput {
  time: number;
  records_in: number;
  bytes_in: number;
  bytes_out: number;
  lag: number;
}
interface Move {
  topic: string;
  partition: number;
  from: number[];
  to: number[];
  bytes: number;
  bytes_copied: number;
}

interface Size {
  records: number | null;
  bytes: number | null;
  remote_bytes: number | null;
  records_per_second: number | null;
}
interface TopicSummary extends Size {
  name: string;
  partitions: number;
  replication_factor: number;
}
interface Partition extends Size {
  partition: number;
  leader: number | null;
  replicas: number[];
  in_sync: number[];
  start_offset: number | null;
  end_offset: number | null;
}
interface Topic extends TopicSummary {
  partition_states: Partition[];
}
interface Config {
  name: string;
  value: string | null;
  is_set: boolean;
  is_read_only: boolean;
  documentation: string;
}
interface OffsetChange {
  partition: number;
  from: number | null;
  to: number;
}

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

interface GroupSummary {
  name: string;
  state: string;
  members: number;
  lag: number | null;
  unread: number | null;
}
interface Coordinated {
  silent_nodes: number[];
  leaderless_partitions: number[];
}
interface GroupPage extends Coordinated {
  groups: GroupSummary[];
  next: string | null;
}
interface GroupPartition {
  topic: string;
  partition: number;
  member: string | null;
  committed: number | null;
  end_offset: number | null;
  lag: number | null;
  unread: number | null;
}
interface Member {
  id: string;
  instance: string | null;
  client_id: string;
  host: string;
}
interface Group {
  name: string;
  state: string;
  protocol: string;
  coordinator: number;
  members: Member[];
  partitions: GroupPartition[];
  unread: number | null;
}
interface Transaction {
  transactional_id: string;
  state: string;
  started: number;
  timeout_ms: number;
  topics: string[];
}

interface SchemaReference {
  name: string;
  subject: string;
  version: number;
}
interface SchemaVersion {
  subject: string;
  version: number;
  id: number;
  schemaType: string;
  schema: string;
  references?: SchemaReference[];
  deleted: boolean;
  metadata?: object;
  ruleSet?: object;
}

interface Acl {
  principal: string;
  permission: string;
  operation: string;
  resource_type: string;
  name: string;
  pattern: string;
  host: string;
}
interface Explanation {
  principal: string;
  allowed: boolean;
  enforced: boolean;
  reason: string;
  acl: Acl | null;
}
interface KafkaClient {
  address: string;
  principal: string | null;
  client_id: string | null;
  software: string | null;
  age_seconds: number;
  requests: number;
  bytes_in: number;
  bytes_out: number;
}

interface JobCounts {
  ready: number | null;
  held: number | null;
  delayed: number | null;
  failed: number | null;
  estimated: boolean;
}
interface Queue extends JobCounts {
  name: string;
  dead: number | null;
  oldest_age: number | null;
  problems: string[];
  partitions: number;
  max_deliveries: number | null;
  backoff: number;
  lease: number;
  order: "none" | "key";
  max_delay: number;
  max_bytes: number | null;
  dead_letter_queue: string | null;
  paused: boolean;
  partition_states: (JobCounts & { partition: number; start_offset: number | null })[];
}
interface Job extends LogRecord {
  state: "ready" | "held" | "delayed" | "failed";
  deliveries: number;
}
