/* ConsumerGroupHeartbeat, with which a member joins, subscribes, reconciles and leaves. */
#include "server/kafka/groups/assignors.h"
#include "server/kafka/groups/consumer.h"
#include "server/kafka/groups/mixed.h"
#include "server/kafka/groups/topic_regex.h"

enum {
    CLIENT_MAKES_ID_VERSION = 1,
    RECONCILING_HEARTBEAT_MS = 500 /* so that a released partition soon has its new owner */
};

#define SIZE_LIMIT_MESSAGE "the group or its coordinator has reached a size limit"

static int16_t refuse(struct kafka_group_op *op, int16_t error, const char *message)
{
    ((struct kafka_consumer_group_heartbeat_response *)op->response)->error_message = message;
    return error;
}

/* Clients omit unchanged fields, except when they join and after an error. */
static bool has_all_fields(const struct kafka_consumer_group_heartbeat_request *q)
{
    return q->rebalance_timeout_ms >= 0 && q->n_topic_partitions >= 0 &&
           (q->n_subscribed_topic_names >= 0 || q->subscribed_topic_regex != NULL);
}

static const char *find_invalid_field(const struct kafka_group_op *op)
{
    const struct kafka_consumer_group_heartbeat_request *q = op->request;
    bool joins = q->member_epoch == KAFKA_EPOCH_JOIN;
    if (q->member_id[0] == '\0' && (!joins || op->version >= CLIENT_MAKES_ID_VERSION)) {
        return "the member id is empty";
    }
    if (q->instance_id != NULL && q->instance_id[0] == '\0') {
        return "the instance id is empty";
    }
    if (joins && (!has_all_fields(q) || q->n_topic_partitions > 0)) {
        return "joining needs a rebalance timeout, a subscription and an empty list of partitions";
    }
    if (q->member_epoch == KAFKA_EPOCH_STATIC_LEAVE && q->instance_id == NULL) {
        return "only a static member can leave temporarily";
    }
    return q->member_epoch < KAFKA_EPOCH_STATIC_LEAVE ? "the member epoch is invalid" : NULL;
}

static int16_t validate_request(const struct kafka_group *g, struct kafka_group_op *op)
{
    const struct kafka_consumer_group_heartbeat_request *q = op->request;
    const char *invalid = find_invalid_field(op);
    if (invalid != NULL) {
        return refuse(op, KAFKA_E_INVALID_REQUEST, invalid);
    }
    if (q->server_assignor != NULL && !kafka_assignor_exists(q->server_assignor)) {
        return refuse(op, KAFKA_E_UNSUPPORTED_ASSIGNOR, "the assignors are uniform and range");
    }
    for (int32_t i = 0; i < q->n_subscribed_topic_names; i++) {
        if (!op->allows(op, KAFKA_CHECK_TOPIC, q->subscribed_topic_names[i])) {
            return KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
        }
    }
    if (!g->consumer_protocol && g->members.n > 0 &&
        (!g->table->extended || strcmp(g->protocol_type, KAFKA_CONSUMER_PROTOCOL_TYPE) != 0)) {
        return refuse(op, KAFKA_E_GROUP_ID_NOT_FOUND,
                      "the group has members with the classic protocol: stop them first");
    }
    return 0;
}

/* Finds the request's member, which is NULL for a new one. */
static int16_t identify_member(const struct kafka_group *g,
                               const struct kafka_consumer_group_heartbeat_request *q,
                               struct kafka_member **member)
{
    bool joins = q->member_epoch == KAFKA_EPOCH_JOIN;
    struct kafka_member *by_id = kafka_member_find(g, q->member_id);
    *member = q->instance_id != NULL ? kafka_member_find_static(g, q->instance_id) : by_id;
    if (*member == NULL) {
        return joins && by_id == NULL ? 0 : KAFKA_E_UNKNOWN_MEMBER_ID;
    }
    if (*member == by_id) {
        return kafka_member_is_classic(by_id) ? KAFKA_E_UNKNOWN_MEMBER_ID : 0;
    }
    if (!joins || by_id != NULL) {
        return KAFKA_E_FENCED_INSTANCE_ID;
    }
    /* A static member with the classic protocol stops without a request. */
    bool released =
        (*member)->epoch == KAFKA_EPOCH_STATIC_LEAVE || kafka_member_is_classic(*member);
    return released ? 0 : KAFKA_E_UNRELEASED_INSTANCE_ID;
}

/* What the partitions that a client reports include. A missing list may include anything. */
struct kafka_reported_partitions {
    bool revoking, foreign;
};

static struct kafka_reported_partitions
classify_reported(const struct kafka_group *g, const struct kafka_member *m,
                  const struct kafka_consumer_group_heartbeat_request *q)
{
    bool missing = q->n_topic_partitions < 0;
    struct kafka_reported_partitions reported = {missing, missing};
    for (int32_t i = 0; i < q->n_topic_partitions; i++) {
        for (int32_t k = 0; k < q->topic_partitions[i].n_partitions; k++) {
            const struct kafka_group_partition *p = kafka_consumer_partition(
                g, q->topic_partitions[i].topic_id, q->topic_partitions[i].partitions[k]);
            bool owned = p != NULL && p->owner == m;
            reported.foreign |= !owned;
            reported.revoking |= owned && p->revoking;
        }
    }
    return reported;
}

/* The previous epoch is accepted because the response with the current one may have been lost. */
static bool epoch_is_valid(const struct kafka_group *g, const struct kafka_member *m,
                           const struct kafka_consumer_group_heartbeat_request *q)
{
    return q->member_epoch == m->epoch ||
           (q->member_epoch == m->previous_epoch && m->epoch != KAFKA_EPOCH_STATIC_LEAVE &&
            !classify_reported(g, m, q).foreign);
}

static bool strings_are_equal(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

/* Returns the member's profile with the fields that the request sets. */
static struct kafka_profile merge_profile(const struct kafka_member *m, struct kafka_group_op *op)
{
    const struct kafka_consumer_group_heartbeat_request *q = op->request;
    bool inherits_instance = m != NULL && q->instance_id == NULL;
    struct kafka_profile p = {.instance_id =
                                  inherits_instance ? m->profile.instance_id : q->instance_id,
                              .session_timeout_ms = KAFKA_CONSUMER_SESSION_MS};
    if (m != NULL && q->member_epoch != KAFKA_EPOCH_JOIN) {
        p = m->profile;
    }
    p.id = q->member_id[0] != '\0' ? q->member_id : kafka_member_make_id(op, op->client_id);
    p.client_id = op->client_id;
    p.client_host = op->client_host;
    p.rack = q->rack_id != NULL ? q->rack_id : p.rack;
    p.assignor = q->server_assignor != NULL ? q->server_assignor : p.assignor;
    if (q->rebalance_timeout_ms >= 0) {
        p.rebalance_timeout_ms = (uint32_t)q->rebalance_timeout_ms;
    }
    if (q->subscribed_topic_regex != NULL) {
        p.regex = q->subscribed_topic_regex[0] != '\0' ? q->subscribed_topic_regex : NULL;
        p.matched.n = 0;
    }
    if (q->n_subscribed_topic_names >= 0) {
        p.topics.n = (size_t)q->n_subscribed_topic_names;
        p.topics.names = kafka_array_new(&op->arena, NULL, sizeof *p.topics.names, p.topics.n);
        for (size_t i = 0; i < p.topics.n; i++) {
            p.topics.names[i] = q->subscribed_topic_names[i];
        }
        kafka_topic_names_sort(&p.topics);
    }
    return p;
}

/* Continues or starts a pass of the pattern over the topics, unless p->matched is current. Returns
 * NULL or a message about the pattern. scan->regex stays NULL if nothing was matched. */
static const char *match_pattern(const struct kafka_group *g, const struct kafka_member *m,
                                 struct kafka_group_op *op, struct kafka_profile *p,
                                 struct kafka_regex_scan *scan)
{
    const struct kafka_consumer_group_heartbeat_request *q = op->request;
    bool same = m != NULL && strings_are_equal(p->regex, m->profile.regex);
    if (p->regex == NULL || (same && q->subscribed_topic_regex == NULL && m->regex_next == NULL &&
                             m->regex_map_version == g->table->map->version &&
                             m->regex_access_version == op->access_version)) {
        return NULL;
    }
    scan->regex = p->regex;
    if (same) {
        scan->from = m->regex_next;
        scan->previous = m->profile.matched;
    }
    const char *message = kafka_topic_regex_scan(g, op, scan);
    p->matched = scan->matched;
    return message;
}

static void save_scan(const struct kafka_group *g, struct kafka_member *m,
                      const struct kafka_group_op *op, const struct kafka_regex_scan *scan)
{
    if (scan->regex != NULL && scan->from == NULL) {
        m->regex_map_version = g->table->map->version;
        m->regex_access_version = op->access_version;
    }
    free(m->regex_next);
    m->regex_next = scan->next != NULL ? xstrdup(scan->next) : NULL;
}

/* Makes a classic group a consumer group that can take the profile. */
static int16_t convert_group(struct kafka_group *g, const struct kafka_member *m,
                             struct kafka_group_op *op, const struct kafka_profile *p)
{
    if (g->members.n == 0) {
        g->consumer_protocol = true;
        kafka_group_set_string(g, &g->protocol_type, KAFKA_CONSUMER_PROTOCOL_TYPE);
        return 0;
    }
    const char *message = NULL;
    int16_t error = kafka_mixed_upgrade(g, op, &message);
    if (error == 0 && !kafka_member_fits(g, m, p)) { /* the group then changes back */
        return refuse(op, KAFKA_E_GROUP_MAX_SIZE_REACHED, SIZE_LIMIT_MESSAGE);
    }
    return refuse(op, error, message);
}

/* Updates or adds the member, which does not change on error. */
static int16_t update_member(struct kafka_group *g, struct kafka_member **member,
                             struct kafka_group_op *op)
{
    struct kafka_member *m = *member;
    struct kafka_profile p = merge_profile(m, op);
    struct kafka_regex_scan scan = {0};
    const char *message = match_pattern(g, m, op, &p, &scan);
    if (message != NULL) {
        return refuse(op, KAFKA_E_INVALID_REGULAR_EXPRESSION, message);
    }
    if (!kafka_member_fits(g, m, &p)) {
        return refuse(op, KAFKA_E_GROUP_MAX_SIZE_REACHED, SIZE_LIMIT_MESSAGE);
    }
    int16_t error = g->consumer_protocol ? 0 : convert_group(g, m, op, &p);
    if (error != 0) {
        return error;
    }
    g->subscriptions_changed |= m == NULL || !strings_are_equal(p.assignor, m->profile.assignor) ||
                                !kafka_topic_names_equal(&p.topics, &m->profile.topics) ||
                                !kafka_topic_names_equal(&p.matched, &m->profile.matched);
    *member = m = kafka_member_set(g, m, &p);
    m->rejoin_deadline_ms = 0;
    save_scan(g, m, op, &scan);
    kafka_member_renew(g, m);
    return 0;
}

static void fill_assignment(const struct kafka_group *g, const struct kafka_member *m,
                            struct kafka_group_op *op)
{
    struct kafka_consumer_group_heartbeat_response *r = op->response;
    r->assignment = kafka_array_new(&op->arena, NULL, sizeof *r->assignment, 1);
    struct kafka_consumer_group_heartbeat_response_topic_partitions *out =
        KAFKA_ARENA_ARRAY(&op->arena, r->assignment, topic_partitions, g->topics.n);
    int32_t n = 0;
    for (size_t i = 0; i < g->topics.n; i++) {
        const struct kafka_group_topic *topic = g->topics.at[i];
        memcpy(out[n].topic_id, topic->id, sizeof topic->id);
        out[n].n_partitions =
            kafka_consumer_list_partitions(topic, m, false, &op->arena, &out[n].partitions);
        n += out[n].n_partitions > 0;
    }
    r->assignment->n_topic_partitions = n;
}

static void reconcile_member(struct kafka_group *g, struct kafka_member *m,
                             struct kafka_group_op *op)
{
    const struct kafka_consumer_group_heartbeat_request *q = op->request;
    struct kafka_consumer_group_heartbeat_response *r = op->response;
    int32_t old_epoch = m->epoch;
    if (!classify_reported(g, m, q).revoking) {
        kafka_consumer_release_revoked(g, m);
    }
    bool changed = kafka_consumer_reconcile(g, m);
    if (q->member_epoch == KAFKA_EPOCH_JOIN) { /* a joining client has nothing to revoke */
        kafka_consumer_release_revoked(g, m);
        kafka_consumer_reconcile(g, m);
    }
    if (m->epoch != old_epoch) {
        m->previous_epoch = q->member_epoch;
    }
    r->member_id = m->profile.id;
    r->member_epoch = m->epoch;
    bool settled = m->regex_next == NULL && kafka_consumer_is_stable(g);
    r->heartbeat_interval_ms = settled ? KAFKA_CONSUMER_HEARTBEAT_MS : RECONCILING_HEARTBEAT_MS;
    if (changed || has_all_fields(q) || q->member_epoch != old_epoch) {
        fill_assignment(g, m, op);
    }
}

static void leave_group(struct kafka_group *g, struct kafka_member *m, struct kafka_group_op *op)
{
    const struct kafka_consumer_group_heartbeat_request *q = op->request;
    struct kafka_consumer_group_heartbeat_response *r = op->response;
    r->member_id = q->member_id;
    r->member_epoch = q->member_epoch;
    if (q->member_epoch == KAFKA_EPOCH_STATIC_LEAVE) {
        kafka_consumer_release_revoked(g, m);
        m->epoch = KAFKA_EPOCH_STATIC_LEAVE;
        kafka_group_mark_dirty(g);
    } else {
        kafka_consumer_remove(g, m);
        kafka_consumer_update_target(g);
    }
}

int16_t kafka_consumer_heartbeat(struct kafka_group *g, struct kafka_group_op *op)
{
    const struct kafka_consumer_group_heartbeat_request *q = op->request;
    struct kafka_member *m = NULL;
    int16_t error = validate_request(g, op);
    if (error == 0) {
        error = identify_member(g, q, &m);
    }
    if (error != 0) {
        return error;
    }
    if (q->member_epoch < KAFKA_EPOCH_JOIN) {
        leave_group(g, m, op);
        return 0;
    }
    if (q->member_epoch > KAFKA_EPOCH_JOIN && !epoch_is_valid(g, m, q)) {
        return KAFKA_E_FENCED_MEMBER_EPOCH;
    }
    error = update_member(g, &m, op);
    if (error != 0) {
        return error;
    }
    if (!kafka_consumer_update_target(g)) {
        if (q->member_epoch == KAFKA_EPOCH_JOIN) {
            kafka_consumer_remove(g, m);
            kafka_consumer_update_target(g);
        }
        return refuse(op, KAFKA_E_GROUP_MAX_SIZE_REACHED, SIZE_LIMIT_MESSAGE);
    }
    reconcile_member(g, m, op);
    return 0;
}
