/* Tests on simulated nodes that a shard's leader measures its write load, including throttled
 * batches and excluding duplicates, and that the controller's copy of the load stays current. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include <math.h>

#include "server/shard/heat.h"

static bool near(double is, double expected)
{
    if (is < 0.9 * expected || is > 1.1 * expected) {
        fprintf(stderr, "%.2f is not near %.2f\n", is, expected);
        return false;
    }
    return true;
}

static struct heat_rates load_on(struct world *w, unsigned node)
{
    struct heat_rates r;
    CHECK(shard_load(shard_on(w, node), &r));
    return r;
}

/* Puts 10 records of 53 bytes every 100 ms, each batch twice. The duplicates do not count as
 * load. */
STORY(leader_knows_the_load)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    unsigned l = leader(w);
    CHECK(shard_on(w, l)->heat == NULL && load_on(w, l).records_per_s == 0);
    run_ms(w, 1000);
    CHECK(load_on(w, l).observed_ms >= 1000); /* an idle shard has a known load of zero */

    struct client *c = dial(w, l);
    struct producer p = {.id = {1}};
    uint64_t begin = now_ms(w);
    for (unsigned i = 0; i < 200; i++) {
        CHECK(!put(c, &p, i, 10).duplicate);
        CHECK(put(c, &p, i, 10).duplicate);
        run_ms(w, begin + (i + 1) * 100 - now_ms(w));
    }
    struct heat_rates r = load_on(w, l);
    /* correct for the idle time at the start */
    double part = (1 - exp2(-20000.0 / HEAT_HALF_LIFE_MS)) /
                  (1 - exp2(-(double)r.observed_ms / HEAT_HALF_LIFE_MS));
    CHECK(near(r.records_per_s, 100 * part) && near(r.bytes_per_s, 5300 * part));
    CHECK(r.refused_records_per_s == 0);
    struct heat_key key[HEAT_KEYS];
    CHECK(heat_keys(shard_on(w, l)->heat, 0.5, key) == 1);
    CHECK(strcmp(key[0].name, "key") == 0 && near(key[0].share, 1));

    /* Followers report no load, and a new leader starts from zero. */
    CHECK(!shard_load(shard_on(w, (l + 1) % 3), &r));
    node_down(w, l, SIM_CRASH_KILL);
    l = await_leader(w, l);
    r = load_on(w, l);
    CHECK(r.records_per_s == 0 && r.observed_ms < 1000);
}

static void few_records(struct settings *s, unsigned node)
{
    (void)node;
    snprintf(s->limits, sizeof s->limits, "kinesis");
    s->shard_records_per_s = 50;
    s->hot_key_names = false;
}

/* At twice the limit, half of the batches are throttled and all of them count as load. */
STORY(refused_batches_are_load)
{
    w->tune = few_records;
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
    struct client *c = dial(w, 0);
    uint64_t begin = now_ms(w);
    for (unsigned i = 0; i < 400; i++) {
        int code = put(c, NULL, 0, 10).code;
        CHECK(code == 0 || code == SLUICE_E_THROTTLED);
        run_ms(w, begin + (i + 1) * 100 - now_ms(w));
    }
    struct heat_rates r = load_on(w, 0);
    CHECK(near(r.records_per_s, 100) && near(r.refused_records_per_s, 50));
    struct heat_key key[HEAT_KEYS];
    CHECK(heat_keys(shard_on(w, 0)->heat, 0.5, key) == 1 && key[0].name[0] == '\0');
}

/* Returns the rates of the only stream, as the controller's leader has them. */
static struct stream_stats reported_rates(struct world *w)
{
    for (unsigned i = 0; i < w->first; i++) {
        size_t n = 0;
        struct node *node = w->nodes[i].node;
        struct stream_stats *all =
            node != NULL ? controller_stream_stats(node->controller, &n) : NULL;
        if (n > 0) {
            struct stream_stats first = all[0];
            free(all);
            return first;
        }
    }
    CHECK(!"the controller has a leader");
    return (struct stream_stats){0};
}

/* Puts a batch of `count` records with `bytes` in total every 100 ms. */
static void put_steadily(struct world *w, unsigned seconds, unsigned count, uint32_t bytes)
{
    struct client *c = dial(w, leader(w));
    for (unsigned i = 0; i < seconds * 10; i++) {
        CHECK(!c->ended);
        c->n_got = 0;
        put_send(c, NULL, 0, count, bytes / count);
        run_ms(w, 100);
    }
    env_conn_close(&c->conn);
}

STORY(an_idle_stream_reports_no_writes)
{
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
    put_steadily(w, 2, 1000, 10000);
    run_ms(w, 6000);
    CHECK(reported_rates(w).records_per_s > 0);
    run_ms(w, 65000);
    CHECK(reported_rates(w).records_per_s == 0 && reported_rates(w).bytes_per_s == 0);
}

/* The load stays at 5 % of the limit on bytes, while the records become fewer. */
STORY(each_reported_rate_follows_the_writes)
{
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
    put_steadily(w, 120, 4, 5000);
    CHECK(reported_rates(w).records_per_s >= 30);
    put_steadily(w, 180, 1, 5000);
    CHECK(reported_rates(w).records_per_s <= 13);
}

STORY(a_stopped_node_reports_no_writes)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 1);
    unsigned owner = leader(w);
    if (controller_leader_node(w->nodes[0].node->controller) == owner + 1) {
        cut_off(w, owner, true); /* another node becomes the controller's leader */
        run_ms(w, 3000);
        cut_off(w, owner, false);
    }
    put_steadily(w, 10, 10, 1000);
    CHECK(reported_rates(w).records_per_s > 0);
    node_down(w, owner, SIM_CRASH_KILL);
    run_ms(w, 5000);
    CHECK(reported_rates(w).records_per_s == 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(leader_knows_the_load),
        cmocka_unit_test(refused_batches_are_load),
        cmocka_unit_test(an_idle_stream_reports_no_writes),
        cmocka_unit_test(each_reported_rate_follows_the_writes),
        cmocka_unit_test(a_stopped_node_reports_no_writes),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
