// Rights, the state of topics, and mirrors.

/**
 * Without a name, the right on any one topic or group is enough. DeleteRecords is Delete by an ACL
 * for the topic itself.
 */
type Right = [operation: string, type: string, name?: string];

interface TopicHealth {
  leaderless: number;
  below_min_in_sync: number;
  under_replicated: number;
}
interface TopicRetention {
  ms: number | null;
  bytes: number | null;
  cleanup_policy: string[];
  suspended: boolean;
}
interface MirrorState {
  state: string;
  healthy: boolean;
}
interface TopicSummary {
  health: TopicHealth;
  retention: TopicRetention | null;
  traits: string[];
  mirror: MirrorState | null;
}
interface TopicPage {
  topics: TopicSummary[];
  total: number;
  unhealthy: number;
  next: string | null;
}

interface MirrorSummary extends MirrorState {
  topic: string;
  lag_records: number | null;
  lag_ms: number | null;
  report_age_ms: number | null;
  source_cluster: string;
}
interface MirrorRemark {
  severity: "problem" | "note";
  text: string;
}
interface Mirror extends MirrorSummary {
  direction: "forward" | "reverse";
  remarks: MirrorRemark[];
  next_step: string;
}
interface MirrorPage {
  mirrors: MirrorSummary[];
  total: number;
  next: string | null;
  sources: { cluster_id: string; topics: number; unhealthy_topics: number }[];
  remarks: MirrorRemark[];
}
