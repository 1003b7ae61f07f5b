/* read_pacer.h: limits the backlog that a lane reads at one time, and lets users take turns.
 *
 * Checksums, encoding and socket writes take lane time in proportion to the bytes read, and a put
 * needs several turns of the loop. A backlog read therefore holds a part of a window from its start
 * until the turn after its end. That also limits the helper threads' queues. See README.md. */
#ifndef SLUICE_READ_PACER_H
#define SLUICE_READ_PACER_H

#include "proto/util/fair_queue.h"
#include "storage/env.h"

enum { READ_WINDOW_MIN = 1 << 20, READ_WINDOW_MAX = 16 << 20, READ_WINDOW_YIELDING = 128 << 10 };

struct caller;
struct lane;

struct backlog_read {
    struct fair_entry entry;
    uint64_t cost; /* in bytes, raised to a minimum on submission; 0: the read is not paced */
    void (*start)(struct backlog_read *read);
    bool for_kinesis; /* most of its work follows it, possibly on another node */
};

struct read_pacer {
    struct fair_pool window; /* the last read that starts may exceed it */
    struct fair_queue waiting;
    uint64_t finished; /* the part of the window that `next_turn` releases */
    struct env_msg next_turn;
    uint64_t written, written_before; /* bytes of records, in this second and the previous one */
    uint64_t node_writes_until_ms;    /* another lane has stored records recently */
    uint64_t yields_until_ms;         /* a user reads a backlog while another one writes */
    uint64_t busy_ns;                 /* the lane's busy time up to which pauses have been taken */
    struct env_timer pause;           /* delays the release of `finished` */
    bool finished_for_kinesis;        /* `finished` includes such a read */
};

/* Returns the size of the window, which is also the limit for one read. */
uint64_t read_pacer_window(const struct lane *l);
/* Call before each backlog read. Reads yield while another user writes. `reader` may be NULL. */
void read_pacer_note_reader(struct lane *l, const struct caller *reader);
/* Calls read->start in the tenant's turn, possibly within this call. A read cannot be canceled. */
void read_pacer_submit(struct lane *l, struct backlog_read *read, const struct tenant *tenant);
/* Ends a read that has started. Has no effect if it is not paced. */
void read_pacer_finish(struct lane *l, struct backlog_read *read);
/* Call once a second. */
void read_pacer_tick(struct lane *l);

#endif
