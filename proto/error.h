/* error.h: the one list of error codes: enum, texts, wire values, and what a client may do. deploy/manual/reference/errors.md comes from it, too.
 *
 * Outcome kinds: DONE; REJECTED (surely nothing happened); UNKNOWN (it may have happened: retry only with the same producer
 * sequence). `retry` tells whether the same request may succeed later: NEVER, SAME (same node, after a while), ELSEWHERE (another
 * node; the error's hint says which), SAME_UNKNOWN (outcome unknown). */
#ifndef SLUICE_ERROR_H
#define SLUICE_ERROR_H

#include <stdbool.h>

#ifdef __cplusplus
extern "C" {
#endif

#define SLUICE_ERRORS(X) \
    /* name, wire value, outcome, retry, text, advice */ \
    X(OK, 0, DONE, NEVER, "done", "") \
    X(INVALID, 1, REJECTED, NEVER, "invalid argument", "correct the request") \
    X(NOT_FOUND, 2, REJECTED, NEVER, "no such stream, shard or node", "check the name and the account") \
    X(EXISTS, 3, REJECTED, NEVER, "already exists", \
      "choose another name, or use the existing resource") \
    X(NOT_LEADER, 4, REJECTED, ELSEWHERE, "this node does not lead the shard", \
      "send the request to the leader") \
    X(NOT_READY, 5, REJECTED, SAME, "the shard has no leader yet", \
      "retry; if the error persists, check that a majority of the nodes are running") \
    X(THROTTLED, 6, REJECTED, SAME, "the shard's throughput limit was exceeded", \
      "reduce the rate, add shards, or raise the stream's limits or the quota") \
    X(BUSY, 7, REJECTED, SAME, "too many requests are in flight", \
      "reduce the number of requests in flight") \
    X(NO_SPACE, 8, REJECTED, SAME, "a disk or a storage quota is full", "free space, lower the retention or raise the quota") \
    X(CLOSED, 9, REJECTED, NEVER, "the shard is closed for writes", "describe the stream again and write to the shard's children") \
    X(WRONG_SHARD, 10, REJECTED, NEVER, "a record's hash key is outside the shard's range", \
      "describe the stream again and write to the shard that owns the key") \
    X(TOO_LARGE, 11, REJECTED, NEVER, "a record, batch or frame is too large", \
      "send smaller records, or raise the stream's maximum record size") \
    X(PRODUCER_FENCED, 12, REJECTED, NEVER, "a newer epoch of this producer exists", \
      "stop this producer; another instance has taken over") \
    X(PRODUCER_UNKNOWN, 13, REJECTED, NEVER, "the producer is unknown or has expired", "start a new epoch at sequence 0") \
    X(SEQUENCE_GAP, 14, REJECTED, NEVER, "earlier batches from this producer are missing", \
      "send the producer's batches in order") \
    X(SEQUENCE_OLD, 15, UNKNOWN, NEVER, "the batch's sequence is too old to check for duplicates", \
      "read the shard to check whether the records were written") \
    X(UNKNOWN_OUTCOME, 16, UNKNOWN, SAME_UNKNOWN, "the outcome is unknown because the shard's leader changed", \
      "resend the batch with the same producer sequence") \
    X(TIMEOUT, 17, UNKNOWN, SAME_UNKNOWN, "the outcome is unknown because the request timed out", \
      "retry; a producer must resend the batch with the same sequence") \
    X(EXPIRED, 18, REJECTED, NEVER, "the position is before the trim horizon", \
      "read from the trim horizon") \
    X(STALE, 19, REJECTED, ELSEWHERE, "this replica has lost contact with the shard's leader", \
      "retry on another replica") \
    X(CORRUPT, 20, REJECTED, ELSEWHERE, "this node found damaged data", \
      "retry on another replica") \
    X(PROTOCOL, 21, REJECTED, NEVER, "malformed frame or message", \
      "check the address and the client version") \
    X(VERSION, 22, REJECTED, NEVER, "unsupported protocol version", "upgrade the client or the node, whichever is older") \
    X(NOT_SUPPORTED, 23, REJECTED, NEVER, "not supported", "upgrade all nodes if one of them is older than the client") \
    X(SHUTTING_DOWN, 24, REJECTED, ELSEWHERE, "the node is stopping", "retry on another node") \
    X(NO_CONTROLLER, 25, REJECTED, SAME, "the controller has no leader", \
      "check that a majority of the nodes are running and can reach each other; 'sluice cluster " \
      "check' names the remedy") \
    X(CONFLICT, 26, REJECTED, SAME, "another change is in progress", \
      "retry when that change has finished") \
    X(WRONG_CLUSTER, 27, REJECTED, NEVER, "the peer belongs to another cluster", \
      "check the addresses in the cluster setting") \
    X(REFUSED, 28, REJECTED, NEVER, "refused", "") \
    X(NO_CONNECTION, 29, REJECTED, ELSEWHERE, "cannot reach the node", \
      "check that the address is correct and that the node is running") \
    X(INTERNAL, 30, UNKNOWN, SAME_UNKNOWN, "internal error", "check the node's log") \
    X(AHEAD, 31, REJECTED, ELSEWHERE, "the position is past the end of this replica", \
      "retry on another replica") \
    X(MEMORY, 32, REJECTED, SAME, "the node has reached its memory limit", \
      "reduce the data in flight, or raise the memory setting") \
    X(OLDER_COPY, 33, REJECTED, NEVER, "the node's data directory is an outdated copy", \
      "do not use this copy; restart the node with an empty data directory") \
    X(NOT_ACTIVE, 34, REJECTED, NEVER, "the stream is not active: it is being created or changed", "wait until the stream is active") \
    X(LIMIT, 35, REJECTED, NEVER, "a resource limit has been reached", \
      "delete resources that you no longer need") \
    X(IN_USE, 36, REJECTED, NEVER, "still in use", "remove whatever depends on it first") \
    X(SUPERSEDED, 37, REJECTED, NEVER, \
      "another subscriber took over this consumer's subscription", \
      "register a separate consumer for each application") \
    X(KEY_NOT_FOUND, 38, REJECTED, NEVER, "no such key", "check the key's name and the account") \
    X(KEY_DISABLED, 39, REJECTED, NEVER, "the key is disabled", \
      "enable the key with 'sluice key enable'") \
    X(KEY_STATE, 40, REJECTED, NEVER, "the key is pending deletion or has no key material", \
      "cancel the deletion (sluice key cancel-deletion), or import the material (sluice key " \
      "import)") \
    X(KEY_UNAVAILABLE, 41, REJECTED, SAME, "this node currently cannot open the cluster's keys", \
      "check that the node's PKCS#11 token or external KMS is available") \
    X(UNAUTHENTICATED, 42, REJECTED, NEVER, "missing or invalid credentials", \
      "authenticate with a user's certificate or access key") \
    X(DENIED, 43, REJECTED, NEVER, "not allowed", \
      "grant the permission with 'sluice policy attach'") \
    X(REWOUND, 44, REJECTED, NEVER, "the cluster was restored to an earlier state", \
      "resume from the first record that arrived after the last one you read") \
    X(TIMESTAMP, 45, REJECTED, NEVER, "a record's timestamp is more than an hour in the future", \
      "check the producer's clock, and that its timestamps are in milliseconds")

enum sluice_error {
#define X(name, value, outcome, retry, text, advice) SLUICE_E_##name = value,
    SLUICE_ERRORS(X)
#undef X
};

/* Reasons distinguish errors that have the same code, so that programs need not read messages. */
#define SLUICE_REASONS(X) \
    /* name, wire value, the code that it refines (OK: none), meaning */ \
    X(OTHER, 1, OK, "None of the other reasons applies.") \
    X(OBSTRUCTED, 2, EXISTS, \
      "The resource of that name is being deleted or restored, or another resource is in the way.") \
    X(SHARE_EXCEEDED, 3, LIMIT, "The user or account has used its share of a pool.") \
    X(SHARD_QUOTA, 4, LIMIT, "A quota on shards is reached.") \
    X(STORAGE_QUOTA, 5, NO_SPACE, "A quota on stored bytes is reached; the disks may have space.") \
    X(RECORDS_LOST, 6, CORRUPT, \
      "The object store has lost the records. The error's number is the offset after them.") \
    X(POINT_LATE, 7, BUSY, "The change waits until the backup has the records that it removes.") \
    X(STORE_MOVING, 8, IN_USE, "The store's copy at the new location is still being verified.") \
    X(NODES_ONLY, 9, REFUSED, "The node accepts this request only from nodes, or does not know it.") \
    X(FOUND_AT_RESTORE, 10, OK, "In a store's description: a restore found this damage.") \
    X(LOSSES_UNKNOWN, 11, OK, "In a store's description: only this node knows a restore's losses.") \
    X(METADATA_FULL, 12, LIMIT, "The cluster's space for tags, policies and columns is used up.") \
    X(LOSS, 13, REFUSED, "The change would cause a loss that it does not name. `force` accepts that.")

enum sluice_reason {
    SLUICE_REASON_NONE = 0, /* there is no error, or it did not come from a node */
#define X(name, value, code, text) SLUICE_REASON_##name = value,
    SLUICE_REASONS(X)
#undef X
};

enum sluice_outcome { SLUICE_DONE, SLUICE_REJECTED, SLUICE_UNKNOWN };
enum sluice_retry { SLUICE_RETRY_NEVER, SLUICE_RETRY_SAME, SLUICE_RETRY_ELSEWHERE, SLUICE_RETRY_SAME_UNKNOWN };

/* Unknown codes (from a newer peer) read as INTERNAL. */
const char *sluice_error_text(int code);
const char *sluice_error_name(int code); /* "NOT_LEADER" */
const char *sluice_error_advice(int code); /* what to do, or "" */
enum sluice_outcome sluice_error_outcome(int code);
enum sluice_retry sluice_error_retry(int code);

#ifdef __cplusplus
}
#endif
#endif
