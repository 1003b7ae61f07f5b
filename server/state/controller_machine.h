/* controller_machine.h: the controller's state: pure, deterministic; entries in, state and an answer out.
 *
 * Same entries in the same order give the same state and the same bytes of snapshot on every replica. An entry is checked again when applied,
 * so a proposal that came second loses without harm; a refused entry changes nothing (but the clock). A request id that was answered before answers the same.
 *
 * Generations are issued per group from one counter, for whatever node: so a (group, node, generation) is never given twice (F5). Group ids come from one
 * counter too and are never given twice. */
#ifndef SLUICE_CONTROLLER_MACHINE_H
#define SLUICE_CONTROLLER_MACHINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "server/state/cluster_map.h"
#include "server/state/controller_entry.h"

struct controller_machine;
struct metric_history;
struct usage_ledger;

struct controller_result {
    int code;                /* SLUICE_E_ */
    uint8_t stream_id[16];   /* STREAM_*; of KEY_* the key's id; of ACCESS what its maker gave */
    uint32_t generation;     /* NODE_LIFE: of the node's controller replica */
    uint64_t incarnation;    /* NODE_LIFE: highest known */
    bool over_quota;         /* the code is CONFLICT because of a shard quota */
};

struct controller_machine *controller_machine_new(void);
void controller_machine_free(struct controller_machine *m);
/* 0; or SLUICE_E_INVALID, _VERSION, _NOT_SUPPORTED for bytes that are no entry: the replica must stop. *r (may be NULL) is the answer. */
int controller_machine_apply(struct controller_machine *m, uint64_t index, const void *data, size_t n, struct controller_result *r);
/* What applying would answer, without doing it: for checks before a proposal. */
bool controller_machine_known_request(const struct controller_machine *m, const uint8_t request_id[16], struct controller_result *r);
/* Simulator: switches rules off (enum server_rule). */
void controller_machine_disable(struct controller_machine *m, unsigned rules);
/* The cluster's feature level (rule F37): entries of a higher one are refused. */
unsigned controller_machine_level(const struct controller_machine *m);
uint64_t controller_machine_shards(const struct controller_machine *m); /* of all streams, closed ones too */
/* Returns the number of shards that count toward cluster_shard_limit(). */
uint64_t controller_machine_counted_shards(const struct controller_machine *m);
bool controller_machine_has_token_key(const struct controller_machine *m);
/* Index of the last entry that changed who may do something: users, policies, nodes that were removed or added again; 0: none. Of nodes only what was applied since the start or restore(). */
uint64_t controller_machine_rights_version(const struct controller_machine *m);
/* What streams used (usage_ledger.h); NULL: nobody has counted yet. */
const struct usage_ledger *controller_machine_usage(const struct controller_machine *m);
/* What was measured (metric_history.h). */
const struct metric_history *controller_machine_chronicle(const struct controller_machine *m);
bool controller_machine_initialized(const struct controller_machine *m);
/* Milliseconds: the highest time an entry carried. */
uint64_t controller_machine_time_ms(const struct controller_machine *m);
/* A new immutable map (one reference, the caller's), or NULL before INIT. */
struct cluster_map *controller_machine_map(const struct controller_machine *m);
/* Returns the same, but shares the unchanged streams with the previous map from this function. Only
 * entries may have changed the machine since then. */
struct cluster_map *controller_machine_next_map(struct controller_machine *m);
/* Compares all streams of the machine and the map. It is slow, and meant for assertions. */
bool controller_machine_matches(const struct controller_machine *m, const struct cluster_map *map);
void controller_machine_snapshot(const struct controller_machine *m, struct out_buffer *out);
/* Encodes what a backup has: a snapshot without usage, metric history and remembered requests. */
void controller_machine_backup(const struct controller_machine *m, struct out_buffer *out);
/* Returns the version of the machine's map. */
uint64_t controller_machine_index(const struct controller_machine *m);
/* Returns the cluster's stored settings, borrowed, or NULL. */
const struct map_config *controller_machine_config(const struct controller_machine *m);
/* Returns what the next map will have as `jobs`. It is valid until an entry is applied. */
const struct access_state *controller_machine_jobs(const struct controller_machine *m);
/* Encodes one stream as in a snapshot, after a byte with the format's version. */
void machine_stream_encode(const struct map_stream *s, struct out_buffer *out);
/* Returns the stream, or NULL if the data is malformed. */
struct map_stream *machine_stream_decode(const uint8_t *data, size_t len);
struct map_stream *machine_stream_copy(const struct map_stream *s);
void machine_stream_free(struct map_stream *s);
/* 0 and a new machine; or SLUICE_E_INVALID / _VERSION. */
int controller_machine_restore(struct controller_machine **out, const void *data, size_t n);

/* May the retention become so (0: unchanged)? 0 or INVALID. */
int machine_retention_ok(const struct map_stream *s, uint32_t hours, enum retention_way way);
/* [a-zA-Z0-9_.-]{1,128}; 12 digits. */
bool stream_name_ok(const char *name);
bool account_ok(const char *account);
/* Like stream_name_ok(), but allows the NAME_MAX_LEN characters of a Kafka topic's name. */
bool topic_name_ok(const char *name);

#endif
