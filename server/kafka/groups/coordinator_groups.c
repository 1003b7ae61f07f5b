/* Connects a table of consumer groups to the batch loop, and measures the groups' lag. */
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/coordinator_kind.h"
#include "server/kafka/groups/events.h"
#include "server/kafka/groups/group_faults.h"
#include "server/kafka/groups/items.h"
#include "server/kafka/groups/lag.h"
#include "server/kafka/groups/offsets.h"
#include "server/kafka/groups/participant.h"
#include "server/kafka/groups/paused_streams.h"
#include "server/kafka/groups/recovery.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/groups/shares.h"
#include "server/kafka/groups/summary.h"
#include "server/shard/shard_trim.h"
#include "server/tiering/store/lane_store.h"

enum {
    MEASURING_MAX = 4, /* further queries get the lag of the last measurement */
    MEASURING_MS = 1000
};

struct kafka_group_coordinator {
    struct kafka_coordinator loop;
    struct kafka_groups *table; /* NULL: not loaded */
    struct kafka_group_pools pools;
    struct kafka_event_log events;
    struct kafka_group_participant participant;
    struct kafka_lag_run *lag; /* the periodic measurement */
    unsigned n_measuring;      /* queries that wait for their lag */
    uint64_t fault_seen_ms;    /* for group_faults.h */
};

static struct kafka_group_coordinator *groups_of(struct kafka_coordinator *loop)
{
    return container_of(loop, struct kafka_group_coordinator, loop);
}

/* ---- the table ---- */

static void init_groups(struct kafka_coordinator *loop)
{
    groups_of(loop)->events.lane = loop->shard->lane;
    groups_of(loop)->participant.loop = loop;
    kafka_group_pools_init(&groups_of(loop)->pools, &loop->shard->lane->pools);
}

static void deinit_groups(struct kafka_coordinator *loop)
{
    kafka_group_pools_deinit(&groups_of(loop)->pools);
}

static bool load_groups(struct kafka_coordinator *loop, const char *account,
                        bool (*next)(void *arg, struct item *item), void *arg)
{
    struct kafka_group_coordinator *c = groups_of(loop);
    struct kafka_groups *t = c->table = kafka_groups_new(account);
    t->now_ms = env_now_ms(loop->shard->lane->env);
    t->report = kafka_event_log_report;
    t->report_arg = &c->events;
    t->pools = &c->pools;
    c->fault_seen_ms = faults_enabled() ? fault_board->began_ms[FAULT_REBALANCE] : 0;
    loop->finished = &t->finished;
    loop->deadline_ms = &t->deadline_ms;
    return kafka_groups_load(t, next, arg);
}

static void unload_groups(struct kafka_coordinator *loop, struct kafka_group_ops *abandoned)
{
    struct kafka_group_coordinator *c = groups_of(loop);
    kafka_lag_cancel(c->lag);
    c->lag = NULL;
    kafka_participant_cancel_checks(&c->participant);
    kafka_groups_free(c->table, abandoned);
    c->table = NULL;
}

static void prepare_groups(struct kafka_coordinator *loop)
{
    struct kafka_groups *t = groups_of(loop)->table;
    struct shard *s = loop->shard;
    t->map = s->lane->map;
    t->now_ms = env_now_ms(s->lane->env);
    t->wall_ms = shard_time(s);
    t->keep_deleted_ms = lane_store_keep_deleted_ms(s->lane);
}

/* Returns the table for `apply` or `collect`, which alone may change it. */
static struct kafka_groups *table_for_batch(struct kafka_coordinator *loop)
{
    struct kafka_groups *t = groups_of(loop)->table;
    kafka_groups_follow_recovery(t, cluster_map_shard_by_group(t->map, loop->shard->group_id));
    return t;
}

static struct kafka_group_list collect_groups(struct kafka_coordinator *loop, bool expiry_due)
{
    struct kafka_groups *t = table_for_batch(loop);
    kafka_participant_end_orphans(&groups_of(loop)->participant, t);
    /* Timeouts come last, so that a slow batch does not expel members whose heartbeats waited. */
    if (t->deadline_ms <= t->now_ms) {
        kafka_groups_tick(t);
    }
    if (expiry_due) {
        /* Until the controller has confirmed them, this node's settings may be outdated. */
        const struct settings *settings = &loop->shard->lane->settings;
        uint64_t now_ms = settings->confirmed_time_scale != 0 ? shard_expiry_time(loop->shard) : 0;
        t->retention_ms =
            shard_delayed_period(loop->shard, settings->kafka_offsets_retention_ms, now_ms);
        kafka_groups_expire(t, now_ms);
    }
    return kafka_groups_collect_writes(t);
}

const struct kafka_groups *kafka_coordinator_table(const struct shard *s)
{
    struct kafka_coordinator *loop = kafka_coordinator_find(s);
    bool has_groups = loop != NULL && loop->kind == &kafka_group_coordinator_kind;
    return has_groups ? groups_of(loop)->table : NULL;
}

/* ---- lag ---- */

static void on_periodic_lag(void *arg)
{
    ((struct kafka_group_coordinator *)arg)->lag = NULL;
}

static void tick_groups(struct kafka_coordinator *loop)
{
    struct kafka_group_coordinator *c = groups_of(loop);
    kafka_participant_check(&c->participant, c->table);
    kafka_groups_renew_pauses(loop->shard->lane, c->table);
    if (c->lag == NULL) {
        c->lag = kafka_lag_start(&(struct kafka_lag_options){.lane = loop->shard->lane,
                                                             .table = c->table,
                                                             .group = "",
                                                             .deadline_ms = UINT64_MAX,
                                                             .done = on_periodic_lag,
                                                             .arg = c});
    }
}

static void on_query_lag(void *arg)
{
    struct kafka_coordinator_request *q = arg;
    q->lag = NULL;
    groups_of(q->coordinator)->n_measuring--;
    kafka_coordinator_resume(q);
}

static bool measure_query_lag(struct kafka_coordinator_request *q)
{
    struct kafka_group_coordinator *c = groups_of(q->coordinator);
    if (q->message->query == NULL || c->n_measuring >= MEASURING_MAX ||
        kafka_coordinator_prepare(&c->loop) != 0) {
        return false;
    }
    const struct kafka_lag_options options = {.lane = c->loop.shard->lane,
                                              .table = c->table,
                                              .group = q->message->query->group,
                                              .deadline_ms = c->table->now_ms + MEASURING_MS,
                                              .done = on_query_lag,
                                              .arg = q};
    q->lag = kafka_lag_start(&options);
    c->n_measuring += q->lag != NULL;
    return q->lag != NULL;
}

/* ---- requests ---- */

static bool is_transactional_commit(const struct kafka_coordinator_request *q)
{
    return q->op.api != NULL && q->op.api->key == KAFKA_API_TXN_OFFSET_COMMIT;
}

static bool hold_group_request(struct kafka_coordinator_request *q)
{
    return is_transactional_commit(q)
               ? kafka_participant_join(&groups_of(q->coordinator)->participant, q)
               : measure_query_lag(q);
}

static bool may_use_transaction(const struct kafka_coordinator_request *q)
{
    const struct kafka_txn_offset_commit_request *commit = q->op.request;
    const char *id = commit->transactional_id;
    return transactional_id_is_valid(id, strlen(id)) &&
           kafka_group_allows(&q->caller, KAFKA_TRANSACTION_USE, id);
}

static int validate_group_request(struct kafka_coordinator_request *q)
{
    const Sluice__KafkaGroups *query = q->message->query;
    if (query != NULL) {
        bool allowed = query->group[0] == '\0' ||
                       kafka_group_allows(&q->caller, KAFKA_GROUP_DESCRIBE, query->group);
        return allowed ? 0 : SLUICE_E_DENIED;
    }
    if (q->message->step != NULL && q->message->step->kind == SLUICE__TRANSACTION_STEP__KIND__END) {
        return 0;
    }
    if (is_transactional_commit(q) && !may_use_transaction(q)) {
        return SLUICE_E_DENIED;
    }
    if (q->op.api == NULL || kafka_group_request_name(q->op.api, q->op.request) == NULL) {
        return SLUICE_E_PROTOCOL;
    }
    return kafka_group_allows_request(&q->caller, q->op.api, q->op.request) ? 0 : SLUICE_E_DENIED;
}

static void apply_query(struct kafka_coordinator_request *q, struct kafka_groups *t)
{
    Sluice__KafkaCoordinateReply reply = SLUICE__KAFKA_COORDINATE_REPLY__INIT;
    Sluice__KafkaGroupsReply groups = SLUICE__KAFKA_GROUPS_REPLY__INIT;
    for (size_t i = 0; i < t->groups.n; i++) { /* a restored topic's offsets may still be parked */
        kafka_group_offsets_prune(t->groups.at[i]);
    }
    kafka_groups_summarize(t, &q->op, q->message->query, &groups);
    for (size_t i = 0; i < groups.n_groups; i++) {
        groups.groups[i]->coordinator = q->caller.lane->node->identity.node_id;
    }
    reply.groups = &groups;
    kafka_coordinator_request_finish(q, &reply);
}

static void apply_group_request(struct kafka_coordinator_request *q)
{
    struct kafka_groups *t = table_for_batch(q->coordinator);
    const struct lane *l = q->caller.lane;
    if (q->message->query != NULL) {
        apply_query(q, t);
        return;
    }
    if (q->message->step != NULL) {
        kafka_participant_end(&groups_of(q->coordinator)->participant, t, q);
        return;
    }
    if (faults_enabled()) {
        kafka_groups_inject_rebalance(t, l, &groups_of(q->coordinator)->fault_seen_ms);
    }
    kafka_participant_close_join(q);
    q->op.access_version = l->access != NULL ? access_version(l->access) : 0;
    kafka_groups_apply(t, &q->op);
}

static void audit_deletion(const struct kafka_coordinator_request *q, int code)
{
    const struct kafka_api *api = q->op.api;
    if (api == NULL || (code != 0 && code != SLUICE_E_UNKNOWN_OUTCOME) ||
        (api->key != KAFKA_API_DELETE_GROUPS && api->key != KAFKA_API_OFFSET_DELETE)) {
        return;
    }
    const char *failure = code != 0          ? sluice_error_text(code)
                          : q->op.error != 0 ? "the group does not exist or has members"
                                             : NULL;
    kafka_group_audit_change(&q->caller, KAFKA_GROUP_DELETE,
                             kafka_group_request_name(api, q->op.request), api->name, failure);
}

static void release_group_request(struct kafka_coordinator_request *q, int code)
{
    groups_of(q->coordinator)->n_measuring -= q->lag != NULL;
    kafka_lag_cancel(q->lag);
    kafka_participant_close_join(q);
    audit_deletion(q, code);
}

const struct kafka_coordinator_kind kafka_group_coordinator_kind = {
    .size = sizeof(struct kafka_group_coordinator),
    .load_failure = "cannot load Kafka consumer groups",
    .store_failure = "cannot store Kafka consumer groups",
    .request_pool = "kafka_group_requests",
    .request_byte_pool = "kafka_group_request_bytes",
    .init = init_groups,
    .deinit = deinit_groups,
    .load = load_groups,
    .unload = unload_groups,
    .prepare = prepare_groups,
    .validate = validate_group_request,
    .hold = hold_group_request,
    .apply = apply_group_request,
    .release = release_group_request,
    .collect = collect_groups,
    .tick = tick_groups,
};
