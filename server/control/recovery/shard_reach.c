/* See shard_reach.h. The current or last leadership's part is in `actual`, and the rest in
 * `reached`. */
#include "server/control/recovery/shard_reach.h"

#include <stdlib.h>
#include <string.h>

#include "server/control/recovery/recovery.h"

/* The earliest term that a voter has missed shows best where that voter's log became void. */
void recovery_observe_leader(struct actual_group *a, const Sluice__ReplicaReport *r)
{
    if (!r->ready) {
        return;
    }
    a->reached.term = r->term;
    a->reached.first = r->first_offset;
    a->reached.next = r->next_offset;
    if (r->term_start == 0 || a->reached.void_index == 0) {
        a->reached.void_term = r->term_start != 0 ? r->term : 0;
        a->reached.void_index = r->term_start;
    }
}

static void add_knowledge(Sluice__ShardReach *to, const Sluice__ShardReach *from)
{
    if (from->term > to->term || (from->term == to->term && from->next > to->next)) {
        to->term = from->term;
        to->first = from->first;
        to->next = from->next;
    } else if (from->term == to->term) {
        to->first = max_u64(to->first, from->first);
    }
    if (from->void_term > to->void_term) {
        to->void_term = from->void_term;
        to->void_index = from->void_index;
    }
}

Sluice__ShardReach shard_reach_get(const struct controller *c, uint64_t group)
{
    Sluice__ShardReach out = SLUICE__SHARD_REACH__INIT;
    const Sluice__ShardReach *earlier = id_table_get(&c->reached, group);
    const struct actual_group *a = actual_group(c, group);
    out.group = group;
    if (a != NULL) {
        out.term = a->reached.term;
        out.first = a->reached.first;
        out.next = a->reached.next;
        out.void_term = a->reached.void_term;
        out.void_index = a->reached.void_index;
    }
    if (earlier != NULL) {
        add_knowledge(&out, earlier);
    }
    return out;
}

static void store_reach(struct id_table *table, const Sluice__ShardReach *reach)
{
    free(id_table_get(table, reach->group));
    id_table_put(table, reach->group, memcpy(xmalloc(sizeof *reach), reach, sizeof *reach));
}

bool shard_reach_merge(struct controller *c, const Sluice__ShardReach *other)
{
    Sluice__ShardReach known = shard_reach_get(c, other->group);
    uint64_t void_term = known.void_term;
    add_knowledge(&known, other);
    store_reach(&c->reached, &known);
    return known.void_term != void_term;
}

void recovery_free_reports(struct controller *c)
{
    for (size_t i = 0; i < c->reached.cap; i++) {
        free(c->reached.slots[i].value);
    }
    id_table_deinit(&c->reached);
    c->reached = (struct id_table){0};
}

void recovery_keep_reports(struct controller *c)
{
    struct id_table kept = {0};
    for (unsigned i = 0; c->map != NULL && i < c->map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(c->map, i);
        for (unsigned k = 0; k < s->n_shards; k++) {
            const Sluice__ShardReach reach = shard_reach_get(c, s->shards[k].group);
            if (reach.next > 0 || reach.void_term > 0) {
                store_reach(&kept, &reach);
            }
        }
    }
    recovery_free_reports(c);
    c->reached = kept;
}
