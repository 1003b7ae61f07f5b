/* The Kafka front's handlers for requests that name groups. */
#include "server/kafka/groups/authorize.h"
#include "server/kafka/groups/relay.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/handlers.h"
#include "server/kafka/topic_lookup.h"
#include "server/kafka/transaction_access.h"

enum { FETCH_HAS_ERROR_VERSION = 2, FETCH_LISTS_GROUPS_VERSION = 8 };

static void relay_whole(struct kafka_call *call)
{
    kafka_relay_start(call, (struct kafka_relay_plan){.n_parts = 1, .version = call->version});
}

void kafka_handle_join_group(struct kafka_call *call)
{
    relay_whole(call);
}

void kafka_handle_sync_group(struct kafka_call *call)
{
    relay_whole(call);
}

void kafka_handle_heartbeat(struct kafka_call *call)
{
    relay_whole(call);
}

void kafka_handle_leave_group(struct kafka_call *call)
{
    relay_whole(call);
}

void kafka_handle_consumer_group_heartbeat(struct kafka_call *call)
{
    relay_whole(call);
}

/* ---- requests with a list of groups ---- */

/* Defines a plan that relays each element of `inputs` to get one element of `outputs`. */
#define DEFINE_PLAN(name, inputs, outputs) \
    static bool split_##name(struct kafka_call *call, int32_t index, void *request) \
    { \
        (void)call; \
        struct kafka_##name##_request *part = request; \
        part->inputs += index; \
        part->n_##inputs = 1; \
        return true; \
    } \
    static void merge_##name(struct kafka_call *call, int32_t index, void *response) \
    { \
        struct kafka_##name##_response *whole = call->response, *part = response; \
        sluice_assert(part->n_##outputs == 1); \
        whole->outputs[index] = part->outputs[0]; \
    } \
    static struct kafka_relay_plan plan_##name(struct kafka_call *call) \
    { \
        const struct kafka_##name##_request *q = call->request; \
        struct kafka_##name##_response *r = call->response; \
        KAFKA_ARRAY(call, r, outputs, q->n_##inputs); \
        return (struct kafka_relay_plan){.n_parts = q->n_##inputs, \
                                         .version = call->version, \
                                         .split = split_##name, \
                                         .merge = merge_##name}; \
    }

DEFINE_PLAN(describe_groups, groups, groups)
DEFINE_PLAN(consumer_group_describe, group_ids, groups)
DEFINE_PLAN(delete_groups, groups_names, results)
DEFINE_PLAN(offset_fetch, groups, groups)

/* Defines a handler whose merged descriptions have the caller's operations, if it requests them. */
#define DEFINE_DESCRIBE(name) \
    static void merge_authorized_##name(struct kafka_call *call, int32_t index, void *response) \
    { \
        const struct kafka_##name##_request *q = call->request; \
        const struct kafka_group_caller caller = {call->lane, call->caller, call->account}; \
        struct kafka_##name##_response *r = call->response; \
        merge_##name(call, index, response); \
        if (q->include_authorized_operations && r->groups[index].error_code == 0) { \
            r->groups[index].authorized_operations = \
                kafka_group_operations(&caller, r->groups[index].group_id); \
        } \
    } \
    void kafka_handle_##name(struct kafka_call *call) \
    { \
        struct kafka_relay_plan plan = plan_##name(call); \
        plan.merge = merge_authorized_##name; \
        kafka_relay_start(call, plan); \
    }

DEFINE_DESCRIBE(describe_groups)
DEFINE_DESCRIBE(consumer_group_describe)

void kafka_handle_delete_groups(struct kafka_call *call)
{
    kafka_relay_start(call, plan_delete_groups(call));
}

/* ---- OffsetFetch, whose older versions have the group's fields at the top level ---- */

static bool split_old_fetch(struct kafka_call *call, int32_t index, void *request)
{
    (void)index;
    struct kafka_offset_fetch_request *q = request;
    struct kafka_offset_fetch_request_group *group = KAFKA_ARRAY(call, q, groups, 1);
    group->group_id = q->group_id;
    group->n_topics = -1;
    if (q->n_topics >= 0) {
        KAFKA_ARRAY(call, group, topics, q->n_topics);
    }
    for (int32_t i = 0; i < q->n_topics; i++) {
        group->topics[i].name = q->topics[i].name;
        group->topics[i].partition_indexes = q->topics[i].partition_indexes;
        group->topics[i].n_partition_indexes = q->topics[i].n_partition_indexes;
    }
    return true;
}

static void fail_each_partition(struct kafka_call *call, int16_t error)
{
    const struct kafka_offset_fetch_request *q = call->request;
    struct kafka_offset_fetch_response *r = call->response;
    KAFKA_ARRAY(call, r, topics, q->n_topics);
    for (int32_t i = 0; i < q->n_topics; i++) {
        struct kafka_offset_fetch_response_topic *out = &r->topics[i];
        out->name = q->topics[i].name;
        KAFKA_ARRAY(call, out, partitions, q->topics[i].n_partition_indexes);
        for (int32_t k = 0; k < out->n_partitions; k++) {
            out->partitions[k].partition_index = q->topics[i].partition_indexes[k];
            out->partitions[k].committed_offset = -1;
            out->partitions[k].error_code = error;
        }
    }
}

static void merge_old_fetch(struct kafka_call *call, int32_t index, void *response)
{
    (void)index;
    struct kafka_offset_fetch_response *r = call->response, *part = response;
    sluice_assert(part->n_groups == 1);
    const struct kafka_offset_fetch_response_group *group = part->groups;
    r->error_code = group->error_code;
    if (r->error_code != 0 && call->version < FETCH_HAS_ERROR_VERSION) {
        fail_each_partition(call, r->error_code);
        return;
    }
    KAFKA_ARRAY(call, r, topics, group->n_topics);
    for (int32_t i = 0; i < group->n_topics; i++) {
        struct kafka_offset_fetch_response_topic *out = &r->topics[i];
        out->name = group->topics[i].name;
        KAFKA_ARRAY(call, out, partitions, group->topics[i].n_partitions);
        for (int32_t k = 0; k < out->n_partitions; k++) {
            const struct kafka_offset_fetch_response_partitions *p =
                &group->topics[i].partitions[k];
            out->partitions[k] = (struct kafka_offset_fetch_response_partition){
                .partition_index = p->partition_index,
                .committed_offset = p->committed_offset,
                .committed_leader_epoch = p->committed_leader_epoch,
                .metadata = p->metadata,
                .error_code = p->error_code};
        }
    }
}

static void include_partitions(struct kafka_topic *topic, const char *name,
                               const int32_t *partitions, int32_t n)
{
    topic->name = name;
    for (int32_t i = 0; i < n; i++) {
        kafka_topic_name_partition(topic, partitions[i]);
    }
}

static void list_fetched_topics(struct kafka_call *call, struct kafka_relay_plan *plan)
{
    const struct kafka_offset_fetch_request *q = call->request;
    size_t total = q->n_topics > 0 ? (size_t)q->n_topics : 0;
    for (int32_t i = 0; i < q->n_groups; i++) {
        total += q->groups[i].n_topics > 0 ? (size_t)q->groups[i].n_topics : 0;
    }
    plan->topics = kafka_call_alloc(call, total * sizeof *plan->topics);
    for (int32_t i = 0; i < q->n_topics; i++) {
        const struct kafka_offset_fetch_request_topic *t = &q->topics[i];
        include_partitions(&plan->topics[plan->n_topics++], t->name, t->partition_indexes,
                           t->n_partition_indexes);
    }
    for (int32_t i = 0; i < q->n_groups; i++) {
        for (int32_t k = 0; k < q->groups[i].n_topics; k++) {
            const struct kafka_offset_fetch_request_topics *t = &q->groups[i].topics[k];
            include_partitions(&plan->topics[plan->n_topics++], t->name, t->partition_indexes,
                               t->n_partition_indexes);
        }
    }
}

void kafka_handle_offset_fetch(struct kafka_call *call)
{
    struct kafka_relay_plan plan = {.n_parts = 1,
                                    .version = FETCH_LISTS_GROUPS_VERSION,
                                    .split = split_old_fetch,
                                    .merge = merge_old_fetch};
    if (call->version >= FETCH_LISTS_GROUPS_VERSION) {
        plan = plan_offset_fetch(call);
    }
    list_fetched_topics(call, &plan);
    kafka_relay_start(call, plan);
}

/* ---- OffsetCommit, TxnOffsetCommit and OffsetDelete ---- */

static struct kafka_relay_plan plan_with_topics(struct kafka_call *call, int32_t n)
{
    struct kafka_topic *topics = kafka_call_alloc(call, (size_t)n * sizeof *topics);
    return (struct kafka_relay_plan){
        .n_parts = 1, .version = call->version, .topics = topics, .n_topics = (size_t)n};
}

void kafka_handle_offset_commit(struct kafka_call *call)
{
    const struct kafka_offset_commit_request *q = call->request;
    struct kafka_relay_plan plan = plan_with_topics(call, q->n_topics);
    for (int32_t i = 0; i < q->n_topics; i++) {
        plan.topics[i].name = q->topics[i].name;
        for (int32_t k = 0; k < q->topics[i].n_partitions; k++) {
            kafka_topic_name_partition(&plan.topics[i], q->topics[i].partitions[k].partition_index);
        }
    }
    kafka_relay_start(call, plan);
}

void kafka_handle_txn_offset_commit(struct kafka_call *call)
{
    const struct kafka_txn_offset_commit_request *q = call->request;
    const char *message;
    int16_t error =
        kafka_transaction_check_access(call, KAFKA_TRANSACTION_USE, q->transactional_id, &message);
    if (error != 0) {
        kafka_group_response_fail(call->api, q, call->response, &call->arena, error);
        kafka_call_respond(call);
        return;
    }
    struct kafka_relay_plan plan = plan_with_topics(call, q->n_topics);
    for (int32_t i = 0; i < q->n_topics; i++) {
        plan.topics[i].name = q->topics[i].name;
        for (int32_t k = 0; k < q->topics[i].n_partitions; k++) {
            kafka_topic_name_partition(&plan.topics[i], q->topics[i].partitions[k].partition_index);
        }
    }
    kafka_relay_start(call, plan);
}

void kafka_handle_offset_delete(struct kafka_call *call)
{
    const struct kafka_offset_delete_request *q = call->request;
    struct kafka_relay_plan plan = plan_with_topics(call, q->n_topics);
    for (int32_t i = 0; i < q->n_topics; i++) {
        plan.topics[i].name = q->topics[i].name;
        for (int32_t k = 0; k < q->topics[i].n_partitions; k++) {
            kafka_topic_name_partition(&plan.topics[i], q->topics[i].partitions[k].partition_index);
        }
    }
    kafka_relay_start(call, plan);
}
