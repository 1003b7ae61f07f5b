/* engine.h: the worker's interface to a query's engine, a `sluice-query engine` process that it
 * reaches through pipes (client/query/engine/wire.h).
 *
 * The process starts when a shard needs it, and exits when its last task is closed. It runs users'
 * SQL, so it is locked down (client/query/engine/lockdown.h), receives only records, and its
 * replies are untrusted input. If it dies, all tasks are lost: their next call fails, and each
 * restarts at its checkpoint.
 *
 * Thread-safe; a busy process runs several calls at once. A function that returns false fills
 * `err` for the shard's status, and has already logged the error through `log_error`. */
#ifndef SLUICE_WORKER_QUERY_ENGINE_H
#define SLUICE_WORKER_QUERY_ENGINE_H

#include "client/consumer/consumer.h"
#include "client/query/engine/wire.h"
#include "client/worker/memory.h"
#include "proto/util/err.h"

struct query_engine;

struct query_engine_options {
    /* the query's settings; must stay valid until query_engine_close() */
    const Sluice__Query *query;
    uint32_t partitions;
    uint64_t memory_max; /* DuckDB's memory limit in bytes; the process may use somewhat more */
    uint32_t record_max; /* maximum record size of the partitions' hidden stream; 0: unknown */
    uint32_t reply_timeout_ms; /* time limit of one call; the process is killed if it is exceeded */
    struct memory *memory;     /* budget to which the engine's replies are charged */
    uint64_t start_ms;         /* as in struct engine_options */
    bool kafka_keys;           /* as in struct engine_options */
    bool grows;                /* as in struct engine_options */
    /* Optional. Returns how many cores the process may use now; otherwise it uses one. */
    unsigned (*get_threads_max)(void *user);
    void (*on_cpu)(void *user, uint64_t ms); /* optional; the process has used this much more */
    /* Optional. Called with the process's memory after each reply, and with 0 when it has ended. If
     * it returns false and fills `err`, the process is ended. Calls are serialized. */
    bool (*on_memory)(void *user, uint64_t bytes, char err[ERR_MAX]);
    /* executable to run; NULL: sluice-query, in this program's directory or in PATH */
    const char *program;
    /* logs an error; the same one at most every ten minutes. May be called on any thread */
    void (*log_error)(void *user, const char *text);
    void *user;
};
struct query_engine *query_engine_open(const struct query_engine_options *o);
/* Stops the engine's process and frees `e`. No call may be in flight. */
void query_engine_close(struct query_engine *e);
/* Aborts the call in flight, and makes later calls fail. */
void query_engine_cancel(struct query_engine *e);

/* Starts the engine to plan the query. Returns the lines of the reply to WIRE_OPEN, which the
 * caller frees, and sets *plan to the plan's id. Returns NULL and fills `err` if the SQL is invalid
 * or the process cannot be started. The process remains for the first task. */
char *query_engine_targets(struct query_engine *e, uint32_t *plan, char err[ERR_MAX]);
struct query_plan_shape {
    uint32_t steps;  /* see engine_count_steps() */
    uint64_t tables; /* a bit for each reference table that a statement reads */
};
/* Describes the plan, after query_engine_targets(). */
struct query_plan_shape query_engine_get_shape(const struct query_engine *e);
/* Ends the process if it has no task and no call, or else frees the threads that it has not needed
 * since the previous call of this function. */
void query_engine_release_idle(struct query_engine *e);
/* Returns the number of threads that run calls. */
unsigned query_engine_count_threads(struct query_engine *e);

/* The engine's task for one source shard or one partition. */
struct query_task {
    uint64_t life; /* incarnation of the engine process that has the task; 0: the task is closed */
    uint32_t number;
};
bool query_task_open(struct query_engine *e, const struct wire_task *t, const char *stream,
                     struct query_task *out, char err[ERR_MAX]);
void query_task_close(struct query_engine *e, struct query_task *t);
bool query_task_restore(struct query_engine *e, const struct query_task *t, const void *piece,
                        size_t len, char err[ERR_MAX]);

/* The records in [from, to) belong to a Kafka transaction that has committed at `time_ms`. */
struct query_commit {
    uint64_t from, to, time_ms;
};
struct query_input {
    const struct sluice_consumer_record *v;
    size_t n;
    uint64_t tip_ms; /* this and the next nine fields are as in struct engine_input */
    bool is_wanted, held;
    const uint64_t *cuts;
    size_t n_cuts;
    bool ended, wants_status, gives_up;
    uint64_t give_up_offset;
    const struct statement_set *spared;
    unsigned type_checks; /* as in struct engine_input */
    uint64_t closed_ms; /* with `ended`: no record of the shard's children is earlier; 0: unknown */
    /* NULL, or the n records as decoded_record_pack() has written them, one after the other */
    const struct out_buffer *decoded;
    struct query_commit *commits; /* by offset */
    size_t n_commits;
};
struct query_reply {
    struct wire_head head;
    uint8_t *body;
};
/* Runs the task on a batch of records. The caller frees `out` with query_reply_free(). Returns
 * false and fills `err` on failure; the caller must then close the task. */
bool query_task_run(struct query_engine *e, const struct query_task *t,
                    const struct query_input *in, struct query_reply *out, char err[ERR_MAX]);
void query_reply_free(struct query_engine *e, struct query_reply *a);

/* Gets a piece of a state, numbered from 0. `of` is the number of pieces that are known so far,
 * which in the last call is the total. */
typedef bool query_piece_cb(void *user, const void *data, size_t len, uint32_t number, uint32_t of);
/* Saves the task's state by calling `piece` for each of its pieces. Other replies wait during those
 * calls. If `piece` returns false, the rest is discarded, and this fails with an empty `err`. */
bool query_task_save(struct query_engine *e, const struct query_task *t, query_piece_cb *piece,
                     void *user, char err[ERR_MAX]);

/* ---- divisions (client/query/engine/engine_divide.h) ---- */

bool query_engine_list_local(struct query_engine *e, struct statement_set *out, char err[ERR_MAX]);
bool query_task_make_holder(struct query_engine *e, const struct query_task *t, char err[ERR_MAX]);
/* A new partition, and the tasks of its ancestors among the `before` previous ones. */
struct query_child {
    const struct query_task *parent, *holder;
    uint32_t before, partition;
};
/* Like query_task_save(), for the state of a new partition. */
bool query_child_save(struct query_engine *e, const struct query_child *child,
                      query_piece_cb *piece, void *user, char err[ERR_MAX]);

/* ---- edits (client/query/engine/engine_edit.h) ---- */

struct query_edit_options {
    struct query_engine_options previous; /* only the members that describe the query are used */
    struct statement_set finished;
    bool restarts;
    bool replaces_kept; /* for a snapshot: see WIRE_EDIT_REPLACES_KEPT */
};
/* Compares the query with a previous version, directly after query_engine_targets(). From then on
 * the engine serves only this edit, and is not restarted. Returns lines for the log, which the
 * caller frees, or NULL. */
char *query_edit_open(struct query_engine *e, const struct query_edit_options *o,
                      struct wire_edit *summary, char err[ERR_MAX]);
/* Plans the edit again with the snapshot that `o` describes, or without one if that is NULL.
 * Returns like query_edit_open(). */
char *query_edit_restore(struct query_engine *e, const struct query_edit_options *o,
                         struct wire_edit *summary, char err[ERR_MAX]);
struct query_edit_needs { /* the reply to WIRE_EDIT_BEGIN */
    uint64_t first_ms, retried_inputs;
};
/* `horizons_ms` has a time for each of the query's inputs. `failures` is as in query_edit_end(). */
bool query_edit_begin(struct query_engine *e, const uint64_t *horizons_ms,
                      struct query_edit_needs *out, struct query_reply *failures,
                      char err[ERR_MAX]);
/* Sets *rejected to the number of late and failed records. `failures` gets those of this call, and
 * is freed with query_reply_free(). */
bool query_edit_end(struct query_engine *e, uint64_t *rejected, struct query_reply *failures,
                    char err[ERR_MAX]);
/* See WIRE_EDIT_INCOMPLETE; *inputs is its `a` in both directions. Returns the names, which the
 * caller frees, or NULL. */
char *query_edit_list_incomplete(struct query_engine *e, const char *previous, uint64_t *inputs,
                                 char err[ERR_MAX]);
/* Like query_task_save(), with a block of corrections in each piece. */
bool query_edit_save_results(struct query_engine *e, query_piece_cb *piece, void *user,
                             char err[ERR_MAX]);

#endif
