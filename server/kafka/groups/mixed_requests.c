/* A classic member reconciles only in JoinGroup, whose subscription reports what it still owns.
 * Heartbeat makes it join again whenever there is something to reconcile. */
#include "server/kafka/groups/consumer.h"
#include "server/kafka/groups/mixed.h"

bool kafka_mixed_subscription(const struct kafka_profile *p, struct arena *arena,
                              struct kafka_consumer_protocol_subscription *subscription)
{
    return kafka_decode_embedded(&kafka_consumer_protocol_subscription_type,
                                 p->protocols[0].metadata, arena, subscription) == 0;
}

struct kafka_bytes kafka_mixed_assignment(const struct kafka_group *g, const struct kafka_member *m,
                                          struct arena *arena)
{
    struct kafka_consumer_protocol_assignment assignment;
    kafka_init(&kafka_consumer_protocol_assignment_type, &assignment);
    struct kafka_consumer_protocol_assignment_topic_partition *out =
        xcalloc(g->topics.n + 1, sizeof *out);
    int32_t n = 0;
    for (size_t i = 0; i < g->topics.n; i++) {
        const struct kafka_group_topic *topic = g->topics.at[i];
        out[n].topic = topic->name;
        out[n].n_partitions =
            kafka_consumer_list_partitions(topic, m, false, arena, &out[n].partitions);
        n += out[n].n_partitions > 0;
    }
    assignment.assigned_partitions = out;
    assignment.n_assigned_partitions = n;
    struct out_buffer encoded = {0};
    out_u16(&encoded, 0); /* the later versions have the same fields */
    kafka_encode(&kafka_consumer_protocol_assignment_type, 0, &assignment, &encoded);
    const struct kafka_bytes bytes = {
        memcpy(kafka_array_new(arena, NULL, 1, encoded.len), encoded.data, encoded.len),
        encoded.len};
    out_free(&encoded);
    free(out);
    return bytes;
}

/* ---- JoinGroup ---- */

/* A classic leader would not find the other topics in its metadata either. */
static struct kafka_topic_names
list_readable_topics(struct kafka_group_op *op,
                     const struct kafka_consumer_protocol_subscription *subscription)
{
    struct kafka_topic_names list = {subscription->topics, 0};
    for (int32_t i = 0; i < subscription->n_topics; i++) {
        list.names[list.n] = subscription->topics[i];
        list.n += op->allows(op, KAFKA_CHECK_LISTED_TOPIC, subscription->topics[i]);
    }
    kafka_topic_names_sort(&list);
    return list;
}

static void mark_reported(const struct kafka_group *g, const struct kafka_member *m,
                          const struct kafka_consumer_protocol_subscription *subscription)
{
    for (int32_t i = 0; i < subscription->n_owned_partitions; i++) {
        const struct kafka_consumer_protocol_subscription_topic_partition *owned =
            &subscription->owned_partitions[i];
        const struct map_stream *s = kafka_groups_topic(g->table, owned->topic);
        for (int32_t k = 0; s != NULL && k < owned->n_partitions; k++) {
            struct kafka_group_partition *p =
                kafka_consumer_partition(g, s->id, owned->partitions[k]);
            if (p != NULL && p->owner == m) {
                p->reported = true;
            }
        }
    }
}

/* An eager member has revoked all of its partitions before it joins, and reports none. */
static void release_unreported(struct kafka_group *g, struct kafka_member *m)
{
    bool revoking = false;
    struct kafka_partition_cursor c = {0};
    for (struct kafka_group_partition *p; (p = kafka_consumer_next_partition(g, &c)) != NULL;) {
        if (p->owner == m && !p->reported && (p->revoking || p->target != m)) {
            *p = (struct kafka_group_partition){.target = p->target};
            kafka_group_mark_dirty(g);
        }
        revoking |= p->owner == m && p->revoking;
        p->reported = false;
    }
    m->rebalance_deadline_ms = revoking ? m->rebalance_deadline_ms : 0;
}

int16_t kafka_mixed_join(struct kafka_group *g, struct kafka_member *m, struct kafka_group_op *op,
                         struct kafka_profile profile)
{
    struct kafka_consumer_protocol_subscription subscription;
    if (!kafka_mixed_subscription(&profile, &op->arena, &subscription)) {
        return KAFKA_E_INCONSISTENT_GROUP_PROTOCOL;
    }
    profile.topics = list_readable_topics(op, &subscription);
    if (!kafka_member_fits(g, m, &profile)) {
        return KAFKA_E_GROUP_MAX_SIZE_REACHED;
    }
    bool is_new = m == NULL, keeps_id = !is_new && strcmp(m->profile.id, profile.id) == 0;
    g->subscriptions_changed |= is_new || !kafka_member_is_classic(m) ||
                                !kafka_topic_names_equal(&profile.topics, &m->profile.topics);
    m = kafka_member_set(g, m, &profile);
    m->rejoin_deadline_ms = 0;
    kafka_member_renew(g, m);
    if (!kafka_consumer_update_target(g)) {
        if (!keeps_id) {
            kafka_consumer_remove(g, m);
            kafka_consumer_update_target(g);
        }
        return KAFKA_E_GROUP_MAX_SIZE_REACHED;
    }
    if (keeps_id) {
        mark_reported(g, m, &subscription);
    }
    release_unreported(g, m);
    kafka_consumer_reconcile(g, m);

    struct kafka_join_group_response *r = op->response;
    r->generation_id = m->epoch;
    r->protocol_type = g->protocol_type;
    r->protocol_name = m->profile.protocols[0].name;
    r->leader = ""; /* so that no member computes an assignment */
    r->member_id = m->profile.id;
    return 0;
}

/* ---- SyncGroup and Heartbeat ---- */

int16_t kafka_mixed_sync(struct kafka_group *g, struct kafka_member *m, struct kafka_group_op *op)
{
    const struct kafka_sync_group_request *q = op->request;
    struct kafka_sync_group_response *r = op->response;
    /* A member that joined before the conversion has the protocol that the group had then. */
    r->protocol_name = q->protocol_name != NULL ? q->protocol_name : m->profile.protocols[0].name;
    r->protocol_type = g->protocol_type;
    if ((q->protocol_type != NULL && strcmp(q->protocol_type, g->protocol_type) != 0) ||
        kafka_profile_metadata(&m->profile, r->protocol_name) == NULL) {
        return KAFKA_E_INCONSISTENT_GROUP_PROTOCOL;
    }
    r->assignment = kafka_mixed_assignment(g, m, &op->arena);
    return 0;
}

/* An eager member pauses for each rebalance, so it waits until all its new partitions are free. */
static bool can_take_partitions(const struct kafka_group *g, const struct kafka_member *m)
{
    bool any = false;
    struct kafka_partition_cursor c = {0};
    for (struct kafka_group_partition *p; (p = kafka_consumer_next_partition(g, &c)) != NULL;) {
        if (p->target == m && p->owner != m) {
            if (p->owner != NULL) {
                return false;
            }
            any = true;
        }
    }
    return any;
}

int16_t kafka_mixed_heartbeat(struct kafka_group *g, struct kafka_member *m)
{
    kafka_consumer_update_target(g);
    if (m->epoch == g->generation && m->rebalance_deadline_ms == 0 && !can_take_partitions(g, m)) {
        return 0;
    }
    if (m->rejoin_deadline_ms == 0) {
        m->rejoin_deadline_ms = kafka_groups_deadline(g->table, m->profile.rebalance_timeout_ms);
    }
    return KAFKA_E_REBALANCE_IN_PROGRESS;
}
