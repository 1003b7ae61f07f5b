/* Tests a producer that writes to many shards: it sends fewer, larger batches to a busy lane, but
 * not to a lane that merely has a slow disk. */
#include "client/sluice.h"
#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum { SHARDS = 500, IN_FLIGHT = 5 * SHARDS, RECORDS = 20 * IN_FLIGHT };

struct busy_load {
    struct sluice_producer *producer;
    unsigned put, acked;
    uint64_t waited_ms; /* sum of the put latencies of all records */
    struct sluice_producer_stats stats;
    struct world *w;
};
struct timed_put {
    struct busy_load *load;
    uint64_t put_ms;
};

static void put_next(struct busy_load *l);

static void acked(const struct sluice_put_result *r, void *user)
{
    struct timed_put *x = user;
    struct busy_load *l = x->load;
    CHECK(r->code == 0);
    l->acked++;
    l->waited_ms += now_ms(l->w) - x->put_ms;
    free(x);
    put_next(l);
}

static void put_next(struct busy_load *l)
{
    if (l->put < RECORDS) {
        struct timed_put *x = xmalloc(sizeof *x);
        *x = (struct timed_put){l, now_ms(l->w)};
        char key[16];
        const struct sluice_record r = {.key = key,
                                        .key_len = (size_t)snprintf(key, sizeof key, "%u", l->put),
                                        .data = "x",
                                        .data_len = 1};
        l->put++;
        CHECK(sluice_producer_put(l->producer, &r, acked, x) == 0);
    }
}

/* Puts all records to a node with a slow disk, starting a new put whenever one is acknowledged.
 * Returns the counters of the run. */
static struct busy_load put_all(struct world *w, bool busy)
{
    world_open(w, 1);
    create_shards(w, 0, "many", SHARDS, 1);
    sim_host_set_busy(w->nodes[0].host, busy);
    sim_host_set_disk(w->nodes[0].host, &(struct sim_disk){.sync_ns = {30 * MS, 40 * MS},
                                                           .write_ns = {10000, 50000},
                                                           .read_ns = {10000, 50000}});
    struct busy_load l = {.w = w};
    const struct sluice_client_options o = {.endpoints = "n1:4570"};
    struct sluice_client *client;
    CHECK(sluice_client_open(w->env, &o, &client) == 0);
    CHECK(sluice_producer_open(client, "many", NULL, &l.producer) == 0);
    run_ms(w, 2000);
    for (unsigned i = 0; i < IN_FLIGHT; i++) {
        put_next(&l);
    }
    for (unsigned i = 0; i < 600 && l.acked < RECORDS; i++) {
        run_ms(w, 100);
    }
    CHECK(l.acked == RECORDS);
    sluice_producer_stats(l.producer, &l.stats);
    return l;
}

STORY(a_busy_lane_gets_larger_batches)
{
    struct busy_load l = put_all(w, true);
    CHECK(l.stats.batches < RECORDS / 5);
}

STORY(a_slow_disk_is_no_reason_to_wait)
{
    struct busy_load l = put_all(w, false);
    CHECK(l.stats.batches > RECORDS / 4);
    CHECK(l.waited_ms / RECORDS < 200);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_busy_lane_gets_larger_batches),
                                       cmocka_unit_test(a_slow_disk_is_no_reason_to_wait)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
