/* probes.c: runs the probes, and checks their records and their progress. */
#include "tests/sim/operator/probes.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "tests/sim/operator/transactions.h"

enum {
    STEP_MS = 50,
    RETRY_MS = 200,
    TIMEOUT_MS = 4000,
    RECOVERY_SECONDS = 10,
    RECORDS_MAX = 1 << 14 /* of a shard */
};

/* Writers come first: if they stall, they are the cause to report. */
static const struct probe_kind *const kinds[] = {
    &probe_native_put, &probe_kinesis_put,  &probe_kafka_produce, &probe_native_read,
    &probe_push,       &probe_kinesis_read, &probe_kafka_fetch};

struct probe_shard {
    uint64_t group;
    uint64_t end;                 /* the offset after all records that any probe has seen */
    uint64_t without_majority_at; /* when it last had no connected majority */
    uint64_t values[RECORDS_MAX]; /* by offset; 0: not seen yet */
    struct probe probes[ARRAY_LEN(kinds)];
};

struct probes {
    struct operation *op;
    struct env_timer timer;
    uint64_t last_value;
    bool writers_stopped;
    struct probe_shard shards[PROBE_SHARDS];
};

/* ---- for the probes ---- */

bool probe_is_due(struct probe *p)
{
    if (operator_now(p->op) < p->send_at || (p->all->writers_stopped && !p->kind->reads)) {
        return false;
    }
    p->send_at = operator_now(p->op) + PROBE_PAUSE_MS * MS;
    p->value = ++p->all->last_value;
    return true;
}

const struct world_node *probe_endpoint(struct probe *p)
{
    const struct world_node *machines = p->op->world->nodes;
    for (unsigned attempt = 0; attempt < 4 * WORLD_NODES_MAX; attempt++) {
        if (p->endpoint != NULL && p->op->ready[p->endpoint - machines]) {
            break;
        }
        p->endpoint = &machines[env_random_below(p->env, WORLD_NODES_MAX)];
    }
    return p->endpoint;
}

bool probe_timed_out(const struct probe *p, const struct world_node *n, uint64_t sent_at)
{
    (void)n;
    return operator_now(p->op) - sent_at > TIMEOUT_MS * MS;
}

void probe_failed(struct probe *p, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(p->error, sizeof p->error, format, args);
    va_end(args);
    operator_log(p->op, "%s of %s, shard %u: %s", p->kind->name, p->stream, p->shard, p->error);
    p->send_at = operator_now(p->op) + RETRY_MS * MS;
}

static void record_value(struct probe *p, uint64_t offset, uint64_t value)
{
    struct probe_shard *shard = &p->all->shards[p->shard];
    sluice_assert(offset < RECORDS_MAX);
    if (shard->values[offset] != 0 && shard->values[offset] != value) {
        operator_fail(p->op, ANOMALY_TWO_VALUES,
                      "%s of shard %u: offset %" PRIu64 " has value %" PRIu64 ", but had %" PRIu64,
                      p->kind->name, p->shard, offset, value, shard->values[offset]);
    }
    shard->values[offset] = value;
    shard->end = max_u64(shard->end, offset + 1);
    p->progress_at = operator_now(p->op);
    p->error[0] = '\0';
    if (env_random_below(p->env, 4) == 0) {
        p->endpoint = NULL; /* every node gets its turn during a lasting fault */
    }
}

void probe_acknowledged(struct probe *p, uint64_t offset)
{
    if (offset < p->next_offset) {
        operator_fail(p->op, ANOMALY_TWO_VALUES, "%s of shard %u: offset %" PRIu64 " is too low",
                      p->kind->name, p->shard, offset);
    }
    p->next_offset = offset + 1;
    record_value(p, offset, p->value);
}

void probe_received(struct probe *p, uint64_t offset, const void *data, size_t len)
{
    if (p->transactional) {
        txn_check_record(p, offset, data, len);
        return;
    }
    if (offset != p->next_offset || len != sizeof p->value) {
        operator_fail(p->op, ANOMALY_GAP,
                      "%s of shard %u: got %zu bytes at offset %" PRIu64 ", but is at %" PRIu64,
                      p->kind->name, p->shard, len, offset, p->next_offset);
        return;
    }
    p->next_offset++;
    record_value(p, offset, get_u64(data));
}

/* ---- the checkers ---- */

void probes_check_progress(struct probes *all)
{
    struct operation *op = all->op;
    uint64_t now = operator_now(op);
    for (struct probe_shard *s = all->shards; s < all->shards + PROBE_SHARDS; s++) {
        if (!truth_has_majority(op, s->group)) {
            s->without_majority_at = now;
        }
        for (struct probe *p = s->probes; p < s->probes + ARRAY_LEN(kinds); p++) {
            if (p->kind->reads ? p->next_offset == s->end : all->writers_stopped) {
                p->progress_at = now;
            }
            uint64_t since = max_u64(p->progress_at, s->without_majority_at);
            if (now - max_u64(since, op->disturbed_at) > RECOVERY_SECONDS * SECOND) {
                operator_fail(op, ANOMALY_LIVENESS,
                              "%s of shard %u (group %" PRIu64 ") has made no progress since "
                              "%.1f s despite a connected majority: %s",
                              p->kind->name, p->shard, s->group, (double)p->progress_at / 1e9,
                              p->error);
            }
        }
    }
}

static bool readers_caught_up(const struct probes *all)
{
    for (const struct probe_shard *s = all->shards; s < all->shards + PROBE_SHARDS; s++) {
        for (const struct probe *p = s->probes; p < s->probes + ARRAY_LEN(kinds); p++) {
            if (p->kind->reads ? p->next_offset != s->end : p->next_offset == 0) {
                return false;
            }
        }
    }
    return true;
}

void probes_finish(struct probes *all)
{
    all->writers_stopped = true;
    AWAIT(all->op, RECOVERY_SECONDS, "every protocol to write, and to read all records",
          readers_caught_up(all))
}

/* ---- the process ---- */

static void step_probes(struct env_timer *t)
{
    struct probes *all = container_of(t, struct probes, timer);
    for (struct probe_shard *s = all->shards; s < all->shards + PROBE_SHARDS; s++) {
        for (struct probe *p = s->probes; p < s->probes + ARRAY_LEN(kinds); p++) {
            p->kind->step(p);
        }
    }
    env_timer_start_ms(t, STEP_MS);
}

static void find_key(const struct map_stream *stream, struct probe *p)
{
    struct hash128 hash;
    unsigned number = 0;
    do {
        int len = snprintf(p->key, sizeof p->key, "k%u", number++);
        hash_key_of(p->key, (size_t)len, &hash);
    } while (cluster_map_route(stream, &hash)->shard != p->shard);
}

static void probes_main(struct env *env, void *arg)
{
    struct probes *all = arg;
    struct operation *op = all->op;
    const struct map_stream *stream =
        cluster_map_stream(world_map(op->world), "000000000000", PROBE_STREAM);
    const struct sluice_client_options o = {.endpoints = op->world->endpoints, .agent = "sim"};
    struct sluice_client *client;
    sluice_assert(sluice_client_open(env, &o, &client) == 0);
    for (uint32_t shard = 0; shard < PROBE_SHARDS; shard++) {
        all->shards[shard].group = stream->shards[shard].group;
        for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
            struct probe *p = &all->shards[shard].probes[i];
            *p = (struct probe){.kind = kinds[i],
                                .all = all,
                                .op = op,
                                .env = env,
                                .client = client,
                                .state = xcalloc(1, kinds[i]->state_size),
                                .stream = PROBE_STREAM,
                                .shard = shard,
                                .progress_at = operator_now(op)};
            find_key(stream, p);
        }
    }
    sluice_assert(env_timer_init(env, &all->timer, step_probes) == 0);
    env_timer_start_ms(&all->timer, STEP_MS);
}

bool probes_create_stream(struct operation *op, const char *name, unsigned shards)
{
    Sluice__ConsumerRegister m = SLUICE__CONSUMER_REGISTER__INIT;
    m.stream = m.name = (char *)name;
    return contents_create_stream(op, name, shards) &&
           operator_insist(op, FRAME_CONSUMER_REGISTER, &m.base);
}

struct probes *probes_start(struct operation *op)
{
    if (!probes_create_stream(op, PROBE_STREAM, PROBE_SHARDS)) {
        return NULL;
    }
    struct probes *all = xcalloc(1, sizeof *all);
    all->op = op;
    sim_client_start(sim_host_add(op->world->sim, "probes"), probes_main, all);
    return all;
}
