/* See reconciler_orders.h. */
#include "server/control/reconciler_orders.h"

#include <stdlib.h>

#include "proto/util/array.h"
#include "server/control/controller_impl.h"

enum {
    ORDERS_MIN = 16, /* the limit on orders in flight grows with the shards */
    ORDERS_MAX = 96,
    SHARDS_PER_ORDER = 512,
    SHARDS_PER_QUEUED_ORDER = 16,
    TRANSFERS_MAX = 8,
    ORDER_PAUSE_MS = 400,       /* until reports show the outcome; otherwise it is repeated */
    REPLICAS_PER_PAUSE_MS = 64, /* a lane with many replicas reports later (lane.c) */
    ORDER_RETRY_MS = 2000
};
_Static_assert(2 * ORDERS_MAX < PEER_REQUESTS_MAX, "orders leave capacity for other requests");

/* Groups are forgotten when the controller's leader changes, so an order finds its group by id. */
struct group_order {
    struct controller *c;
    uint64_t group, raft_id;
    int kind;
    /* A queued order is void if one of these has changed. */
    uint64_t term;
    uint32_t generation;
};

struct order_queue {
    struct group_order *v;
    size_t n, capacity, next;
};

struct order_queues {
    struct order_queue changes, transfers;
};

static bool is_transfer(const struct group_order *o)
{
    return o->kind == SLUICE__REPLICA_ORDER__KIND__TRANSFER;
}

static uint64_t order_limit(const struct controller *c)
{
    uint64_t share = controller_machine_shards(c->machine) / SHARDS_PER_ORDER;
    return min_u64(max_u64(share, ORDERS_MIN), ORDERS_MAX);
}

bool orders_admit_urgent(const struct controller *c)
{
    return c->rec.orders < 2 * order_limit(c) - ORDERS_MIN;
}

static bool may_send(const struct group_order *o)
{
    const struct reconciler *rec = &o->c->rec;
    return rec->orders < order_limit(o->c) && (!is_transfer(o) || rec->transfers < TRANSFERS_MAX);
}

static uint32_t get_generation(const struct controller *c, uint64_t group)
{
    const struct map_shard *s = cluster_map_shard_by_group(c->map, group);
    return s != NULL ? s->generation : 0;
}

/* ---- sending ---- */

static void finish_order(struct group_order *o, int code)
{
    struct controller *c = o->c;
    c->rec.orders--;
    c->rec.stirred = true;
    c->rec.transfers -= is_transfer(o);
    struct actual_group *a = actual_group(c, o->group);
    if (a != NULL) {
        a->ordered = false;
        uint64_t pause_ms = code == SLUICE_E_OK ? ORDER_PAUSE_MS : ORDER_RETRY_MS;
        a->order_after_ms = controller_now(c) + pause_ms + c->o.replicas->n / REPLICAS_PER_PAUSE_MS;
    }
    free(o);
}

static void send_queued(struct order_queue *q);

static void on_reply(void *arg, int code)
{
    struct controller *c = ((struct group_order *)arg)->c;
    finish_order(arg, code);
    if (c->rec.queued != NULL && controller_ready(c)) {
        send_queued(&c->rec.queued->changes);
        send_queued(&c->rec.queued->transfers);
    }
}

static bool send_order(const struct group_order *order, struct actual_group *a)
{
    struct controller *c = order->c;
    struct group_order *o = xmalloc(sizeof *o);
    *o = *order;
    c->rec.orders++;
    c->rec.transfers += is_transfer(o);
    a->ordered = true;
    if (controller_order(c, a->leader, o->group, o->kind, o->raft_id, on_reply, o) != SLUICE_E_OK) {
        finish_order(o, SLUICE_E_NO_CONNECTION);
        return false;
    }
    return true;
}

/* ---- queueing ---- */

/* Removes the first order. Returns its group, or NULL if that was deleted. */
static struct actual_group *pop_order(struct order_queue *q)
{
    const struct group_order *o = &q->v[q->next++];
    struct actual_group *a = actual_group(o->c, o->group);
    if (a != NULL) {
        a->ordered = false;
    }
    return a;
}

static void send_queued(struct order_queue *q)
{
    while (q->next < q->n && may_send(&q->v[q->next])) {
        const struct group_order *o = &q->v[q->next];
        struct actual_group *a = pop_order(q);
        if (group_led(o->c, a) && a->term == o->term &&
            get_generation(o->c, o->group) == o->generation) {
            send_order(o, a);
        }
    }
}

static bool queue_order(const struct group_order *o, struct actual_group *a)
{
    struct controller *c = o->c;
    if (c->rec.queued == NULL) {
        c->rec.queued = xcalloc(1, sizeof *c->rec.queued);
    }
    struct order_queue *q = is_transfer(o) ? &c->rec.queued->transfers : &c->rec.queued->changes;
    if (q->n + ORDERS_MIN >= controller_machine_shards(c->machine) / SHARDS_PER_QUEUED_ORDER) {
        return false;
    }
    ARRAY_GROW(q->v, q->n, q->capacity, ORDERS_MIN);
    q->v[q->n++] = *o;
    a->ordered = true;
    return true;
}

static void drop_queue(struct order_queue *q)
{
    while (q->next < q->n) {
        pop_order(q);
    }
    free(q->v);
}

void orders_drop_queued(struct controller *c)
{
    if (c->rec.queued != NULL) {
        drop_queue(&c->rec.queued->changes);
        drop_queue(&c->rec.queued->transfers);
        free(c->rec.queued);
        c->rec.queued = NULL;
    }
}

bool reconciler_order(struct controller *c, struct actual_group *a, int kind, uint64_t raft_id)
{
    c->rec.steps++;
    if (a->ordered || controller_now(c) < a->order_after_ms) {
        return false;
    }
    const struct group_order o = {.c = c,
                                  .group = a->group,
                                  .raft_id = raft_id,
                                  .kind = kind,
                                  .term = a->term,
                                  .generation = get_generation(c, a->group)};
    return may_send(&o) ? send_order(&o, a) : queue_order(&o, a);
}
