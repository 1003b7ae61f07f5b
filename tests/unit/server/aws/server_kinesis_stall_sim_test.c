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

/* ---- shards that are newer than the stalled node's map ---- */

/* Sends a request without "Connection: close", as SDKs do, and waits for 4 s. */
static const struct call *call_keeping_alive(struct world *w, unsigned node, const char *operation,
                                             const char *body)
{
    struct call *c = call_begin(w, node, operation, body);
    strstr(c->request, "Connection: close")[0] = 'X';
    run_ms(w, 4000);
    return c;
}

/* An SDK reaches another node only if the connection ends. */
static bool has_text_or_ended(const struct call *c, const char *text)
{
    return c->ended || memmem(c->answer, c->n, text, strlen(text)) != NULL;
}

static void split_story(struct world *w)
{
    w->tune = tune;
    world_open(w, 3);
    create_on_lane_one(w, "s");
    open_users(w, 0);
    unsigned victim = choose_victim(w);
    begin_stall(w, victim);
    run_ms(w, 8000);
    char get[1100], subscribe[1200];
    snprintf(get, sizeof get, "{\"ShardIterator\":\"%s\"}", users[0].iterator);
    const struct call *c = call_keeping_alive(w, victim, "GetRecords", get);
    CHECK(stall_fault->what == SIM_HANG_LOOP || (has_succeeded(c) && !c->ended));

    call_at(w, (victim + 1) % 3, 200, "SplitShard",
            "{\"StreamName\":\"s\",\"ShardToSplit\":\"0\",\"NewStartingHashKey\":\"1000\"}");
    run_ms(w, 10000);
    CHECK(strstr(call_at(w, (victim + 1) % 3, 200, "GetRecords", get), "ChildShards") != NULL);
    CHECK(has_text_or_ended(call_keeping_alive(w, victim, "GetRecords", get), "ChildShards"));
    c = call_keeping_alive(
        w, victim, "GetShardIterator",
        "{\"StreamName\":\"s\",\"ShardId\":\"1\",\"ShardIteratorType\":\"LATEST\"}");
    CHECK(has_text_or_ended(c, "\"ShardIterator\""));
    c = call_keeping_alive(w, victim, "PutRecord",
                           "{\"StreamName\":\"s\",\"PartitionKey\":\"k\",\"Data\":\"\"}");
    CHECK(has_text_or_ended(c, "SequenceNumber"));
    snprintf(subscribe, sizeof subscribe,
             "{\"ConsumerARN\":\"%s\",\"ShardId\":\"0\","
             "\"StartingPosition\":{\"Type\":\"TRIM_HORIZON\"}}",
             users[0].consumer);
    c = call_keeping_alive(w, victim, "SubscribeToShard", subscribe);
    CHECK(has_text_or_ended(c, "ParentShards"));
    sim_host_hang(w->nodes[victim].host, 0, 0);
}

static void clients_leave_a_node_that_has_missed_a_split(void **state)
{
    (void)state;
    run_with_each_fault(split_story);
}

static void clients_of_every_node_recover(void **state)
{
    (void)state;
    run_with_each_fault(kinesis_story);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(clients_of_every_node_recover),
        cmocka_unit_test(clients_leave_a_node_that_has_missed_a_split)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
