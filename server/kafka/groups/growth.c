/* Markers and each topic's start are stored. A new coordinator derives the rest from the stored
 * assignments. */
#include "server/kafka/groups/growth.h"

#include "server/kafka/groups/capacity.h"
#include "server/kafka/groups/classic.h"
#include "server/kafka/groups/mixed.h"
#include "server/kafka/groups/offsets.h"
#include "server/kafka/groups/pending_offsets.h"
#include "server/kafka/topic_lookup.h"

#define STREAMS_ASSIGNOR "stream" /* Kafka Streams schedules its own rebalances */

enum { START_COST = 32 }; /* bytes that a stored start counts toward the limits */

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

/* Returns NULL if the stream is NULL, or if the group does not follow it. */
static struct kafka_followed_topic *find_followed(const struct kafka_group *g,
                                                  const struct map_stream *s)
{
    size_t index;
    return s != NULL ? kafka_group_list_search(&g->followed, s->id, compare_followed, &index)
                     : NULL;
}

static void remove_followed(struct kafka_group *g, size_t index)
{
    struct kafka_followed_topic *topic = g->followed.at[index];
    if (topic->start_ms != 0) {
        kafka_group_resize(g, START_COST, 0);
        kafka_group_mark_dirty(g);
    }
    kafka_group_list_remove(&g->followed, index);
    free(topic);
}

void kafka_growth_forget_topics(struct kafka_group *g)
{
    while (g->followed.n > 0) {
        remove_followed(g, g->followed.n - 1);
    }
}

void kafka_growth_load_topic(struct kafka_group *g, const struct kafka_followed_topic *stored)
{
    struct kafka_followed_topic *topic = xmalloc(sizeof *topic);
    *topic = *stored;
    kafka_group_list_append(&g->followed, topic);
    kafka_group_resize(g, 0, START_COST);
    /* The previous coordinator may just have served an OffsetFetch. */
    g->reset_end_ms = g->table->now_ms + KAFKA_GROWTH_RESET_MS;
}

static void record_start(struct kafka_group *g, struct kafka_followed_topic *topic,
                         uint32_t partitions)
{
    if (topic->start_ms == 0 && g->table->map->level >= FEATURE_LEVEL_KAFKA_GROUP_STARTS &&
        kafka_group_fits(g, 0, START_COST)) {
        topic->start_ms = g->table->wall_ms;
        topic->start_partitions = partitions;
        kafka_group_resize(g, 0, START_COST);
        kafka_group_mark_dirty(g);
    }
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
    struct kafka_consumer_protocol_subscription subscription;
    bool known = kafka_mixed_subscription(&m->profile, &arena, &subscription);
    for (int32_t i = 0; known && i < subscription.n_topics; i++) {
        struct kafka_followed_topic *topic =
            find_followed(g, kafka_groups_topic(g->table, subscription.topics[i]));
        if (topic != NULL) {
            topic->subscribed = true;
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
    record_start(g, topic, previous);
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
        if (topic->subscribed) {
            note_partition(g, topic->id, topic->n_partitions - 1, 0);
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
        /* A cooperative rebalance may be moving all of a subscribed topic's partitions. */
        if (s == NULL || (!topic->assigned && !topic->subscribed)) {
            remove_followed(g, i);
            continue;
        }
        if (topic->assigned) {
            detect_growth(g, topic, s);
        }
        topic->assigned = topic->subscribed = false;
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

/* ---- resets of partitions without a commit (K7) ---- */

/* ListOffsets names neither a group nor a member, so this is the closest possible match. */
static bool is_from_member(const struct kafka_group *g, const struct kafka_group_op *op)
{
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_member *m = g->members.at[i];
        if (strcmp(m->profile.client_id, op->client_id) == 0 &&
            strcmp(m->profile.client_host, op->client_host) == 0) {
            return true;
        }
    }
    return false;
}

void kafka_growth_expect_reset(struct kafka_group *g, const struct kafka_group_op *op)
{
    if (is_from_member(g, op)) {
        g->reset_end_ms = g->table->now_ms + KAFKA_GROWTH_RESET_MS;
    }
}

/* Returns true if a topic has recently grown while the group was reading it. The rebalance then
 * also resets the group's other topics. */
static bool has_recent_growth(const struct kafka_group *g)
{
    for (size_t i = 0; i < g->followed.n; i++) {
        const struct kafka_followed_topic *topic = g->followed.at[i];
        const struct map_stream *s = cluster_map_stream_by_id(g->table->map, topic->id);
        if (s != NULL && topic->start_ms != 0 && s->n_partitions > topic->start_partitions &&
            kafka_topic_has_grown_within(s, KAFKA_GROWTH_PERIOD_S, g->table->wall_ms)) {
            return true;
        }
    }
    return false;
}

static bool has_commit(const struct kafka_group *g)
{
    for (size_t i = 0; i < g->offsets.n; i++) {
        if (((const struct kafka_group_offset *)g->offsets.at[i])->offset >= 0) {
            return true;
        }
    }
    return false;
}

/* Lowers the times of the partitions in which the group has no position. */
static void list_group_starts(const struct kafka_group *g, struct kafka_list_offsets_response *r)
{
    /* Without a limit, each split would repeat everything for a group that never commits. */
    int64_t oldest_ms = has_commit(g) ? 0 : (int64_t)g->table->wall_ms - KAFKA_GROWTH_REPLAY_MS;
    for (int32_t i = 0; i < r->n_topics; i++) {
        struct kafka_list_offsets_response_topic *out = &r->topics[i];
        const struct kafka_followed_topic *topic =
            find_followed(g, kafka_groups_topic(g->table, out->name));
        if (topic == NULL || topic->start_ms == 0) {
            continue;
        }
        int64_t start_ms = (int64_t)topic->start_ms - KAFKA_GROWTH_CLOCK_SKEW_MS;
        start_ms = start_ms > oldest_ms ? start_ms : oldest_ms;
        for (int32_t k = 0; k < out->n_partitions; k++) {
            struct kafka_list_offsets_response_partition *p = &out->partitions[k];
            if (kafka_group_position(g, out->name, p->partition_index).offset < 0) {
                p->timestamp = (int64_t)min_u64((uint64_t)p->timestamp, (uint64_t)start_ms);
            }
        }
    }
}

static void list_partitions(struct kafka_group_op *op)
{
    const struct kafka_list_offsets_request *q = op->request;
    struct kafka_list_offsets_response *r = op->response;
    KAFKA_ARENA_ARRAY(&op->arena, r, topics, q->n_topics);
    for (int32_t i = 0; i < q->n_topics; i++) {
        struct kafka_list_offsets_response_topic *out = &r->topics[i];
        out->name = q->topics[i].name;
        KAFKA_ARENA_ARRAY(&op->arena, out, partitions, q->topics[i].n_partitions);
        for (int32_t k = 0; k < out->n_partitions; k++) {
            out->partitions[k].partition_index = q->topics[i].partitions[k].partition_index;
        }
    }
}

int16_t kafka_growth_list_starts(struct kafka_groups *t, struct kafka_group_op *op)
{
    struct kafka_list_offsets_response *r = op->response;
    for (size_t i = 0; i < t->groups.n; i++) {
        const struct kafka_group *g = t->groups.at[i];
        if (t->now_ms < g->reset_end_ms && has_recent_growth(g) && is_from_member(g, op) &&
            op->allows(op, KAFKA_CHECK_LISTED_GROUP, g->name)) {
            if (r->n_topics == 0) {
                list_partitions(op);
            }
            list_group_starts(g, r);
        }
    }
    return 0;
}
