/* See fetch_zone.h.
 *
 * A node in the consumer's zone never redirects, so redirects cannot form a cycle. If its replica
 * lags or has moved, it reads from another node. A consumer may still come back, because it cannot
 * reach that node or got an error there. It is then served here for a while. */
#include "server/kafka/fetch/fetch_zone.h"

#include "proto/zone.h"
#include "server/kafka/brokers.h"
#include "server/kafka/fetch/fetch_impl.h"

enum {
    REDIRECTS_TRACKED_MAX = 32768,
    REDIRECT_INTERVAL_MS = 5000,
    FAILED_REDIRECT_PAUSE_MS = 15000 /* after the consumer has returned without any progress */
};

/* The last redirect of one partition on one connection. */
struct zone_redirect {
    uint64_t offset, next_ms;
    bool returned;
};

void fetch_zone_classify(struct kafka_fetch *f)
{
    const struct kafka_fetch_request *request = f->call->request;
    if (request->rack_id == NULL || request->rack_id[0] == '\0') {
        return;
    }
    const char *own = lane_get_zone(f->call->lane);
    f->in_zone = strcmp(own, request->rack_id) == 0;
    f->other_zone = !f->in_zone && own[0] != '\0';
}

void fetch_zone_clear(struct id_table *redirects)
{
    for (size_t i = 0; i < redirects->cap; i++) {
        free(redirects->slots[i].value);
    }
    id_table_deinit(redirects);
}

/* Returns a broker in the consumer's zone that has a replica, or NULL. */
static const struct map_node *find_broker_in_zone(const struct kafka_call *call,
                                                  const struct map_shard *shard)
{
    const struct kafka_fetch_request *request = call->request;
    for (unsigned i = 0; i < shard->n_replicas; i++) {
        const struct map_node *node = cluster_map_node(call->lane->map, shard->replicas[i].node);
        if (node != NULL && strcmp(node->zone, request->rack_id) == 0 &&
            !shard->replicas[i].joining && node->state == NODE_ALIVE &&
            node->id != call->lane->node->identity.node_id && kafka_node_is_broker(call, node)) {
            return node;
        }
    }
    return NULL;
}

bool fetch_zone_redirect(struct fetch_partition *p)
{
    struct kafka_fetch *f = p->fetch;
    const struct map_partition *partition = partition_link_partition(&p->read.link);
    /* Clients accept only the replicas that Metadata lists, which are those of the last shard. */
    const struct map_shard *shard = partition != NULL ? map_partition_last(partition) : NULL;
    if (shard == NULL || f->call->lane->map->level < ZONE_READS_FEATURE_LEVEL) {
        return false;
    }
    struct id_table *redirects = &f->connection->redirects;
    struct zone_redirect *last = id_table_get(redirects, shard->group);
    if (last != NULL && !last->returned) {
        last->returned = true;
        if (last->offset == p->read.offset) {
            last->next_ms = f->began_ms + FAILED_REDIRECT_PAUSE_MS;
        }
    }
    const struct map_node *node =
        last == NULL || f->began_ms >= last->next_ms ? find_broker_in_zone(f->call, shard) : NULL;
    if (node == NULL) {
        return false;
    }
    if (last == NULL) {
        if (redirects->n == REDIRECTS_TRACKED_MAX) {
            fetch_zone_clear(redirects);
        }
        last = xmalloc(sizeof *last);
        id_table_put(redirects, shard->group, last);
    }
    *last = (struct zone_redirect){.offset = p->read.offset,
                                   .next_ms = f->began_ms + REDIRECT_INTERVAL_MS};
    p->out->preferred_read_replica = (int32_t)node->id;
    f->deadline_ms = f->began_ms;
    return true;
}
