/* transactions.c: starts and ends the transactional workload, and runs its readers. */
#include "tests/sim/operator/transactions.h"

#include <stdio.h>

#include "server/shard/shard.h"

enum { STEP_MS = 25, SAMPLE_MS = 200, GROUPS = 2 };

const char *const txn_streams[TXN_STREAMS] = {"debits", "credits"};
const struct probe_kind *const txn_reader_kinds[TXN_READER_KINDS] = {
    &probe_kafka_fetch, &probe_native_read, &probe_push, &probe_kinesis_read};

/* Fetch follows a partition through its splits. The other kinds need a reader for each shard. */
static void start_readers(struct txn_workload *w, unsigned stream, const struct map_shard *m)
{
    sluice_assert(m->shard < TXN_SHARDS_MAX);
    for (unsigned i = 0; i < TXN_READER_KINDS; i++) {
        const struct probe_kind *kind = txn_reader_kinds[i];
        uint32_t shard = kind == &probe_kafka_fetch ? m->partition : m->shard;
        struct probe *p = &w->readers[stream][shard][i];
        if (p->kind == NULL) {
            *p = (struct probe){.kind = kind,
                                .all = w->op->probes,
                                .op = w->op,
                                .env = w->env,
                                .client = w->client,
                                .state = xcalloc(1, kind->state_size),
                                .stream = txn_streams[stream],
                                .shard = shard,
                                .transactional = true};
        }
    }
}

static void discover_shards(struct txn_workload *w, const struct cluster_map *map)
{
    for (unsigned i = 0; i < TXN_STREAMS; i++) {
        const struct map_stream *s = cluster_map_stream(map, "000000000000", txn_streams[i]);
        for (unsigned k = 0; s != NULL && k < s->n_shards; k++) {
            if (!s->shards[k].coming && s->shards[k].partition < TXN_STREAM_PARTITIONS) {
                start_readers(w, i, &s->shards[k]);
            }
        }
    }
}

/* The controller counts, because a split needs it. Streams with fewer replicas do not. */
static bool has_majorities(const struct operation *op, const struct cluster_map *map)
{
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        for (const struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
            if (action_wanted_replicas(op, s->name) == DEFAULT_REPLICAS &&
                !truth_has_majority(op, m->group)) {
                return false;
            }
        }
    }
    return truth_has_majority(op, CONTROLLER_GROUP);
}

static void sample_periodically(void *arg)
{
    struct txn_workload *w = arg;
    const struct cluster_map *map = world_map(w->op->world);
    if (map != NULL) {
        discover_shards(w, map);
    }
    if (map == NULL || !has_majorities(w->op, map)) {
        w->without_majority_at = operator_now(w->op);
    }
    txn_check_readers(w);
    sim_call(w->env, operator_now(w->op) + SAMPLE_MS * MS, sample_periodically, w);
}

static void step_readers(struct probe readers[TXN_READER_KINDS])
{
    for (struct probe *p = readers; p < readers + TXN_READER_KINDS; p++) {
        if (p->kind != NULL && !p->ended) {
            p->kind->step(p);
        }
    }
}

static void step_clients(struct env_timer *t)
{
    struct txn_workload *w = container_of(t, struct txn_workload, timer);
    for (unsigned i = 0; i < TXN_IDS; i++) {
        txn_producers_step(&w->ids[i]);
    }
    for (unsigned stream = 0; stream < TXN_STREAMS; stream++) {
        for (unsigned shard = 0; shard < TXN_SHARDS_MAX; shard++) {
            step_readers(w->readers[stream][shard]);
        }
    }
    txn_admin_step(w);
    env_timer_start_ms(t, STEP_MS);
}

static void clients_main(struct env *env, void *arg)
{
    struct txn_workload *w = arg;
    const struct sluice_client_options o = {.endpoints = w->op->world->endpoints, .agent = "sim"};
    w->env = env;
    sluice_assert(sluice_client_open(env, &o, &w->client) == 0);
    for (unsigned i = 0; i < TXN_IDS; i++) {
        struct txn_id *id = &w->ids[i];
        id->input_partition = (int32_t)(i / GROUPS);
        id->implicit = i >= TXN_IDS / 2;
        snprintf(id->name, sizeof id->name, "%s-%u", id->implicit ? "kip890" : "classic", i);
        snprintf(id->group, sizeof id->group, "group-%u", i % GROUPS);
        txn_producers_start(w, id);
    }
    sluice_assert(env_timer_init(env, &w->timer, step_clients) == 0);
    env_timer_start_ms(&w->timer, STEP_MS);
    sample_periodically(w);
}

static void await_commits(struct txn_workload *w)
{
    for (const struct txn_id *id = w->ids; id < w->ids + TXN_IDS; id++) {
        int64_t before = id->processed;
        AWAIT(w->op, STEP_SECONDS, "a commit of every transactional id", id->processed > before)
    }
}

void txn_workload_start(struct operation *op)
{
    struct txn_workload *w = op->transactions = xcalloc(1, sizeof *w);
    w->op = op;
    for (unsigned i = 0; i < TXN_STREAMS; i++) {
        probes_create_stream(op, txn_streams[i], TXN_STREAM_PARTITIONS);
    }
    sim_client_start(sim_host_add(op->world->sim, "transactions"), clients_main, w);
    await_commits(w);
}

/* ---- the end ---- */

static bool has_open_transaction(const struct node *node, const struct map_stream *stream)
{
    for (unsigned lane = 0; lane < node->shared.n_lanes; lane++) {
        for (unsigned i = 0; i < stream->n_shards; i++) {
            const struct shard *s = shard_find(node->shared.lanes[lane], stream->shards[i].group);
            if (s != NULL && s->state.transactions != NULL && s->state.transactions->n_open > 0) {
                return true;
            }
        }
    }
    return false;
}

/* Readers would not notice a transaction that hangs after the last committed record. */
static bool replicas_have_settled(const struct operation *op)
{
    for (unsigned i = 0; i < TXN_STREAMS; i++) {
        const struct map_stream *s =
            cluster_map_stream(world_map(op->world), "000000000000", txn_streams[i]);
        FOR_EACH_MACHINE(op, n)
        {
            if (n->node != NULL && has_open_transaction(n->node, s)) {
                return false;
            }
        }
    }
    return true;
}

void txn_workload_finish(struct txn_workload *w)
{
    struct operation *op = w->op;
    op->action = "abandon transactions";
    await_commits(w);
    w->stopping = true;
    for (const struct txn_id *id = w->ids; id < w->ids + TXN_IDS; id++) {
        AWAIT(op, STEP_SECONDS, "the producers to exit", txn_producers_have_exited(id))
    }
    AWAIT(op, TXN_RECOVERY_SECONDS, "an empty list of transactions", w->listed_none_at > began)
    if (op->world->result->anomalies > 0) {
        return;
    }
    AWAIT(op, TXN_RECOVERY_SECONDS, "all transactions to end", replicas_have_settled(op))
    AWAIT(op, STEP_SECONDS, "the committed records", txn_check_readers(w))
    txn_check_offsets(w);
}
