/* client_fake_parts.h: data structures of the fake cluster in client_fake.h, including the fields
 * that tests may set. */
#ifndef SLUICE_CLIENT_FAKE_PARTS_H
#define SLUICE_CLIENT_FAKE_PARTS_H

#include "client/lib/client_impl.h"

enum {
    FAKE_NODES = 3,
    FAKE_SHARDS = 8,
    FAKE_LOG = 20000,
    FAKE_PRODUCERS = 64,
    /* generous, because a step of milliseconds can take this long on a busy machine */
    FAKE_TIMEOUT_MS = 60000
};

/* Result of the on_put hook, which determines how the fake cluster handles a put. */
enum fake_action {
    /* handle it as a real node would; other values below 1000 reject it with that error code */
    FAKE_SERVE = 0,
    FAKE_APPLY_CUT = 1001, /* store the batch, then close the connection without a reply */
    FAKE_CUT,              /* close the connection without storing the batch */
    FAKE_APPLY_MUTE,       /* store the batch, but never reply */
    FAKE_MUTE
};

struct fake_shard {
    uint32_t id;
    bool exists, open;
    struct hash128 first, last;
    uint32_t leader; /* node id of the shard's leader */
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
    bool sparse;     /* it has sparse batches, which every reader must announce */
    uint64_t gap_at; /* fetches skip the batch at this offset, to simulate damage; 0 for none */
};

struct fake;
struct fake_conn;
/* Optional hooks for requests that the fake cluster does not implement, and for closed
 * connections. */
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
    /* hellos that fail authentication: number still to refuse, and number refused so far */
    unsigned hellos_to_refuse, refused;
    /* the node was removed from the cluster, and refuses every hello for that reason */
    bool removed;
    uint8_t cluster_id[16];
    struct fake_conn *conns;
    uint64_t puts, fetches, describes;
    /* connections accepted; puts that arrived on a lane other than their shard's */
    uint64_t accepted, crossed;
};

struct fake_conn {
    struct env_conn conn;
    struct fake_node *node;
    struct fake_conn *next;
    struct frame_reader reader;
    uint32_t lane;
    bool closing;
    /* incoming data is discarded, as after a frame length that was corrupted in transit */
    bool deaf;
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
    /* the stream is compacted, and the cluster has this feature level; 0: it is not compacted */
    uint32_t compacted_at_level;
    uint64_t orphaned; /* as in PositionReply */
    /* lanes per node, assigned round robin to connections and by number to shards; 0 if not
     * reported */
    uint32_t n_lanes;
    bool first_lane_only;    /* all connections go to the first lane */
    bool damage;             /* while set, one byte of fetched data is corrupted */
    uint32_t undamaged_node; /* id of the node that is exempt from `damage` */
    bool misleads;           /* fetch replies carry a wrong following_offset */
    bool hide_leader;        /* NOT_LEADER errors carry no hint, and shard maps name no leader */
    /* if set, shard maps list only node 1, at this address */
    const char *only_address;
    /* id of a node that still believes it is the leader: it accepts puts but never replies */
    uint32_t deposed;
    uint64_t clock_ms;
    uint64_t map_version;
    unsigned old_maps; /* number of upcoming shard maps that predate any split */
    /* number of upcoming shard maps that are stale and describe the previous stream of this name */
    unsigned old_streams;
    uint64_t dup_offsets; /* number of batches acknowledged as duplicates */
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
