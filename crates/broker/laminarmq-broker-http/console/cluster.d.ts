// The responses about health, nodes, history and groups.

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
