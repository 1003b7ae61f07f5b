/* Tests Kafka clients while a node makes no progress. Like real ones, they look up a broker only
 * after an error or a lost connection. They start with the stalled node, and never time out. */
#include "tests/unit/server/cluster/server_stall_fixture.h"
#include "tests/unit/server/kafka/kafka_fetch_fixture.h"
#include "tests/unit/server/kafka/kafka_group_requests.h"

#include "server/kafka/groups/requests.h"

enum user_role { PRODUCER, CONSUMER, COMMITTER, ROLES };

static struct stall_user {
    struct client_progress progress;
    struct kafka_client *c;
    int32_t pending; /* a correlation id, or 0 */
    bool has_broker;
} users[ROLES] = {[PRODUCER] = {.progress.client = "the producer"},
                  [CONSUMER] = {.progress.client = "the consumer"},
                  [COMMITTER] = {.progress.client = "the group"}};

static void tune(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    two_lanes(s, node);
}

static int32_t send_lookup(struct kafka_client *c, enum user_role role)
{
    if (role == COMMITTER) {
        const struct kafka_find_coordinator_request q = {.key = "g"};
        return KAFKA_SEND(c, 3, &q);
    }
    struct kafka_metadata_request q = {0};
    KAFKA_ARRAY(c, &q, topics, 1)->name = "s";
    return KAFKA_SEND(c, 12, &q);
}

/* Returns the node's id, or -1. */
static int32_t broker_in(const void *response, enum user_role role)
{
    if (role == COMMITTER) {
        return ((const struct kafka_find_coordinator_response *)response)->node_id;
    }
    return ((const struct kafka_metadata_response *)response)->topics->partitions->leader_id;
}

static int32_t send_work(struct kafka_client *c, enum user_role role)
{
    int64_t count = (int64_t)users[role].progress.count;
    if (role == PRODUCER) {
        return send_batch(c, numbered(count, 1));
    }
    if (role == COMMITTER) {
        return KAFKA_SEND(c, 9, commit_request(outsider("g"), "s", 0, count));
    }
    struct kafka_fetch_request *q = fetch_request(c, 1, 30000);
    q->topics->partitions->fetch_offset = count;
    return KAFKA_SEND(c, FETCH_VERSION, q);
}

/* Returns the number of records or commits, or -1 for an error. */
static int64_t work_done(const void *response, enum user_role role)
{
    if (role == PRODUCER) {
        const struct kafka_produce_response *r = response;
        return r->responses->partition_responses->error_code == 0 ? 1 : -1;
    }
    if (role == COMMITTER) {
        return commit_error(response) == 0 ? 1 : -1;
    }
    struct fetched f = fetched_of(response, 0);
    return f.error == 0 ? (int64_t)f.n : -1;
}

static void take_response(struct world *w, enum user_role role, const void *response)
{
    struct stall_user *u = &users[role];
    if (u->has_broker) {
        int64_t done = work_done(response, role);
        note_progress(w, &u->progress, done > 0 ? (uint64_t)done : 0);
        u->has_broker = done >= 0;
        return;
    }
    int32_t broker = broker_in(response, role);
    u->has_broker = broker > 0;
    if (u->has_broker && (unsigned)broker != u->c->node + 1) {
        kafka_hang_up(u->c);
        u->c = kafka_dial(w, (unsigned)broker - 1);
    }
}

static void step_user(struct world *w, enum user_role role)
{
    struct stall_user *u = &users[role];
    const void *response = u->pending != 0 ? kafka_await(u->c, u->pending, 0) : NULL;
    if (response != NULL) {
        u->pending = 0;
        take_response(w, role, response);
    }
    if (u->c->ended) {
        *u = (struct stall_user){.progress = u->progress, .c = kafka_dial(w, (u->c->node + 1) % 3)};
    }
    if (u->pending == 0) {
        u->pending = u->has_broker ? send_work(u->c, role) : send_lookup(u->c, role);
    }
    check_progress(w, &u->progress);
}

static void run_users(struct world *w, enum user_role first, uint64_t ms)
{
    for (uint64_t end = now_ms(w) + ms; now_ms(w) < end; run_ms(w, 100)) {
        for (enum user_role role = first; role < ROLES; role++) {
            step_user(w, role);
        }
    }
}

static void run_story(struct world *w, bool hits_coordinator)
{
    w->tune = tune;
    kafka_world_open(w, 3);
    create_on_lane_one(w, "s");
    unsigned victim = choose_victim(w);
    for (enum user_role role = PRODUCER; role < ROLES; role++) {
        users[role].c = kafka_dial(w, victim);
    }
    run_users(w, PRODUCER, 3000);
    CHECK(users[CONSUMER].progress.count > 0 && users[COMMITTER].progress.count > 0);
    if (hits_coordinator) {
        const struct cluster_map *map = w->nodes[0].node->map;
        w->group = kafka_group_stream(map, "000000000000", kafka_group_slot("g"))->shards->group;
        victim = choose_victim(w);
    }
    begin_stall(w, victim);
    run_users(w, PRODUCER, HANG_MS);
    CHECK(leader(w) != victim);
    struct kafka_client *c = kafka_dial(w, victim);
    CHECK(kafka_await(c, send_lookup(c, CONSUMER), 1000) == NULL && c->ended);

    sim_host_hang(w->nodes[victim].host, 0, 0);
    run_users(w, PRODUCER, 7000);
    run_users(w, CONSUMER, 1000);
    CHECK(users[CONSUMER].progress.count >= users[PRODUCER].progress.count);
    c = kafka_dial(w, victim);
    CHECK(kafka_await(c, send_lookup(c, CONSUMER), 1000) != NULL);
}

static void partition_story(struct world *w)
{
    run_story(w, false);
}

static void coordinator_story(struct world *w)
{
    run_story(w, true);
}

static void clients_leave_a_stalled_replica(void **state)
{
    (void)state;
    run_with_each_fault(partition_story);
}

static void clients_leave_a_stalled_coordinator(void **state)
{
    (void)state;
    run_with_each_fault(coordinator_story);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(clients_leave_a_stalled_replica),
                                       cmocka_unit_test(clients_leave_a_stalled_coordinator)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
