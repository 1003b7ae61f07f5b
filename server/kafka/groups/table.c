/* The table of groups: their lifetime, and the dispatch of operations and ticks. */
#include <stdio.h>

#include "server/kafka/groups/capacity.h"
#include "server/kafka/groups/classic.h"
#include "server/kafka/groups/consumer.h"
#include "server/kafka/groups/describe.h"
#include "server/kafka/groups/growth.h"
#include "server/kafka/groups/items.h"
#include "server/kafka/groups/mixed.h"
#include "server/kafka/groups/offsets.h"
#include "server/kafka/groups/pending_offsets.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/groups/shares.h"

struct kafka_groups *kafka_groups_new(const char *account)
{
    struct kafka_groups *t = xcalloc(1, sizeof *t);
    snprintf(t->account, sizeof t->account, "%s", account);
    STAILQ_INIT(&t->finished);
    t->deadline_ms = UINT64_MAX;
    t->retention_ms = KAFKA_GROUP_RETENTION_MS;
    return t;
}

static void free_elements(struct kafka_group_list *list)
{
    for (size_t i = 0; i < list->n; i++) {
        free(list->at[i]);
    }
    free(list->at);
}

static void free_group(struct kafka_group *g)
{
    for (size_t i = 0; i < g->members.n; i++) {
        struct kafka_member *m = g->members.at[i];
        kafka_classic_fail_waiting(g, m, KAFKA_E_NOT_COORDINATOR);
        kafka_member_free(m);
    }
    for (size_t i = 0; i < g->topics.n; i++) {
        free(((struct kafka_group_topic *)g->topics.at[i])->partitions);
    }
    free_elements(&g->topics);
    free_elements(&g->followed);
    free_elements(&g->offsets);
    free_elements(&g->parked);
    free_elements(&g->pending);
    free_elements(&g->pending_offsets);
    free_elements(&g->transactions);
    kafka_pieces_free(&g->stored);
    free(g->members.at);
    free(g->lags);
    free(g->protocol);
    free(g->protocol_type);
    kafka_group_count(g, 0);
    free(g->creator);
    free(g->name);
    free(g);
}

void kafka_groups_free(struct kafka_groups *t, struct kafka_group_ops *abandoned)
{
    for (size_t i = 0; i < t->groups.n; i++) {
        free_group(t->groups.at[i]);
    }
    STAILQ_CONCAT(abandoned, &t->finished);
    kafka_group_writes_free(&t->removals);
    kafka_group_writes_free(&t->decisions);
    kafka_group_writes_free(&t->late_removals);
    free(t->groups.at);
    free(t->changed.at);
    free(t);
}

uint64_t kafka_groups_deadline(struct kafka_groups *t, uint64_t after_ms)
{
    t->deadline_ms = min_u64(t->deadline_ms, t->now_ms + after_ms);
    return t->now_ms + after_ms;
}

bool kafka_groups_is_due(struct kafka_groups *t, uint64_t deadline_ms)
{
    if (deadline_ms > t->now_ms) {
        t->deadline_ms = min_u64(t->deadline_ms, deadline_ms);
        return false;
    }
    return deadline_ms != 0;
}

const struct map_stream *kafka_groups_topic(const struct kafka_groups *t, const char *name)
{
    const struct map_stream *s = cluster_map_stream(t->map, t->account, name);
    return s != NULL && !map_stream_hidden(s) && s->status != STREAM_DELETING ? s : NULL;
}

/* ---- groups ---- */

static int compare_name(const void *name, const void *group)
{
    return strcmp(name, ((const struct kafka_group *)group)->name);
}

struct kafka_group *kafka_group_find(const struct kafka_groups *t, const char *name)
{
    size_t index;
    return kafka_group_list_search(&t->groups, name, compare_name, &index);
}

struct kafka_group *kafka_group_next(const struct kafka_groups *t, const char *name)
{
    size_t index = 0;
    if (name != NULL && kafka_group_list_search(&t->groups, name, compare_name, &index) != NULL) {
        index++;
    }
    return index < t->groups.n ? t->groups.at[index] : NULL;
}

struct kafka_group *kafka_group_open(struct kafka_groups *t, const char *name)
{
    size_t index;
    struct kafka_group *g = kafka_group_list_search(&t->groups, name, compare_name, &index);
    if (g == NULL) {
        g = xcalloc(1, sizeof *g);
        g->table = t;
        g->name = xstrdup(name);
        g->generation = t->first_generation;
        g->protocol_type = xstrdup("");
        g->protocol = xstrdup("");
        kafka_group_resize(g, 0, KAFKA_ITEM_COST + strlen(name));
        kafka_group_list_insert(&t->groups, index, g);
    }
    return g;
}

void kafka_group_delete(struct kafka_group *g)
{
    struct kafka_groups *t = g->table;
    kafka_group_abort_transactions(g);
    while (g->offsets.n > 0) {
        kafka_group_offset_remove(g, g->offsets.n - 1);
    }
    kafka_group_parked_expire(g, true);
    kafka_group_items_remove(g);
    for (size_t i = 0; g->in_changed && i < t->changed.n; i++) {
        if (t->changed.at[i] == g) {
            kafka_group_list_remove(&t->changed, i);
        }
    }
    size_t index;
    kafka_group_list_search(&t->groups, g->name, compare_name, &index);
    kafka_group_list_remove(&t->groups, index);
    t->bytes -= g->charged_bytes;
    free_group(g);
}

/* Completes an operation or a tick for the group, which may be NULL or be deleted. */
static void settle_group(struct kafka_group *g)
{
    if (g != NULL && kafka_group_is_new(g) && g->pending.n == 0) {
        kafka_group_delete(g);
    } else if (g != NULL) {
        kafka_mixed_try_downgrade(g);
    }
}

static void follow_feature_level(struct kafka_groups *t)
{
    if (t->map->level >= FEATURE_LEVEL_KAFKA_GROUP_PAGES) {
        kafka_groups_extend(t);
    }
}

/* ---- operations ---- */

void kafka_groups_finish(struct kafka_groups *t, struct kafka_group_op *op, int16_t error)
{
    op->error = error;
    if (error != 0) {
        kafka_group_response_fail(op->api, op->request, op->response, &op->arena, error);
    }
    if (!kafka_encode(op->api->response, op->version, op->response, &op->encoded)) {
        out_free(&op->encoded);
    }
    op->response = NULL;
    STAILQ_INSERT_TAIL(&t->finished, op, next);
}

static int16_t handle_delete(struct kafka_group *g, struct kafka_group_op *op)
{
    if (kafka_group_is_new(g)) {
        return KAFKA_E_GROUP_ID_NOT_FOUND;
    }
    if (g->members.n > 0) {
        return KAFKA_E_NON_EMPTY_GROUP;
    }
    struct kafka_delete_groups_response *r = op->response;
    KAFKA_ARENA_ARRAY(&op->arena, r, results, 1);
    r->results->group_id = kafka_group_request_name(op->api, op->request);
    kafka_group_delete(g);
    return 0;
}

/* A handler fills in the response, and returns 0, an error or KAFKA_GROUP_DEFERRED. */
static const struct {
    int16_t (*run)(struct kafka_group *g, struct kafka_group_op *op);
    bool allows_empty_name; /* as in Kafka, for old clients that commit without a group */
} handlers[KAFKA_API_COUNT] = {
    [KAFKA_INDEX_JOIN_GROUP] = {kafka_classic_join, false},
    [KAFKA_INDEX_SYNC_GROUP] = {kafka_classic_sync, false},
    [KAFKA_INDEX_HEARTBEAT] = {kafka_classic_heartbeat, false},
    [KAFKA_INDEX_LEAVE_GROUP] = {kafka_classic_leave, false},
    [KAFKA_INDEX_CONSUMER_GROUP_HEARTBEAT] = {kafka_consumer_heartbeat, false},
    [KAFKA_INDEX_OFFSET_COMMIT] = {kafka_group_commit_offsets, true},
    [KAFKA_INDEX_TXN_OFFSET_COMMIT] = {kafka_group_commit_in_transaction, false},
    [KAFKA_INDEX_OFFSET_FETCH] = {kafka_group_fetch_offsets, true},
    [KAFKA_INDEX_OFFSET_DELETE] = {kafka_group_delete_offsets, false},
    [KAFKA_INDEX_DESCRIBE_GROUPS] = {kafka_classic_describe, true},
    [KAFKA_INDEX_CONSUMER_GROUP_DESCRIBE] = {kafka_consumer_describe, false},
    [KAFKA_INDEX_DELETE_GROUPS] = {handle_delete, true},
};

static int16_t dispatch(struct kafka_groups *t, struct kafka_group_op *op, const char *name)
{
    if (op->api->key == KAFKA_API_LIST_GROUPS) {
        return kafka_groups_list(t, op);
    }
    size_t index = (size_t)(op->api - kafka_apis);
    if (strlen(name) > KAFKA_GROUP_NAME_MAX ||
        (name[0] == '\0' && !handlers[index].allows_empty_name)) {
        return KAFKA_E_INVALID_GROUP_ID;
    }
    struct kafka_group *g = kafka_group_open(t, name);
    bool uses_group = index == KAFKA_INDEX_JOIN_GROUP || index == KAFKA_INDEX_OFFSET_COMMIT ||
                      index == KAFKA_INDEX_TXN_OFFSET_COMMIT ||
                      index == KAFKA_INDEX_CONSUMER_GROUP_HEARTBEAT;
    if (g->creator == NULL && op->user != NULL && t->extended && uses_group) {
        kafka_group_set_creator(g, op->user);
    }
    kafka_group_offsets_prune(g);
    kafka_growth_check(g);
    return handlers[index].run(g, op);
}

void kafka_groups_apply(struct kafka_groups *t, struct kafka_group_op *op)
{
    const char *name = kafka_group_request_name(op->api, op->request);
    op->response = kafka_array_new(&op->arena, op->api->response, op->api->response->size, 1);
    follow_feature_level(t);
    t->op = op;
    int16_t result = dispatch(t, op, name);
    t->op = NULL;
    if (result != KAFKA_GROUP_DEFERRED) {
        kafka_groups_finish(t, op, result);
    }
    settle_group(kafka_group_find(t, name));
    kafka_groups_evict(t);
}

void kafka_groups_tick(struct kafka_groups *t)
{
    t->deadline_ms = UINT64_MAX;
    for (size_t i = t->groups.n; i-- > 0;) {
        struct kafka_group *g = t->groups.at[i];
        kafka_growth_check(g);
        kafka_classic_expire_pending(g);
        if (g->consumer_protocol) {
            kafka_consumer_tick(g);
        } else {
            kafka_classic_tick(g);
        }
        settle_group(g);
    }
}

void kafka_groups_expire(struct kafka_groups *t, uint64_t expiry_ms)
{
    follow_feature_level(t);
    for (size_t i = t->groups.n; i-- > 0;) {
        struct kafka_group *g = t->groups.at[i];
        kafka_group_offsets_prune(g);
        kafka_group_parked_expire(g, false);
        kafka_growth_expire_markers(g);
        uint64_t retention_ms = g->offsets.n + g->parked.n > 0 ? kafka_group_offsets_retention_ms(g)
                                                               : KAFKA_UNUSED_GROUP_RETENTION_MS;
        if (!kafka_group_is_in_use(g) && g->active_ms + retention_ms <= expiry_ms) {
            if (g->offsets.n > 0) {
                kafka_group_report(g, KAFKA_EVENT_EXPIRED, NULL);
            }
            kafka_group_delete(g);
        }
    }
    kafka_groups_promote(t);
    kafka_groups_evict(t);
}
