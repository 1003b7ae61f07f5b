/* See shard_walks.h. */
#include "server/shard/shard_walks.h"

#include "proto/util/array.h"

void shard_queue_status(struct shard *s)
{
    struct lane_walks *w = &s->lane->walks;
    if (!s->walks.is_changed) {
        s->walks.is_changed = true;
        ARRAY_GROW(w->changed, w->n_changed, w->changed_capacity, 16);
        w->changed[w->n_changed++] = (struct changed_replica){s->group_id, s->raft_id};
    }
}

void shard_status_changed(struct shard *s)
{
    shard_queue_status(s);
    lane_send_status_soon(s->lane);
}

void shard_watch(struct shard *s)
{
    s->walks.is_active = true;
    if (!s->walks.is_watched) {
        s->walks.is_watched = true;
        LIST_INSERT_HEAD(&s->lane->walks.watched, s, walks.others_watched);
    }
}

void shard_unwatch(struct shard *s)
{
    if (s->walks.is_watched) {
        s->walks.is_watched = false;
        LIST_REMOVE(s, walks.others_watched);
    }
}

void shard_mark_internal(struct shard *s)
{
    if (!s->walks.is_internal) {
        s->walks.is_internal = true;
        LIST_INSERT_HEAD(&s->lane->walks.internal, s, walks.others_internal);
    }
}

void shard_set_standing(struct shard *s, enum replica_standing standing)
{
    unsigned *counts = s->lane->walks.standings;
    counts[s->walks.standing] -= s->walks.standing != STANDING_READY;
    counts[standing] += standing != STANDING_READY;
    s->walks.standing = standing;
}

void shard_leave_walks(struct shard *s)
{
    shard_set_standing(s, STANDING_READY);
    shard_unwatch(s);
    if (s->walks.is_internal) {
        LIST_REMOVE(s, walks.others_internal);
    }
}
