/* links.h: the messages between the same lane of two nodes: one outgoing connection per peer (node, lane), everything of a loop turn in as few
 * frames as possible.
 *
 * Each side owns the connection on which it sends; what it receives comes on connections the peer opened (accepted by the server, which hands
 * their FRAME_LINK payloads to links_receive()). The server's hello tells who the peer is.
 *
 * Order: messages to one peer that concern one group are delivered in order or not at all (a lost connection loses what was unsent; the
 * sender's `done` tells). Small messages (votes, results, heartbeats of groups with nothing queued, read-index, liveness) overtake bulk ones of other
 * groups; records larger than 256 KiB go in chunks so that they never hold up the rest for long.
 * Records larger than any batch (snapshots and restore images) are exempt from order and window:
 * all other records overtake them, and each group can queue one per peer. Records of the class SEED
 * may be overtaken too.
 * Backpressure: each class of traffic has a limit on its queued bytes per peer. At the limit, bulk
 * sends end with -EAGAIN, while small ones still go.
 *
 * Detector: every link sends at least a liveness record every 100 ms (idle: that is all it sends). A peer is *down* at once when its connection to us is
 * reset, or ours is refused or reset, and after 800 ms of silence (doubled while our own loop was late); it is *up* with the next
 * record received. One verdict per peer and lane, told by `peer_changed`.
 * A lane that the peer lacks receives nothing from it, and goes by what lane 0 receives.
 *
 * Liveness records also tell, one after another, where the sender reaches the other peers right now (links_pass.c). */
#ifndef SLUICE_LINKS_H
#define SLUICE_LINKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "raft/addresses.h"
#include "raft/copy_budget.h"
#include "raft/link_codec.h"
#include "storage/env.h"

struct links;

/* What the lanes of a node have heard of their peers' wall clocks, all together: a peer with fewer lanes speaks to some of them alone. By the peer's number; atomic: its 16 bits, then 48 of its clock less our
 * monotonic one, in ms; 0: nothing. */
struct links_clocks {
    uint64_t heard[256];
    uint64_t delays[256]; /* atomic; node << 32 | the delay that it advertises (group_stall.h) */
    uint32_t own_delay_ms; /* atomic */
    uint32_t states[256];  /* atomic; node << 8 | the LINK_STATES that it advertises */
    uint8_t own_states;    /* atomic */
    uint64_t up[(UINT16_MAX + 1) / 64]; /* atomic; a bit per node that is up on lane 0 */
    uint32_t relays[64]; /* atomic; node << 16 | the relay through which lane 0 reaches it, or 0 */
    uint64_t seeding_ms[256]; /* atomic; when a lane of the node last set LINK_SENDING_SEED */
    struct copy_budget copy_budget;
};

struct links_options {
    struct env *env;
    struct links_clocks *clocks;   /* shared by the lanes, outlives them; NULL: each for itself */
    uint8_t cluster_id[16];
    uint32_t node_id, lane, lanes;
    uint64_t incarnation;
    uint64_t life;                 /* a random number of this start (rule F27); 0: none */
    uint64_t prior_end;            /* where this lane's journal ended in the life before (rule F27); 0: there was none */
    uint64_t born;                 /* the incarnation in which this node last came with an empty disk; 0: its first */
    const char *address;           /* where this node listens, host:port, for peers that do not know it yet; copied */
    unsigned liveness_ms;          /* 100 */
    unsigned silence_ms;           /* 800 */
    bool relays;                   /* routes around failed links (links_paths.h); needs `clocks` */
    uint64_t window_peer;          /* bytes queued to one peer, default 4 MiB; never less than one largest record */
    uint64_t seed_bytes_per_s;     /* the lane's limit for the class SEED while it takes puts */
    void *arg;
    /* Before each connection that we open: may put a layer under it (TLS), which lets nobody but that node be at the other end. NULL: none. */
    void (*secure)(void *arg, struct env_conn *c, uint32_t node);
    /* Reports the IP address of each new direct connection to a peer. May be NULL. */
    void (*reached)(void *arg, uint32_t node, const struct address *at);
    /* How far this lane's journal may have acknowledged anything (rule F27): asked for every frame, so that it covers the results in it. NULL: nothing. */
    uint64_t (*position)(void *arg);
    /* For the hello: the groups of this lane have had a leader since the start. NULL: no. */
    bool (*went_on)(void *arg);
    /* A whole record arrived. m->payload is valid during the call; with LINK_APPEND its bytes may be taken (m->payload_owned, free()).
     * A record of a group that lives on another lane is handed over by the owner. */
    void (*receive)(void *arg, uint32_t from_node, struct link_message *m);
    /* Peers are not removed inside it. Down is told once more if the peer spoke after the first time, on a connection of its own that then ended too. */
    void (*peer_changed)(void *arg, uint32_t node, bool up, bool by_reset);
    /* A peer refused us for good (SLUICE_E_REFUSED, SLUICE_E_WRONG_CLUSTER, SLUICE_E_OLDER_COPY; SLUICE_E_NOT_FOUND: this node was removed from the cluster), with its message. */
    void (*refused)(void *arg, uint32_t node, int code, const char *message);
};

int links_open(struct links **out, const struct links_options *o);
void links_close(struct links *l);
/* Adds a peer, or tells one more address of it; connects by itself, with backoff (first retry 20 ms, at most 500 ms). A connection that stands is left alone. */
void links_peer_at(struct links *l, uint32_t node, enum address_source source, const char *host, uint16_t port);
static inline void links_set_peer(struct links *l, uint32_t node, const char *host, uint16_t port) { links_peer_at(l, node, ADDRESS_MAP, host, port); }
/* Gets the IP address of the direct link to the peer. Returns false if there is no such link. */
bool links_where(const struct links *l, uint32_t node, struct address *out);
/* Where it was last reached, now or in an earlier life of this node. False: nowhere. */
bool links_reached(const struct links *l, uint32_t node, struct address *out);
void links_remove_peer(struct links *l, uint32_t node);
/* Returns true if this lane did not run for longer than its peers wait, until `within_ms` ago. */
bool links_was_paused(const struct links *l, uint64_t within_ms);
bool links_has_peer(const struct links *l, uint32_t node);
bool links_peer_up(const struct links *l, uint32_t node);
/* The peer has opened a connection to us since the start, and was not refused. */
bool links_greeted(const struct links *l, uint32_t node);

/* The classes cannot take each other's capacity. BACKLOG and SEED are paced (links_copies.h). */
enum link_class {
    LINK_CLASS_LIVE,    /* entries for followers that keep up, and all else; up to window_peer */
    LINK_CLASS_BACKLOG, /* entries that a follower has missed; just enough to keep the link busy */
    LINK_CLASS_SEED,    /* LINK_SEED_DATA; the receiver limits its requests */
    LINK_CLASS_REPAIR,  /* LINK_MEND_DATA; up to window_peer */
    LINK_CLASSES
};
/* How much a group needs a record of the class BACKLOG or SEED. */
enum link_urgency {
    LINK_COPY_ROUTINE,
    LINK_COPY_URGENT, /* one more failure would stop the group, so it goes first */
    LINK_COPY_VITAL,  /* the group has no majority without the receiver, so no limit applies */
    LINK_URGENCIES
};
/* Returns false if links_send() would end with -EAGAIN. */
bool links_has_capacity(const struct links *l, uint32_t node, enum link_class traffic);
/* Returns true if bytes are arriving from the peer, but its small records wait behind them. */
bool links_is_blocked(const struct links *l, uint32_t node);
/* Returns true if a response of the class SEED or REPAIR may be in transit from the peer. Such time
 * does not count toward a timeout. */
bool links_is_delivering(const struct links *l, uint32_t node, enum link_class traffic);

/* A message on its way. `done` (may be NULL) runs when its bytes were handed to the system or given up (status != 0), never inside links_send().
 * Until then entries/payload parts stay valid. The header fields are copied at once. */
struct link_send;
typedef void (*link_send_done)(struct link_send *s);
struct link_send {
    struct link_message message;
    const struct iovec *parts;  /* payload in pieces; message.payload_len is their sum */
    unsigned n_parts;
    enum link_class traffic;
    enum link_urgency urgency;
    link_send_done done;
    int status;                 /* out: 0, -EAGAIN (window full), -ENOTCONN, -ECANCELED, -EMSGSIZE */
    STAILQ_ENTRY(link_send) next; /* links' own, as all below */
    uint8_t *head;              /* encoded header of a record that goes in chunks */
    uint32_t sent;
    uint64_t queued_ms, sequence;
    bool copied;                /* made by links_post(): freed by the links */
};
/* The lowest node above `after` that is up; 0: none. */
uint32_t links_next_up(const struct links *l, uint32_t after);
/* The link_send is the links' until done. For small messages without payload use links_post(), which copies. */
void links_send(struct links *l, uint32_t node, struct link_send *s);
/* Copies a message without payload (or with a small one, up to LINK_POST_MAX). Dropped silently if the peer is not connected. */
void links_post(struct links *l, uint32_t node, const struct link_message *m);
/* Like links_post(), but the message also overtakes the queued records of its own group. */
void links_post_ahead(struct links *l, uint32_t node, const struct link_message *m);
/* Returns true if a large record of the group is queued for the peer or partly sent. */
bool links_sending_large(const struct links *l, uint32_t node, uint64_t group);
/* Returns when a chunk of a large record last arrived from the peer, or 0 if none has. */
uint64_t links_large_received_ms(const struct links *l, uint32_t node);
/* Counts the connections we opened to the peer; 0: none now. What was sent in another epoch may be lost. */
uint64_t links_epoch(const struct links *l, uint32_t node);
/* The peer's wall clock less our monotonic one (env_now_ms()), as of its last liveness record; false: unknown. Our own wall clock has no part in it: it may have stepped
 * since. */
bool links_clock_offset(const struct links *l, uint32_t node, int64_t *offset_ms);

/* Where a FRAME_LINK frame came from: what the hello of its connection named, and the frame's correlation id, which carries the sender's position. */
struct links_origin { uint32_t node, lane; uint64_t incarnation, position; };
/* From the server: the payload of a FRAME_LINK frame; free()d by the links. 0 or a SLUICE_E_ code (malformed: the server closes the connection).
 * SLUICE_E_OLDER_COPY: the sender is fenced, and the frame was dropped.
 * An empty payload reports that a long frame is still arriving, so the peer is not silent. */
int links_receive(struct links *l, const struct links_origin *from, void *payload, size_t n);
/* From the server: a peer's connection was accepted or ended (reset). */
void links_incoming(struct links *l, uint32_t from_node, uint64_t incarnation, bool open);

/* Fences the peer's incarnations below this one: closes the connection to them, and drops their
 * frames from now on. Accepting a connection from a later incarnation does the same. */
void links_fence(struct links *l, uint32_t node, uint64_t incarnation);
/* Returns the incarnation in which the peer is up, or 0 if it is down. */
uint64_t links_live_incarnation(const struct links *l, uint32_t node);
/* Reconnects to all peers as a new incarnation, which begins with an empty journal. */
void links_set_incarnation(struct links *l, uint64_t incarnation);

/* ---- rule F27: what is remembered of a peer's lane (links_memory.c) ---- */
struct links_memory {
    uint32_t node, lane;
    uint64_t incarnation;          /* the highest that came */
    uint64_t life;                 /* its random number; 0: not told */
    uint64_t position;             /* the highest position of its journal that it told, in that incarnation or (of the same journal) before */
};
/* NULL: nothing. Valid until the next links_remember(). */
const struct links_memory *links_recall(const struct links *l, uint32_t node, uint32_t lane);
/* Takes over what is newer than what is remembered. noted: it comes from this lane's journal and need not be written again. */
void links_remember(struct links *l, const struct links_memory *m, bool noted);
/* Gives to `write` what changed since it was last given and should be written now. rides: a flush comes anyway (then at most every 20 ms); else only what has stood still
 * for a second, or waited for ten. */
void links_write_memory(struct links *l, bool rides, void (*write)(void *arg, const struct links_memory *m), void *arg);

struct links_stats { uint64_t frames_sent, frames_received, records_sent, records_received, bytes_sent, bytes_received, reconnects, queued, failed,
                              copy_bytes, copy_budget, copy_limited_by_latency,
                              copy_limited_by_copy_rate, copy_limited_by_seed_rate; };
void links_stats(const struct links *l, struct links_stats *out);

#endif
