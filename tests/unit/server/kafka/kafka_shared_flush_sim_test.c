/* Independent puts share their flushes, and a client that awaits each reply is not delayed. */
#include "tests/unit/server/kafka/kafka_admin_fixture.h"
#include "tests/unit/server/kafka/kafka_produce_fixture.h"

enum { GAP_NS = 500000, PUTS = 2000 }; /* one simulated second */

static void use_one_lane(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->lanes = 1;
    strcpy(s->limits, "off");
}

static void make_fast(struct world *w)
{
    const struct sim_disk disk = {
        .sync_ns = {300000, 400000}, .write_ns = {10000, 20000}, .read_ns = {10000, 20000}};
    sim_set_net(w->sim, &(struct sim_net){.delay_ns = {50000, 100000}});
    for (unsigned i = 0; i < 3; i++) {
        sim_host_set_disk(w->nodes[i].host, &disk);
    }
}

static struct kafka_client *open_fast_topic(struct world *w)
{
    w->tune = use_one_lane;
    struct kafka_client *c = open_topic(w, 3);
    make_fast(w);
    return c;
}

static uint64_t count_flushes(struct world *w)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < 3; i++) {
        const struct node_shared *node = &w->nodes[i].node->shared;
        for (unsigned lane = 0; lane < node->n_lanes; lane++) {
            struct journal_stats stats;
            journal_stats(node->lanes[lane]->journal, &stats);
            sum += stats.flushes;
        }
    }
    return sum;
}

/* Sends PUTS records at a steady rate, and awaits their replies afterwards. */
static void send_steadily(struct kafka_client *c, int64_t first)
{
    int32_t ids[PUTS];
    for (int i = 0; i < PUTS; i++) {
        ids[i] = send_batch(c, numbered(first + i, 1));
        sim_run_until(c->w->sim, sim_now_ns(c->w->sim) + GAP_NS);
    }
    for (int i = 0; i < PUTS; i++) {
        CHECK(outcome(c, ids[i])->base_offset == first + i);
    }
}

/* Without waiting, the leader and one follower flush for each put. */
STORY(a_steady_producer_stays_within_the_budget_of_flushes)
{
    struct kafka_client *c = open_fast_topic(w);
    send_steadily(c, 0);
    uint64_t before = count_flushes(w);
    send_steadily(c, PUTS);
    CHECK(count_flushes(w) - before < 1400);
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_POWER);
    }
    node_up(w, 0);
    node_up(w, 1);
    run_ms(w, 5000);
    CHECK(log_counts_to(kafka_dial(w, await_leader(w, NO_NODE)), 2 * PUTS));
}

/* Returns the time in which another connection gets the replies to 100 puts, one by one. */
static uint64_t time_replies_ns(struct kafka_client *c, struct kafka_client *steady)
{
    uint64_t began_ns = sim_now_ns(c->w->sim);
    const struct lane_metrics *metrics =
        &c->w->nodes[await_leader(c->w, NO_NODE)].node->shared.lanes[0]->metrics;
    for (int i = 0; i < 100; i++) {
        uint64_t records = metrics->put_records_total;
        send_batch(c, numbered(0, 100));
        for (unsigned step = 0; metrics->put_records_total < records + 100; step++) {
            if (steady != NULL && step % 10 == 0) {
                send_batch(steady, numbered(0, 1));
            }
            sim_run_until(c->w->sim, sim_now_ns(c->w->sim) + GAP_NS / 10);
        }
        sim_run_until(c->w->sim, sim_now_ns(c->w->sim) + GAP_NS / 2);
    }
    return sim_now_ns(c->w->sim) - began_ns;
}

STORY(a_client_that_awaits_each_reply_does_not_wait_with_the_others)
{
    struct kafka_client *steady = open_fast_topic(w), *c = kafka_dial(w, await_leader(w, NO_NODE));
    uint64_t alone_ns = time_replies_ns(c, NULL);
    send_steadily(steady, 100 * 100);
    CHECK(time_replies_ns(c, steady) < alone_ns * 3 / 2);
}

/* ---- several lanes ---- */

enum { PARTITIONS = 48 };
static unsigned lanes;

static void use_lanes(struct settings *s, unsigned node)
{
    use_one_lane(s, node);
    s->lanes = lanes;
}

static const struct map_shard *open_wide_topic(struct world *w, unsigned n_lanes)
{
    lanes = n_lanes;
    w->tune = use_lanes;
    kafka_world_open(w, 3);
    CHECK(create_topic(kafka_dial(w, 0), "s", PARTITIONS) == 0);
    make_fast(w);
    run_ms(w, 2000);
    return cluster_map_stream(w->nodes[0].node->map, "000000000000", "s")->shards;
}

STORY(a_new_topic_is_led_on_all_lanes)
{
    open_wide_topic(w, 6);
    for (unsigned i = 0; i < 3 * lanes; i++) {
        const struct lane *l = w->nodes[i / lanes].node->shared.lanes[i % lanes];
        unsigned led = 0;
        for (struct shard *s = LIST_FIRST(&l->shards); s != NULL; s = LIST_NEXT(s, others)) {
            led += s->leading;
        }
        CHECK(led >= 2 && led <= 4);
    }
}

/* As librdkafka does, the producer sends a request for each of several partitions every 5 ms. Few
 * of them overlap on any one lane. */
STORY(eight_lanes_share_the_budget_of_flushes)
{
    enum { ROUNDS = 2 * PUTS, BURST = 10 };
    static int32_t ids[ROUNDS];
    uint32_t leaders[PARTITIONS];
    const struct map_shard *shards = open_wide_topic(w, 8);
    for (unsigned i = 0; i < PARTITIONS; i++) {
        leaders[i] = shards[i].preferred_leader - 1;
    }
    struct kafka_client *clients[] = {kafka_dial(w, 0), kafka_dial(w, 1), kafka_dial(w, 2)};
    uint64_t before = 0;
    for (int i = 0; i < ROUNDS; i++) {
        struct test_batch b = numbered(i, 1);
        b.partition = i * 11 % PARTITIONS;
        ids[i] = send_batch(clients[leaders[b.partition]], b);
        if (i % BURST == 0) {
            sim_run_until(w->sim, sim_now_ns(w->sim) + (uint64_t)BURST * GAP_NS);
        }
        before = i == PUTS ? count_flushes(w) : before;
    }
    CHECK(count_flushes(w) - before < 3 * 1050);
    for (int i = 0; i < ROUNDS; i++) {
        CHECK(outcome(clients[leaders[i * 11 % PARTITIONS]], ids[i])->base_offset ==
              i / PARTITIONS);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_steady_producer_stays_within_the_budget_of_flushes),
        cmocka_unit_test(a_client_that_awaits_each_reply_does_not_wait_with_the_others),
        cmocka_unit_test(a_new_topic_is_led_on_all_lanes),
        cmocka_unit_test(eight_lanes_share_the_budget_of_flushes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
