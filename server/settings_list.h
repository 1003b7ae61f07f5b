/* settings_list.h: the table of all settings. The parser, `sluiced --help` and
 * deploy/manual/settings.md are generated from it.
 *
 *   type     TEXT (string), NUMBER, SIZE (bytes, accepts KiB MiB GiB), BOOL
 *   applies  NODE: to the node, from its next start
 *            FIRST: only at the first start, with an empty data directory
 *            STREAMS: to streams created after the next start
 *            BOTH: as NODE and STREAMS
 *   text     help text, in full sentences with the subject first */
#ifndef SLUICE_SETTINGS_LIST_H
#define SLUICE_SETTINGS_LIST_H

/* clang-format off */
#define SLUICE_SETTINGS(X) \
    /* type, field, name, default, minimum, maximum, applies, text */ \
    X(NUMBER, node_id, "node-id", 1, 1, 65535, FIRST, \
      "Number of this node. Each node of a cluster has its own number and keeps it.") \
    X(TEXT, data, "data", "./sluice-data", 0, 0, NODE, \
      "Data folder. Only one process can use it at a time.") \
    X(TEXT, listen, "listen", "127.0.0.1:4570", 0, 0, NODE, \
      "Address of the native protocol, for clients and other nodes.") \
    X(TEXT, kinesis, "kinesis", "127.0.0.1:4567", 0, 0, NODE, \
      "Address of the Kinesis and KMS endpoint. Empty: the node has none.") \
    X(TEXT, admin, "admin", "127.0.0.1:4571", 0, 0, NODE, \
      "Address of the console, metrics and health checks. Empty: the node has none.") \
    X(TEXT, console, "console", "on", 0, 0, NODE, \
      "The web console on the admin address: on, read-only (it can change nothing) or off.") \
    X(TEXT, allowed_origins, "allowed-origins", "", 0, 0, NODE, \
      "Web pages that may use the node while auth is off, as \"http://host:port,https://host\". " \
      "Also list the console's URL if you open it by a host name.") \
    X(TEXT, cluster, "cluster", "", 0, 0, NODE, \
      "Nodes that form the cluster, as \"1=host:port,2=host:port\". Each node gets the same list. " \
      "Empty: the node is a cluster of its own.") \
    X(BOOL, join, "join", 0, 0, 1, FIRST, \
      "The node joins the running cluster that the setting cluster names. It does not form a new one.") \
    X(NUMBER, lanes, "lanes", 0, 0, 64, NODE, \
      "Number of event-loop threads. 0: one for each processor that the process may use, " \
      "but never more than an existing data folder has.") \
    X(TEXT, accept_loss, "accept-loss", "", 0, 0, NODE, \
      "Loss of acknowledged records that you accept, so that the node starts without them. " \
      "Its log names the value: \"LANE:POSITION\", several with commas.") \
    X(TEXT, zone, "zone", "", 0, 0, NODE, \
      "Failure zone of this node, for example its rack. The replicas of a shard are spread over zones.") \
    X(TEXT, region, "region", "us-east-1", 0, 0, NODE, \
      "Region in ARNs. Set it the same on all nodes.") \
    X(TEXT, account, "account", "000000000000", 0, 0, NODE, \
      "The cluster's own account, 12 digits. Requests that name no account belong to it.") \
    X(TEXT, tls, "tls", "", 0, 0, NODE, \
      "on: every port and the links between nodes use TLS. off: all of them use plain text. " \
      "Empty: on if tls-cert is set; otherwise plain text, and only on loopback addresses.") \
    X(TEXT, tls_cert, "tls-cert", "", 0, 0, NODE, \
      "PEM file with this node's certificate, followed by the intermediate certificates. " \
      "The node reads the file again when it changes.") \
    X(TEXT, tls_key, "tls-key", "", 0, 0, NODE, \
      "PEM file with the private key of tls-cert, without a password.") \
    X(TEXT, tls_ca, "tls-ca", "", 0, 0, NODE, \
      "PEM file with the certificate authorities of the nodes, and their revocation lists.") \
    X(TEXT, tls_clients_ca, "tls-clients-ca", "", 0, 0, NODE, \
      "PEM file with the certificate authorities of the users, and their revocation lists. " \
      "Empty: nobody can log in with a certificate.") \
    X(TEXT, auth, "auth", "", 0, 0, NODE, \
      "on: clients log in, and policies say what each may do. off: anyone can do anything. " \
      "Empty: on if the node uses TLS.") \
    X(BOOL, strict_keys, "strict-keys", 0, 0, 1, NODE, \
      "KMS keys are protected as in AWS: the key's policy decides who may use it, and clients of an " \
      "encrypted stream need the right to its key. Set it the same on all nodes.") \
    X(TEXT, administrator, "administrator", "", 0, 0, FIRST, \
      "File with the access key and the secret of a new cluster's first user, in one line. " \
      "Empty: the node makes random ones and writes them to DATA/administrator.") \
    X(TEXT, private_endpoints, "private-endpoints", "", 0, 0, NODE, \
      "Additional ports of the Kinesis endpoint, as \"NAME=host:port,NAME=host:port\". " \
      "Each has policies of its own.") \
    X(SIZE, audit_max, "audit-max", 1073741824, 1048576, 1099511627776, NODE, \
      "Largest size of the audit log. The node deletes the oldest files when the log grows beyond it.") \
    X(BOOL, sandbox, "sandbox", 1, 0, 1, NODE, \
      "The process can use only the files and system calls that it needs.") \
    X(TEXT, kinesis_tls_cert, "kinesis-tls-cert", "", 0, 0, NODE, \
      "PEM file with another certificate for the Kinesis endpoint, followed by the intermediate " \
      "certificates. Empty: the endpoint uses tls-cert, or plain text if that is empty too.") \
    X(TEXT, kinesis_tls_key, "kinesis-tls-key", "", 0, 0, NODE, \
      "PEM file with the private key of kinesis-tls-cert, without a password.") \
    X(BOOL, encryption, "encryption", 1, 0, 1, NODE, \
      "The cluster's own key encrypts the records of streams without a KMS key. " \
      "false: shards that this node leads store and replicate such records unencrypted.") \
    X(TEXT, vault, "vault", "file", 0, 0, NODE, \
      "Lock of the vault, the file with this node's access to the cluster's keys: file (only the " \
      "file's permissions), passphrase, pkcs11:URI (a token), or http(s)://HOST:PORT/KEY (another KMS).") \
    X(TEXT, vault_file, "vault-file", "", 0, 0, NODE, \
      "Path of the vault. Empty: the file vault in the data folder. " \
      "A stolen data folder stays unreadable if the vault is on another disk.") \
    X(TEXT, vault_secret, "vault-secret", "", 0, 0, NODE, \
      "File with the secret that opens the vault: the passphrase, the PIN of the token, " \
      "or access key and secret for the other KMS.") \
    X(TEXT, vault_ca, "vault-ca", "", 0, 0, NODE, \
      "PEM file with the certificate authorities of the other KMS. Empty: those of the system.") \
    X(NUMBER, vault_grace_s, "vault-grace-s", 3600, 10, 604800, NODE, \
      "How long the node goes on with its open keys while the token or the other KMS does not answer.") \
    X(BOOL, core_dumps, "core-dumps", 0, 0, 1, NODE, \
      "A crash may write the memory of the process to a core file. Such a file contains records and keys.") \
    X(TEXT, limits, "limits", "kinesis", 0, 0, BOTH, \
      "kinesis: each shard has the throughput limits of the settings shard-... and push-bytes-per-s. " \
      "off: shards have no throughput limits.") \
    X(NUMBER, time_scale, "time-scale", 1, 1, 100000, NODE, \
      "For tests: retention, the history of loads and usage, and cool-downs of scaling pass so many times faster. " \
      "Rate limits stay as they are. Set it the same on all nodes.") \
    X(TEXT, scaling_border, "scaling-border", "load", 0, 0, NODE, \
      "For tests: where a shard of a stream on demand is split. load: where its load halves. " \
      "middle: in the middle of its range. Set it the same on all nodes.") \
    X(NUMBER, replicas, "replicas", 3, 1, 7, STREAMS, \
      "Replicas of each shard. A cluster with fewer nodes has one on every node.") \
    X(NUMBER, controller_nodes, "controller-nodes", 3, 1, 5, NODE, \
      "Voting members of the controller group: 1, 3 or 5.") \
    X(SIZE, segment_first, "segment-first", 4194304, 65536, 1073741824, NODE, \
      "Size of a journal's first segment. Each new segment is twice as large, up to segment-max.") \
    X(SIZE, segment_max, "segment-max", 268435456, 65536, 1073741824, NODE, \
      "Largest size of a journal's segment.") \
    X(SIZE, pool_max, "pool-max", 1073741824, 0, 1099511627776, NODE, \
      "Disk space per lane for files that wait to be overwritten. Writes to such files are faster.") \
    X(SIZE, flush_max, "flush-max", 4194304, 32768, 67108864, NODE, \
      "Most bytes that a lane writes and flushes at once.") \
    X(SIZE, disk_reserve, "disk-reserve", 67108864, 0, 1099511627776, NODE, \
      "The node refuses records while less disk space than this is free. It still serves reads.") \
    X(SIZE, direct_bytes, "direct-bytes", 4294967296, 1048576, 1099511627776, NODE, \
      "Most bytes that a shard keeps of records put to a delivery directly, until they are delivered, " \
      "or of a query's rows, until it has worked on them. More are refused.") \
    X(SIZE, seed_rate, "seed-rate", 268435456, 0, 1099511627776, NODE, \
      "Most bytes per second that a lane sends to replicas that lack data while it takes new records. " \
      "The least is 1 MiB. 0: no limit.") \
    X(SIZE, replica_lag, "replica-lag", 67108864, 0, 1099511627776, NODE, \
      "Bytes that a live replica may lack before puts to its shard wait for it. 0: puts never wait.") \
    X(SIZE, scrub_rate, "scrub-rate", 4194304, 0, 1099511627776, NODE, \
      "Bytes per second that a lane reads again to find damage on its disk. " \
      "Other nodes have the copies that repair it. 0: the node never looks.") \
    X(SIZE, cache, "cache", 134217728, 1048576, 1099511627776, NODE, \
      "Memory of the node's read cache.") \
    X(SIZE, fetch_memory, "fetch-memory", 134217728, 1048576, 1099511627776, NODE, \
      "Memory of the node for answers that readers have not taken yet. More fetches wait until some is free.") \
    X(SIZE, memory, "memory", 1073741824, 67108864, 1099511627776, NODE, \
      "Memory of the node for Raft logs, buffers and requests. Clients are slowed down when it is full.") \
    X(NUMBER, heartbeat_ms, "heartbeat-ms", 300, 10, 60000, NODE, \
      "Time between the Raft heartbeats of a shard.") \
    X(NUMBER, election_ms, "election-ms", 3000, 50, 600000, NODE, \
      "Raft election timeout of a shard, at least three times heartbeat-ms. " \
      "The setting silence-ms makes failover faster than this.") \
    X(NUMBER, silence_ms, "silence-ms", 800, 50, 60000, NODE, \
      "A node that is silent for this long counts as down, and its shards get new leaders.") \
    X(NUMBER, replace_after_s, "replace-after-s", 300, 1, 604800, NODE, \
      "A node that is down for this long gets its replicas replaced by new ones on other nodes.") \
    X(BOOL, rebalance, "rebalance", 1, 0, 1, NODE, \
      "Replicas move by themselves from nodes with many to nodes with few, such as a new one. " \
      "Set it the same on all nodes.") \
    X(NUMBER, connections_max, "connections-max", 10000, 1, 1000000, NODE, \
      "Most client connections of the node.") \
    X(NUMBER, requests_max, "requests-max", 1024, 1, 65536, NODE, \
      "Most unanswered requests of a connection.") \
    X(SIZE, in_flight, "in-flight", 4194304, 65536, 67108864, NODE, \
      "Most bytes of a shard that are proposed and not yet committed.") \
    X(SIZE, record_max, "record-max", 1048576, 1024, 10485760, STREAMS, \
      "Largest record, with its partition key.") \
    X(NUMBER, shard_bytes_per_s, "shard-bytes-per-s", 1048576, 0, 1099511627776, NODE, \
      "Write limit of a shard in bytes. 0: no limit. Streams on demand scale by it. " \
      "Set it the same on all nodes.") \
    X(NUMBER, shard_records_per_s, "shard-records-per-s", 1000, 0, 1099511627776, NODE, \
      "Write limit of a shard in records. 0: no limit. Streams on demand scale by it. " \
      "Set it the same on all nodes.") \
    X(BOOL, hot_key_names, "hot-key-names", 1, 0, 1, NODE, \
      "Names of single keys that make much of a shard's load are shown to administrators. " \
      "Off: only their hash keys.") \
    X(NUMBER, stream_metrics, "stream-metrics", 100, 0, 10000, NODE, \
      "Most streams that have metrics of their own. The first ones by name have them. " \
      "The same number of applications has them on each node. " \
      "Set it the same on all nodes.") \
    X(NUMBER, shard_read_calls_per_s, "shard-read-calls-per-s", 5, 0, 1099511627776, NODE, \
      "Limit of a shard for GetRecords calls, and the same again for GetShardIterator calls. 0: no limit.") \
    X(NUMBER, shard_read_bytes_per_s, "shard-read-bytes-per-s", 2097152, 0, 1099511627776, NODE, \
      "Limit of a shard for the bytes that all GetRecords calls read together. 0: no limit.") \
    X(NUMBER, push_bytes_per_s, "push-bytes-per-s", 2097152, 0, 1099511627776, NODE, \
      "Limit of a shard for the bytes that are pushed to one registered consumer. 0: no limit.") \
    X(NUMBER, subscriptions_max, "subscriptions-max", 20000, 1, 1000000, NODE, \
      "Most subscriptions to shards that the node leads.") \
    X(NUMBER, producers_per_shard, "producers-per-shard", 4096, 16, 1000000, NODE, \
      "Number of idempotent producers that a shard remembers.") \
    X(NUMBER, producer_expiry_s, "producer-expiry-s", 604800, 60, 31536000, NODE, \
      "A shard forgets an idempotent producer that is idle for this long.") \
    X(NUMBER, stop_timeout_ms, "stop-timeout-ms", 10000, 0, 600000, NODE, \
      "How long a node that is stopped waits for other nodes to lead its shards.") \
    X(NUMBER, spin_us, "spin-us", 0, 0, 1000, NODE, \
      "How long an idle lane polls before it sleeps. It lowers latency where processors are spare. " \
      "The metric sluice_lanes_busy stays 0 then.") \
    X(TEXT, log_level, "log-level", "info", 0, 0, NODE, \
      "Least important lines that the log gets: error, warn or info.") \
    X(TEXT, log_format, "log-format", "text", 0, 0, NODE, \
      "Format of the log: text or json.") \
    X(TEXT, crash_at, "crash-at", "", 0, 0, NODE, \
      "Only for tests: the node kills itself at the place NAME in its code, or with NAME:N at the N-th " \
      "passage. `sluiced --list-crash-points` prints the names.")
/* clang-format on */

#endif
