/* usage.c: checks that the usage ledger never counts more records than the stream's shards
 * accepted, even if reports are duplicated. The `scaling` profile exercises this most, as its nodes
 * report twice a second. */
#include "tests/sim/world.h"

#include "proto/base.h"
#include "server/control/controller_impl.h"
#include "server/node/node_impl.h"
#include "server/shard/shard.h"
#include "server/state/usage/usage_ledger.h"

/* Returns the number of records that the shard has ever accepted, or UINT64_MAX if no replica is
 * running. */
static uint64_t records_accepted(const struct world *w, const struct map_shard *m)
{
    uint64_t most = UINT64_MAX;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        const struct node *n = w->nodes[i].node;
        struct lane *l = n != NULL && n->phase == NODE_PHASE_RUNNING
                             ? lane_for_group(n->shared.lanes[0], m->group)
                             : NULL;
        const struct shard *s = l != NULL && !l->closing ? shard_find(l, m->group) : NULL;
        if (s != NULL && s->phase == SHARD_RUNNING &&
            (most == UINT64_MAX || s->state.next > most)) {
            most = s->state.next;
        }
    }
    return most;
}

static uint64_t records_in_ledger(const struct usage_ledger *l, const uint8_t stream[16])
{
    struct usage_key key = {0};
    memcpy(key.stream, stream, sizeof key.stream);
    bool found;
    uint32_t at = usage_ledger_search(l, &key, &found);
    if (!found) {
        return 0;
    }
    struct usage_subject v;
    struct usage_row sum = {0};
    usage_view_begin(&v, l, l->subjects[at], l->time_ms);
    const struct usage_series *all[] = {&v.days, &v.hours};
    for (unsigned i = 0; i < ARRAY_LEN(all); i++) {
        struct usage_reader r;
        usage_read_begin(&r, all[i]);
        while (usage_read(&r)) {
            usage_row_add(&sum, &r.row);
        }
    }
    usage_view_end(&v);
    return sum.n[USAGE_RECORDS_IN];
}

void usage_check(struct world *w)
{
    const struct map_stream *stream = world_stream(w);
    uint64_t all = 0;
    for (unsigned i = 0; stream != NULL && i < stream->n_shards; i++) {
        uint64_t n = records_accepted(w, &stream->shards[i]);
        if (n == UINT64_MAX) {
            return;
        }
        all += n;
    }
    for (unsigned i = 0; stream != NULL && i < w->n_nodes; i++) {
        const struct node *n = w->nodes[i].node;
        const struct usage_ledger *l = n != NULL && n->controller != NULL
                                           ? controller_machine_usage(n->controller->machine)
                                           : NULL;
        uint64_t counted = l != NULL ? records_in_ledger(l, stream->id) : 0;
        if (counted > all) {
            world_fail(w, 26, "node %u: the ledger of usage has %llu records, the stream took %llu",
                       i + 1, (unsigned long long)counted, (unsigned long long)all);
        }
    }
}
