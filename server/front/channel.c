/* Gives each active user their own connections, because a node applies backpressure to a whole
 * connection. An idle channel passes to another user with its connections open. */
#include "server/front/front_impl.h"
#include "server/lane/admission.h"
#include "server/lane/lane_pools.h"

enum {
    CHANNELS_MIN = 4,
    IDLE_MS = 30000, /* requests outlive their client by up to a call's timeout */
    /* A channel usually has two connections to a node. All take at most a quarter of its limit. */
    CONNECTIONS_PER_CHANNEL = 8
};

static struct front_channel *find_channel(struct front_pool *pool, const struct caller *caller)
{
    for (size_t i = 0; i < FRONT_CHANNELS_MAX; i++) {
        const struct fair_share *user = pool->channels[i].user;
        if (user != NULL && strcmp(user->user, caller->user) == 0 &&
            strcmp(user->account, caller->account) == 0) {
            return &pool->channels[i];
        }
    }
    return NULL;
}

/* Frees the idle channels. Returns the first free one, or NULL. */
static struct front_channel *free_idle_channels(struct front_pool *pool, uint64_t now_ms)
{
    struct front_channel *first = NULL;
    for (size_t i = FRONT_CHANNELS_MAX; i-- > 0;) {
        struct front_channel *c = &pool->channels[i];
        if (c->user != NULL && c->clients == 0 && now_ms - c->used_ms >= IDLE_MS) {
            fair_pool_release(&pool->channel_pool, c->user, 1);
            c->user = NULL;
        }
        first = c->user == NULL ? c : first;
    }
    return first;
}

static struct front_channel *assign_channel(struct lane *l, const struct caller *caller)
{
    struct fair_pool *pool = &l->front_pool->channel_pool;
    uint64_t nodes = l->map != NULL ? max_u64(l->map->n_nodes, 1) : 1;
    uint64_t affordable = l->admission->clients.limit / CONNECTIONS_PER_CHANNEL / nodes;
    pool->limit = min_u64(max_u64(affordable, CHANNELS_MIN),
                          FRONT_CHANNELS_MAX - fair_reserve(FRONT_CHANNELS_MAX));
    struct front_channel *c = free_idle_channels(l->front_pool, env_now_ms(l->env));
    if (c == NULL || !lane_pool_admits(l, pool, caller, 1)) {
        pool->refusals++;
        return NULL;
    }
    const struct tenant tenant = tenant_of_caller(caller);
    c->user = fair_pool_take(pool, &tenant, 1);
    return c;
}

struct front_channel *front_channel_take(struct lane *l, const struct caller *caller)
{
    if (caller->kind != CALLER_USER) {
        return NULL;
    }
    struct front_channel *c = find_channel(l->front_pool, caller);
    c = c != NULL ? c : assign_channel(l, caller);
    if (c != NULL) {
        c->clients++;
    }
    return c;
}

void front_channel_release(struct lane *l, struct front_channel *channel)
{
    if (channel != NULL) {
        channel->clients--;
        channel->used_ms = env_now_ms(l->env);
    }
}
