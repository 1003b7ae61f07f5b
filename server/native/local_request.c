/* See local_request.h. local_request_send() is with the handlers in request.c. */
#include "server/native/local_request.h"

#include "server/shard/shard.h"

void local_sender_init(struct local_sender *s, struct lane *l, const struct caller *caller,
                       void (*replied)(struct request *r))
{
    *s = (struct local_sender){.lane = l,
                               .id = ++l->connections_made * LANES_MAX + l->number,
                               .caller = caller,
                               .replied = replied};
}

void local_sender_deinit(struct local_sender *s)
{
    free(s->rights);
}

struct request *local_request_new(struct local_sender *s, void *user)
{
    struct request *r = xcalloc(1, sizeof *r);
    r->home = r->at = s->lane;
    r->sender = s;
    r->sender_user = user;
    r->conn_id = s->id;
    r->correlation = ++s->requests_sent;
    r->from_front = true;
    r->caller = s->caller;
    r->arrived_ns = env_now_ns(s->lane->env);
    return r;
}

/* Names a fetch by numbers, because it may be freed before its shard's lane receives this. */
struct fetch_cancellation {
    uint64_t group, sender, correlation;
};

static void cancel_fetch(struct lane *l, void *arg)
{
    struct fetch_cancellation *c = arg;
    struct shard *s = shard_find(l, c->group);
    if (s != NULL) {
        shard_fetch_cancel(s, c->sender, c->correlation);
    }
    free(c);
}

void local_request_cancel(const struct request *r)
{
    /* The shard's lane owns the request now, but never changes the fields that are read here. */
    if (r->kind != FRAME_FETCH) {
        return;
    }
    struct fetch_cancellation *c = xmalloc(sizeof *c);
    *c = (struct fetch_cancellation){r->group, r->conn_id, r->correlation};
    if (r->at == r->home) {
        cancel_fetch(r->at, c);
    } else {
        lane_run(r->at, cancel_fetch, c);
    }
}
