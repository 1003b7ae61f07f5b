/* work_impl.h: what the files of server/work share. */
#ifndef SLUICE_WORK_IMPL_H
#define SLUICE_WORK_IMPL_H

#include <stdatomic.h>

#include "proto/util/err.h"
#include "server/access/caller.h"
#include "server/work/work.h"

enum work_kind { WORK_INVOKE, WORK_STATEMENT, WORK_CHECK, WORK_KINDS };

struct work_call {
    TAILQ_ENTRY(work_call) others;
    struct lane *from;
    enum work_kind kind;
    uint64_t owner;
    Sluice__Work *m;      /* as a worker gets it. Its id is the call's */
    struct caller caller; /* STATEMENT */
    void *payload;        /* and later the answer */
    size_t len;
    uint64_t since_ms, deadline_ms; /* running: when nobody waits any more */
    uint64_t worker;                /* the connection of who runs it; 0: it waits */
    atomic_bool forgotten;          /* by its lane: work_forget() */
    void (*done)(void *arg, struct work_result *r);
    void *arg;
    int code;
    char why[ERR_MAX];
    Sluice__WorkDone *result;
};

/* work_kinds.c: what is different between them. On lane 0. */

/* Before it waits: is it whole, and within its bounds? 0, or the code with `why`. Defaults are filled in. */
int work_judge_new(struct work_call *k, char why[ERR_MAX]);
/* Can a worker have it now? 0: m->deadline_ms and the like are set. WORK_DOUBT: this node may not know its function
 * yet. Else why it ends. */
enum { WORK_DOUBT = -1 };
int work_judge(struct lane *zero, struct work_call *k, char why[ERR_MAX]);
/* A worker gets it: with what it needs to act for the caller. 0, or the code with `why`. */
int work_equip(struct lane *zero, struct work_call *k, char why[ERR_MAX]);
/* How long a worker may have it, at most. */
uint64_t work_patience_ms(const struct work_call *k);
/* It ended, and nobody knows what came of it: says so, as it is with its kind, and returns the code. */
int work_lost(const struct work_call *k, const char *how, char why[ERR_MAX]);
/* Has the worker sent what belongs to it? */
bool work_answered(const struct work_call *k, const Sluice__WorkDone *m);
/* Why nobody takes it. */
const char *work_nobody(const struct work_call *k);

/* Authorizes the caller of an invocation or statement, on the caller's lane. Returns 0, or an error
 * with a reason in `err`. */
int work_authorize(struct lane *l, const struct work_call *k, char err[ERR_MAX]);

#endif
