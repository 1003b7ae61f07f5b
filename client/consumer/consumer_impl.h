/* consumer_impl.h: what the files of the consumer library share.
 *
 *   consumer.c             options; which streams there are; the application is made if need be; the end
 *   consumer_sync.c        heartbeats: which leases this worker has, and until when
 *   consumer_lease.c       one shard: which of the program's functions runs next
 *   consumer_checkpoint.c  the checkpoints of all leases, in one request at a time
 *   consumer_source.c      a shard's records, fetched or pushed ahead
 *   consumer_unpack.c      stored batches and aggregates as the records that the program gets
 *   consumer_threads.c     threads above all that */
#ifndef SLUICE_CONSUMER_IMPL_H
#define SLUICE_CONSUMER_IMPL_H

#include <sys/queue.h>

#include "client/client_impl.h"
#include "client/consumer/consumer_host.h"

enum {
    CONSUMER_LEASES_MAX = 1000, /* so that a heartbeat is far below a frame's limit */
    CONSUMER_AGAIN_MIN_MS = 100,
    CONSUMER_AGAIN_MAX_MS = 30000
};

/* ---- one shard ---- */

/* What the program is doing with a shard. */
enum lease_step { STEP_NONE, STEP_INITIALIZE, STEP_PROCESS, STEP_SHUTDOWN, STEP_ENDED, STEP_LOST };

/* An answer of a node: whole stored batches. */
struct chunk {
    STAILQ_ENTRY(chunk) next;
    uint8_t *data;
    size_t len, pos; /* in front of pos it is unpacked */
    uint64_t offset; /* the first record that is wanted */
    uint64_t millis_behind, expired;
};
STAILQ_HEAD(chunks, chunk);

struct source {
    struct chunks chunks;
    uint64_t offset;    /* to be asked for next */
    uint64_t created_s; /* of the shard */
    size_t bytes;       /* that wait or are being processed */
    uint64_t expired;   /* records that were deleted in front of the next one */
    bool open, closed;
    bool fetch_once; /* although pushes are wanted: it tells where the shard begins now */
    bool registering;
    struct sluice_fetch *fetch;
    struct sluice_subscription *subscription;
    struct env_timer timer;
    bool waiting; /* for the timer */
    unsigned failures;
};

struct unpacked {
    struct sluice_consumer_record *v; /* [at, n) were not processed yet */
    size_t n, cap, at;
    size_t bytes;
    struct chunks chunks; /* that v points into, */
    struct chunk *last;   /* of them; NULL: there is none */
    void **bodies;        /* and what was decompressed of them */
    size_t n_bodies, bodies_cap;
    uint64_t millis_behind, expired;
};

/* What the cluster keeps of a shard. */
struct place {
    struct sluice_consumer_position position;
    bool end; /* with the shard's end */
    void *note;
    size_t note_len;
};

/* Who waits until a place is saved. */
struct saver {
    STAILQ_ENTRY(saver) next;
    uint64_t mark;
    void (*cb)(int code, void *user);
    void *user;
};

struct lease {
    struct sluice_consumer_shard shard; /* the program's */
    struct sluice_consumer *consumer;
    LIST_ENTRY(lease) others;
    struct stream *stream; /* held, so that its map stays known */
    uint8_t stream_id[16];
    uint64_t counter;
    uint64_t until_ns; /* env_boot_ns(); atomic, as any thread may ask */
    bool seen;         /* in the answer that is being taken */

    enum lease_step step;      /* runs now, */
    uint64_t step_ns;          /* since then; 0: it waits for a thread */
    uint64_t patience_ms;      /* it is told when it has taken so long */
    STAILQ_ENTRY(lease) ready; /* of consumer_threads.c: waits for a thread */
    bool began;                /* initialize has ended well */
    bool over;                 /* so has shard_ended: no more calls */
    bool asked;                /* shutdown_requested was called */
    bool restart;              /* begins anew at the last checkpoint */
    bool leave;                /* to be given back */
    bool released;             /* the next heartbeat says so, or the last one did */
    bool lost;
    bool gone;   /* freed by its task */
    bool asking; /* where it starts */
    struct env_task task;
    struct env_timer timer; /* the same function again */
    bool waiting;
    unsigned failures;

    bool started; /* `next` is known */
    bool had_checkpoint;
    struct sluice_position start;
    char *start_sequence;
    struct sluice_consumer_position next;  /* to be processed */
    struct sluice_consumer_position given; /* behind the last record that the program has seen */
    struct place done, sending, saved;
    uint64_t marks, sending_mark; /* how often `done` was set; as of `sending` */
    bool dirty, in_flight;        /* `done` is to be saved; is under way */
    STAILQ_HEAD(, saver) savers;

    struct source source;
    struct unpacked unpacked;
    struct sluice_consumer_records records; /* of STEP_PROCESS */
    uint64_t processed_ns;                  /* end of the last STEP_PROCESS */
    uint64_t idle_ns;                       /* nothing has come since then */
    struct sluice_fetch *tip;               /* asks for tip_ms */
    uint64_t tip_ms;                        /* as it was answered; */
    bool tipped;                            /* it was, and process_records has not had it yet */
    uint64_t bytes, bytes_per_s;            /* since the last heartbeat; smoothed */
    void *above;                            /* of the layer above */
};

/* ---- the consumer ---- */

/* A layer above, as client/transform/. Its functions run on the loop. With one, a call of
 * process_records never ends amid an aggregate. */
struct consumer_above {
    char *const *targets; /* streams that must exist beside those that are read */
    unsigned n_targets;
    bool tips;                       /* with idle_ms: sluice_consumer_records.tip_ms is wanted */
    void (*leased)(struct lease *l); /* before any other call for it */
    /* process_records answered SLUICE_CONSUMER_LATER, also on a thread of the pool. */
    void (*later)(struct lease *l);
    void (*lost)(struct lease *l); /* another worker may have the shard: what runs shall end soon */
    void (*left)(struct lease *l); /* nothing runs any more: the last call for it */
};

struct sluice_consumer {
    struct sluice_client *client;
    struct env *env;
    struct sluice_consumer_options options;
    char *application; /* '@' and its name: the hidden stream */
    char *registered;  /* the consumer that records are pushed to */
    char *worker, **streams;
    size_t n_streams, streams_known;
    struct stream *group; /* the hidden stream, held so that its map stays known */
    LIST_HEAD(, lease) leases;
    unsigned n_leases;
    struct sluice_consumer_stats stats;

    bool ending, ended, closing;
    int end_code;
    char end_message[SLUICE_MESSAGE_MAX];
    unsigned calls; /* under way: they cannot be taken back */
    struct env_task task;

    uint64_t run;
    uint32_t lease_ms;
    struct env_timer sync_timer;
    bool syncing, sync_again, leaving, making;
    uint64_t sync_ns, sync_done_ns; /* env_boot_ns() */
    uint64_t made_ns;
    unsigned sync_failures;

    struct env_timer save_timer;
    bool save_armed, saving;
    struct lease **sent; /* of the checkpoints under way; NULL: gone since */
    size_t n_sent;
    unsigned save_failures;

    /* Runs the function of l->step: consumer_lease_call(), on whatever thread. Returns its answer. */
    int (*run_step)(struct lease *l);
    void *threads;                      /* not NULL: the steps run on other threads */
    struct consumer_host *host;         /* NULL: none */
    uint64_t synced_records;            /* stats.records at the previous heartbeat */
    const struct consumer_above *above; /* NULL: none */
};

/* consumer.c */
int consumer_open(struct sluice_client *client, const struct sluice_consumer_options *o,
                  const struct consumer_above *above, struct sluice_consumer **out);
void consumer_trouble(const struct sluice_consumer *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Why SLUICE_E_INVALID is the answer to these options, for people. */
const char *consumer_options_fault(const struct sluice_consumer_options *o);
/* The application cannot be worked for: the program is told when all shards have been left. */
void consumer_fail(struct sluice_consumer *c, int code, const char *message);
/* Ends a consumer whose last lease has gone. */
void consumer_left(struct sluice_consumer *c);
/* A call has come back. False: the consumer was closed meanwhile, and may be gone now. */
bool consumer_called(struct sluice_consumer *c);
/* How long to wait after so many failures in a row: twice as long as the last time, more or less. */
uint64_t consumer_again_ms(struct sluice_consumer *c, unsigned failures);

/* consumer_sync.c */
void consumer_sync_open(struct sluice_consumer *c);
void consumer_sync_now(
    struct sluice_consumer *c); /* at once, or when the one under way is answered */

/* consumer_lease.c */
struct lease *consumer_lease_add(struct sluice_consumer *c, const Sluice__Lease *m);
void consumer_lease_soon(
    struct lease *l); /* looks at the end of the turn what is to be done next */
void consumer_lease_lose(struct lease *l);
void consumer_lease_close(struct lease *l); /* no call any more */
int consumer_lease_call(struct lease *l);
void consumer_lease_look(struct lease *l); /* now and then: does its function come to an end? */
bool consumer_lease_held(const struct lease *l);

/* consumer_checkpoint.c */
void consumer_checkpoint_open(struct sluice_consumer *c);
/* `next` and all before it: processed up to there. Saved by the options' policy, or at once. */
void consumer_checkpoint_mark(struct lease *l, struct sluice_consumer_position next, bool end,
                              bool at_once);
void consumer_checkpoint_now(struct sluice_consumer *c);
bool consumer_checkpoint_waits(const struct lease *l);
void consumer_checkpoint_lost(struct lease *l); /* tells who waits for one that the shard is lost */
void consumer_checkpoint_close(struct lease *l); /* nobody is told any more */
void consumer_checkpoint_saved(struct lease *l, const struct place *p); /* the cluster has it */
void place_set_note(struct place *p, const void *note, size_t len);     /* a copy */

/* consumer_source.c */
void consumer_source_open(struct lease *l, uint64_t offset);
void consumer_source_more(struct lease *l); /* asks for more if there is room */
struct chunk *consumer_source_take(struct lease *l);
void consumer_source_free(struct lease *l, struct chunk *k); /* a chunk that was taken */
/* What came is damaged: asks anew from there on. */
void consumer_source_restart(struct lease *l, uint64_t offset, const char *why);
void consumer_source_close(struct lease *l);
size_t consumer_source_room(const struct lease *l); /* bytes that a shard may hold */

/* consumer_threads.c */
int consumer_threads_start(const struct sluice_consumer_options *o,
                           const struct consumer_above *above,
                           struct sluice_consumer_threads **out);
/* Tells why it did not start; why NULL: what the code and the options tell. */
void consumer_threads_refused(const struct sluice_consumer_options *o, int code, const char *why);
/* Works until a signal comes, then ends it: t is gone. */
int consumer_threads_run(struct sluice_consumer_threads *t);

/* consumer_unpack.c */
bool consumer_unpack_next(struct lease *l); /* false: no record waits */
void consumer_unpack_free(struct lease *l);

static inline int position_compare(struct sluice_consumer_position a,
                                   struct sluice_consumer_position b)
{
    return a.offset != b.offset ? (a.offset < b.offset ? -1 : 1)
                                : (a.sub > b.sub) - (a.sub < b.sub);
}
/* The one behind a record. */
static inline struct sluice_consumer_position position_after(const struct sluice_consumer_record *r)
{
    bool inside = r->sub + 1 < r->subs;
    return (struct sluice_consumer_position){.offset = inside ? r->offset : r->offset + 1,
                                             .sub = inside ? r->sub + 1 : 0};
}

#endif
