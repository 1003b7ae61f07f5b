/* client_fake_parts.h: what the fake cluster of client_fake.h consists of, and what tests may set in it. */
#ifndef SLUICE_CLIENT_FAKE_PARTS_H
#define SLUICE_CLIENT_FAKE_PARTS_H

#include "client/client_impl.h"

enum {
    FAKE_NODES = 3,
    FAKE_SHARDS = 8,
    FAKE_LOG = 20000,
    FAKE_PRODUCERS = 64,
    FAKE_PATIENCE_MS = 60000 /* what takes milliseconds may take that long on a busy machine */
};

/* What the hook says about a put. */
enum fake_action {
    FAKE_SERVE = 0,        /* as a node would; others below 1000: this error, and nothing done */
    FAKE_APPLY_CUT = 1001, /* done, but the connection breaks before the answer */
    FAKE_CUT,              /* not done, the connection breaks */
    FAKE_APPLY_MUTE,       /* done, never answered */
    FAKE_MUTE
};

struct fake_shard {
    uint32_t id;
    bool exists, open;
    struct hash128 first, last;
    uint32_t leader; /* node id */
    uint64_t term, end, horizon;
    struct {
        uint8_t *data;
        size_t len;
    } batches[FAKE_LOG];
    unsigned n_batches;
    struct {
        uint8_t id[16];
        uint32_t epoch;
        uint64_t last;
    } producers[FAKE_PRODUCERS];
    unsigned n_producers;
    uint32_t parent, children[2];
    unsigned n_children;
    bool has_parent;
    uint64_t gap_at; /* fetches skip the batch that begins here (damage); 0: none */
};

struct fake;
struct fake_conn;
/* What only some tests need: requests that the fake does not know itself, and a connection's end. */
struct fake_more {
    bool (*frame)(struct fake_conn *c, const struct frame *f);
    void (*closed)(struct fake_conn *c);
};

struct fake_node {
    struct fake *fake;
    uint32_t id;
    struct env_listener listener;
    uint16_t port;
    bool up, paused;
    unsigned stranger,
        refused;  /* hellos of which it does not believe who says them: still to come, so far */
    bool removed; /* from the cluster: it refuses each hello for that */
    struct fake_conn *conns;
    uint64_t puts, fetches, describes;
    uint64_t accepted, crossed; /* connections; puts that came to another lane than their shard's */
};

struct fake_conn {
    struct env_conn conn;
    struct fake_node *node;
    struct fake_conn *next;
    struct frame_reader reader;
    uint32_t lane;
    bool closing;
    bool deaf; /* what comes is lost: as behind a length that was damaged on the way */
    struct {
        bool waiting;
        uint64_t correlation;
        uint32_t shard;
        uint64_t offset, until_ns;
        uint32_t max_bytes;
    } polls[32];
};

struct fake {
    struct env *env;
    struct fake_node nodes[FAKE_NODES];
    struct fake_shard shards[FAKE_SHARDS];
    uint8_t stream_id[16];
    bool exists;
    bool spread; /* the stream has distribution AUTO */
    uint32_t
        n_lanes; /* of each node: connections go to them in turn, shards by number; 0: not told */
    bool first_lane_only; /* it gets all connections */
    bool damage;          /* one byte of what is fetched is changed, until it is switched off */
    uint32_t good;        /* but not at this node */
    bool misleads;        /* names a wrong offset after the next answer */
    bool hide_leader;     /* NOT_LEADER without a hint, and no leader in maps */
    uint32_t
        deposed; /* this node does not know that it leads no longer: it takes puts and has no answer to them */
    uint64_t clock_ms;
    uint64_t map_version;
    unsigned old_maps; /* so many of the next maps are from before any split */
    unsigned
        old_streams; /* so many of the next maps, older ones, have the stream that had the name before */
    uint64_t dup_offsets; /* batches answered as duplicates */
    int (*on_put)(struct fake *f, struct fake_node *n, struct fake_shard *s,
                  const struct batch_header *h, void *arg);
    int (*on_call)(struct fake *f, struct fake_node *n, uint8_t kind, void *arg);
    void *arg;
    const struct fake_more *more;
    void *more_arg;
    uint8_t last_request_id[16];
    struct env_timer poll_timer, deadline;
    bool timed_out;
};

#endif
