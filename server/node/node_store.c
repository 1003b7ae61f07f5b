/* node_store.c: collects the local and stored bytes of the shards that this node leads. Each lane
 * copies its figures into a message, so nothing is shared. */
#include <stdlib.h>

#include "proto/base.h"
#include "server/node/node_impl.h"
#include "server/shard/shard.h"

struct store_gather {
    unsigned lanes_left;
    struct store_usage *all;
    size_t n;
    char error[ERR_MAX];
    store_usage_cb done;
    void *arg;
};

struct store_gather_part {
    struct store_gather *gather;
    struct store_usage *shards;
    size_t n;
    char error[ERR_MAX];
};

static void merge_on_lane_zero(struct lane *zero, void *arg)
{
    (void)zero;
    struct store_gather_part *p = arg;
    struct store_gather *g = p->gather;
    g->all = xrealloc(g->all, (g->n + p->n + 1) * sizeof *g->all);
    memcpy(g->all + g->n, p->shards, p->n * sizeof *g->all);
    g->n += p->n;
    if (strcmp(p->error, g->error) > 0) { /* the same one, whichever lane finishes first */
        err_set(g->error, "%s", p->error);
    }
    free(p->shards);
    free(p);
    if (--g->lanes_left == 0) {
        g->done(g->arg, g->all, g->n, g->error);
        free(g);
    }
}

static void collect_on_lane(struct lane *l, void *arg)
{
    struct store_gather_part *p = arg;
    p->shards = xcalloc(l->n_shards + 1, sizeof *p->shards);
    for (struct shard *s = LIST_FIRST(&l->shards); s != NULL; s = LIST_NEXT(s, others)) {
        const struct map_shard *known =
            l->map != NULL ? cluster_map_shard_by_group(l->map, s->group_id) : NULL;
        if (known != NULL && s->phase == SHARD_RUNNING && s->ready) {
            struct store_usage *u = &p->shards[p->n++];
            memcpy(u->stream_id, known->stream->id, 16);
            u->local_bytes = shard_local_bytes(s);
            u->stored_bytes = shard_stored_bytes(s);
            const char *error = shard_restore_error(s);
            if (error != NULL) {
                err_set(p->error, "cannot restore shard %u of %s: %s", known->shard,
                        known->stream->name, error);
            }
        }
    }
    lane_run(l->node->lanes[0], merge_on_lane_zero, p);
}

void node_store_gather(void *node, store_usage_cb done, void *arg)
{
    struct node *n = node;
    struct store_gather *g = xcalloc(1, sizeof *g);
    *g = (struct store_gather){.lanes_left = n->shared.n_lanes, .done = done, .arg = arg};
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        struct store_gather_part *p = xcalloc(1, sizeof *p);
        p->gather = g;
        lane_run(n->shared.lanes[i], collect_on_lane, p);
    }
}
