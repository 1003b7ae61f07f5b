/* analytics_wait_idle.c: waits until no worker reads for a stopped application.
 *
 * Workers learn of a stop with some delay and keep writing until then. A run that started earlier
 * would have their rows in its output. The application is polled until it has no workers or the
 * timeout expires. */

#include "proto/internal_stream.h"
#include "server/aws/analytics/analytics_impl.h"

enum {
    POLL_MS = 100,
    IDLE_TIMEOUT_MS = 12000 /* twice the 6 s for which a dead worker keeps its leases */
};

/* State of one wait. It lives in the call's arena. */
struct analytics_idle_wait {
    struct call *call;
    struct env_timer timer;
    uint64_t began_ms;
    struct internal_name group; /* name of the application's hidden stream */
    void *user;                 /* the operation's own c->user, restored when the wait ends */
    void (*then)(struct call *c, bool quiet);
};

static void finish_wait(struct analytics_idle_wait *q, bool quiet)
{
    env_timer_close(&q->timer);
    q->call->abandoned = NULL;
    q->call->user = q->user;
    q->then(q->call, quiet);
}

static void on_call_abandoned(struct call *c)
{
    struct analytics_idle_wait *q = c->user;
    env_timer_close(&q->timer);
}

static void on_poll_reply(const struct sluice_result *r, void *user)
{
    struct analytics_idle_wait *q = user;
    struct call *c = q->call;
    /* If the hidden stream does not exist yet, no worker has ever read. */
    bool none =
        r->code == SLUICE_E_NOT_FOUND ||
        (r->code == 0 && ((const Sluice__ApplicationReply *)r->reply)->application->n_workers == 0);
    if (!c->gone && (none || env_now_ms(c->k->env) - q->began_ms > IDLE_TIMEOUT_MS)) {
        finish_wait(q, none);
    } else if (!c->gone) {
        env_timer_start_ms(&q->timer, POLL_MS);
    }
    call_release(c);
}

static void poll_workers(struct analytics_idle_wait *q)
{
    /* already opened by analytics_wait_idle() */
    struct front_client *client = call_client(q->call);
    Sluice__Application m = SLUICE__APPLICATION__INIT;
    const struct sluice_call_options o = {.timeout_ms = CALL_NATIVE_MS, .stream = q->group.text};
    call_hold(q->call);
    if (client == NULL ||
        front_call(client, FRAME_APPLICATION, &m.base, &o, on_poll_reply, q) != 0) {
        struct call *c = q->call;
        if (client != NULL) {
            finish_wait(q, false);
        } else { /* the call has been failed */
            env_timer_close(&q->timer);
        }
        call_release(c);
    }
}

static void on_poll_timer(struct env_timer *t)
{
    poll_workers(container_of(t, struct analytics_idle_wait, timer));
}

void analytics_wait_idle(struct call *c, const char *name, void (*then)(struct call *c, bool quiet))
{
    struct analytics_idle_wait *q = call_client(c) != NULL ? call_room(c, sizeof *q) : NULL;
    if (q == NULL) {
        return;
    }
    if (env_timer_init(c->k->env, &q->timer, on_poll_timer) != 0) {
        call_fail_text(c, AWS_E_ServiceUnavailableException,
                       "The node does not have enough memory for the request.");
        return;
    }
    q->call = c;
    q->began_ms = env_now_ms(c->k->env);
    q->user = c->user;
    q->then = then;
    q->group = internal_stream_name(INTERNAL_QUERY_ITEMS, name);
    c->user = q;
    c->abandoned = on_call_abandoned;
    poll_workers(q);
}
