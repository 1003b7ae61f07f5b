/* Converts a group between the protocols. Its members keep their partitions and generations. */
#include "proto/util/str.h"
#include "server/kafka/groups/capacity.h"
#include "server/kafka/groups/classic.h"
#include "server/kafka/groups/consumer.h"
#include "server/kafka/groups/mixed.h"

enum { STORED_NAME_OVERHEAD = 3 };

/* What a classic consumer has declared and received. */
struct kafka_classic_consumer {
    struct kafka_consumer_protocol_subscription subscription;
    struct kafka_consumer_protocol_assignment assignment;
};

/* The size of a conversion. `by_stream` marks the map's streams that are counted. */
struct kafka_upgrade_size {
    bool *by_stream;
    size_t bytes, partitions;
};

/* librdkafka copies user data into the assignments of these assignors, and does not need it. */
static bool is_standard_assignor(const char *name)
{
    static const char *const names[] = {"range", "roundrobin", "sticky", "cooperative-sticky"};
    return str_in_list_ignoring_case(name, names, ARRAY_LEN(names));
}

static bool decode_consumer(const struct kafka_group *g, const struct kafka_profile *p,
                            struct arena *arena, struct kafka_classic_consumer *out)
{
    if (p->assignment.len > 0 &&
        kafka_decode_embedded(&kafka_consumer_protocol_assignment_type, p->assignment, arena,
                              &out->assignment) != 0) {
        return false;
    }
    return (out->assignment.user_data.len == 0 || is_standard_assignor(g->protocol)) &&
           kafka_mixed_subscription(p, arena, &out->subscription);
}

static void count_topic(const struct kafka_groups *t, const char *name,
                        struct kafka_upgrade_size *size)
{
    const struct map_stream *s = kafka_groups_topic(t, name);
    if (s != NULL && !size->by_stream[cluster_map_position(t->map, s)]) {
        size->by_stream[cluster_map_position(t->map, s)] = true;
        size->bytes += kafka_consumer_topic_bytes(s->name, s->n_partitions);
        size->partitions += s->n_partitions;
    }
}

static void count_consumer(const struct kafka_groups *t, const struct kafka_classic_consumer *c,
                           struct kafka_upgrade_size *size)
{
    for (int32_t i = 0; i < c->subscription.n_topics; i++) {
        size->bytes += STORED_NAME_OVERHEAD + strlen(c->subscription.topics[i]);
        count_topic(t, c->subscription.topics[i], size);
    }
    for (int32_t i = 0; i < c->subscription.n_owned_partitions; i++) {
        count_topic(t, c->subscription.owned_partitions[i].topic, size);
    }
    for (int32_t i = 0; i < c->assignment.n_assigned_partitions; i++) {
        count_topic(t, c->assignment.assigned_partitions[i].topic, size);
    }
}

/* Makes the member the owner of those partitions that have none. */
static void claim_partitions(struct kafka_group *g, struct kafka_member *m, const char *name,
                             const int32_t *partitions, int32_t n)
{
    const struct map_stream *s = kafka_groups_topic(g->table, name);
    if (s == NULL || s->n_partitions == 0) {
        return;
    }
    kafka_consumer_add_topic(g, s->id, s->name, s->n_partitions);
    for (int32_t i = 0; i < n; i++) {
        struct kafka_group_partition *p = kafka_consumer_partition(g, s->id, partitions[i]);
        if (p != NULL && p->owner == NULL) {
            *p = (struct kafka_group_partition){.owner = m, .target = m, .epoch = g->generation};
        }
    }
}

static void convert_members(struct kafka_group *g, const struct kafka_classic_consumer *consumers)
{
    for (size_t i = 0; i < g->members.n; i++) {
        struct kafka_member *m = g->members.at[i];
        const struct kafka_classic_consumer *c = &consumers[i];
        kafka_classic_fail_waiting(g, m, KAFKA_E_REBALANCE_IN_PROGRESS);
        for (int32_t k = 0; k < c->assignment.n_assigned_partitions; k++) {
            const struct kafka_consumer_protocol_assignment_topic_partition *list =
                &c->assignment.assigned_partitions[k];
            claim_partitions(g, m, list->topic, list->partitions, list->n_partitions);
        }
        struct kafka_profile profile = m->profile;
        profile.assignment = (struct kafka_bytes){0};
        profile.topics =
            (struct kafka_topic_names){c->subscription.topics, (size_t)c->subscription.n_topics};
        kafka_topic_names_sort(&profile.topics);
        kafka_member_set(g, m, &profile);
        m->epoch = m->previous_epoch = g->generation;
        m->rebalance_deadline_ms = 0;
    }
    /* A cooperative rebalance assigns a partition to nobody while its owner revokes it. */
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_consumer_protocol_subscription *s = &consumers[i].subscription;
        for (int32_t k = 0; k < s->n_owned_partitions; k++) {
            const struct kafka_consumer_protocol_subscription_topic_partition *list =
                &s->owned_partitions[k];
            claim_partitions(g, g->members.at[i], list->topic, list->partitions,
                             list->n_partitions);
        }
    }
}

int16_t kafka_mixed_upgrade(struct kafka_group *g, struct kafka_group_op *op, const char **message)
{
    const struct kafka_groups *t = g->table;
    if (t->map->version < op->map_version) { /* the members may own partitions that it lacks */
        return KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS;
    }
    struct kafka_classic_consumer *consumers =
        kafka_array_new(&op->arena, NULL, sizeof *consumers, g->members.n);
    struct kafka_upgrade_size size = {
        .by_stream = kafka_array_new(&op->arena, NULL, sizeof(bool), t->map->n_streams)};
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_member *m = g->members.at[i];
        if (!decode_consumer(g, &m->profile, &op->arena, &consumers[i])) {
            *message = "the group's classic members use a custom assignor: stop them first";
            return KAFKA_E_GROUP_ID_NOT_FOUND;
        }
        count_consumer(t, &consumers[i], &size);
    }
    if (size.partitions > KAFKA_GROUP_PARTITIONS_MAX || !kafka_group_fits(g, 0, size.bytes)) {
        *message = "the group is too large for this protocol";
        return KAFKA_E_GROUP_MAX_SIZE_REACHED;
    }
    convert_members(g, consumers);
    g->consumer_protocol = g->subscriptions_changed = true;
    g->state = KAFKA_CLASSIC_EMPTY;
    g->leader = NULL;
    g->delay_deadline_ms = 0;
    kafka_group_mark_dirty(g);
    return 0;
}

/* A member with an earlier epoch would lose its partitions at the next request. */
static bool can_downgrade(const struct kafka_group *g)
{
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_member *m = g->members.at[i];
        if (!kafka_member_is_classic(m) || m->epoch != g->generation ||
            m->rebalance_deadline_ms != 0) {
            return false;
        }
    }
    return g->members.n > 0;
}

void kafka_mixed_try_downgrade(struct kafka_group *g)
{
    if (!g->consumer_protocol || !can_downgrade(g)) {
        return;
    }
    struct arena arena;
    arena_init(&arena, SIZE_MAX);
    for (size_t i = 0; i < g->members.n; i++) {
        struct kafka_member *m = g->members.at[i];
        struct kafka_profile profile = m->profile;
        profile.assignment = kafka_mixed_assignment(g, m, &arena); /* for another upgrade */
        profile.topics.n = 0;
        kafka_member_set(g, m, &profile);
        m->epoch = m->previous_epoch = 0;
        m->rejoin_deadline_ms = 0;
    }
    arena_deinit(&arena);
    while (g->topics.n > 0) {
        kafka_consumer_remove_topic(g, g->topics.n - 1);
    }
    g->consumer_protocol = g->subscriptions_changed = false;
    kafka_group_set_string(g, &g->protocol, kafka_classic_select_protocol(g));
    kafka_classic_rebalance(g); /* which elects a leader, and applies the members' assignor */
}
