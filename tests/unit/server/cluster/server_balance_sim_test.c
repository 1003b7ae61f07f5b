/* Tests automatic rebalancing in simulated clusters: a node joins, a node is drained meanwhile, and
 * the load is skewed. SEEDS=n runs n seeds of each test case. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "server/control/controller.h"

enum { SHARDS = 8 };

static void tune(struct settings *s, unsigned node)
{
    s->join = node == 3;
}

static void tune_off(struct settings *s, unsigned node)
{
    tune(s, node);
    s->rebalance = false;
}

static const struct cluster_map *newest_map(const struct world *w)
{
    const struct cluster_map *newest = NULL;
    for (unsigned i = 0; i < NODES; i++) {
        const struct cluster_map *m = w->nodes[i].node != NULL ? w->nodes[i].node->map : NULL;
        newest = m != NULL && (newest == NULL || m->version > newest->version) ? m : newest;
    }
    return newest;
}

static const struct map_stream *stream_now(const struct world *w)
{
    return cluster_map_stream_by_id(newest_map(w), w->stream_id);
}

static void create(struct world *w)
{
    struct client *c = dial(w, 0);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)"s";
    m.shards = SHARDS;
    m.replicas = 3;
    const struct got *g = client_await(c, client_send(c, FRAME_STREAM_CREATE, &m, NULL, 0), 20000);
    CHECK(g != NULL && g->kind == FRAME_STREAM_CREATE_REPLY);
    Sluice__StreamReply *r = sluice__stream_reply__unpack(NULL, g->len, g->message);
    memcpy(w->stream_id, r->stream->id.data, 16);
    sluice__stream_reply__free_unpacked(r, NULL);
    env_conn_close(&c->conn);
}

static int change_node(struct world *w, Sluice__NodeChange__Kind kind, uint32_t node)
{
    struct client *c = dial(w, 0);
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = kind;
    m.node = node;
    int code = decode(client_await(c, client_send(c, FRAME_NODE_CHANGE, &m, NULL, 0), 20000)).code;
    env_conn_close(&c->conn);
    return code;
}

struct node_shares {
    unsigned replicas[NODES], leaders[NODES];
    unsigned changing; /* number of shards with a replica move in progress */
};

static struct node_shares count_shares(const struct world *w)
{
    struct node_shares x = {0};
    const struct map_stream *s = stream_now(w);
    for (unsigned i = 0; i < s->n_shards; i++) {
        bool changes = false;
        for (unsigned k = 0; k < s->shards[i].n_replicas; k++) {
            const struct map_replica *r = &s->shards[i].replicas[k];
            x.replicas[r->node - 1]++;
            changes = changes || r->joining || r->leaving;
        }
        x.changing += changes;
        x.leaders[s->shards[i].preferred_leader - 1]++;
    }
    return x;
}

/* Runs until nothing has moved for 30 s. Checks that no shard moves twice at a time.
 * server_moves_sim_test.c checks the budgets, which these few shards do not reach. */
static void await_stable(struct world *w)
{
    struct node_shares last = count_shares(w);
    for (unsigned quiet = 0; quiet < 300; quiet++) {
        run_ms(w, 100);
        struct node_shares x = count_shares(w);
        CHECK(x.replicas[0] + x.replicas[1] + x.replicas[2] + x.replicas[3] <=
              3 * SHARDS + x.changing);
        quiet = x.changing > 0 || memcmp(&last, &x, sizeof x) != 0 ? 0 : quiet;
        last = x;
        CHECK(now_ms(w) < 600000);
    }
}

static void open_with_a_fourth(struct world *w)
{
    world_open(w, 3);
    create(w);
    run_ms(w, 2000);
    node_up(w, 3);
}

static void run_seeds(void (*test_case)(struct world *w))
{
    const char *more = getenv("SEEDS");
    uint64_t seeds = more != NULL ? strtoull(more, NULL, 10) : 3;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        if (!story_holds(test_case, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

/* 24 replicas on three nodes become about six on each of four nodes, and then stay there. */
static void share_case(struct world *w)
{
    w->tune = tune;
    open_with_a_fourth(w);
    await_stable(w);
    struct node_shares x = count_shares(w);
    for (unsigned i = 0; i < NODES; i++) {
        CHECK(x.replicas[i] >= 5 && x.replicas[i] <= 7);
        CHECK(x.leaders[i] >= 1 && x.leaders[i] <= 3);
    }
    uint64_t version = newest_map(w)->version;
    run_ms(w, 120000);
    struct node_shares later = count_shares(w);
    CHECK(memcmp(&later, &x, sizeof x) == 0);
    /* the controller may change the map for other reasons */
    CHECK(newest_map(w)->version <= version + 2);
}

static void a_new_node_gets_its_share_and_all_come_to_rest(void **state)
{
    (void)state;
    run_seeds(share_case);
}

/* An old node is drained while replicas move to the new one. It is later undrained and gets its
 * share again. */
static void drain_case(struct world *w)
{
    w->tune = tune;
    open_with_a_fourth(w);
    unsigned leaves = (unsigned)(w->seed % 3);
    for (unsigned t = 0; t < 1200 && count_shares(w).changing == 0; t++) {
        run_ms(w, 50);
    }
    CHECK(count_shares(w).changing > 0);
    run_ms(w, sim_random(w->sim) % 5000);
    CHECK(change_node(w, SLUICE__NODE_CHANGE__KIND__DRAIN, leaves + 1) == 0);
    for (unsigned t = 0;
         t < 600 && (count_shares(w).replicas[leaves] > 0 || count_shares(w).changing > 0); t++) {
        run_ms(w, 100);
    }
    struct node_shares x = count_shares(w);
    for (unsigned i = 0; i < NODES; i++) {
        CHECK(x.replicas[i] == (i == leaves ? 0 : SHARDS));
    }
    CHECK(change_node(w, SLUICE__NODE_CHANGE__KIND__UNDRAIN, leaves + 1) == 0);
    run_ms(w, 25000);
    await_stable(w);
    x = count_shares(w);
    for (unsigned i = 0; i < NODES; i++) {
        CHECK(x.replicas[i] >= 5 && x.replicas[i] <= 7);
        CHECK(w->nodes[i].exits == 0);
    }
}

static void a_drain_goes_first(void **state)
{
    (void)state;
    run_seeds(drain_case);
}

static void off_case(struct world *w)
{
    w->tune = tune_off;
    open_with_a_fourth(w);
    run_ms(w, 60000);
    struct node_shares x = count_shares(w);
    CHECK(x.replicas[3] == 0 && x.changing == 0);
}

static void switched_off_nothing_moves(void **state)
{
    (void)state;
    run_seeds(off_case);
}

/* ---- rebalancing on request ---- */

static Sluice__RebalanceReply *request_rebalance(struct world *w, bool dry_run)
{
    struct client *c = dial(w, (unsigned)(now_ms(w) % 3)); /* any node, leader or not */
    Sluice__Rebalance m = SLUICE__REBALANCE__INIT;
    m.dry_run = dry_run;
    const struct got *g = client_await(c, client_send(c, FRAME_REBALANCE, &m, NULL, 0), 20000);
    CHECK(g != NULL && g->kind == FRAME_REBALANCE_REPLY);
    Sluice__RebalanceReply *r = sluice__rebalance_reply__unpack(NULL, g->len, g->message);
    env_conn_close(&c->conn);
    return r;
}

/* With automatic rebalancing off, the cluster reports the moves it would make and makes them on
 * request, but never while a node drains. */
static void requested_case(struct world *w)
{
    w->tune = tune_off;
    open_with_a_fourth(w);
    run_ms(w, 30000);
    Sluice__RebalanceReply *r = request_rebalance(w, true);
    CHECK(r->replicas == SLUICE__REBALANCE_REPLY__HOLD__OFF && r->n_moves >= 5);
    CHECK(r->moves[0]->to == 4 && strcmp(r->moves[0]->stream, "s") == 0);
    sluice__rebalance_reply__free_unpacked(r, NULL);
    run_ms(w, 30000);
    CHECK(count_shares(w).replicas[3] == 0); /* a dry run changes nothing */

    unsigned leaves = (unsigned)(w->seed % 3);
    CHECK(change_node(w, SLUICE__NODE_CHANGE__KIND__DRAIN, leaves + 1) == 0);
    r = request_rebalance(w, true);
    CHECK(r->replicas == SLUICE__REBALANCE_REPLY__HOLD__DRAINS && r->node == leaves + 1);
    sluice__rebalance_reply__free_unpacked(r, NULL);
    for (unsigned t = 0;
         t < 600 && (count_shares(w).replicas[leaves] > 0 || count_shares(w).changing > 0); t++) {
        run_ms(w, 100);
    }
    CHECK(count_shares(w).replicas[leaves] == 0);
    CHECK(change_node(w, SLUICE__NODE_CHANGE__KIND__UNDRAIN, leaves + 1) == 0);
    run_ms(w, 30000);
    CHECK(count_shares(w).replicas[leaves] == 0);

    r = request_rebalance(w, false);
    CHECK(r->replicas == SLUICE__REBALANCE_REPLY__HOLD__FREE && r->n_moves >= 5);
    sluice__rebalance_reply__free_unpacked(r, NULL);
    await_stable(w);
    struct node_shares x = count_shares(w);
    for (unsigned i = 0; i < NODES; i++) {
        CHECK(x.replicas[i] >= 5 && x.replicas[i] <= 7);
    }
    r = request_rebalance(w, true);
    CHECK(r->replicas == SLUICE__REBALANCE_REPLY__HOLD__EVEN && r->n_moves == 0);
    sluice__rebalance_reply__free_unpacked(r, NULL);
}

static void who_asks_for_balance_gets_it(void **state)
{
    (void)state;
    run_seeds(requested_case);
}

/* ---- load ---- */

/* Writes 64 KiB records for `ms`: one every 2 s to each shard, and 4 a second to the shards in the
 * bit mask `hot`. */
static void write_for(struct world *w, unsigned hot, uint64_t ms)
{
    struct client *clients[NODES] = {0};
    uint8_t *data = xcalloc(1, 65536);
    for (unsigned i = 0; i < w->first; i++) {
        clients[i] = dial(w, i);
    }
    for (uint64_t t = 0; t < ms; t += 250) {
        const struct map_stream *s = stream_now(w);
        for (unsigned i = 0; i < s->n_shards; i++) {
            const struct map_shard *shard = &s->shards[i];
            if ((hot >> i & 1) == 0 && t % 2000 != 0) {
                continue;
            }
            struct batch_builder b;
            batch_builder_init(&b);
            CHECK(batch_builder_add(&b, "k", 1, data, 65536, &shard->first, true) == 0);
            struct batch_identity id = {.stream_id = w->stream_id, .shard = shard->shard};
            void *batch;
            size_t len;
            CHECK(batch_builder_finish(&b, &id, false, &batch, &len) == 0);
            Sluice__Put m = SLUICE__PUT__INIT;
            m.stream_id = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
            m.shard = shard->shard;
            for (unsigned k = 0; k < w->first; k++) { /* followers refuse the put */
                client_send(clients[k], FRAME_PUT, &m, batch, (uint32_t)len);
            }
            free(batch);
            batch_builder_deinit(&b);
        }
        run_ms(w, 250);
        for (unsigned i = 0; i < w->first; i++) {
            CHECK(clients[i] != NULL);
            for (unsigned k = 0; k < clients[i]->n_got; k++) {
                free(clients[i]->got[k].message);
            }
            clients[i]->n_got = 0;
        }
    }
    for (unsigned i = 0; i < w->first; i++) {
        env_conn_close(&clients[i]->conn);
    }
    free(data);
}

/* When two busy shards have the same preferred leader, one of them moves to another node and stays
 * there. */
static void load_case(struct world *w)
{
    world_open(w, 3);
    create(w);
    run_ms(w, 15000);
    const struct map_stream *s = stream_now(w);
    unsigned hot = 0;
    unsigned n = 0;
    uint32_t one = s->shards[0].preferred_leader;
    for (unsigned i = 0; i < SHARDS && n < 2; i++) {
        if (s->shards[i].preferred_leader == one) {
            hot |= 1u << i;
            n++;
        }
    }
    CHECK(n == 2);
    write_for(w, hot, 150000);
    uint32_t leaders[2];
    s = stream_now(w);
    n = 0;
    for (unsigned i = 0; i < SHARDS; i++) {
        if ((hot >> i & 1) != 0) {
            leaders[n++] = s->shards[i].preferred_leader;
        }
    }
    CHECK(leaders[0] != leaders[1]);
    struct node_shares x = count_shares(w);
    write_for(w, hot, 100000);
    struct node_shares later = count_shares(w);
    CHECK(memcmp(&later, &x, sizeof x) == 0);
}

static void busy_shards_get_leaders_of_their_own(void **state)
{
    (void)state;
    run_seeds(load_case);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_node_gets_its_share_and_all_come_to_rest),
        cmocka_unit_test(a_drain_goes_first),
        cmocka_unit_test(switched_off_nothing_moves),
        cmocka_unit_test(who_asks_for_balance_gets_it),
        cmocka_unit_test(busy_shards_get_leaders_of_their_own),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
