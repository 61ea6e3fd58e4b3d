// The parts of the API's responses that the console uses. /openapi.json describes them.

type Child = Node | string | number | null | undefined | false | Child[];
type Query = Record<string, string | number | boolean | undefined>;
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

interface Size {
  records: number | null;
  bytes: number | null;
  remote_bytes: number | null;
  total_bytes: number | null;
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
type ConfigChanges = Record<string, string | null>;
interface TopicLoss {
  topic: string;
  records: number;
  uncounted_partitions: number;
  retention_ms: number | null;
  retention_bytes: number | null;
  compaction: boolean;
  end_of_tiering: boolean;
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
interface Granted {
  created: Acl[];
  existing: Acl[];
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
