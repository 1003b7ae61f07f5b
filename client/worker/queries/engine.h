/* engine.h: a query's engine as its worker sees it: `sluice-query engine`, a process of its own, behind pipes
 * (client/query/engine/wire.h).
 *
 * It starts when a shard needs it, and ends with the last one. It has users' SQL in it, so it is locked up
 * (client/query/engine/lockdown.h), it gets nothing but records, and what it answers is looked at like a stranger's. If it
 * ends by itself, all tasks are gone with it: their next call fails, and each begins anew at its checkpoint.
 *
 * Any thread. One call at a time goes to the process, others wait. Functions that answer false write to `why`, for the state of
 * the shard; `say` has told it already. */
#ifndef SLUICE_WORKER_QUERY_ENGINE_H
#define SLUICE_WORKER_QUERY_ENGINE_H

#include "client/consumer/consumer.h"
#include "client/query/engine/wire.h"
#include "client/worker/memory.h"
#include "proto/util/err.h"

struct query_engine;

struct query_engine_options {
    const Sluice__Query *query; /* stays until close */
    uint32_t partitions;
    uint64_t memory_max;   /* bytes, of DuckDB; the process may have somewhat more */
    uint32_t record_max;   /* of the partitions' stream; 0: not known */
    uint32_t answer_ms;    /* a call that takes longer ends the process */
    struct memory *memory; /* for what it answers */
    const char *program;   /* NULL: sluice-query, beside this program or in PATH */
    void (*say)(
        void *user,
        const char
            *text); /* what went wrong, again after ten minutes if it stays the same. Any thread */
    void *user;
};
struct query_engine *query_engine_open(const struct query_engine_options *o);
/* No call may be under way. */
void query_engine_close(struct query_engine *e);
/* Ends the call that is under way, and refuses later ones. */
void query_engine_cancel(struct query_engine *e);

/* Where the statements write to: "stream NAME" or "delivery NAME" lines. NULL: the text is wrong, or the process cannot be had.
 * To be freed. plan: its id (struct plan). */
char *query_engine_targets(struct query_engine *e, uint32_t *plan, char why[ERR_MAX]);

/* A shard that is read, or a partition. */
struct query_task {
    uint64_t life; /* of the process; 0: the task is closed */
    uint32_t number;
};
bool query_task_open(struct query_engine *e, const struct wire_task *t, const char *stream,
                     struct query_task *out, char why[ERR_MAX]);
void query_task_close(struct query_engine *e, struct query_task *t);
/* After an answer that was false: it came from the engine, which still lives. */
bool query_task_lives(struct query_engine *e, const struct query_task *t);
bool query_task_restore(struct query_engine *e, const struct query_task *t, const void *piece,
                        size_t len, char why[ERR_MAX]);

struct query_input {
    const struct sluice_consumer_record *v;
    size_t n;
    uint64_t tip_ms; /* these four as in struct engine_input */
    const uint64_t *cuts;
    size_t n_cuts;
    bool ended;
};
struct query_answer {
    struct wire_head head;
    uint8_t *body;
};
/* The answer is the caller's, until query_answer_free(). Without an answer the task is to be closed. */
bool query_task_run(struct query_engine *e, const struct query_task *t,
                    const struct query_input *in, struct query_answer *out, char why[ERR_MAX]);
void query_answer_free(struct query_engine *e, struct query_answer *a);

/* Calls `piece` for each piece of the task's state, number 0 to of - 1; the process waits meanwhile. False of it: the rest is not
 * wanted, and `why` is empty. */
bool query_task_save(struct query_engine *e, const struct query_task *t,
                     bool (*piece)(void *user, const void *data, size_t len, uint32_t number,
                                   uint32_t of),
                     void *user, char why[ERR_MAX]);

#endif
