/* Only markers are stored. A new coordinator derives the rest from the stored assignments. */
#include "server/kafka/groups/growth.h"

#include "server/kafka/groups/classic.h"
#include "server/kafka/groups/offsets.h"
#include "server/kafka/groups/pending_offsets.h"

#define STREAMS_ASSIGNOR "stream" /* Kafka Streams schedules its own rebalances */

struct kafka_followed_topic {
    uint8_t id[16];
    /* The partitions from this one on were added and never assigned. It never falls, because a
     * cooperative rebalance assigns a moving partition to nobody. */
    uint32_t first_missing;
    uint32_t partitions; /* at the last comparison; 0 before the first */
    unsigned attempts;   /* since `partitions` has risen */
    size_t reader;       /* the index of a member that reads it; a conversion can outdate it */
    bool assigned;       /* only during a comparison */
};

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

static void note_partition(struct kafka_group *g, const uint8_t id[16], uint32_t partition,
                           size_t reader)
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
    if (!topic->assigned || g->members.at[reader] == g->leader) {
        topic->reader = reader;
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
            note_partition(g, s->id, (uint32_t)a.assigned_partitions[i].partitions[k], m->index);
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
        topic->attempts = 0;
        set_marker(g, s, previous);
    }
}

static void compare_assignments(struct kafka_group *g)
{
    g->followed_map_version = g->table->map->version;
    kafka_group_offsets_prune(g);
    for (size_t i = 0; i < g->topics.n; i++) {
        const struct kafka_group_topic *topic = g->topics.at[i];
        note_partition(g, topic->id, topic->n_partitions - 1, 0);
    }
    if (!g->consumer_protocol && strcmp(g->protocol_type, KAFKA_CONSUMER_PROTOCOL_TYPE) == 0) {
        for (size_t i = 0; i < g->members.n; i++) {
            note_classic_member(g, g->members.at[i]);
        }
    }
    for (size_t i = g->followed.n; i-- > 0;) {
        struct kafka_followed_topic *topic = g->followed.at[i];
        const struct map_stream *s = cluster_map_stream_by_id(g->table->map, topic->id);
        if (s != NULL && topic->assigned) {
            topic->assigned = false;
            detect_growth(g, topic, s);
        } else {
            kafka_group_list_remove(&g->followed, i);
            free(topic);
        }
    }
}

void kafka_growth_check(struct kafka_group *g)
{
    if (g->followed_map_version != g->table->map->version) {
        compare_assignments(g);
    }
}

void kafka_growth_note_assignments(struct kafka_group *g)
{
    g->growth_pause_end_ms = g->table->now_ms + KAFKA_GROWTH_PAUSE_MS;
    compare_assignments(g);
}

void kafka_growth_rebalance(struct kafka_group *g)
{
    if (g->state != KAFKA_CLASSIC_STABLE || g->table->now_ms < g->growth_pause_end_ms ||
        strcmp(g->protocol, STREAMS_ASSIGNOR) == 0) {
        return;
    }
    const struct kafka_followed_topic *grown = NULL;
    for (size_t i = 0; i < g->followed.n; i++) {
        struct kafka_followed_topic *topic = g->followed.at[i];
        if (topic->first_missing < topic->partitions && topic->attempts < KAFKA_GROWTH_ATTEMPTS) {
            topic->attempts++;
            grown = topic;
        }
    }
    if (grown != NULL) {
        /* Java and franz-go assign from cached metadata, which only a failed Fetch refreshes. */
        if (grown->reader < g->members.n) {
            g->leader = g->members.at[grown->reader];
        }
        kafka_group_report(g, KAFKA_EVENT_GROWN,
                           cluster_map_stream_by_id(g->table->map, grown->id)->name);
        kafka_classic_rebalance(g);
    }
}
