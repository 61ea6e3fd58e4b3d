// The backup, its restore points, and the restores of topics.

interface SomeTopics {
  count: number;
  names: string[];
}
interface BackupFinding {
  kind: string;
  summary: string;
  next_step: string;
}
interface BackupStatus {
  healthy: boolean;
  problems: BackupFinding[];
  reminders: BackupFinding[];
  backup: BackupDetails | null;
  unfinished_restores: SomeTopics;
  suspended_topics: SomeTopics;
  silent_nodes: number[];
}
interface BackupDetails {
  location: string;
  encrypted: boolean;
  interval_ms: number;
  retention_ms: number | null;
  history: string | null;
  last_point: { point: number } | null;
  age_ms: number | null;
  stored_bytes: number | null;
  tier_bytes: number;
  last_error: string | null;
  excluded_topics: SomeTopics;
  unprotected: { from_ms: number; to_ms: number } | null;
}

interface StoredPoints {
  points: StoredPoint[];
  next: number | null;
}
interface StoredPoint {
  point: number;
  state: "complete" | "partial" | "damaged";
  time_ms: number | null;
  bytes: number | null;
  kept: boolean;
  deleted_topics: string[];
  damage: string | null;
}

interface RestorePlan {
  topic: string;
  source: string;
  continues: boolean;
  history: string;
  point: number;
  time_ms: number;
  partitions: number;
  incomplete_partitions: number;
  replicas: number;
  bytes: number;
  tier_bytes: number;
  schemas: number;
  dead_letters: string[];
  warnings: string[];
}
interface Restore {
  topic: string;
  restored: boolean;
  partitions: number;
  progress: {
    origin: { source: string; history: string; point: number } | null;
    copied_partitions: number;
    bytes: number;
    failure: string | null;
    skipped_groups: Values;
  } | null;
}
