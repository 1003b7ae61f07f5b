/* Only markers are stored. A new coordinator derives the rest from the stored assignments. */
#include "server/kafka/groups/growth.h"

#include "server/kafka/groups/classic.h"
#include "server/kafka/groups/offsets.h"
#include "server/kafka/groups/pending_offsets.h"

#define STREAMS_ASSIGNOR "stream" /* Kafka Streams schedules its own rebalances */

enum { CHECK_PERIOD_MS = 1000 }; /* so that not every heartbeat scans the group's offsets */

/* ---- markers: the offset -1 in partition 0, which acts as a first commit (K7) ---- */

static bool has_only_marker(const struct kafka_group *g, const char *topic)
{
    size_t first, end;
    const struct kafka_group_offset *o = kafka_group_offset_find(g, topic, 0, &first);
    kafka_group_offset_find(g, topic, UINT32_MAX, &end);
    return o != NULL && end == first + 1 && o->offset == -1 && o->metadata.len == 0;
}

static void set_marker(struct kafka_group *g, const struct map_stream *s, uint32_t partitions)
{
    const struct kafka_group_offset *first = kafka_group_offset_first(g, s->name);
    if (first != NULL && !has_only_marker(g, s->name)) {
        return;
    }
    first = first != NULL ? first : kafka_pending_offset_first(g, s->name);
    if (first != NULL && memcmp(first->topic_id, s->id, sizeof s->id) != 0) {
        return; /* the map has an earlier topic of this name */
    }
    struct kafka_group_offset marker = kafka_group_offset_make(g, s);
    marker.first_partitions = first != NULL ? first->first_partitions : partitions;
    if (kafka_group_offset_admit(g, &marker)) {
        kafka_group_offset_set(g, &marker);
        kafka_group_mark_active(g);
    }
}

/* Excludes the partitions of earlier assignments, which the group would otherwise read again. */
static void raise_marker(struct kafka_group *g, const struct kafka_followed_topic *topic)
{
    const struct map_stream *s = cluster_map_stream_by_id(g->table->map, topic->id);
    if (s == NULL || !has_only_marker(g, s->name)) {
        return;
    }
    struct kafka_group_offset marker = *kafka_group_offset_first(g, s->name);
    if (marker.first_partitions < topic->first_missing) {
        marker.first_partitions = topic->first_missing;
        marker.dirty = true;
        kafka_group_offset_set(g, &marker);
        kafka_group_mark_changed(g);
    }
}

void kafka_growth_expire_markers(struct kafka_group *g)
{
    for (size_t i = g->offsets.n; i-- > 0;) {
        const struct kafka_group_offset *o = g->offsets.at[i];
        if (o->offset == -1 && o->committed_ms + KAFKA_GROWTH_MARKER_MS <= g->table->wall_ms &&
            has_only_marker(g, o->topic)) {
            kafka_group_offset_remove(g, i);
        }
    }
}

/* ---- comparing assignments with the map ---- */

static int compare_followed(const void *id, const void *element)
{
    const struct kafka_followed_topic *topic = element;
    return memcmp(id, topic->id, sizeof topic->id);
}

static void note_partition(struct kafka_group *g, const uint8_t id[16], uint32_t partition)
{
    if (partition >= KAFKA_ELEMENTS_MAX) {
        return;
    }
    size_t index;
    struct kafka_followed_topic *topic =
        kafka_group_list_search(&g->followed, id, compare_followed, &index);
    if (topic == NULL) {
        topic = xcalloc(1, sizeof *topic);
        memcpy(topic->id, id, sizeof topic->id);
        kafka_group_list_insert(&g->followed, index, topic);
    }
    topic->assigned = true;
    topic->first_missing = (uint32_t)max_u64(topic->first_missing, partition + 1);
}

static void note_classic_member(struct kafka_group *g, const struct kafka_member *m)
{
    struct arena arena;
    arena_init(&arena, SIZE_MAX);
    struct kafka_consumer_protocol_assignment a;
    int code = kafka_decode_embedded(&kafka_consumer_protocol_assignment_type,
                                     m->profile.assignment, &arena, &a);
    for (int32_t i = 0; code == 0 && i < a.n_assigned_partitions; i++) {
        const struct map_stream *s = kafka_groups_topic(g->table, a.assigned_partitions[i].topic);
        for (int32_t k = 0; s != NULL && k < a.assigned_partitions[i].n_partitions; k++) {
            note_partition(g, s->id, (uint32_t)a.assigned_partitions[i].partitions[k]);
        }
    }
    arena_deinit(&arena);
}

static void detect_growth(struct kafka_group *g, struct kafka_followed_topic *topic,
                          const struct map_stream *s)
{
    while (topic->first_missing < s->n_partitions &&
           s->partitions[topic->first_missing].added_version == 0) {
        topic->first_missing++; /* the assignor has omitted it on purpose */
    }
    uint32_t previous = topic->partitions != 0 ? topic->partitions : topic->first_missing;
    /* The group's leader may know more partitions than this node. */
    topic->partitions = (uint32_t)max_u64(topic->first_missing, s->n_partitions);
    if (topic->partitions > previous) {
        topic->rebalanced = false;
        set_marker(g, s, previous);
    }
}

/* `are_new` is false if only the map or the coordinator has changed. */
static void compare_assignments(struct kafka_group *g, bool are_new)
{
    g->followed_map_version = g->table->map->version;
    kafka_group_offsets_prune(g);
    for (size_t i = 0; i < g->topics.n; i++) {
        const struct kafka_group_topic *topic = g->topics.at[i];
        if (topic->subscribed) {
            note_partition(g, topic->id, topic->n_partitions - 1);
        }
    }
    if (!g->consumer_protocol && strcmp(g->protocol_type, KAFKA_CONSUMER_PROTOCOL_TYPE) == 0) {
        for (size_t i = 0; i < g->members.n; i++) {
            note_classic_member(g, g->members.at[i]);
        }
    }
    for (size_t i = g->followed.n; i-- > 0;) {
        struct kafka_followed_topic *topic = g->followed.at[i];
        const struct map_stream *s = cluster_map_stream_by_id(g->table->map, topic->id);
        if (s == NULL || !topic->assigned) {
            kafka_group_list_remove(&g->followed, i);
            free(topic);
            continue;
        }
        if (are_new && topic->partitions == 0) {
            raise_marker(g, topic); /* it is from members that have left */
        }
        detect_growth(g, topic, s);
        topic->assigned = false;
    }
}

void kafka_growth_check(struct kafka_group *g)
{
    if (g->followed_map_version != g->table->map->version) {
        compare_assignments(g, false);
    }
}

void kafka_growth_note_assignments(struct kafka_group *g)
{
    for (size_t i = 0; i < g->followed.n; i++) {
        raise_marker(g, g->followed.at[i]);
    }
    g->growth_pause_end_ms = g->table->now_ms + KAFKA_GROWTH_PAUSE_MS;
    compare_assignments(g, true);
}

/* ---- forced rebalances ---- */

/* Returns false if a rebalance could make a member apply auto.offset.reset again. That includes
 * original partitions without an owner, which the rebalance may assign. */
static bool has_all_positions(const struct kafka_group *g)
{
    for (size_t i = 0; i < g->followed.n; i++) {
        const struct kafka_followed_topic *topic = g->followed.at[i];
        const struct map_stream *s = cluster_map_stream_by_id(g->table->map, topic->id);
        for (uint32_t k = 0; k < topic->first_missing; k++) {
            if (kafka_group_position(g, s->name, (int32_t)k).offset < 0) {
                return false;
            }
        }
    }
    return true;
}

static bool needs_rebalance(const struct kafka_followed_topic *topic)
{
    return topic->first_missing < topic->partitions && !topic->rebalanced;
}

void kafka_growth_rebalance(struct kafka_group *g)
{
    if (g->state != KAFKA_CLASSIC_STABLE || g->table->now_ms < g->growth_pause_end_ms ||
        strcmp(g->protocol, STREAMS_ASSIGNOR) == 0) {
        return;
    }
    g->growth_pause_end_ms = g->table->now_ms + CHECK_PERIOD_MS;
    const struct kafka_followed_topic *grown = NULL;
    for (size_t i = 0; i < g->followed.n; i++) {
        grown = needs_rebalance(g->followed.at[i]) ? g->followed.at[i] : grown;
    }
    if (grown == NULL || !has_all_positions(g)) {
        return;
    }
    for (size_t i = 0; i < g->followed.n; i++) {
        ((struct kafka_followed_topic *)g->followed.at[i])->rebalanced = true;
    }
    kafka_group_report(g, KAFKA_EVENT_GROWN,
                       cluster_map_stream_by_id(g->table->map, grown->id)->name);
    kafka_classic_rebalance(g);
}
