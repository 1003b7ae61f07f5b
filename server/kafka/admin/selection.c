/* See selection.h. */
#include "server/kafka/admin/selection.h"

#include "server/state/map/map_partitions.h"

struct admin_selection admin_selection_make(struct kafka_call *call, int32_t n_topics)
{
    bool **partitions = kafka_call_alloc(call, call->lane->map->n_streams * sizeof(bool *));
    return (struct admin_selection){.call = call, .all = n_topics < 0, .partitions = partitions};
}

static bool **flags_of(const struct admin_selection *x, const struct map_stream *s)
{
    return &x->partitions[cluster_map_position(x->call->lane->map, s)];
}

void admin_selection_add(struct admin_selection *x, const char *topic, const int32_t *partitions,
                         int32_t n)
{
    const struct map_stream *s = cluster_map_stream(x->call->lane->map, x->call->account, topic);
    for (int32_t i = 0; s != NULL && i < n; i++) {
        bool **flags = flags_of(x, s);
        if (*flags == NULL) {
            *flags = kafka_call_alloc(x->call, s->n_partitions * sizeof(bool));
        }
        if (map_partition(s, partitions[i]) != NULL) {
            (*flags)[partitions[i]] = true;
        }
    }
}

bool admin_selection_has_topic(const struct admin_selection *x, const struct map_stream *s)
{
    return x->all || *flags_of(x, s) != NULL;
}

bool admin_selection_has(const struct admin_selection *x, const struct map_stream *s,
                         unsigned partition)
{
    return x->all || (*flags_of(x, s) != NULL && (*flags_of(x, s))[partition]);
}
