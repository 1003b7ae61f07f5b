/* engine_impl.h: what the files of a query's engine share.
 *
 *   engine.c       starts the process, and has a function for each request
 *   engine_pipe.c  requests and answers on their way, and what ends the process */
#ifndef SLUICE_WORKER_QUERY_ENGINE_IMPL_H
#define SLUICE_WORKER_QUERY_ENGINE_IMPL_H

#include <pthread.h>
#include <time.h>

#include "client/worker/queries/engine.h"
#include "client/worker/sql_process.h"
#include "proto/util/err.h"

enum {
    QUERY_LOOK_MS = 100, /* between looks at `cancel` */
    QUERY_END_MS = 2000,
    QUERY_STAGE_BYTES = 256 << 10,
    QUERY_TEXT_MAX = 1 << 20 /* of answers that are words, and of a piece of state */
};

struct query_engine {
    struct query_engine_options o;
    atomic_bool cancel;
    pthread_mutex_t lock; /* of all that follows */
    struct sql_process process;
    uint64_t life, born_ms;
    unsigned tasks;
    uint32_t number, plan;
    uint64_t until_ms; /* the call under way may take so long */
    uint64_t not_before_ms, pause_ms;
    char ended[ERR_MAX]; /* why, for calls until it starts again */
    struct {
        uint32_t crc;
        uint64_t ms;
    } told[16]; /* what was said, by its checksum: shards fail in turns */
    uint8_t *stage;
    size_t staged;
};

static inline uint64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_BOOTTIME, &t); /* as all who share the memory */
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000 + 1;
}

/* All of these under the lock. Those that answer false have ended the process, and e->ended says why. */

/* For the log, unless it was said a moment ago. */
void query_pipe_say(struct query_engine *e, const char *text);
/* The process ends. why NULL: it did that by itself. False, for callers that answer the same. */
bool query_pipe_broken(struct query_engine *e, const char *why);
/* A request: its head, what follows, and then query_pipe_answered(). */
bool query_pipe_ask(struct query_engine *e, const struct wire_head *head);
bool query_pipe_put(struct query_engine *e, const void *data, size_t len);
/* The head of the answer. False: `why` has what the engine said, or why it ended. */
bool query_pipe_answered(struct query_engine *e, uint32_t kind, struct wire_head *head,
                         char why[ERR_MAX]);
bool query_pipe_get(struct query_engine *e, void *data, size_t len);
/* The body of an answer that is words; to be freed. NULL: as false. */
char *query_pipe_text(struct query_engine *e, uint64_t len);

#endif
