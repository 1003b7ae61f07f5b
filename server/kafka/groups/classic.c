/* Rebalances and timeouts of the classic protocol. */
#include "server/kafka/groups/classic.h"

#include "server/kafka/groups/capacity.h"

/* ---- member ids that have not joined yet ---- */

bool kafka_classic_add_pending(struct kafka_group *g, const char *id, uint32_t timeout_ms)
{
    size_t len = strlen(id);
    if (g->members.n + g->pending.n >= KAFKA_GROUP_MEMBERS_MAX ||
        !kafka_group_fits(g, 0, KAFKA_MEMBER_COST + len)) {
        return false;
    }
    struct kafka_pending_member *p = xmalloc(sizeof *p + len + 1);
    p->deadline_ms = kafka_groups_deadline(g->table, timeout_ms);
    memcpy(p->id, id, len + 1);
    kafka_group_list_append(&g->pending, p);
    kafka_group_resize(g, 0, KAFKA_MEMBER_COST + len);
    return true;
}

static void remove_pending(struct kafka_group *g, size_t index)
{
    struct kafka_pending_member *p = g->pending.at[index];
    kafka_group_resize(g, KAFKA_MEMBER_COST + strlen(p->id), 0);
    kafka_group_list_remove(&g->pending, index);
    free(p);
}

bool kafka_classic_take_pending(struct kafka_group *g, const char *id)
{
    for (size_t i = 0; i < g->pending.n; i++) {
        const struct kafka_pending_member *p = g->pending.at[i];
        if (strcmp(p->id, id) == 0) {
            remove_pending(g, i);
            kafka_groups_deadline(g->table, 0); /* a rebalance may have waited only for this id */
            return true;
        }
    }
    return false;
}

void kafka_classic_expire_pending(struct kafka_group *g)
{
    for (size_t i = g->pending.n; i-- > 0;) {
        const struct kafka_pending_member *p = g->pending.at[i];
        if (kafka_groups_is_due(g->table, p->deadline_ms)) {
            remove_pending(g, i);
        }
    }
}

/* ---- protocols ---- */

bool kafka_classic_all_support(const struct kafka_group *g, const char *protocol)
{
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_member *m = g->members.at[i];
        if (kafka_member_is_classic(m) && kafka_profile_metadata(&m->profile, protocol) == NULL) {
            return false;
        }
    }
    return true;
}

static size_t find_preferred(const struct kafka_profile *p, const char *const *common, size_t n)
{
    for (size_t i = 0; i < p->n_protocols; i++) {
        for (size_t k = 0; k < n; k++) {
            if (strcmp(p->protocols[i].name, common[k]) == 0) {
                return k;
            }
        }
    }
    return 0;
}

const char *kafka_classic_select_protocol(const struct kafka_group *g)
{
    const struct kafka_member *first = g->members.at[0];
    const char *common[KAFKA_GROUP_PROTOCOLS_MAX] = {""};
    size_t votes[KAFKA_GROUP_PROTOCOLS_MAX] = {0}, n = 0, best = 0;
    for (size_t i = 0; i < first->profile.n_protocols; i++) {
        if (kafka_classic_all_support(g, first->profile.protocols[i].name)) {
            common[n++] = first->profile.protocols[i].name;
        }
    }
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_member *m = g->members.at[i];
        size_t vote = find_preferred(&m->profile, common, n);
        votes[vote]++;
        best = votes[vote] > votes[best] ? vote : best;
    }
    return common[best];
}

/* ---- rebalances ---- */

static void fail_request(struct kafka_group *g, struct kafka_member *m,
                         struct kafka_group_op **waiting, int16_t error)
{
    if (*waiting != NULL) {
        kafka_groups_finish(g->table, *waiting, error);
        *waiting = NULL;
        kafka_member_renew(g, m);
    }
}

void kafka_classic_fail_waiting(struct kafka_group *g, struct kafka_member *m, int16_t error)
{
    fail_request(g, m, &m->join, error);
    fail_request(g, m, &m->sync, error);
}

void kafka_classic_remove(struct kafka_group *g, struct kafka_member *m)
{
    kafka_classic_fail_waiting(g, m, KAFKA_E_UNKNOWN_MEMBER_ID);
    kafka_member_remove(g, m);
}

static uint64_t rebalance_deadline(const struct kafka_group *g)
{
    uint64_t timeout_ms = 0;
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_member *m = g->members.at[i];
        timeout_ms = max_u64(timeout_ms, m->profile.rebalance_timeout_ms);
    }
    return kafka_groups_deadline(g->table, timeout_ms);
}

void kafka_classic_fill_join(const struct kafka_group *g, const struct kafka_member *m,
                             struct kafka_group_op *op)
{
    struct kafka_join_group_response *r = op->response;
    r->generation_id = g->generation;
    r->protocol_type = g->protocol_type;
    r->protocol_name = g->protocol;
    r->leader = g->leader->profile.id;
    r->member_id = m->profile.id;
    KAFKA_ARENA_ARRAY(&op->arena, r, members, m == g->leader ? g->members.n : 0);
    for (int32_t i = 0; i < r->n_members; i++) {
        const struct kafka_member *other = g->members.at[i];
        const struct kafka_bytes *metadata = kafka_profile_metadata(&other->profile, g->protocol);
        r->members[i].member_id = other->profile.id;
        r->members[i].group_instance_id = other->profile.instance_id;
        r->members[i].metadata = metadata != NULL ? *metadata : (struct kafka_bytes){0};
    }
}

/* Keeps the leader if it has rejoined, and otherwise prefers a member that has completed a
 * rebalance before. Returns false if no member has rejoined. */
static bool elect_leader(struct kafka_group *g)
{
    if (g->leader != NULL && g->leader->join != NULL) {
        return true;
    }
    struct kafka_member *best = NULL;
    for (size_t i = 0; i < g->members.n; i++) {
        struct kafka_member *m = g->members.at[i];
        bool is_better =
            best == NULL || (best->profile.assignment.len == 0 && m->profile.assignment.len > 0);
        best = m->join != NULL && is_better ? m : best;
    }
    g->leader = best != NULL ? best : g->leader;
    return best != NULL;
}

static void start_generation(struct kafka_group *g)
{
    bool empty = g->members.n == 0;
    g->generation = g->generation % INT32_MAX + 1;
    g->state = empty ? KAFKA_CLASSIC_EMPTY : KAFKA_CLASSIC_COMPLETING;
    g->delay_deadline_ms = 0;
    kafka_group_set_string(g, &g->protocol, empty ? "" : kafka_classic_select_protocol(g));
    kafka_group_mark_dirty(g);
    uint64_t sync_deadline_ms = rebalance_deadline(g);
    for (size_t i = 0; i < g->members.n; i++) {
        struct kafka_member *m = g->members.at[i];
        m->rebalance_deadline_ms = sync_deadline_ms;
        if (m->join != NULL) {
            kafka_classic_fill_join(g, m, m->join);
            kafka_groups_finish(g->table, m->join, 0);
            m->join = NULL;
            kafka_member_renew(g, m);
        }
    }
}

static bool all_have_joined(const struct kafka_group *g)
{
    for (size_t i = 0; i < g->members.n; i++) {
        if (((const struct kafka_member *)g->members.at[i])->join == NULL) {
            return false;
        }
    }
    return g->pending.n == 0;
}

static void try_complete_join(struct kafka_group *g)
{
    bool ready = g->delay_deadline_ms != 0 ? kafka_groups_is_due(g->table, g->delay_deadline_ms)
                                           : all_have_joined(g);
    if (!ready && g->members.n > 0 && !kafka_groups_is_due(g->table, g->join_deadline_ms)) {
        return;
    }
    for (size_t i = g->members.n; i-- > 0;) {
        struct kafka_member *m = g->members.at[i];
        if (m->join == NULL && m->profile.instance_id == NULL) {
            kafka_classic_remove(g, m);
        }
    }
    if (g->members.n == 0 || elect_leader(g)) {
        start_generation(g);
    } else { /* only absent static members remain, until their sessions end */
        g->join_deadline_ms = rebalance_deadline(g);
    }
}

void kafka_classic_rebalance(struct kafka_group *g)
{
    if (g->state != KAFKA_CLASSIC_PREPARING) {
        for (size_t i = 0; i < g->members.n; i++) {
            struct kafka_member *m = g->members.at[i];
            fail_request(g, m, &m->sync, KAFKA_E_REBALANCE_IN_PROGRESS);
            m->rebalance_deadline_ms = 0;
        }
        g->state = KAFKA_CLASSIC_PREPARING;
        g->join_deadline_ms = rebalance_deadline(g);
        kafka_group_mark_dirty(g);
    }
    try_complete_join(g);
}

void kafka_classic_resume(struct kafka_group *g)
{
    if (g->state == KAFKA_CLASSIC_PREPARING) {
        g->join_deadline_ms = rebalance_deadline(g);
    } else if (g->state == KAFKA_CLASSIC_COMPLETING) {
        g->leader->rebalance_deadline_ms = rebalance_deadline(g);
    }
}

void kafka_classic_tick(struct kafka_group *g)
{
    size_t before = g->members.n;
    for (size_t i = before; i-- > 0;) {
        struct kafka_member *m = g->members.at[i];
        /* A client cannot send heartbeats while its connection waits for a response. */
        if (m->join == NULL && m->sync == NULL &&
            (kafka_groups_is_due(g->table, m->session_deadline_ms) ||
             kafka_groups_is_due(g->table, m->rebalance_deadline_ms))) {
            kafka_classic_remove(g, m);
        }
    }
    if (g->members.n < before || g->state == KAFKA_CLASSIC_PREPARING) {
        kafka_classic_rebalance(g);
    }
}
