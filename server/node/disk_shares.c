/* disk_shares.c: keeps the end of a filling disk for the users who store little on it.
 *
 * Records count for the creator of their stream. In the last eighth of the space, the shards of
 * creators above their fair share refuse puts. A creator who is alone on the node may fill it. */
#include "server/access/tenant.h"
#include "server/node/node_impl.h"
#include "server/shard/shard.h"

enum {
    COUNT_MS = 500,
    REPLICAS_PER_MS = 10, /* a node with many replicas counts less often */
    SHARED_DIVISOR = 8,
    OVERHEAD_DIVISOR = 8 /* an estimate of a journal's headers and padding, relative to records */
};

struct refused_groups {
    size_t n;
    uint64_t groups[];
};

static void refuse_puts(struct lane *l, void *arg)
{
    struct refused_groups *refused = arg;
    for (struct shard *s = LIST_FIRST(&l->shards); s != NULL; s = LIST_NEXT(s, others)) {
        s->over_disk_share = false;
    }
    for (size_t i = 0; i < refused->n; i++) {
        struct shard *s = shard_find(l, refused->groups[i]);
        if (s != NULL) {
            s->over_disk_share = true;
        }
    }
    free(refused);
}

/* `replica` may be NULL. */
static struct tenant find_holder(const struct node *n, const struct replica_status *replica)
{
    const struct map_shard *shard =
        replica != NULL ? cluster_map_shard_by_group(n->map, replica->group) : NULL;
    return shard != NULL && !map_stream_has_items(shard->stream)
               ? tenant_of_creator(shard->stream->account, shard->stream->creator)
               : (struct tenant){0};
}

/* Deleted records count as free space, since a journal reclaims them only when it has to. */
static void count_disk(const struct node *n, struct fair_pool *pool)
{
    uint64_t segments = 0, available = node_disk_free(n);
    fair_pool_clear(pool);
    for (unsigned lane = 0; lane < n->shared.n_lanes; lane++) {
        segments += n->journal_usage[lane].segments;
        available += n->journal_usage[lane].pool;
    }
    for (size_t i = 0; i < n->replicas.cap; i++) {
        const struct replica_status *replica = n->replicas.slots[i].value;
        const struct tenant holder = find_holder(n, replica);
        if (holder.user != NULL) { /* an empty stream also makes its creator a holder */
            fair_pool_take(pool, &holder, max_u64(replica->local_bytes, 1));
        }
    }
    available += segments - min_u64(segments, pool->used + pool->used / OVERHEAD_DIVISOR);
    pool->limit = pool->used + available - min_u64(available, n->shared.settings.disk_reserve);
}

/* Each user counts as an account. Otherwise all users of a full account would be refused. */
static bool exceeds_share(const struct fair_pool *pool, const struct tenant *holder)
{
    struct fair_usage usage = fair_pool_usage(pool, holder);
    usage.account = usage.user;
    return usage.user > 0 && usage.user < usage.total && !fair_usage_admits(&usage, holder, 1);
}

void node_share_disk(struct node *n)
{
    struct fair_pool *pool = &n->shared.lanes[0]->disk_bytes;
    const uint64_t now_ms = env_now_ms(n->shared.env);
    if (n->phase != NODE_PHASE_RUNNING || n->map == NULL ||
        now_ms - n->disk_shared_ms < max_u64(COUNT_MS, n->replicas.n / REPLICAS_PER_MS) ||
        !settings_auth(&n->shared.settings)) {
        return;
    }
    n->disk_shared_ms = now_ms;
    count_disk(n, pool);
    const bool was_scarce = n->disk_is_scarce;
    n->disk_is_scarce = pool->limit - pool->used <= pool->limit / SHARED_DIVISOR;
    if (!n->disk_is_scarce && !was_scarce) {
        return;
    }
    struct refused_groups *refused =
        xcalloc(1, sizeof *refused + n->replicas.n * sizeof *refused->groups);
    for (size_t i = 0; n->disk_is_scarce && i < n->replicas.cap; i++) {
        const struct tenant holder = find_holder(n, n->replicas.slots[i].value);
        if (holder.user != NULL && exceeds_share(pool, &holder)) {
            refused->groups[refused->n++] = n->replicas.slots[i].id;
        }
    }
    size_t size = sizeof *refused + refused->n * sizeof *refused->groups;
    for (unsigned lane = 0; lane < n->shared.n_lanes; lane++) {
        lane_run(n->shared.lanes[lane], refuse_puts, memcpy(xmalloc(size), refused, size));
    }
    free(refused);
}
