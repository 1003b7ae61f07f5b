/* Counts the requests and bytes that quiet shards cost in the object store. Each shard gets one
 * record of 50 to 150 bytes a minute. A minute lasts a second, so a round still covers one record.
 *
 * COST_SHARDS, COST_RETENTION and COST_LOCAL (both in hours) measure another cluster instead. */
#include "server_backup_fixture.h"

#include "proto/util/str.h"

enum { MINUTE_MS = 1000, SETTLING_HOURS = 8 };
static const char *const DIRECTORIES[] = {"extents/", "tails/", "state/", "points/", "owner/", ""};
enum { IN_EXTENTS, IN_TAILS, IN_STATES, IN_POINTS, N_DIRECTORIES = ARRAY_LEN(DIRECTORIES) };

static struct bill {
    uint64_t requests[N_DIRECTORIES][OBJECT_SIM_OPS], bytes[N_DIRECTORIES], records;
} bill;

static void meter(const struct object_request *r)
{
    const char *name = r->op == OBJECT_DELETE ? r->entries[0].name : r->name;
    size_t i = 0;
    while (!str_has_prefix(name, DIRECTORIES[i])) {
        i++;
    }
    bill.requests[i][r->op]++;
    bill.bytes[i] += r->op == OBJECT_PUT ? r->len : 0;
}

static unsigned parameter(const char *name, unsigned otherwise)
{
    const char *text = getenv(name);
    return text != NULL ? (unsigned)strtoul(text, NULL, 10) : otherwise;
}

static void tune(struct settings *s, unsigned node)
{
    if (tier.store == NULL) {
        tier.store = object_sim_new(tier.world->sim, tier.world->seed);
        object_sim_set_meter(tier.store, meter);
    }
    s->time_scale = 60000 / MINUTE_MS;
    s->test_store_open = object_sim_open;
    s->test_store_arg = object_sim_client(tier.store, node);
}

static void open_cluster(struct world *w, unsigned shards, unsigned retention, unsigned local)
{
    tier.world = w;
    w->tune = tune;
    world_open(w, 3);
    create_shards(w, 0, "s", shards, 3);
    run_ms(w, 3000);
    w->group = current_stream(w)->shards[0].group;
    set_retention(w, retention);
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = (char *)STORE_URL;
    m.set_local_hours = m.set_recovery_window = true;
    m.local_hours = local;
    m.recovery_window_hours = 1;
    CHECK(decode(ask(w, 0, FRAME_STORE_CHANGE, &m)).code == 0);
    set_passphrase(w, passphrase_key);
}

static void send_record(struct client *c, const struct map_shard *shard)
{
    static const uint8_t data[150];
    size_t len = 50 + env_random_below(c->w->env, 101);
    struct batch_builder b;
    batch_builder_init(&b);
    CHECK(batch_builder_add(&b, "key", 3, data, len, &shard->first, true) == 0);
    const struct batch_identity id = {.stream_id = c->w->stream_id, .shard = shard->shard};
    void *batch;
    size_t n;
    CHECK(batch_builder_finish(&b, &id, false, &batch, &n) == 0);
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = c->w->stream_id};
    m.shard = shard->shard;
    client_send(c, FRAME_PUT, &m, batch, (uint32_t)n);
    free(batch);
    batch_builder_deinit(&b);
}

static unsigned leader_of(struct world *w, uint64_t group)
{
    w->group = group;
    return await_leader(w, NO_NODE);
}

static void run_hours(struct world *w, unsigned hours)
{
    static struct client *clients[3];
    for (unsigned i = 0; i < 3; i++) {
        clients[i] = clients[i] != NULL ? clients[i] : dial(w, i);
    }
    for (unsigned minute = 0; minute < 60 * hours; minute++) {
        for (unsigned i = 0; i < current_stream(w)->n_shards; i++) {
            unsigned node = leader_of(w, current_stream(w)->shards[i].group);
            send_record(clients[node], &current_stream(w)->shards[i]);
        }
        run_ms(w, MINUTE_MS);
        for (unsigned i = 0; i < 3; i++) {
            for (; clients[i]->n_got > 0; clients[i]->n_got--) {
                const struct got *reply = &clients[i]->got[clients[i]->n_got - 1];
                bill.records += reply->kind == FRAME_PUT_REPLY; /* not while a leader moves */
                free(reply->message);
            }
        }
    }
}

static void print_bill(unsigned shards, unsigned hours)
{
    for (size_t i = 0; i < N_DIRECTORIES; i++) {
        const uint64_t *n = bill.requests[i];
        printf("%-9s per hour: put %6.1f get %6.1f list %6.1f delete %6.1f; "
               "bytes per shard and minute: %6.0f\n",
               DIRECTORIES[i], (double)n[OBJECT_PUT] / hours, (double)n[OBJECT_GET] / hours,
               (double)n[OBJECT_LIST] / hours, (double)n[OBJECT_DELETE] / hours,
               (double)bill.bytes[i] / hours / 60 / shards);
    }
    fflush(stdout);
}

static uint64_t count_requests(size_t directory)
{
    const uint64_t *n = bill.requests[directory];
    return n[OBJECT_PUT] + n[OBJECT_GET] + n[OBJECT_LIST] + n[OBJECT_DELETE];
}

STORY(quiet_shards_stay_within_their_requests_and_bytes)
{
    unsigned shards = parameter("COST_SHARDS", 12), retention = parameter("COST_RETENTION", 24);
    unsigned hours = 24; /* a day includes each periodic check */
    open_cluster(w, shards, retention, parameter("COST_LOCAL", 4));
    run_hours(w, retention + SETTLING_HOURS);
    bill = (struct bill){0};
    run_hours(w, hours);
    print_bill(shards, hours);
    uint64_t shard_hours = (uint64_t)shards * hours, others = 0;
    CHECK(bill.records >= 59 * shard_hours);
    CHECK(describe_store(w)->backup->recovery_ms + 2 * (uint64_t)MINUTE_MS > env_wall_ms(w->env));
    if (getenv("COST_SHARDS") != NULL) {
        return;
    }
    const struct shard_state *state = &leading_shard(w)->state;
    CHECK(state->first > 0 && state->manifest.released > state->first);
    const uint64_t *extents = bill.requests[IN_EXTENTS];
    CHECK(extents[OBJECT_DELETE] > 0 && 2 * extents[OBJECT_DELETE] < extents[OBJECT_PUT]);
    for (size_t i = IN_EXTENTS + 1; i < N_DIRECTORIES; i++) {
        others += count_requests(i);
    }
    CHECK(count_requests(IN_EXTENTS) <= 2 * shard_hours);
    CHECK(others <= 700 * (uint64_t)hours);
    CHECK(bill.bytes[IN_TAILS] <= 1200 * (60 * shard_hours));
    CHECK(bill.bytes[IN_STATES] + bill.bytes[IN_POINTS] <= 300 * (60 * shard_hours));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(quiet_shards_stay_within_their_requests_and_bytes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
