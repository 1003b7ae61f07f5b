/* Topics, epochs and reconciliation of the consumer protocol. */
#include "server/kafka/groups/consumer.h"

#include <stdio.h>

#include "server/kafka/groups/assignors.h"
#include "server/kafka/groups/capacity.h"
#include "server/kafka/groups/growth.h"

enum { TOPIC_FIELDS_SIZE = 32 }; /* stored with the name */

struct kafka_group_partition *kafka_consumer_next_partition(const struct kafka_group *g,
                                                            struct kafka_partition_cursor *c)
{
    for (; c->topic < g->topics.n; c->topic++, c->partition = 0) {
        const struct kafka_group_topic *topic = g->topics.at[c->topic];
        if (c->partition < topic->n_partitions) {
            return &topic->partitions[c->partition++];
        }
    }
    return NULL;
}

/* ---- topics ---- */

static int compare_id(const void *id, const void *element)
{
    const struct kafka_group_topic *topic = element;
    return memcmp(id, topic->id, sizeof topic->id);
}

size_t kafka_consumer_topic_bytes(const char *name, uint32_t n_partitions)
{
    size_t overhead = max_u64(KAFKA_TOPIC_COST, TOPIC_FIELDS_SIZE + strlen(name));
    return n_partitions > 0 ? overhead + (size_t)n_partitions * KAFKA_PARTITION_COST : 0;
}

void kafka_consumer_remove_topic(struct kafka_group *g, size_t index)
{
    struct kafka_group_topic *topic = g->topics.at[index];
    kafka_group_resize(g, kafka_consumer_topic_bytes(topic->name, topic->n_partitions), 0);
    kafka_group_list_remove(&g->topics, index);
    free(topic->partitions);
    free(topic);
}

struct kafka_group_topic *kafka_consumer_add_topic(struct kafka_group *g, const uint8_t id[16],
                                                   const char *name, uint32_t n_partitions)
{
    size_t index;
    struct kafka_group_topic *topic = kafka_group_list_search(&g->topics, id, compare_id, &index);
    if (topic == NULL) {
        topic = xcalloc(1, sizeof *topic);
        memcpy(topic->id, id, sizeof topic->id);
        snprintf(topic->name, sizeof topic->name, "%s", name);
        kafka_group_list_insert(&g->topics, index, topic);
    }
    if (n_partitions > topic->n_partitions) {
        kafka_group_resize(g, kafka_consumer_topic_bytes(topic->name, topic->n_partitions),
                           kafka_consumer_topic_bytes(topic->name, n_partitions));
        topic->partitions = xrealloc(topic->partitions, n_partitions * sizeof *topic->partitions);
        while (topic->n_partitions < n_partitions) {
            topic->partitions[topic->n_partitions++] = (struct kafka_group_partition){0};
        }
    }
    return topic;
}

struct kafka_group_partition *
kafka_consumer_partition(const struct kafka_group *g, const uint8_t topic_id[16], int32_t partition)
{
    size_t index;
    const struct kafka_group_topic *topic =
        kafka_group_list_search(&g->topics, topic_id, compare_id, &index);
    return topic != NULL && (uint32_t)partition < topic->n_partitions
               ? &topic->partitions[partition]
               : NULL;
}

static bool belongs_to(const struct kafka_group_partition *p, const struct kafka_member *m,
                       bool target)
{
    return target ? p->target == m : p->owner == m && !p->revoking;
}

int32_t kafka_consumer_list_partitions(const struct kafka_group_topic *topic,
                                       const struct kafka_member *m, bool target,
                                       struct arena *arena, int32_t **partitions)
{
    size_t n = 0;
    for (uint32_t i = 0; i < topic->n_partitions; i++) {
        n += belongs_to(&topic->partitions[i], m, target);
    }
    *partitions = n > 0 ? kafka_array_new(arena, NULL, sizeof **partitions, n) : NULL;
    for (uint32_t i = 0, listed = 0; listed < n; i++) {
        if (belongs_to(&topic->partitions[i], m, target)) {
            (*partitions)[listed++] = (int32_t)i;
        }
    }
    return (int32_t)n;
}

static bool has_owners(const struct kafka_group_topic *topic)
{
    for (uint32_t i = 0; i < topic->n_partitions; i++) {
        if (topic->partitions[i].owner != NULL) {
            return true;
        }
    }
    return false;
}

/* The members that subscribe to a stream. A group's are sorted like the map's streams. */
struct subscribers {
    const struct map_stream *stream;
    struct kafka_group_list members;
};

static int compare_stream(const void *key, const void *element)
{
    const struct map_stream *other = ((const struct subscribers *)element)->stream;
    return map_stream_compare(key, other->account, other->name);
}

static void add_subscriber(const struct kafka_groups *t, struct kafka_group_list *by_stream,
                           struct kafka_member *m, const struct kafka_topic_names *topics)
{
    for (size_t i = 0; i < topics->n; i++) {
        const struct map_stream *s = kafka_groups_topic(t, topics->names[i]);
        if (s == NULL) {
            continue;
        }
        size_t index;
        struct subscribers *x = kafka_group_list_search(by_stream, s, compare_stream, &index);
        if (x == NULL) {
            x = xcalloc(1, sizeof *x);
            x->stream = s;
            kafka_group_list_insert(by_stream, index, x);
        }
        if (x->members.n == 0 || x->members.at[x->members.n - 1] != m) {
            kafka_group_list_append(&x->members, m);
        }
    }
}

/* Retires the topics without subscribers. Returns the number of partitions that remain. */
static size_t retire_topics(struct kafka_group *g, const struct kafka_group_list *by_stream)
{
    const struct cluster_map *map = g->table->map;
    size_t partitions = 0;
    for (size_t i = g->topics.n; i-- > 0;) {
        struct kafka_group_topic *topic = g->topics.at[i];
        const struct map_stream *s = cluster_map_stream_by_id(map, topic->id);
        size_t index;
        bool subscribed =
            s != NULL && kafka_group_list_search(by_stream, s, compare_stream, &index) != NULL;
        g->subscriptions_changed |= subscribed != topic->subscribed;
        topic->subscribed = subscribed;
        for (uint32_t k = 0; !subscribed && k < topic->n_partitions; k++) {
            topic->partitions[k].target = NULL;
        }
        if (subscribed || has_owners(topic)) {
            partitions += topic->n_partitions;
        } else {
            kafka_consumer_remove_topic(g, i);
            kafka_group_mark_dirty(g);
        }
    }
    return partitions;
}

/* Adds the stream's new partitions if the limits allow. Returns its topic, or NULL. */
static struct kafka_group_topic *extend_topic(struct kafka_group *g, const struct map_stream *s,
                                              size_t *partitions)
{
    size_t index;
    struct kafka_group_topic *topic =
        kafka_group_list_search(&g->topics, s->id, compare_id, &index);
    uint32_t known = topic != NULL ? topic->n_partitions : 0;
    if (s->n_partitions > known &&
        *partitions + s->n_partitions - known <= KAFKA_GROUP_PARTITIONS_MAX &&
        kafka_group_fits(g, kafka_consumer_topic_bytes(s->name, known),
                         kafka_consumer_topic_bytes(s->name, s->n_partitions))) {
        *partitions += s->n_partitions - known;
        topic = kafka_consumer_add_topic(g, s->id, s->name, s->n_partitions);
        topic->subscribed = g->subscriptions_changed = true;
    }
    return topic;
}

static bool update_topics(struct kafka_group *g, const struct kafka_group_list *by_stream)
{
    struct kafka_subscribed_topic *topics = xcalloc(by_stream->n + 1, sizeof *topics);
    size_t n = 0, partitions = retire_topics(g, by_stream);
    bool complete = true;
    for (size_t i = 0; i < by_stream->n; i++) {
        struct subscribers *x = by_stream->at[i];
        struct kafka_group_topic *topic = extend_topic(g, x->stream, &partitions);
        complete &= (topic != NULL ? topic->n_partitions : 0) >= x->stream->n_partitions;
        if (topic != NULL) {
            topics[n++] = (struct kafka_subscribed_topic){topic, &x->members};
        }
    }
    if (g->subscriptions_changed) {
        g->subscriptions_changed = false;
        g->generation = g->generation % INT32_MAX + 1;
        kafka_group_set_string(g, &g->protocol, kafka_assignor_run(g, topics, n));
        kafka_group_mark_dirty(g);
        kafka_growth_note_assignments(g);
    }
    free(topics);
    return complete;
}

bool kafka_consumer_update_target(struct kafka_group *g)
{
    const struct cluster_map *map = g->table->map;
    if (!g->subscriptions_changed && g->topics_map_version == map->version) {
        return true;
    }
    struct kafka_group_list by_stream = {0};
    for (size_t i = 0; i < g->members.n; i++) {
        struct kafka_member *m = g->members.at[i];
        add_subscriber(g->table, &by_stream, m, &m->profile.topics);
        add_subscriber(g->table, &by_stream, m, &m->profile.matched);
    }
    bool complete = update_topics(g, &by_stream);
    g->topics_map_version = complete ? map->version : 0;
    for (size_t i = 0; i < by_stream.n; i++) {
        free(((struct subscribers *)by_stream.at[i])->members.at);
        free(by_stream.at[i]);
    }
    free(by_stream.at);
    return complete;
}

/* ---- members ---- */

void kafka_consumer_release_revoked(struct kafka_group *g, struct kafka_member *m)
{
    struct kafka_partition_cursor c = {0};
    for (struct kafka_group_partition *p; (p = kafka_consumer_next_partition(g, &c)) != NULL;) {
        if (p->owner == m && p->revoking) {
            *p = (struct kafka_group_partition){.target = p->target};
            kafka_group_mark_dirty(g);
        }
    }
    m->rebalance_deadline_ms = 0;
}

static bool revoke_surplus(struct kafka_group *g, struct kafka_member *m)
{
    struct kafka_partition_cursor c = {0};
    for (struct kafka_group_partition *p; (p = kafka_consumer_next_partition(g, &c)) != NULL;) {
        if (p->owner == m && p->target != m) {
            p->revoking = true;
            m->rebalance_deadline_ms =
                kafka_groups_deadline(g->table, m->profile.rebalance_timeout_ms);
        }
    }
    return m->rebalance_deadline_ms != 0;
}

static bool grant_free(struct kafka_group *g, struct kafka_member *m)
{
    bool granted = false;
    struct kafka_partition_cursor c = {0};
    for (struct kafka_group_partition *p; (p = kafka_consumer_next_partition(g, &c)) != NULL;) {
        if (p->target == m && p->owner == NULL) {
            p->owner = m;
            p->epoch = m->epoch;
            granted = true;
        }
    }
    return granted;
}

bool kafka_consumer_reconcile(struct kafka_group *g, struct kafka_member *m)
{
    if (m->rebalance_deadline_ms != 0) {
        return false;
    }
    int32_t old_epoch = m->epoch;
    bool changed = revoke_surplus(g, m);
    if (!changed) {
        m->epoch = g->generation;
        changed = grant_free(g, m);
    }
    if (changed || m->epoch != old_epoch) {
        kafka_group_mark_dirty(g);
    }
    return changed;
}

void kafka_consumer_remove(struct kafka_group *g, struct kafka_member *m)
{
    struct kafka_partition_cursor c = {0};
    for (struct kafka_group_partition *p; (p = kafka_consumer_next_partition(g, &c)) != NULL;) {
        if (p->target == m) {
            p->target = NULL;
        }
        if (p->owner == m) {
            *p = (struct kafka_group_partition){.target = p->target};
        }
    }
    kafka_member_remove(g, m);
    g->subscriptions_changed = true;
}

bool kafka_consumer_is_stable(const struct kafka_group *g)
{
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_member *m = g->members.at[i];
        if (m->epoch != g->generation && m->epoch != KAFKA_EPOCH_STATIC_LEAVE) {
            return false;
        }
    }
    struct kafka_partition_cursor c = {0};
    for (const struct kafka_group_partition *p;
         (p = kafka_consumer_next_partition(g, &c)) != NULL;) {
        if (p->owner != p->target) {
            return false;
        }
    }
    return true;
}

void kafka_consumer_resume(struct kafka_group *g)
{
    struct kafka_partition_cursor c = {0};
    for (const struct kafka_group_partition *p;
         (p = kafka_consumer_next_partition(g, &c)) != NULL;) {
        if (p->revoking) {
            p->owner->rebalance_deadline_ms =
                kafka_groups_deadline(g->table, p->owner->profile.rebalance_timeout_ms);
        }
    }
}

void kafka_consumer_tick(struct kafka_group *g)
{
    for (size_t i = g->members.n; i-- > 0;) {
        struct kafka_member *m = g->members.at[i];
        if (kafka_groups_is_due(g->table, m->session_deadline_ms) ||
            kafka_groups_is_due(g->table, m->rejoin_deadline_ms) ||
            kafka_groups_is_due(g->table, m->rebalance_deadline_ms)) {
            kafka_consumer_remove(g, m);
        }
    }
    if (g->subscriptions_changed) {
        kafka_consumer_update_target(g);
    }
}
