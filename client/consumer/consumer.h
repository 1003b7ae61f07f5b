/* consumer.h: programs that share the records of streams.
 *
 * An application is a name. All programs that run under it are its workers: each gets some of the
 * streams' shards, and the shards of one that ends or fails go to the others. A checkpoint says how
 * far a shard is processed; whoever has the shard next goes on there. So every record is processed
 * at least once, and the records of a key in their order.
 *
 *     static int process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
 *     {
 *         for (size_t i = 0; i < r->n; i++) {
 *             printf("%.*s\n", (int)r->v[i].data_len, (const char *)r->v[i].data);
 *         }
 *         return 0;
 *     }
 *     int main(void)
 *     {
 *         return sluice_consumer_run(&(struct sluice_consumer_options){
 *             .application = "billing", .streams = "orders", .process_records = process});
 *     }
 *
 * There are two layers with the same options and the same functions for a shard's records:
 *
 *   threads   sluice_consumer_run(), or _start() and _stop(): the functions may take their time
 *   core      sluice_consumer_open(): on an event loop of the program's own, without threads
 *
 * Errors are the codes of proto/error.h; 0 is success. */
#ifndef SLUICE_CONSUMER_H
#define SLUICE_CONSUMER_H

#include "client/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

struct sluice_consumer;

/* ---- what is processed ---- */

/* A shard, as long as this worker has it. */
struct sluice_consumer_shard {
    const char *stream;
    uint32_t shard;
    void *user;  /* sluice_consumer_options.user */
    void *state; /* the program's own, NULL at first. `initialize` may set it, `lease_lost` and
                           `shard_ended` free it: one of these two is the last call for a shard */
    uint64_t created_s; /* when the shard was made, s since 1970 */
    /* What sluice_consumer_note() saved beside the last checkpoint, by whomever. Valid in
     * `initialize`, until that saves something itself. */
    const void *note;
    size_t note_len;
    const uint8_t *stream_id; /* 16 bytes: which one of that name */
};

/* Everything in front of it is processed: the records before `offset`, and the first `sub` of those
 * that are aggregated in the record at `offset`. */
struct sluice_consumer_position {
    uint64_t offset;
    uint32_t sub;
};

struct sluice_consumer_record {
    const void *key;
    const void *data;
    size_t key_len, data_len;
    uint64_t offset;  /* in the shard, without gaps */
    uint64_t time_ms; /* when it arrived, since 1970 */
    /* Producers may put many records into one (the format of AWS's KPL). They come one by one: this
     * is number `sub` of `subs`, all with the same offset. Any other record is 0 of 1. */
    uint32_t sub, subs;
};

/* Records of one shard in their order. Valid until the function that got them has ended. */
struct sluice_consumer_records {
    size_t n; /* at least 1, but for idle_ms */
    const struct sluice_consumer_record *v;
    uint64_t millis_behind; /* how far the last one was behind the shard's end */
    uint64_t expired;       /* so many records before the first one were deleted before this
                               application had read them, by the stream's retention */
    uint64_t tip_ms;        /* for transformations of this project; else 0 */
};
/* The record's sequence number as decimal text. */
void sluice_consumer_sequence(const struct sluice_consumer_shard *s,
                              const struct sluice_consumer_record *r, char text[SEQNO_TEXT_MAX]);

/* ---- options ---- */

/* When it is saved that records are processed. */
enum sluice_consumer_checkpoints {
    SLUICE_CONSUMER_TIMED =
        0, /* by itself, every checkpoint_ms and whenever a shard is given away */
    SLUICE_CONSUMER_EACH = 1,  /* by itself, at once after each call of process_records */
    SLUICE_CONSUMER_MANUAL = 2 /* only when the program calls sluice_consumer_checkpoint() */
};

/* Answers with a meaning of their own. */
enum {
    SLUICE_CONSUMER_LATER = -1, /* ends later, by sluice_consumer_done(). In the core only */
    /* Of process_records or shard_ended: what the program knew of the shard is lost; `initialize`
     * comes again, at the last checkpoint. Nobody is told. */
    SLUICE_CONSUMER_RESTART = -2,
    /* Of the same two: not now. The same call comes again, as after a failure, and nobody is told. */
    SLUICE_CONSUMER_AGAIN = -3
};

struct sluice_consumer_options {
    const char *application; /* 1 to 127 characters, as in names of streams. Made when it is new */
    const char *streams;     /* "orders" or "orders,payments"; the same for all workers */

    /* What to do with a shard. Never two calls for the same shard at a time. All but process_records
     * may be NULL. 0: done. Any other answer is a failure: then the same call comes again after a
     * pause that grows up to 30 s (lease_lost and shutdown_requested are not repeated). */

    /* The shard is this worker's now. checkpoint: where it goes on; NULL: nobody had it before. */
    int (*initialize)(struct sluice_consumer_shard *s,
                      const struct sluice_consumer_position *checkpoint);
    int (*process_records)(struct sluice_consumer_shard *s,
                           const struct sluice_consumer_records *records);
    /* Another worker may have it already: nothing can be checkpointed any more. */
    int (*lease_lost)(struct sluice_consumer_shard *s);
    /* The shard was split or merged, and all of its records are processed. Its children begin when
     * that is checkpointed, which SLUICE_CONSUMER_MANUAL leaves to this function. */
    int (*shard_ended)(struct sluice_consumer_shard *s);
    /* This worker stops, or another one gets the shard: the last chance to checkpoint. lease_lost
     * follows. */
    int (*shutdown_requested)(struct sluice_consumer_shard *s);
    void *user;

    struct sluice_position
        start; /* of a new application: SLUICE_TRIM_HORIZON, _LATEST or _AT_TIME */
    enum sluice_consumer_checkpoints checkpoints;
    uint32_t checkpoint_ms; /* 0: 1000 */
    bool push; /* nodes push new records to a registered consumer, which is named as the
                                application and made if need be. Else records are fetched */
    uint64_t prefetch_bytes; /* what may wait in memory, of all shards together; 0: 64 MiB */
    uint32_t records_max;    /* of one call of process_records; 0: 10,000 */
    uint32_t gather_ms;      /* between two calls of a shard, unless many records wait; 0: none */
    uint32_t idle_ms;        /* process_records comes with n = 0 when nothing else came for so long:
                                for programs that gather records and must end that in time; 0: no */
    uint32_t leases_max;     /* shards that this worker takes; 0: 1,000, which is the most */
    uint32_t lease_ms;       /* how soon the shards of a worker that failed go to others, 2,000 to
                                300,000; 0: 6,000. The same for all workers */
    uint32_t patience_ms; /* a function that runs for so long is told to `trouble`, and again when
                                it has taken twice as long; 0: 60,000 */
    const char *worker;   /* what the worker is called in lists. Something random is added */
    bool keep_aggregates; /* aggregated records come as the one that they are stored as */
    /* What went wrong, in words, and is tried again. On the loop's thread; must not call the
     * consumer. May be NULL. */
    void (*trouble)(const char *text, void *user);

    /* Of the threads alone. */
    const struct sluice_client_options *client; /* NULL: from the environment
                                                   (sluice_client_environment()) */
    unsigned threads; /* shards that are processed at the same time; 0: as many as processors */

    /* The last callback. 0: sluice_consumer_end() was called, and everything is given back. Else why
     * the application cannot be worked for. With threads it comes only then, on the loop's thread and
     * with c NULL; sluice_consumer_stop() is still needed. */
    void (*ended)(struct sluice_consumer *c, int code, const char *message, void *user);
};

/* ---- in the functions above ---- */

/* Saves that `last` and everything before it is processed; NULL: all that was given so far. Returns
 * when a majority has it. 0; SLUICE_E_SUPERSEDED: the shard is another worker's; SLUICE_E_INVALID:
 * `last` was not given yet, or comes before the last checkpoint; or the cluster could not be reached.
 * In threads only. */
int sluice_consumer_checkpoint(struct sluice_consumer_shard *s,
                               const struct sluice_consumer_record *last);
/* Saves up to SLUICE_CONSUMER_NOTE_MAX bytes beside the last checkpoint, which stays where it is; the
 * next checkpoint clears them. `initialize` gives them to whoever has the shard next. So a program can
 * say what it is about to do with the records behind the checkpoint, and its successor ends exactly
 * that first. Returns as sluice_consumer_checkpoint(). SLUICE_E_LIMIT: the notes of all shards of the
 * application would take more than 3 MiB; the one before stays. After another error it may have been
 * saved, or may be yet. In threads only. */
enum { SLUICE_CONSUMER_NOTE_MAX = 4096 };
int sluice_consumer_note(struct sluice_consumer_shard *s, const void *note, size_t len);
/* False: the lease has run out, so that another worker may have the shard. For functions that take
 * long and have effects elsewhere. Any thread. */
bool sluice_consumer_holds(const struct sluice_consumer_shard *s);

struct sluice_consumer_stats {
    uint32_t leases, workers;   /* of this worker; of the application */
    uint64_t records, bytes;    /* processed */
    uint64_t checkpoints, lost; /* saved; leases that others took without being asked for */
    uint64_t buffered_bytes;    /* fetched, not processed */
};

/* ---- threads ---- */

/* Works until SIGINT or SIGTERM, then gives every shard back in order; a second signal ends the
 * program at once. 0, or why it could not work: that is told to `trouble`, or without it on the
 * standard error. */
int sluice_consumer_run(const struct sluice_consumer_options *o);
/* Like sluice_consumer_run(), but also stops when should_stop(o->user) returns true. It is called
 * on the caller's thread five times a second. */
int sluice_consumer_run_until(const struct sluice_consumer_options *o,
                              bool (*should_stop)(void *user));

/* The same in the background. */
struct sluice_consumer_threads;
int sluice_consumer_start(const struct sluice_consumer_options *o,
                          struct sluice_consumer_threads **out);
/* Lets the functions that run end, has every shard checkpointed and given back, and waits for that.
 * Returns as sluice_consumer_run(). On the thread that started it, and not in a shard's function. */
int sluice_consumer_stop(struct sluice_consumer_threads *t);

/* How it goes, as of the last function that ended. Any thread, before sluice_consumer_stop(). */
void sluice_consumer_threads_stats(struct sluice_consumer_threads *t,
                                   struct sluice_consumer_stats *out);

/* ---- core ---- */

/* Works on the client's loop: every function of the options runs there. 0, SLUICE_E_INVALID. */
int sluice_consumer_open(struct sluice_client *c, const struct sluice_consumer_options *o,
                         struct sluice_consumer **out);
/* Gives everything back in order; then `ended` runs. */
void sluice_consumer_end(struct sluice_consumer *c);
/* No callback after it returned, and no call of sluice_consumer_done(). Needed after `ended`, also in
 * it. Before: the leases run out by themselves. */
void sluice_consumer_close(struct sluice_consumer *c);
/* Ends a function that answered SLUICE_CONSUMER_LATER, with the code that it would have returned. */
void sluice_consumer_done(struct sluice_consumer_shard *s, int code);
/* As sluice_consumer_checkpoint(); cb (may be NULL) is told how it went. 0: cb will run, unless the
 * consumer is closed before. From `initialize` on until the shard's last function has ended, also between
 * two functions: so a program can return from process_records at once, and save when it has done the work. */
int sluice_consumer_checkpoint_begin(struct sluice_consumer_shard *s,
                                     const struct sluice_consumer_record *last,
                                     void (*cb)(int code, void *user), void *user);

/* The same for sluice_consumer_note(), with a copy of the note. */
int sluice_consumer_note_begin(struct sluice_consumer_shard *s, const void *note, size_t len,
                               void (*cb)(int code, void *user), void *user);

void sluice_consumer_stats(const struct sluice_consumer *c, struct sluice_consumer_stats *out);

#ifdef __cplusplus
}
#endif
#endif
