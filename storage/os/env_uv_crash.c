/* A planned death at a place of env_points.h: as SIGKILL at that very moment, also on a helper thread. */
#include "storage/env_uv.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "proto/base.h"

struct crash {
    struct env_watch watch;
    enum env_point at;
    _Atomic uint64_t left; /* passages until then */
    char line[160];
    size_t line_len;
};

static void passed(struct env_watch *w, struct env *env, enum env_point p)
{
    (void)env;
    struct crash *c = container_of(w, struct crash, watch);
    if (p == c->at && atomic_fetch_sub(&c->left, 1) == 1) {
        ssize_t told = write(STDERR_FILENO, c->line, c->line_len);
        (void)told;
        kill(getpid(), SIGKILL);
        for (;;) { /* the signal may take a moment: nothing more is done by this thread */
            pause();
        }
    }
}

void env_uv_crash_at(struct env *env, enum env_point at, uint64_t passage, const char *name)
{
    struct crash *c = xcalloc(1, sizeof *c); /* for the life of the process: helper threads may look at any time */
    c->watch.passed = passed;
    c->at = at;
    atomic_init(&c->left, passage);
    int n = snprintf(c->line, sizeof c->line,
                     "crash-at: killing the process at %s, as configured\n", name);
    c->line_len = (size_t)n < sizeof c->line ? (size_t)n : sizeof c->line - 1;
    env->watch = &c->watch;
}
