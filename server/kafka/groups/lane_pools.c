/* Opens a lane's pools on first use. */
#include "server/kafka/groups/lane_pools.h"

#include <stdlib.h>

#include "server/lane/lane.h"

struct kafka_group_pools {
    struct kafka_shard_pool *for_users, *for_node;
    unsigned open;
};

struct kafka_shard_client *kafka_group_client_open(struct lane *l, const struct caller *caller,
                                                   const char *account)
{
    sluice_assert(!l->closing);
    struct kafka_group_pools *pools = l->kafka_group_pools;
    if (pools == NULL) {
        pools = l->kafka_group_pools = xmalloc(sizeof *pools);
        pools->for_users = kafka_shard_pool_open(l);
        pools->for_node = kafka_shard_pool_open_for_node(l);
        pools->open = 2;
    }
    struct kafka_shard_pool *pool =
        caller->kind == CALLER_NODE ? pools->for_node : pools->for_users;
    return kafka_shard_client_open(pool, caller, account);
}

static void on_pool_closed(void *arg)
{
    struct lane *l = arg;
    if (--l->kafka_group_pools->open == 0) {
        free(l->kafka_group_pools);
        l->kafka_group_pools = NULL;
        lane_close_step(l);
    }
}

void kafka_group_pools_close(struct lane *l)
{
    if (l->kafka_group_pools != NULL) {
        kafka_shard_pool_close(l->kafka_group_pools->for_users, on_pool_closed, l);
        kafka_shard_pool_close(l->kafka_group_pools->for_node, on_pool_closed, l);
    }
}
