/* producer_impl.h: the producer's insides: batches, queues, and who does what.
 *
 * producer.c       puts, routing by hash key, completion, flush, limits
 * producer_queue.c  one shard's queue: sending, retrying, in order
 * producer_spread.c distribution AUTO: the shards in turn
 * producer_pace.c  keeping below a shard's limit
 * producer_epoch.c what to do when sequences cannot just go on: resolve, new epoch, re-routing after a reshard
 *
 * A queue's batches stand in one list, oldest first, and are completed from its head only. States of a batch:
 *   OPEN -> QUEUED -> SENT -> DONE (waits for its turn at the head) -> completed
 *                      |-> FAILED(code) -> when it is the head: QUEUED again, or completed with the code
 * Sequences are given when a batch is queued. They may be renumbered (a new epoch) only when no batch of the list may have been
 * carried out under its old number: `maybe` says that an attempt was written and got no definite answer. */
#ifndef SLUICE_PRODUCER_IMPL_H
#define SLUICE_PRODUCER_IMPL_H

#include "client/lib/client_impl.h"

enum { RECORD_COST = 48 /* bytes that a record costs beside its own */ };

struct done_entry {
    sluice_put_cb cb;
    void *user;
};

enum batch_state { BATCH_OPEN, BATCH_QUEUED, BATCH_SENT, BATCH_DONE, BATCH_FAILED };

struct out_batch {
    struct out_batch *prev, *next;
    struct queue *queue;
    struct request request;
    struct blob *blob;
    struct done_entry *entries;
    uint32_t count, entries_cap;
    size_t cost; /* bytes it counts towards buffered_bytes_max */
    uint64_t created_ns, sequence, flush_gen;
    enum batch_state state;
    bool maybe;
    unsigned attempts, throttled;
    int code; /* FAILED */
    bool duplicate;
    uint64_t first_offset, time_ms, shard_created_s; /* DONE */
};

enum queue_state {
    QUEUE_RUN,     /* sends */
    QUEUE_WAIT,    /* until the timer */
    QUEUE_RESOLVE, /* asks what became of the head */
    QUEUE_FAILING, /* within queue_fail_head(): what callbacks put meanwhile waits for its number */
    QUEUE_CLOSED   /* the shard takes no more: waits for the new map */
};

struct queue {
    struct sluice_producer *p;
    uint32_t shard;
    enum queue_state state;
    struct batch_builder builder;
    struct out_batch *open;        /* its records are in the builder */
    struct out_batch *head, *tail; /* queued and beyond */
    struct out_batch *unsent;      /* first QUEUED one; all before it are SENT, DONE or FAILED */
    unsigned n_sent;
    size_t sent_bytes;
    uint32_t epoch;
    uint64_t next_sequence;
    uint64_t created_s;    /* of the shard */
    uint64_t timeouts_from_ns; /* as in the producer; advances by the time spent on transfers */
    uint64_t credited_ns;      /* the end of the last transfer that has advanced it */
    uint64_t acked_offset; /* after the last record that the shard acknowledged */
    uint64_t leaderless_ns; /* when a batch last failed for lack of a leader; 0 after a success */
    bool abandoned;        /* QUEUE_CLOSED by a restore, although the map may list it */
    struct target target;
    struct node *node; /* where the SENT ones are; kept while there are any */
    struct node *via;  /* the connection to it that has the SENT ones; kept as long */
    unsigned at_lane;  /* of node has the shard, counted from 1; 0: not known */
    bool
        moving; /* a better connection is there: nothing is sent before what is SENT is answered, as order holds on one connection only */
    uint64_t term;     /* of the map when node was chosen */
    unsigned failures; /* in a row */
    bool probing;      /* only the head goes until a node has taken it */
    uint32_t
        batch_room; /* bound of a batch while the window is closed: what the line has shown to take in QUICK_MS */
    uint32_t
        batch_records; /* bound of every batch, which falls when the shard's throughput limit is met */
    bool resolved_closed; /* QUEUE_RESOLVE because the shard is closed */
    bool dirty, in_line;  /* in_line: the open batch waits for its turn at the lane */
    LIST_ENTRY(queue) others_dirty;
    TAILQ_ENTRY(queue) others_in_line;
    unsigned incompressible; /* batches in a row that LZ4 did not shrink */
    uint8_t *put_packed;
    size_t put_packed_len;
    struct env_timer timer;
    uint64_t
        paced_ns; /* rate_percent: when all that was sent would be through at exactly that rate */
    struct pack *pack; /* of the layer above: what it gathers for this shard */
};

/* What a layer above takes part in (client/publisher/). Callbacks of puts may run within all of them. */
struct producer_hooks {
    /* A batch ends; its records are told next. */
    void (*ended)(struct producer_hooks *h, const struct out_batch *b, int code,
                  enum sluice_outcome outcome);
    /* The shard of b is closed, and its i-th record r shall go to another. True: the layer has put it there itself. */
    bool (*recut)(struct producer_hooks *h, const struct out_batch *b, uint32_t i,
                  const struct batch_record *r);
    /* All that was queued for a closed shard has moved: now what was gathered above it shall. */
    void (*closed)(struct producer_hooks *h, struct queue *q);
};

struct flush_wait {
    STAILQ_ENTRY(flush_wait) next;
    uint64_t gen, batches;
    void (*cb)(void *user);
    void *user;
};

struct sluice_producer {
    struct sluice_client *client;
    struct blob *prefix; /* of its requests (delegated.h); may be NULL */
    struct sluice_producer_options options;
    uint32_t batch_bytes_waiting; /* bound of a batch while the window is closed, on a quick line */
    struct stream *stream;
    struct stream_watch watch;
    uint8_t id[16], stream_id[16];
    bool incarnation_given;       /* stream_id was told by the user: no other one is taken */
    unsigned other_maps;          /* that had another one */
    bool open;                    /* the map is known and queues exist */
    struct producer_hooks *hooks; /* NULL: none */
    uint64_t opened_ns;           /* when sluice_producer_open() was called */
    struct queue *
        *queues; /* of the open shards, ordered by first hash key, which together cover all */
    uint64_t *first_high; /* upper halves of the first hash keys: what a put searches */
    struct hash128 *first;
    uint32_t n_queues;
    uint32_t turn;        /* distribution AUTO: the queue that the present batch goes to */
    bool turn_over;       /* the next record goes to another one */
    uint64_t hash_number; /* what the last record's hash key was made of */
    uint64_t map_wanted;  /* puts wait for a map of this version (partitions.h); 0: none */
    uint64_t map_wait_ns; /* since when a put has waited for a map; 0: none waits */
    LIST_HEAD(, queue) dirty;
    struct env_task task;
    struct env_timer tick;
    struct env_timer map_timer; /* polls the map of a stream with distribution KAFKA */
    uint64_t polled_ns;         /* when that timer was last started; 0: it is not running */
    uint64_t outdated_ns;       /* puts wait for a map that was requested after this; 0: none */
    bool notified;              /* partitions_expect() reports the changes instead */
    bool ticking, blocked, closing;
    size_t buffered;
    uint64_t outstanding; /* batches not completed, open ones included */
    uint64_t flush_gen;
    STAILQ_HEAD(, flush_wait)
    flushes; /* in the order in which they end: each waits for all that those before it wait for */
    struct out_batch *spare; /* for reuse, with their entry arrays */
    unsigned n_spare;
    unsigned rewinds;       /* of the stream, as far as the queues follow them */
    uint32_t first_epoch;   /* of a new queue */
    unsigned closed_queues; /* in QUEUE_CLOSED */
    unsigned resolving;     /* calls that will come back to this producer: it is freed after them */
    int error;
    char error_text[SLUICE_MESSAGE_MAX]; /* of `error`; without one, why the last put was refused */
    int unreported; /* the first failure of a record without a callback */
    char unreported_text[SLUICE_MESSAGE_MAX];
    struct sluice_producer_stats stats;
    int limit_code; /* of the last THROTTLED, NO_SPACE or BUSY reply */
    enum sluice_reason limit_reason;
    char limit_text[SLUICE_MESSAGE_MAX];
    bool limit_is_quota;
    uint64_t next_warning_ns;
    bool (*may_wait)(void *user); /* see producer_wait_while_throttled(); may be NULL */
    bool total_timeout;           /* the delivery timeout includes the time of transfers */
    uint64_t timeouts_from_ns;    /* older batches time out as if they were created then */
};

/* producer.c */
void producer_complete(struct queue *q, struct out_batch *b, int code, enum sluice_outcome outcome,
                       const char *message); /* b off the list */
int producer_add(struct sluice_producer *p, struct queue *q, const struct sluice_record *r,
                 const struct batch_extras *x, const struct hash128 *hash, sluice_put_cb cb,
                 void *user, uint64_t created_ns);
/* sluice_producer_put() of a record that was accepted at created_ns. own: its hash key, if that is known; NULL: not yet. */
int producer_put(struct sluice_producer *p, const struct sluice_record *r,
                 const struct batch_extras *x, const struct hash128 *own, sluice_put_cb cb,
                 void *user, uint64_t created_ns);
uint32_t producer_record_max(const struct sluice_producer *p); /* key and data */
/* No room for the record in the open batch. */
bool producer_batch_full(const struct queue *q, const struct sluice_record *r,
                         const struct batch_extras *x);
struct queue *producer_route(const struct sluice_producer *p, const struct hash128 *hash);
void producer_free_later(struct sluice_producer *p);
void producer_routes_build(
    struct sluice_producer *p); /* from the stream's map; queues that go on are kept */

/* extras.c: returns 0, or the code with which the record is refused, and sets error_text. */
int producer_check_extras(struct sluice_producer *p, const struct sluice_record *r,
                          const struct batch_extras *x);

/* producer_spread.c */
static inline bool producer_spreads(const struct sluice_producer *p)
{
    enum sluice_distribution d = p->options.distribution;
    return d == SLUICE_AUTO || (d == SLUICE_AS_STREAM && p->stream->spread);
}
/* Chooses the record's shard: *hash is a hash key of it. 0 or the producer's error. */
int producer_turn(struct sluice_producer *p, const struct sluice_record *r,
                  const struct batch_extras *x, struct hash128 *hash);

/* producer_pace.c */
/* How large batches may get while others are under way: as it is at first, and after a failure; and what an acknowledged one tells. */
void queue_room_begin(struct queue *q);
void queue_room_learn(struct queue *q, const struct out_batch *b);
/* May the open batch go although it is not full? If not it stands in line at its crowded lane, and the queue is pumped when its turn comes. */
bool queue_turn(struct queue *q);
void queue_leave_line(struct queue *q);
/* A put on this connection was answered: those whose turn it is go. Callbacks may run. */
void node_next_in_line(struct node *via);
/* The batch's share of the shard's limit: 0 if it may go now, which counts it; else when to ask again. */
uint64_t queue_pace_ms(struct queue *q, struct out_batch *b);
/* Records a THROTTLED or NO_SPACE reply. */
void queue_note_limit(struct queue *q, const struct answer *a);

/* producer_queue.c */
struct queue *queue_new(struct sluice_producer *p, uint32_t shard);
void queue_free(struct queue *q); /* its lists are empty */
void queue_seal(struct queue *q);
void queue_pump(struct queue *q);
void queue_requeue(struct queue *q, bool maybe);
void queue_unlink(struct queue *q, struct out_batch *b);
void queue_head_step(struct queue *q);
void queue_check(struct queue *q,
                 uint64_t now_ns); /* the producer's tick: delivery time-outs, leaders that moved */
void queue_fail_head(struct queue *q, int code, enum sluice_outcome outcome, const char *message);

/* producer_epoch.c */
void queue_new_epoch(struct queue *q);
/* Reports that the shard lacks records that it acknowledged. */
void queue_report_rewind(struct queue *q);
/* Follows a map that went back: closes the queues of shards that the restore removed. */
void producer_follow_rewind(struct sluice_producer *p);
/* Closes the queues of shards that were closed and have expired since the previous map. */
void producer_follow_expiry(struct sluice_producer *p);
void queue_resolve(struct queue *q, bool closed);
/* Whoever waits for the batches of generation gen waits for b, too, which has records of theirs now. */
void producer_flush_follow(struct sluice_producer *p, struct out_batch *b, uint64_t gen);
void producer_reroute(
    struct sluice_producer *p); /* after a new map, when every closed queue is resolved */

#endif
