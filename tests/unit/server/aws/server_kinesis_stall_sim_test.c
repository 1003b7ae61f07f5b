/* Tests Kinesis clients while a node makes no progress. Each client stays with one node, and never
 * times out. */
#include "tests/unit/server/aws/server_endpoint_fixture.h"
#include "tests/unit/server/cluster/server_stall_fixture.h"

/* The clients of one node. */
static struct endpoint_users {
    struct client_progress puts, gets, pushes;
    struct call *put, *get, *subscription;
    char iterator[1024], consumer[1024];
} users[3];

static void tune(struct settings *s, unsigned node)
{
    endpoint(s, node);
    two_lanes(s, node);
}

static bool has_succeeded(const struct call *c)
{
    return strncmp(c->answer, "HTTP/1.1 200 ", 13) == 0;
}

static unsigned count_records(const struct call *c)
{
    static const char key[] = "\"PartitionKey\"";
    unsigned n = 0;
    for (size_t i = 0; i + sizeof key <= c->n; i++) {
        n += memcmp(c->answer + i, key, sizeof key - 1) == 0;
    }
    return n;
}

static void step_put(struct world *w, unsigned node)
{
    struct endpoint_users *u = &users[node];
    if (u->put == NULL || u->put->ended) {
        note_progress(w, &u->puts, u->put != NULL && has_succeeded(u->put));
        u->put = call_begin(w, node, "PutRecord",
                            "{\"StreamName\":\"s\",\"PartitionKey\":\"k\",\"Data\":\"\"}");
    }
    check_progress(w, &u->puts);
}

static void step_get(struct world *w, unsigned node)
{
    struct endpoint_users *u = &users[node];
    if (u->get != NULL && u->get->ended && has_succeeded(u->get)) {
        note_progress(w, &u->gets, count_records(u->get));
        member(u->get->answer, "NextShardIterator", u->iterator);
    }
    if (u->get == NULL || u->get->ended) {
        char body[1100];
        snprintf(body, sizeof body, "{\"ShardIterator\":\"%s\"}", u->iterator);
        u->get = call_begin(w, node, "GetRecords", body);
    }
    check_progress(w, &u->gets);
}

static void step_subscription(struct world *w, unsigned node)
{
    struct endpoint_users *u = &users[node];
    if (u->subscription != NULL) {
        note_progress(w, &u->pushes, count_records(u->subscription));
        u->subscription->n = 0;
    }
    if (u->subscription == NULL || u->subscription->ended) {
        char body[1200];
        snprintf(body, sizeof body,
                 "{\"ConsumerARN\":\"%s\",\"ShardId\":\"0\","
                 "\"StartingPosition\":{\"Type\":\"LATEST\"}}",
                 u->consumer);
        u->subscription = call_begin(w, node, "SubscribeToShard", body);
    }
    check_progress(w, &u->pushes);
}

static void run_users(struct world *w, bool puts, uint64_t ms)
{
    for (uint64_t end = now_ms(w) + ms; now_ms(w) < end; run_ms(w, 200)) {
        for (unsigned node = 0; node < 3; node++) {
            if (puts) {
                step_put(w, node);
            }
            step_get(w, node);
            step_subscription(w, node);
        }
    }
}

static void open_users(struct world *w, unsigned node)
{
    struct endpoint_users *u = &users[node];
    *u = (struct endpoint_users){.puts.client = "PutRecord",
                                 .gets.client = "GetRecords",
                                 .pushes.client = "SubscribeToShard"};
    char body[256];
    snprintf(body, sizeof body,
             "{\"StreamARN\":\"arn:aws:kinesis:us-east-1:000000000000:stream/s\","
             "\"ConsumerName\":\"c%u\"}",
             node);
    member(call(w, 200, "RegisterStreamConsumer", body), "ConsumerARN", u->consumer);
    member(call(w, 200, "GetShardIterator",
                "{\"StreamName\":\"s\",\"ShardId\":\"0\",\"ShardIteratorType\":\"TRIM_HORIZON\"}"),
           "ShardIterator", u->iterator);
}

static void kinesis_story(struct world *w)
{
    w->tune = tune;
    world_open(w, 3);
    create_on_lane_one(w, "s");
    for (unsigned node = 0; node < 3; node++) {
        open_users(w, node);
    }
    run_users(w, true, 2000);
    unsigned victim = choose_victim(w);
    begin_stall(w, victim);
    run_users(w, true, HANG_MS);
    sim_host_hang(w->nodes[victim].host, 0, 0);
    run_users(w, true, 7000);
    run_users(w, false, 1000);
    uint64_t stored = shard_on(w, await_leader(w, NO_NODE))->state.next;
    CHECK(stored >= users[0].puts.count + users[1].puts.count + users[2].puts.count);
    for (unsigned node = 0; node < 3; node++) {
        CHECK(users[node].gets.count == stored);
    }
}

static void clients_of_every_node_recover(void **state)
{
    (void)state;
    run_with_each_fault(kinesis_story);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(clients_of_every_node_recover)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
