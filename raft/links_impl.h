/* links_impl.h: what links.c (the lane's table, receiving, the detector) and links_peer.c (one peer: connecting, queues, frames) share. */
#ifndef SLUICE_LINKS_IMPL_H
#define SLUICE_LINKS_IMPL_H

#include "proto/base.h"
#include "proto/error.h"
#include "proto/frame.h"
#include "raft/links.h"
#include "raft/links_queue.h"

enum {
    LINKS_FRAME_BYTES = 256 << 10,      /* a frame is closed when it reaches this */
    LINKS_SMALL_MAX = 12 << 20,         /* small messages of one turn, from up to 60,000 groups; more are dropped (Raft repeats them) */
    LINKS_CUT = LINKS_FRAME_BYTES,      /* longer records go in chunks, so that others need not wait behind them. That costs a second checksum and a copy, */
    LINKS_CUT_QUICK = 2 << 20,          /* so on a quick line the batches of a busy producer pass whole: */
    LINKS_QUICK_MS = 20, LINKS_QUICK_BYTES = 64 << 10, /* one that took the last frame, of at least so many bytes, in so little time */
    LINKS_LARGE_MIN = 11 << 20,         /* above any batch; such a record would fill the window */
    LINKS_DEFER_MS = 8, LINKS_DEFER_BYTES = 64 << 10, /* limits for records with LINK_DEFERRED */
    LINKS_COUNTERS = 256,
    LINKS_ALIVE_TURNS = 4,              /* periods between the liveness records of a busy link */
    LINKS_BACKOFF_MIN_MS = 20, LINKS_BACKOFF_MAX_MS = 500, LINKS_BACKOFF_REFUSED_MS = 2000,
    LINKS_HELLO_MS = 1000,              /* patience with the look-up of a name, then with connecting, then with the hello */
    LINKS_HANDSHAKE_MS = 5000,          /* the limit with TLS, once the socket is connected */
    LINKS_RELAYS_MAX = 4,               /* on one path */
    LINKS_PATH_SIZE = 3,                /* an entry of LINK_PATHS */
    LINKS_MEMORY_MAX = 64 * 64          /* peers' lanes remembered: as many as nodes and lanes there may be */
};

struct links_peer;
STAILQ_HEAD(link_sends, link_send);

/* One frame on its way. Reused. */
struct links_frame {
    struct links_frame *next;
    struct links_conn *conn;
    struct env_write write;
    uint64_t began_ns;             /* when it was given to the connection */
    size_t bytes;
    uint8_t *buf;                  /* frame header, small records, record headers */
    size_t len, cap;
    struct iovec *iov;             /* while building, pieces of buf have base NULL and their position in `at` */
    size_t *at;
    unsigned n_iov, cap_iov;
    struct link_sends done;        /* sends that end with this frame */
};

/* Our connection to a peer. Lives until its closed callback, while the peer may already have the next one. */
struct links_conn {
    struct env_conn conn;
    struct links_peer *peer;       /* NULL: the peer let go of it */
    struct links *links;
    struct frame_reader reader;
    struct link_sends orphans;     /* sends that end when the connection has closed */
    struct env_write hello;
    struct iovec hello_iov;
    struct address remote;         /* the IP address of an established direct connection */
    uint32_t relay;                /* the last relay on its path; 0: it is direct */
    uint64_t began_ns;             /* connecting, then the hello */
};

/* The payload of a LINK_PATHS record. */
struct links_report {
    uint8_t bytes[LINKS_PATH_SIZE * 128];
    uint32_t len;
};

/* How a peer is reached (links_paths.c). */
struct links_path {
    enum link_path state;          /* at the last tick */
    uint64_t since_ms, epoch;      /* when that state began; the connection at the last tick */
    bool unheard;                  /* the peer reports that it receives nothing from this lane */
    bool was_relayed;              /* the last established connection was a tunnel */
    uint64_t connected_ms;         /* when that connection was established */
    uint64_t penalty_until_ms;     /* grows with each loss of a direct connection */
    uint64_t returned_ms;          /* when a direct connection last followed a tunnel; 0: never */
    uint64_t hold_ms, hold_until_ms; /* the direct link is not tried while a new tunnel is held */
    uint64_t tried_ms;             /* when the last trial began */
    uint32_t last_tried, attempts; /* the relay of the last tunnel trial; the number of those */
    uint32_t shared_relay;         /* lane 0: its entry in links_clocks.relays */
    uint64_t report_due_ms;
    struct links_report report;    /* the last one received */
};

/* One tunnel: to `node`, through `relay`. */
struct links_hop {
    uint32_t node, relay;
    unsigned depth;                /* the number of tunnels that it carries */
    bool retires;                  /* it is reset when the direct link works again */
};

/* The measurements of one incarnation of a peer (links_timing.c). */
struct links_samples {
    uint64_t incarnation;
    uint64_t echo_us, received_us; /* the peer's time that is still to be echoed; its arrival */
    uint64_t count, rtt_us, distance_us;
    uint64_t delays_ms[3];
    int64_t clock_ms;
    bool has_clock;
};

/* The copies that wait for one peer (links_copies.h). */
struct links_copies {
    struct link_sends queue;
    unsigned urgencies[LINK_URGENCIES];      /* the number of copies with each */
    unsigned n_followers;                    /* other records, behind their group's BACKLOG */
    uint32_t backlog_counts[LINKS_COUNTERS];
    enum link_channel channel;               /* of the first record, once it is partly sent */
    uint64_t sent_us;                        /* when the last paced piece left */
};

/* A lane's use of the node's budget for copies. */
struct links_pacer {
    struct copy_budget *budget;
    struct copy_budget own_budget; /* used without shared clocks, and never limited */
    uint64_t ticket;
    struct env_timer timer;
    uint64_t wake_us;              /* when the timer is due; 0: it is not running */
    uint32_t served_node;          /* the peer that got the last piece */
    uint64_t proposed_ms;          /* the last proposal; 0: none yet */
    uint64_t lane_due_us, limited_us; /* when seed-rate allows a piece; when it last refused one */
    struct commit_samples samples;
    uint64_t reported_ns;
};

enum links_state { LINKS_IDLE, LINKS_CONNECTING, LINKS_HELLO, LINKS_READY };

struct links_peer {
    struct links *links;
    uint32_t node;
    struct addresses addresses;
    uint64_t min_incarnation;      /* earlier ones are fenced in both directions */

    /* outgoing */
    enum links_state state;
    struct links_conn *conn;
    struct env_timer retry;        /* next attempt; or the patience with the present one */
    unsigned backoff_ms;
    struct links_conn *trial;      /* by another path; replaces `conn` if its hello is accepted */
    struct links_path path;
    uint64_t epoch;
    uint32_t lanes;                /* of the peer, by its last hello reply */
    uint64_t reached_incarnation;  /* of the process that accepted the connection */
    uint8_t *small;                /* encoded small records of this turn */
    size_t small_len, small_cap;
    struct link_sends bulk, express; /* see links_queue.h; bulk_bytes and counts cover both, */
    struct links_copies copies;    /* and this queue too */
    uint64_t sequence;             /* of the last record that was queued */
    uint64_t express_bytes;
    uint16_t express_counts[LINKS_COUNTERS];
    uint64_t bulk_bytes[LINK_CLASSES];
    struct link_sends large;       /* sent on LINK_CHANNEL_LARGE */
    bool accepts_large, accepts_paths;
    uint32_t counts[LINKS_COUNTERS];
    struct links_frame *spare;
    struct env_task pump;
    bool dead;                     /* freed by the queued pump */
    uint64_t sent_ns;              /* when something was last sent */
    bool deferring;                /* records with LINK_DEFERRED wait, and `retry` sends them */
    uint64_t ack_ns, timed_ns;     /* group_defer.c: the mean time until the peer acknowledges an
                                    * entry, or 0; when the last measured one was sent */
    bool quick;                    /* LINKS_QUICK_MS */
    uint64_t chunk_id[LINK_CHANNELS];
    unsigned alive_turn;
    uint32_t passed;               /* the node whose address it was told last (links_pass.c) */

    /* incoming */
    unsigned incoming;             /* open connections of the peer's present incarnation */
    uint64_t incarnation;
    uint64_t heard_ns;             /* 0: not since the last verdict */
    bool up, heard_down;           /* heard_down: it spoke after it was found to be down */
    struct links_partial *partials; /* records that are arriving in chunks */
    uint64_t large_received_ms;
    uint64_t alive_ns;             /* when the last liveness record arrived */
    uint64_t announced_ns[LINK_CLASSES]; /* when one last announced queued records of the class */
    uint64_t moved_incarnation, moved_ms; /* the first hello from a new address (links_move.h) */

    int64_t clock_offset_ms;
    bool clock_known;
    struct links_samples samples;
};

struct links_remembered {
    struct links_memory m;
    bool due;                      /* changed since it was last written */
    uint64_t changed_ms, due_ms;   /* when it last changed, and when it did first since it was written */
};

struct links {
    struct links_options o;
    struct links_peer **peers;     /* by node id */
    unsigned n_peers;
    struct env_timer timer;
    struct env_task finish;        /* done callbacks of sends that ended without a connection */
    struct link_sends ended;
    struct link_entry *table;
    uint64_t tick_ns, late_ns;
    uint64_t resumed_ns;           /* when a pause of more than silence_ms ended; 0: none */
    struct links_remembered *memory;
    unsigned n_memory, n_due;      /* in all; not written down yet */
    uint64_t ride_after_ms;
    unsigned conns;
    struct links_report report;    /* lane 0: the last one sent */
    struct links_hop next_hop;     /* from links_tunnel_attach() to the env_connect() after it */
    LIST_HEAD(, links_tunnel) tunnels; /* those that retire */
    struct links_pacer pacer;
    bool closing;
    struct links_stats stats;
};

/* (Re)connects now. */
void links_peer_connect(struct links_peer *p);
/* Gives up the present connection; ends everything queued. retry: try again after the backoff; true: at once, by an address that was not tried yet. */
bool links_peer_disconnect(struct links_peer *p, bool retry);
void links_peer_free(struct links_peer *p);
/* Frames go out at the end of the turn. */
void links_peer_wake(struct links_peer *p);
/* The same after a record was queued, unless that record may wait. */
void links_peer_wake_for(struct links_peer *p, const struct link_message *m);
/* Ends a send later in this turn, outside its starter. */
void links_end_send(struct links *l, struct link_send *s, int status);
void links_finish_send(struct link_send *s, int status);
/* A frame came that tells a position. */
void links_told(struct links *l, const struct links_origin *from);
void links_send_alive(struct links_peer *p);
/* Adds a chunk from one of the peer's lanes. If it completes a record, sets *record to its m->c
 * bytes, which the caller frees; otherwise to NULL. Returns 0 or a SLUICE_E_ code. */
int links_add_chunk(struct links_peer *p, uint32_t lane, const struct link_message *m,
                    void **record);
void links_drop_partials(struct links_peer *p);
/* links_flow.c: the flags of a liveness record that describe its sender's queue. */
uint8_t links_queue_flags(const struct links_peer *p);
void links_note_queue_flags(struct links_peer *p, uint8_t flags);
/* links_pass.c. The payload of the next liveness record to the peer: its length, 0: there is nothing to tell. */
enum { LINKS_PASS_MAX = 6 + ADDRESS_HOST_MAX };
uint32_t links_pass(struct links_peer *to, uint8_t out[LINKS_PASS_MAX]);
void links_take_passed(struct links *l, const void *payload, uint32_t n);
/* group_stall.c: the delay that liveness records carry. */
uint64_t links_own_delay(const struct links *l);
void links_note_delay(const struct links_peer *p, uint64_t delay_ms);
/* links_timing.c: the times that liveness records carry between the same lanes of two nodes. */
void links_timing_fill(struct links_peer *p, struct link_message *alive);
void links_note_states(const struct links_peer *p, unsigned states);
void links_timing_receive(struct links_peer *p, const struct link_message *alive);
/* Re-evaluates whether the peer is up and tells it. */
void links_judge(struct links_peer *p, bool by_reset);

/* Opens p->trial through the relay, or directly if that is 0. A failed trial ends by itself. */
void links_trial_start(struct links_peer *p, uint32_t relay);
bool links_trial_expired(const struct links_peer *p);
void links_trial_end(struct links_peer *p); /* if there is one */

/* links_paths.c */
void links_paths_tick(struct links *l);
void links_receive_paths(struct links_peer *p, const struct link_message *m);
/* Notes that a new connection to the peer is established. */
void links_path_connected(struct links_peer *p);
/* On lane 0, publishes the relay of the peer's current connection to all lanes. */
void links_share_relay(struct links_peer *p);
/* Returns the relay through which lane 0 reaches the node, or 0. */
uint32_t links_relay_of(const struct links *l, uint32_t node);
/* Returns for how long the direct link to the node has worked without interruption. */
uint64_t links_direct_ms(const struct links *l, uint32_t node);
unsigned links_count_failed(const struct links *l);

/* links_tunnel.c */
/* Makes the env_connect() that follows use the hop, unless hop.relay is 0. */
void links_tunnel_attach(struct links *l, struct env_conn *c, struct links_hop hop);
/* Resets the tunnels of links_connect() that are no longer needed. Runs once per tick. */
void links_retire_tunnels(struct links *l);
/* Leaves those tunnels to their owners, which may outlive the links. */
void links_forget_tunnels(struct links *l);

static inline struct links_peer *links_peer_find(const struct links *l, uint32_t node)
{
    for (unsigned i = 0; i < l->n_peers; i++) {
        if (l->peers[i]->node == node) {
            return l->peers[i];
        }
    }
    return NULL;
}

static inline size_t links_send_size(const struct link_send *s)
{
    return link_record_size(&s->message) + s->message.payload_len;
}

static inline unsigned links_counter(uint64_t group) { return (unsigned)((group * 0x9e3779b97f4a7c15u) >> 56); }

#endif
