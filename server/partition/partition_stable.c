/* See partition_stable.h. A closed shard without undecided records is settled for good. The lane
 * remembers such shards, so most searches need no request. */
#include "server/partition/partition_stable.h"

#include "server/shard/dedupe.h"
#include "server/state/map/map_internal.h"

static uint64_t *find_settled_slot(struct lane *l, uint64_t group)
{
    return &l->settled_groups[group % ARRAY_LEN(l->settled_groups)];
}

static bool is_settled(struct lane *l, const struct map_shard *ended)
{
    if (ended->kafka_producers != DEDUPE_KAFKA_PRODUCERS && ended->recovery.number == 0) {
        return true;
    }
    uint64_t *slot = find_settled_slot(l, ended->group);
    /* A map in which the shard has ended also has the coordinators of all its transactions. */
    if (*slot != ended->group && !map_stream_may_have_transactions(l->map, ended->stream)) {
        *slot = ended->group;
    }
    return *slot == ended->group;
}

void partition_hold_lower(struct partition_hold *hold, const struct partition_link *link,
                          uint64_t base, const Sluice__PositionReply *reply)
{
    struct partition_hold other =
        partition_hold_make(link, base + reply->end_offset, reply->unstable);
    if (other.active && (!hold->active || other.stable < hold->stable)) {
        other.unanswered = hold->unanswered;
        *hold = other;
    }
}

const struct map_shard *stable_search_next(struct stable_search *search,
                                           const struct partition_link *link,
                                           struct partition_hold hold)
{
    const struct map_partition *p = partition_link_partition(link);
    uint64_t limit = hold.active ? (uint64_t)hold.stable : UINT64_MAX;
    for (unsigned i = 0; p != NULL && i < p->n_shards; i++) {
        const struct map_shard *s = p->shards[i];
        uint64_t end = s->base + s->ended_offset;
        if (s->ended && s->has_base && end > search->from && end <= limit &&
            !is_settled(link->lane, s)) {
            *search = (struct stable_search){.from = end, .base = s->base, .group = s->group};
            return s;
        }
    }
    return NULL;
}

void stable_search_apply(const struct stable_search *search, const struct partition_link *link,
                         const Sluice__PositionReply *reply, struct partition_hold *hold)
{
    partition_hold_lower(hold, link, search->base, reply);
    if (reply->closed && reply->unstable == 0) {
        *find_settled_slot(link->lane, search->group) = search->group;
    }
}
