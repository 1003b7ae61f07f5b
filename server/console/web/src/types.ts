// The messages of proto/sluice.proto, with only the fields that the pages use.

export interface NodeInfo {
  id: number;
  address: string;
  zone: string;
  state: string;
  leaders: number;
  replicas: number;
  kinesis: string;
  admin: string;
  version: string;
  drain: string;
  catch_up_bytes: number;
  catch_up_seconds: number;
  disk_free: number;
  disk_reclaimable?: number;
  disk_full: boolean;
  lost: boolean;
  voter: boolean;
  stalled: boolean;
  excluded: string;
  bytes_per_s: number;
  records_per_s: number;
}
export interface ClusterStatus {
  cluster_id: string;
  controller_leader: number;
  nodes: NodeInfo[];
  streams: number;
  shards: number;
  shards_without_leader: number;
  under_replicated: number;
  answering_node: number;
  notes: string[];
}
export interface ShardInfo {
  shard: number;
  hash_first: string;
  hash_last: string;
  parents: number[];
  children: number[];
  open: boolean;
  leader: number;
  replicas: number[];
  created_s: number;
  first_offset: number;
  end_offset: number;
  ended_ms: number;
  ended_offset: number;
  damage: number;
  partition: number;
  has_base: boolean;
  base_offset: number;
}
export interface StreamInfo {
  name: string;
  id: string;
  status: string;
  retention_hours: number;
  replicas: number;
  wanted_replicas: number;
  shards_pending: number;
  created_ms: number;
  limits_off: boolean;
  on_demand: boolean;
  shards: ShardInfo[];
  shard_count: number;
  target_shards: number;
  record_max: number;
  tags: { key: string; value: string }[];
  warm_mibps: number;
  consumers: number;
  key: string;
  spread: boolean;
  partitions: number;
  by_partition: boolean;
  retention_ms: number;
  max_shards: number;
  topic?: { retention_bytes: number; cleanup: string; configs: { key: string; value: string }[] };
  migration_progress?: MigrationProgress;
}
export interface MigrationProgress {
  lag: number;
  lag_known: boolean;
  stalled_partitions: number;
  reported: boolean;
  contact_age_ms: number;
  stalled: boolean;
}
export interface HotKey {
  hash: string;
  name: string;
  permille: number;
}
export interface ShardHeat {
  bytes_per_s: number;
  records_per_s: number;
  refused_bytes_per_s: number;
  refused_records_per_s: number;
  load_permille: number;
  full: boolean;
  keys: HotKey[];
}
export interface ShardLoad {
  shard: number;
  hash_first: string;
  hash_last: string;
  known: boolean;
  heat?: ShardHeat;
}
export interface StreamLoad {
  shards: ShardLoad[];
  on_demand: boolean;
  capacity_mibps: number;
  wanted_shards: number;
  peaks: { day: number; kib_per_s: number; records_per_s: number }[];
  today: number;
  warm_mibps: number;
  decisions: { ms: number; reason: string; shards: number[]; merge: boolean }[];
  next: { ms: number; reason: string; shards: number[]; merge: boolean }[];
  events: { ms: number; kind: string; shard: number; from: number; to: number; key?: HotKey }[];
  shard_bytes_per_s: number;
  shard_records_per_s: number;
  now_ms: number;
  pause?: { until_ms: number; cause: string; remedy: string; overloaded_shards: number };
}
export interface Header {
  name?: string;
  name_base64?: string;
  value?: string | null;
  value_base64?: string;
}
export interface Extras {
  timestamp_ms?: number;
  null_value?: boolean;
  key?: string;
  key_base64?: string;
  headers?: Header[];
}
/** Where a record is stored. Kafka's position is absent if the node does not know it. */
export interface Stored {
  shard: number;
  sequence: string;
  offset: number;
  partition?: number;
  kafka_offset?: number;
}
export interface Row extends Stored {
  time_ms: number;
  size: number;
  key?: string;
  key_hex?: string;
  data?: string;
  data_hex?: string;
  /** JSON, if the stream declares an encoding. */
  decoded_key?: string;
  decoded_data?: string;
  decoded_truncated?: boolean;
  decode_error?: string;
  sub?: number;
  subs?: number;
  extras?: Extras;
  /** The size of headers and a Kafka key that were too large to include. */
  extras_omitted?: number;
}
/**
 * The result of reading one shard. The range [from, offset) was read, and `from_ms` and `to_ms` are
 * the times of its first and last record. `until` is the requested end. `first` and `end` are the
 * shard's oldest offset and its end.
 */
export interface ShardPosition {
  shard: number;
  from: number;
  offset: number;
  until?: number;
  from_ms: number;
  to_ms: number;
  first: number;
  end: number;
  closed: boolean;
}
