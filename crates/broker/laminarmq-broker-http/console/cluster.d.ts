// The responses about health, nodes, history and groups.

interface Health {
  cluster_id: string;
  healthy: boolean;
  problems: { summary: string; next_step: string }[];
  reminders: { summary: string; next_step: string }[];
  backup: { location: string; age_ms: number | null; last_error: string | null } | null;
  nodes: number;
  partitions: number;
}
interface ClusterNode {
  id: number;
  address: string;
  rack: string | null;
  state: string;
  replicas_out_of_sync: number;
  version: string | null;
  accepts_writes: boolean | null;
  disk_free_bytes: number | null;
  disk_total_bytes: number | null;
  replicas: number | null;
  leaders: number | null;
}
interface MemoryShare {
  name: string;
  limit_bytes: number;
  used_bytes: number | null;
}
interface NodeDescription extends ClusterNode {
  resources: {
    memory_bytes: number;
    resident_bytes: number | null;
    memory_shares: MemoryShare[];
    connections: number;
    connections_max: number;
  } | null;
}
interface Replica {
  topic: string;
  partition: number;
  leader: number | null;
  is_in_sync: boolean;
  bytes: number | null;
}

type HistoryKind = "cluster" | "topics" | "groups" | "queues" | "nodes";
interface Sample {
  time: number;
  is_partial?: boolean;
  [field: string]: number | boolean | null | undefined;
}
interface Period {
  from: number;
  to: number;
}
interface Recording extends Period {
  samples: Sample[];
  interval_ms: number;
  is_recorded: boolean;
  silent_nodes: number[];
}
interface ChartUnit {
  format: (value: number) => string;
  tick: (value: number) => string;
  base: number;
}
interface ChartLayout {
  title: string;
  /** The field of a sample, by the name of its line. */
  lines: Values;
  unit: ChartUnit;
}

interface Move {
  topic: string;
  partition: number;
  from: number[];
  to: number[];
  bytes: number;
  bytes_copied: number;
}
interface GroupProgress {
  stalled_seconds: number | null;
  stuck: "no_members" | "not_advancing" | null;
  is_progress_known: boolean;
}
interface GroupSummary extends GroupProgress {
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
  is_progress_known: boolean;
  next: string | null;
}
interface GroupPartition {
  topic: string;
  partition: number;
  member: string | null;
  committed: number | null;
  end_offset: number | null;
  stalled_seconds: number | null;
  lag: number | null;
  unread: number | null;
}
interface Member {
  id: string;
  instance: string | null;
  client_id: string;
  host: string;
}
interface Group extends GroupProgress {
  protocol_type: string;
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
