/* See paused_streams.h. */
#include "server/kafka/groups/paused_streams.h"

#include "server/control/streams/use_notice.h"
#include "server/kafka/groups/offsets.h"
#include "server/lane/lane.h"

enum { NOTICES_MAX = 128 }; /* in one call; the next one continues */

const struct map_stream *kafka_group_next_paused(const struct lane *l, const struct kafka_group *g,
                                                 const struct kafka_group_offset **cursor)
{
    uint64_t now_ms = env_wall_ms(l->env);
    uint64_t idle_ms = kafka_group_is_in_use(g) ? 0 : now_ms - min_u64(g->active_ms, now_ms);
    while ((*cursor = kafka_group_offset_next_topic(g, *cursor)) != NULL) {
        const struct map_stream *s = cluster_map_stream_by_id(l->map, (*cursor)->topic_id);
        if (s != NULL && s->status != STREAM_DELETING &&
            idle_ms < map_stream_retention_ms(s) / max_u64(l->settings.time_scale, 1)) {
            return s;
        }
    }
    return NULL;
}

static bool is_listed(const struct map_stream *const *list, size_t n, const struct map_stream *s)
{
    size_t i = 0;
    while (i < n && list[i] != s) {
        i++;
    }
    return i < n;
}

void kafka_groups_renew_pauses(struct lane *l, const struct kafka_groups *t)
{
    const struct map_stream *sent[NOTICES_MAX];
    size_t n = 0;
    for (size_t i = 0; i < t->groups.n; i++) {
        const struct kafka_group *g = t->groups.at[i];
        const struct kafka_group_offset *cursor = NULL;
        const struct map_stream *s;
        while (n < NOTICES_MAX && (s = kafka_group_next_paused(l, g, &cursor)) != NULL) {
            if (use_notice_group_is_due(l, s) && !is_listed(sent, n, s)) {
                use_notice_report_group(l, s, g->name);
                sent[n++] = s;
            }
        }
    }
}
