/* ListGroups, DescribeGroups and ConsumerGroupDescribe. */
#include "server/kafka/groups/describe.h"

#include "proto/util/str.h"
#include "server/kafka/groups/consumer.h"

enum { FILTER_VALUES_MAX = 64, DESCRIBE_REPORTS_MISSING_VERSION = 6 };
enum { MEMBER_TYPE_CLASSIC = 0, MEMBER_TYPE_CONSUMER = 1 };

const char *kafka_group_state_name(const struct kafka_group *g)
{
    static const char *const names[] = {[KAFKA_CLASSIC_EMPTY] = "Empty",
                                        [KAFKA_CLASSIC_PREPARING] = "PreparingRebalance",
                                        [KAFKA_CLASSIC_COMPLETING] = "CompletingRebalance",
                                        [KAFKA_CLASSIC_STABLE] = "Stable"};
    if (g->consumer_protocol && g->members.n > 0) {
        return kafka_consumer_is_stable(g) ? "Stable" : "Reconciling";
    }
    return names[g->state];
}

const char *kafka_group_type_name(const struct kafka_group *g)
{
    return g->consumer_protocol ? "consumer" : "classic";
}

static bool passes_filter(const char *value, const char *const *filter, int32_t n)
{
    return n <= 0 || str_in_list_ignoring_case(value, filter, (size_t)n);
}

int16_t kafka_groups_list(const struct kafka_groups *t, struct kafka_group_op *op)
{
    const struct kafka_list_groups_request *q = op->request;
    struct kafka_list_groups_response *r = op->response;
    if (q->n_states_filter > FILTER_VALUES_MAX || q->n_types_filter > FILTER_VALUES_MAX) {
        return KAFKA_E_INVALID_REQUEST;
    }
    KAFKA_ARENA_ARRAY(&op->arena, r, groups, t->groups.n);
    r->n_groups = 0;
    for (size_t i = 0; i < t->groups.n; i++) {
        const struct kafka_group *g = t->groups.at[i];
        struct kafka_list_groups_response_listed_group *out = &r->groups[r->n_groups];
        out->group_id = g->name;
        out->protocol_type = g->protocol_type;
        out->group_state = kafka_group_state_name(g);
        out->group_type = kafka_group_type_name(g);
        r->n_groups += !kafka_group_is_new(g) &&
                       passes_filter(out->group_state, q->states_filter, q->n_states_filter) &&
                       passes_filter(out->group_type, q->types_filter, q->n_types_filter) &&
                       op->allows(op, KAFKA_CHECK_LISTED_GROUP, g->name);
    }
    return 0;
}

int16_t kafka_classic_describe(struct kafka_group *g, struct kafka_group_op *op)
{
    struct kafka_describe_groups_response *r = op->response;
    struct kafka_describe_groups_response_described_group *out =
        KAFKA_ARENA_ARRAY(&op->arena, r, groups, 1);
    out->group_id = g->name;
    if (kafka_group_is_new(g) || g->consumer_protocol) {
        out->group_state = "Dead";
        out->error_code =
            op->version >= DESCRIBE_REPORTS_MISSING_VERSION ? KAFKA_E_GROUP_ID_NOT_FOUND : 0;
        return 0;
    }
    bool stable = g->state == KAFKA_CLASSIC_STABLE;
    out->group_state = kafka_group_state_name(g);
    out->protocol_type = g->protocol_type;
    out->protocol_data = stable ? g->protocol : "";
    KAFKA_ARENA_ARRAY(&op->arena, out, members, g->members.n);
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_profile *p = &((const struct kafka_member *)g->members.at[i])->profile;
        const struct kafka_bytes *metadata = kafka_profile_metadata(p, g->protocol);
        out->members[i].member_id = p->id;
        out->members[i].group_instance_id = p->instance_id;
        out->members[i].client_id = p->client_id;
        out->members[i].client_host = p->client_host;
        if (stable && metadata != NULL) {
            out->members[i].member_metadata = *metadata;
            out->members[i].member_assignment = p->assignment;
        }
    }
    return 0;
}

static void describe_assignment(const struct kafka_group *g, const struct kafka_member *m,
                                bool target, struct arena *arena,
                                struct kafka_consumer_group_describe_response_assignment *out)
{
    struct out_buffer entries = {0};
    for (size_t i = 0; i < g->topics.n; i++) {
        const struct kafka_group_topic *topic = g->topics.at[i];
        struct kafka_consumer_group_describe_response_topic_partitions entry = {0};
        entry.n_partitions =
            kafka_consumer_list_partitions(topic, m, target, arena, &entry.partitions);
        /* A deleted topic stays in the group until its owners have released it. */
        if (entry.n_partitions > 0 && cluster_map_stream_by_id(g->table->map, topic->id) != NULL) {
            entry.topic_name = topic->name;
            memcpy(entry.topic_id, topic->id, sizeof topic->id);
            out_bytes(&entries, &entry, sizeof entry);
        }
    }
    if (entries.len > 0) {
        KAFKA_ARENA_ARRAY(arena, out, topic_partitions,
                          entries.len / sizeof *out->topic_partitions);
        memcpy(out->topic_partitions, entries.data, entries.len);
    }
    out_free(&entries);
}

static void describe_member(const struct kafka_group *g, const struct kafka_member *m,
                            struct arena *arena,
                            struct kafka_consumer_group_describe_response_member *out)
{
    out->member_id = m->profile.id;
    out->instance_id = m->profile.instance_id;
    out->rack_id = m->profile.rack;
    out->member_epoch = m->epoch;
    out->client_id = m->profile.client_id;
    out->client_host = m->profile.client_host;
    out->subscribed_topic_names = m->profile.topics.names;
    out->n_subscribed_topic_names = (int32_t)m->profile.topics.n;
    out->subscribed_topic_regex = m->profile.regex;
    out->member_type = kafka_member_is_classic(m) ? MEMBER_TYPE_CLASSIC : MEMBER_TYPE_CONSUMER;
    describe_assignment(g, m, false, arena, &out->assignment);
    describe_assignment(g, m, true, arena, &out->target_assignment);
}

int16_t kafka_consumer_describe(struct kafka_group *g, struct kafka_group_op *op)
{
    if (!g->consumer_protocol) {
        return KAFKA_E_GROUP_ID_NOT_FOUND; /* clients then send DescribeGroups */
    }
    for (size_t i = 0; i < g->topics.n; i++) {
        const struct kafka_group_topic *topic = g->topics.at[i];
        if (!op->allows(op, KAFKA_CHECK_TOPIC, topic->name)) {
            return KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
        }
    }
    struct kafka_consumer_group_describe_response *r = op->response;
    struct kafka_consumer_group_describe_response_described *out =
        KAFKA_ARENA_ARRAY(&op->arena, r, groups, 1);
    out->group_id = g->name;
    out->group_state = kafka_group_state_name(g);
    out->group_epoch = out->assignment_epoch = g->generation;
    out->assignor_name = g->protocol;
    KAFKA_ARENA_ARRAY(&op->arena, out, members, g->members.n);
    for (size_t i = 0; i < g->members.n; i++) {
        describe_member(g, g->members.at[i], &op->arena, &out->members[i]);
    }
    return 0;
}
