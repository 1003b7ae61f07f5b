/* work.h: what a node hands to workers (client/worker): calls of functions, statements of SQL, and the check of a
 * continuous query.
 *
 *   work_wants()      somebody on any lane wants something done
 *   work_take()      a worker waits for something to do
 *   work_finish()    it has done it
 *
 * Both sides meet on lane 0, in memory alone. If a worker or the node ends, the caller hears of it. */
#ifndef SLUICE_WORK_H
#define SLUICE_WORK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/list.h"
#include "sluice.pb-c.h"

struct caller;
struct lane;

enum {
    WORK_PAYLOAD_MAX = 6 << 20, /* of an event or an answer, as Lambda has it */
    WORK_CALLS_MAX = 10000,     /* that wait or run, on a node */
    WORK_TAKE_MS = 5000,        /* a worker that waits so long hears that there is nothing */
    WORK_NOBODY_MS =
        2000, /* so long a call waits for the first worker, and then for the next tick */
    WORK_BUSY_MS = 30000,  /* and so long for one that is free */
    WORK_START_MS = 60000, /* beside the function's own timeout: until a process runs it */
    WORK_NODES_MAX = 64
};
/* Of statements: what is taken, and what 0 means. */
enum {
    WORK_TEXT_MAX = 100000,
    WORK_STATEMENT_MS = 30000,
    WORK_STATEMENT_MS_MAX = 300000,
    WORK_ROWS = 10000,
    WORK_ROWS_MAX = 1000000,
    WORK_MEMORY_MIB = 256,
    WORK_MEMORY_MIB_MIN = 64,
    WORK_MEMORY_MIB_MAX = 1024,
    WORK_CHECK_MS = 10000 /* for a continuous query to be understood */
};

/* ---- callers: any lane ---- */

/* One of the three. Everything is copied, but for the payload. */
struct work_wanted {
    const Sluice__Invoke *invoke;       /* account and function are set */
    const Sluice__Statement *statement; /* account is set */
    const struct caller *caller;        /* is authorized for the invocation or statement */
    bool
        check; /* payload is a Query, packed. The answer's payload is what `sluice-query plan` says */
    void *payload; /* invoke: the event. malloc'ed: taken over, also if nothing comes of it */
    size_t len;
    uint64_t owner; /* the connection that wants it: work_gone(). 0: none */
};
struct work_result {
    int code; /* 0, or SLUICE_E_...: it was not done, or nobody knows what came of it */
    const char *why;
    const Sluice__InvokeReply *invoke;       /* of a call, if code is 0 */
    const Sluice__StatementReply *statement; /* of a statement, if code is 0 */
    void *payload; /* what came back, malloc'ed. Set NULL if you take it */
    size_t len;
};
struct work_call;
/* done runs once, on this lane, in a later turn. */
struct work_call *work_wants(struct lane *l, const struct work_wanted *w,
                             void (*done)(void *arg, struct work_result *r), void *arg);
/* What does this continuous query need, and is its text right? query: packed, copied. done hears 0 with JSON as the
 * payload; INVALID with the mistake as `why`; REFUSED after 3 s if there is no worker; BUSY. */
struct work_call *work_check_query(struct lane *l, const void *query, size_t n,
                                   void (*done)(void *arg, struct work_result *r), void *arg);
/* done will not run. A function that has begun goes on; a statement ends. Not after done. */
void work_forget(struct work_call *k);

/* ---- workers: lane 0 ---- */

/* A worker that waits: the caller's memory, until `give` runs, once. */
struct work_taker {
    TAILQ_ENTRY(work_taker) others;
    uint64_t owner, since_ms;
    bool look;              /* it only wants to know the nodes */
    const Sluice__WorkerPresence *presence; /* with `look`; valid in work_take(); may be NULL */
    bool calls, statements; /* what it does; checks of queries are with statements */
    /* payload: malloc'ed, the taker's. m NULL: its connection is gone, or the node ends. */
    void (*give)(struct work_taker *t, const Sluice__Work *m, void *payload, size_t len);
};
void work_take(struct lane *zero, struct work_taker *t);
/* Does a worker run statements at this node? */
bool work_has_statements(const struct lane *zero);
/* Returns true if a worker has recently polled this node for function calls. */
bool work_has_calls(const struct lane *zero);
/* What came of it: the payload is taken over. What nobody waits for any more is left. */
void work_finish(struct lane *zero, uint64_t owner, const Sluice__WorkDone *m, void *payload,
                 size_t len);

/* ---- both ---- */

/* A connection closed that had called or taken something: any lane. */
void work_gone(struct lane *l, uint64_t owner);
void work_tick(struct lane *zero);
/* Everything ends now, and nothing new begins. */
void work_close(struct lane *zero);

#endif
