/* JoinGroup, SyncGroup, Heartbeat and LeaveGroup. */
#include "server/kafka/groups/capacity.h"
#include "server/kafka/groups/classic.h"
#include "server/kafka/groups/consumer.h"
#include "server/kafka/groups/growth.h"
#include "server/kafka/groups/mixed.h"

enum {
    JOIN_NEEDS_ID_VERSION = 4,
    JOIN_SKIPS_ASSIGNMENT_VERSION = 9,
    LEAVE_LISTS_MEMBERS_VERSION = 3,
    PROTOCOL_NAME_MAX = 128 /* also of a protocol type */
};

static int16_t identify_member(const struct kafka_group *g, const char *id, const char *instance_id,
                               struct kafka_member **member)
{
    *member =
        instance_id != NULL ? kafka_member_find_static(g, instance_id) : kafka_member_find(g, id);
    if (*member == NULL) {
        return KAFKA_E_UNKNOWN_MEMBER_ID;
    }
    if (strcmp((*member)->profile.id, id) != 0) {
        return KAFKA_E_FENCED_INSTANCE_ID;
    }
    return kafka_member_is_classic(*member) ? 0 : KAFKA_E_UNKNOWN_MEMBER_ID;
}

int16_t kafka_classic_validate(struct kafka_group *g, const char *id, const char *instance_id,
                               int32_t generation, struct kafka_member **member)
{
    int16_t error = identify_member(g, id, instance_id, member);
    if (error != 0) {
        return error;
    }
    if (generation != (g->consumer_protocol ? (*member)->epoch : g->generation)) {
        return KAFKA_E_ILLEGAL_GENERATION;
    }
    kafka_member_renew(g, *member);
    return 0;
}

/* ---- JoinGroup ---- */

static bool protocols_are_compatible(const struct kafka_group *g,
                                     const struct kafka_join_group_request *q)
{
    if (q->protocol_type[0] == '\0' || strlen(q->protocol_type) > PROTOCOL_NAME_MAX ||
        q->n_protocols > KAFKA_GROUP_PROTOCOLS_MAX) {
        return false;
    }
    if (g->members.n > 0 && ((g->consumer_protocol && !g->table->extended) ||
                             strcmp(g->protocol_type, q->protocol_type) != 0)) {
        return false;
    }
    bool common = false;
    for (int32_t i = 0; i < q->n_protocols; i++) {
        if (strlen(q->protocols[i].name) > PROTOCOL_NAME_MAX) {
            return false;
        }
        common = common || kafka_classic_all_support(g, q->protocols[i].name);
    }
    return common;
}

static bool protocols_are_equal(const struct kafka_profile *a, const struct kafka_profile *b)
{
    bool equal = a->n_protocols == b->n_protocols;
    for (size_t i = 0; equal && i < a->n_protocols; i++) {
        struct kafka_bytes x = a->protocols[i].metadata, y = b->protocols[i].metadata;
        equal = strcmp(a->protocols[i].name, b->protocols[i].name) == 0 && x.len == y.len &&
                (x.len == 0 || memcmp(x.data, y.data, x.len) == 0);
    }
    return equal;
}

/* Returns the profile that the request gives to `m`, which is NULL for a new member. */
static struct kafka_profile make_profile(const struct kafka_group_op *op,
                                         const struct kafka_member *m, const char *id)
{
    const struct kafka_join_group_request *q = op->request;
    int32_t rebalance_ms =
        q->rebalance_timeout_ms > 0 ? q->rebalance_timeout_ms : q->session_timeout_ms;
    return (struct kafka_profile){
        .id = id,
        .client_id = op->client_id,
        .client_host = op->client_host,
        .instance_id = m != NULL ? m->profile.instance_id : q->group_instance_id,
        .session_timeout_ms = (uint32_t)q->session_timeout_ms,
        .rebalance_timeout_ms = (uint32_t)rebalance_ms,
        .protocols = q->protocols,
        .n_protocols = (size_t)q->n_protocols,
        .assignment = m != NULL ? m->profile.assignment : (struct kafka_bytes){0}};
}

static int16_t wait_for_rebalance(struct kafka_group *g, struct kafka_member *m,
                                  struct kafka_group_op *op)
{
    kafka_classic_fail_waiting(g, m, KAFKA_E_REBALANCE_IN_PROGRESS);
    m->join = op;
    kafka_classic_rebalance(g);
    return KAFKA_GROUP_DEFERRED;
}

static int16_t add_member(struct kafka_group *g, struct kafka_group_op *op, const char *id)
{
    const struct kafka_join_group_request *q = op->request;
    const struct kafka_profile profile = make_profile(op, NULL, id);
    if (g->consumer_protocol && g->members.n > 0) {
        return kafka_mixed_join(g, NULL, op, profile);
    }
    if (!kafka_member_fits(g, NULL, &profile)) {
        return KAFKA_E_GROUP_MAX_SIZE_REACHED;
    }
    if (g->members.n == 0 || g->delay_deadline_ms != 0) {
        g->delay_deadline_ms = kafka_groups_deadline(g->table, KAFKA_INITIAL_REBALANCE_DELAY_MS);
    }
    g->consumer_protocol = false;
    kafka_group_set_string(g, &g->protocol_type, q->protocol_type);
    return wait_for_rebalance(g, kafka_member_set(g, NULL, &profile), op);
}

/* A restarted static member takes over its assignment, and its previous id is fenced. */
static int16_t replace_static_member(struct kafka_group *g, struct kafka_member *m,
                                     struct kafka_group_op *op, const char *id)
{
    const struct kafka_profile profile = make_profile(op, m, id);
    if (g->consumer_protocol) {
        return kafka_mixed_join(g, m, op, profile);
    }
    if (!kafka_member_fits(g, m, &profile)) {
        return KAFKA_E_GROUP_MAX_SIZE_REACHED;
    }
    size_t size = strlen(m->profile.id) + 1;
    const char *old_id = memcpy(kafka_array_new(&op->arena, NULL, 1, size), m->profile.id, size);
    kafka_classic_fail_waiting(g, m, KAFKA_E_FENCED_INSTANCE_ID);
    kafka_member_set(g, m, &profile);
    if (g->state != KAFKA_CLASSIC_STABLE ||
        strcmp(kafka_classic_select_protocol(g), g->protocol) != 0) {
        return wait_for_rebalance(g, m, op);
    }
    kafka_member_renew(g, m);
    kafka_classic_fill_join(g, m, op);
    struct kafka_join_group_response *r = op->response;
    r->skip_assignment = m == g->leader;
    if (r->skip_assignment && op->version < JOIN_SKIPS_ASSIGNMENT_VERSION) {
        r->leader = old_id; /* so that the client does not compute an assignment */
        r->n_members = 0;
    }
    return 0;
}

static int16_t join_without_id(struct kafka_group *g, struct kafka_group_op *op)
{
    const struct kafka_join_group_request *q = op->request;
    bool is_static = q->group_instance_id != NULL;
    const char *id = kafka_member_make_id(op, is_static ? q->group_instance_id : op->client_id);
    struct kafka_member *m = kafka_member_find_static(g, q->group_instance_id);
    if (m != NULL) {
        return replace_static_member(g, m, op, id);
    }
    if (is_static || op->version < JOIN_NEEDS_ID_VERSION) {
        return add_member(g, op, id);
    }
    if (!kafka_classic_add_pending(g, id, (uint32_t)q->session_timeout_ms)) {
        return KAFKA_E_GROUP_MAX_SIZE_REACHED;
    }
    ((struct kafka_join_group_response *)op->response)->member_id = id;
    return KAFKA_E_MEMBER_ID_REQUIRED;
}

static int16_t rejoin(struct kafka_group *g, struct kafka_member *m, struct kafka_group_op *op)
{
    const struct kafka_profile profile = make_profile(op, m, m->profile.id);
    if (g->consumer_protocol) {
        return kafka_mixed_join(g, m, op, profile);
    }
    /* The leader of a stable group rejoins to force a rebalance, such as for new partitions. */
    bool may_be_retry = g->state == KAFKA_CLASSIC_COMPLETING ||
                        (g->state == KAFKA_CLASSIC_STABLE && m != g->leader);
    if (may_be_retry && protocols_are_equal(&m->profile, &profile)) {
        kafka_member_renew(g, m);
        kafka_classic_fill_join(g, m, op);
        return 0;
    }
    if (!kafka_member_fits(g, m, &profile)) {
        return KAFKA_E_GROUP_MAX_SIZE_REACHED;
    }
    return wait_for_rebalance(g, kafka_member_set(g, m, &profile), op);
}

int16_t kafka_classic_join(struct kafka_group *g, struct kafka_group_op *op)
{
    const struct kafka_join_group_request *q = op->request;
    if (q->session_timeout_ms < KAFKA_SESSION_MIN_MS ||
        q->session_timeout_ms > KAFKA_SESSION_MAX_MS) {
        return KAFKA_E_INVALID_SESSION_TIMEOUT;
    }
    if (!protocols_are_compatible(g, q)) {
        return KAFKA_E_INCONSISTENT_GROUP_PROTOCOL;
    }
    if (q->member_id[0] == '\0') {
        return join_without_id(g, op);
    }
    if (q->group_instance_id == NULL && kafka_classic_take_pending(g, q->member_id)) {
        return add_member(g, op, q->member_id);
    }
    struct kafka_member *m;
    int16_t error = identify_member(g, q->member_id, q->group_instance_id, &m);
    if (error != 0) {
        return error;
    }
    return rejoin(g, m, op);
}

/* ---- SyncGroup ---- */

/* Gives each member its assignment from the leader's request. Returns false at a limit. */
static bool set_assignments(struct kafka_group *g, struct kafka_group_op *op)
{
    const struct kafka_sync_group_request *q = op->request;
    if (q->n_assignments > KAFKA_GROUP_MEMBERS_MAX) {
        return false;
    }
    struct kafka_bytes *assigned =
        kafka_array_new(&op->arena, NULL, sizeof *assigned, g->members.n);
    for (int32_t i = 0; i < q->n_assignments; i++) {
        const struct kafka_member *m = kafka_member_find(g, q->assignments[i].member_id);
        if (m != NULL) {
            assigned[m->index] = q->assignments[i].assignment;
        }
    }
    size_t old_bytes = 0, new_bytes = 0;
    for (size_t i = 0; i < g->members.n; i++) {
        old_bytes += ((const struct kafka_member *)g->members.at[i])->profile.assignment.len;
        new_bytes += assigned[i].len;
    }
    if (!kafka_group_fits(g, old_bytes, new_bytes)) {
        return false;
    }
    for (size_t i = 0; i < g->members.n; i++) {
        struct kafka_member *m = g->members.at[i];
        struct kafka_profile profile = m->profile;
        profile.assignment = assigned[i];
        kafka_member_set(g, m, &profile);
    }
    return true;
}

static void finish_syncs(struct kafka_group *g)
{
    for (size_t i = 0; i < g->members.n; i++) {
        struct kafka_member *m = g->members.at[i];
        if (m->sync != NULL) {
            struct kafka_sync_group_response *r = m->sync->response;
            r->protocol_type = g->protocol_type;
            r->protocol_name = g->protocol;
            r->assignment = m->profile.assignment;
            kafka_groups_finish(g->table, m->sync, 0);
            m->sync = NULL;
            kafka_member_renew(g, m);
        }
    }
}

int16_t kafka_classic_sync(struct kafka_group *g, struct kafka_group_op *op)
{
    const struct kafka_sync_group_request *q = op->request;
    struct kafka_member *m;
    int16_t error =
        kafka_classic_validate(g, q->member_id, q->group_instance_id, q->generation_id, &m);
    if (error != 0) {
        return error;
    }
    if (g->consumer_protocol) {
        return kafka_mixed_sync(g, m, op);
    }
    if (g->state == KAFKA_CLASSIC_PREPARING) { /* first: a conversion may change the protocol */
        return KAFKA_E_REBALANCE_IN_PROGRESS;
    }
    if ((q->protocol_type != NULL && strcmp(q->protocol_type, g->protocol_type) != 0) ||
        (q->protocol_name != NULL && strcmp(q->protocol_name, g->protocol) != 0)) {
        return KAFKA_E_INCONSISTENT_GROUP_PROTOCOL;
    }
    if (g->state == KAFKA_CLASSIC_COMPLETING && m == g->leader) {
        if (!set_assignments(g, op)) {
            kafka_classic_rebalance(g);
            return KAFKA_E_GROUP_MAX_SIZE_REACHED;
        }
        g->state = KAFKA_CLASSIC_STABLE;
        kafka_group_mark_dirty(g);
        kafka_growth_note_assignments(g);
    }
    kafka_classic_fail_waiting(g, m, KAFKA_E_REBALANCE_IN_PROGRESS);
    m->sync = op;
    m->rebalance_deadline_ms = 0;
    if (g->state == KAFKA_CLASSIC_STABLE) {
        finish_syncs(g);
    }
    return KAFKA_GROUP_DEFERRED;
}

/* ---- Heartbeat and LeaveGroup ---- */

int16_t kafka_classic_heartbeat(struct kafka_group *g, struct kafka_group_op *op)
{
    const struct kafka_heartbeat_request *q = op->request;
    struct kafka_member *m;
    int16_t error =
        kafka_classic_validate(g, q->member_id, q->group_instance_id, q->generation_id, &m);
    if (error == 0 && g->consumer_protocol) {
        return kafka_mixed_heartbeat(g, m);
    }
    kafka_growth_rebalance(g);
    if (error == 0 && g->state == KAFKA_CLASSIC_PREPARING) {
        return KAFKA_E_REBALANCE_IN_PROGRESS;
    }
    return error;
}

/* Administrators also use LeaveGroup: for either protocol, and with only an instance id. */
static int16_t remove_leaving(struct kafka_group *g, const char *id, const char *instance_id)
{
    if (kafka_classic_take_pending(g, id)) {
        return 0;
    }
    struct kafka_member *m =
        instance_id != NULL ? kafka_member_find_static(g, instance_id) : kafka_member_find(g, id);
    if (m == NULL) {
        return KAFKA_E_UNKNOWN_MEMBER_ID;
    }
    if (id[0] != '\0' && strcmp(m->profile.id, id) != 0) {
        return KAFKA_E_FENCED_INSTANCE_ID;
    }
    if (g->consumer_protocol) {
        kafka_consumer_remove(g, m);
    } else {
        kafka_classic_remove(g, m);
    }
    return 0;
}

int16_t kafka_classic_leave(struct kafka_group *g, struct kafka_group_op *op)
{
    const struct kafka_leave_group_request *q = op->request;
    struct kafka_leave_group_response *r = op->response;
    if (q->n_members > KAFKA_GROUP_MEMBERS_MAX) {
        return KAFKA_E_INVALID_REQUEST;
    }
    size_t before = g->members.n;
    if (op->version < LEAVE_LISTS_MEMBERS_VERSION) {
        r->error_code = remove_leaving(g, q->member_id, NULL);
    }
    KAFKA_ARENA_ARRAY(&op->arena, r, members, q->n_members);
    for (int32_t i = 0; i < q->n_members; i++) {
        struct kafka_leave_group_response_member *out = &r->members[i];
        out->member_id = q->members[i].member_id;
        out->group_instance_id = q->members[i].group_instance_id;
        out->error_code = remove_leaving(g, out->member_id, out->group_instance_id);
    }
    if (g->members.n < before && g->consumer_protocol) {
        kafka_consumer_update_target(g);
    } else if (g->members.n < before) {
        kafka_classic_rebalance(g);
    }
    return r->error_code;
}
