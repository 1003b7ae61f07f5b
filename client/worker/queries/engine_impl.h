/* engine_impl.h: declarations shared by the files that drive a query's engine.
 *
 *   engine.c       starts the process, and has a function for each request
 *   engine_pipe.c  sends requests, receives replies, and handles the death of the process */
#ifndef SLUICE_WORKER_QUERY_ENGINE_IMPL_H
#define SLUICE_WORKER_QUERY_ENGINE_IMPL_H

#include <pthread.h>

#include "client/worker/clock.h"
#include "client/worker/queries/engine.h"
#include "client/worker/sql_process.h"
#include "client/worker/log.h"
#include "proto/util/err.h"

enum {
    QUERY_CANCEL_CHECK_MS = 100, /* interval between checks of the `cancel` flag */
    QUERY_END_MS = 2000,
    QUERY_STAGE_BYTES = 256 << 10,
    QUERY_TEXT_MAX = 1 << 20 /* maximum size of a text reply, and of one piece of state */
};

struct query_engine {
    struct query_engine_options o;
    atomic_bool cancel;
    pthread_mutex_t lock; /* protects all following fields */
    struct sql_process process;
    uint64_t life, started_ms;
    unsigned tasks; /* an edit counts as one */
    bool is_editing;
    uint32_t number, plan;
    struct query_plan_shape shape;
    uint64_t until_ms; /* deadline of the call in flight */
    uint64_t not_before_ms, pause_ms;
    char ended[ERR_MAX]; /* why the process ended; returned to callers until it restarts */
    struct {
        uint32_t crc;
        uint64_t ms;
        /* checksums and times of recently logged errors; several, since shards fail alternately */
    } logged[16];
    uint8_t *stage;
    size_t staged;
};

/* Returns the memory limit of the whole process, which no honest report or state exceeds. */
static inline uint64_t query_process_bytes_max(const struct query_engine *e)
{
    return sql_program_process_kib(&sql_programs[SQL_ENGINE], e->o.memory_max >> 10) << 10;
}

/* The caller of the following functions holds the engine's lock. After an I/O failure they return
 * false, the process has been ended, and e->ended has the reason. */

/* Logs an error, unless the same one was logged in the last ten minutes. The bytes after the first
 * `public_len` are from the engine, and can quote a record. */
void query_pipe_log(struct query_engine *e, const char *text, size_t public_len);
/* Ends the engine's process because of `err`, or reaps it if `err` is NULL because it exited by
 * itself. Always returns false, for the caller to pass on. */
bool query_pipe_broken(struct query_engine *e, const char *err);
/* Lets the process exit and reaps it, if it is running. */
void query_pipe_end(struct query_engine *e);
/* Begins a request by sending its header. Send the body with query_pipe_put(), and then call
 * query_pipe_await_reply(). */
bool query_pipe_begin_request(struct query_engine *e, const struct wire_head *head);
bool query_pipe_put(struct query_engine *e, const void *data, size_t len);
/* Flushes the request and reads the header of its reply. Returns false, with the engine's error or
 * the reason for its exit in `err`, on failure. */
bool query_pipe_await_reply(struct query_engine *e, uint32_t kind, struct wire_head *head,
                            char err[ERR_MAX]);
bool query_pipe_get(struct query_engine *e, void *data, size_t len);
/* Reads a reply's body of `len` bytes as a string, which the caller frees. Returns NULL if the
 * process had to be ended. */
char *query_pipe_text(struct query_engine *e, uint64_t len);

#endif
