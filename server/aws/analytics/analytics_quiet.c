/* analytics_quiet.c: waits until no worker reads for an application any more, after it was stopped.
 *
 * Workers hear of a stop a moment later, and write until then. What begins anew before that would get their rows, too.
 *
 *   LOOK -> workers are there -> REST -> LOOK ...
 *        -> none, or the time is over: the operation goes on */
#include <stdio.h>

#include "server/aws/analytics/analytics_impl.h"

enum { REST_MS = 100, QUIET_MS = 12000 /* a worker that died has its leases for 6 s */ };

/* In the call's arena. */
struct quiet {
    struct call *call;
    struct env_timer timer;
    uint64_t began_ms;
    char group[NAME_MAX_LEN + 1]; /* the application's hidden stream */
    void *user;                   /* the operation's */
    void (*then)(struct call *c, bool quiet);
};

static void end(struct quiet *q, bool quiet)
{
    env_timer_close(&q->timer);
    q->call->abandoned = NULL;
    q->call->user = q->user;
    q->then(q->call, quiet);
}

static void gone(struct call *c)
{
    struct quiet *q = c->user;
    env_timer_close(&q->timer);
}

static void looked(const struct sluice_result *r, void *user)
{
    struct quiet *q = user;
    struct call *c = q->call;
    /* There may be none yet: then nobody has read. */
    bool none =
        r->code == SLUICE_E_NOT_FOUND ||
        (r->code == 0 && ((const Sluice__ApplicationReply *)r->reply)->application->n_workers == 0);
    if (!c->gone && (none || env_now_ms(c->k->env) - q->began_ms > QUIET_MS)) {
        end(q, none);
    } else if (!c->gone) {
        env_timer_start_ms(&q->timer, REST_MS);
    }
    call_release(c);
}

static void look(struct quiet *q)
{
    struct front_client *client = call_client(q->call); /* it was there before */
    Sluice__Application m = SLUICE__APPLICATION__INIT;
    const struct sluice_call_options o = {.timeout_ms = CALL_NATIVE_MS, .stream = q->group};
    call_hold(q->call);
    if (client == NULL || front_call(client, FRAME_APPLICATION, &m.base, &o, looked, q) != 0) {
        struct call *c = q->call;
        if (client != NULL) {
            end(q, false);
        } else { /* answered */
            env_timer_close(&q->timer);
        }
        call_release(c);
    }
}

static void rested(struct env_timer *t)
{
    look(container_of(t, struct quiet, timer));
}

void analytics_quiet(struct call *c, const char *name, void (*then)(struct call *c, bool quiet))
{
    struct quiet *q = call_client(c) != NULL ? call_room(c, sizeof *q) : NULL;
    if (q == NULL) {
        return;
    }
    if (env_timer_init(c->k->env, &q->timer, rested) != 0) {
        call_fail_text(c, AWS_E_ServiceUnavailableException,
                       "The node has no memory for the call.");
        return;
    }
    q->call = c;
    q->began_ms = env_now_ms(c->k->env);
    q->user = c->user;
    q->then = then;
    snprintf(q->group, sizeof q->group, "%c%s:%s", APPLICATION_MARK,
             job_noun(SLUICE__JOB_KIND__QUERY), name);
    c->user = q;
    c->abandoned = gone;
    look(q);
}
