/* tiering.h: the `tiering` profile, in which the cluster has an object store and an hour lasts 1 s.
 *
 * The ordinary workload and its checkers use the stream "s", which never expires. A second stream
 * is kept for 24 hours, so that trims and deletions also happen during the faults. */
#ifndef SLUICE_TESTS_SIM_TIERING_H
#define SLUICE_TESTS_SIM_TIERING_H

#include "server/tiering/sim/object_store_sim.h"
#include "tests/sim/world.h"

#define TIERING_BRIEF_NAME "brief"

enum { TIERING_HOUR_MS = 1000, TIERING_BRIEF_HOURS = 24, TIERING_SHARDS_MAX = 1024 };
enum tiering_stream { TIERING_MAIN, TIERING_BRIEF, TIERING_STREAMS };

struct tiering_record {
    uint64_t value, time_ms; /* 0: not known yet */
};

/* What acknowledgements, reads and replicas have shown of a shard so far. */
struct tiering_shard {
    enum tiering_stream stream;
    uint32_t number;
    uint64_t first, released;       /* the highest of any replica */
    struct tiering_record *records; /* by offset */
    uint64_t n;
};

struct tiering {
    struct world *world;
    struct object_sim *store;
    struct tiering_shard shards[TIERING_STREAMS][TIERING_SHARDS_MAX];
    bool ready;             /* the store is set, and both streams exist */
    uint64_t hung_until_ns; /* no request hangs after this time */
};

/* ---- tiering.c: the store's faults, and the rules for its contents ---- */

/* Creates the store. Call it before tiering_settings(). */
void tiering_open(struct world *w);
void tiering_settings(struct world_node *n);
/* Sets the store in the cluster, and starts its faults. */
void tiering_begin(struct world *w);
/* Ends the store's faults, and waits until the requests that hang have timed out. */
void tiering_heal(struct world *w);
/* Reads the second stream through every replica, and checks T2, T5 and T6. */
void tiering_check(struct world *w);
/* Call it after sim_close(). Accepts a world without a store. */
void tiering_close(struct world *w);

/* Returns the stream in the newest map, or NULL. */
const struct map_stream *tiering_map_stream(const struct tiering *t, enum tiering_stream stream);
/* Remembers a record, and fails the seed if its offset was seen with another value or time. */
void tiering_note_record(struct tiering *t, struct tiering_shard *s, uint64_t offset,
                         struct tiering_record record);

/* ---- tiering_clients.c ---- */

/* Sets the store, writes the second stream, and keeps reading old records of both. */
void tiering_clients_start(struct tiering *t);

/* ---- tiering_read.c ---- */

/* Like node_debug_read(), but includes the released records. */
void tiering_read_replica(struct node *n, uint64_t group, node_debug_batch cb, void *arg);

#endif
