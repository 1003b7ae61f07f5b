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

    sim_host_hang(w->nodes[victim].host, 0, 0);
    run_users(w, PRODUCER, 7000);
    run_users(w, CONSUMER, 1000);
    CHECK(users[CONSUMER].progress.count >= users[PRODUCER].progress.count);
    struct kafka_client *c = kafka_dial(w, victim);
    CHECK(kafka_await(c, send_lookup(c, CONSUMER), 1000) != NULL);
    run_ms(w, 2000);
    CHECK(!c->ended);
}

static void partition_story(struct world *w)
{
    run_story(w, false);
}

static void coordinator_story(struct world *w)
{
    run_story(w, true);
}

/* ---- clients that know only the stalled node ---- */

/* Reconnects as a real client does, because a blocked lane may get the connection. */
static const void *bootstrap(struct world *w, unsigned node, enum user_role role)
{
    const void *response = NULL;
    for (unsigned i = 0; response == NULL; i++) {
        CHECK(i < 10);
        users[role].c = kafka_dial(w, node);
        response = kafka_await(users[role].c, send_lookup(users[role].c, role), 2000);
    }
    return response;
}

/* Checks that the node names the two other brokers, and a little later closes the connection. */
static const struct kafka_metadata_response_topic *bootstrap_topic(struct world *w, unsigned node)
{
    const struct kafka_metadata_response *r = bootstrap(w, node, CONSUMER);
    int32_t id = (int32_t)node + 1;
    CHECK(r->n_brokers == 2 && r->brokers[0].node_id != id && r->brokers[1].node_id != id);
    CHECK(r->controller_id > 0 && r->controller_id != id);
    for (int32_t i = 0; i < r->topics->n_partitions; i++) {
        CHECK(r->topics->partitions[i].leader_id > 0 && r->topics->partitions[i].leader_id != id);
    }
    run_ms(w, 200);
    CHECK(!users[CONSUMER].c->ended);
    run_ms(w, 1500);
    CHECK(users[CONSUMER].c->ended);
    return r->topics;
}

static void add_partition(struct world *w, unsigned node)
{
    struct kafka_client *c = kafka_dial(w, node);
    struct kafka_create_partitions_request q = {.timeout_ms = 5000};
    KAFKA_ARRAY(c, &q, topics, 1)->name = "s";
    q.topics->count = 2;
    q.topics->n_assignments = -1;
    const struct kafka_create_partitions_response *r = kafka_await(c, KAFKA_SEND(c, 3, &q), 10000);
    CHECK(r != NULL && r->results->error_code == 0);
}

static void bootstrap_story(struct world *w)
{
    w->tune = tune;
    kafka_world_open(w, 3);
    create_on_lane_one(w, "s");
    unsigned victim = choose_victim(w);
    begin_stall(w, victim);
    run_ms(w, 8000);
    CHECK(is_withdrawn(w, victim));

    bool can_confirm = stall_fault->what != SIM_HANG_LOOP || stall_fault->lanes != 1;
    const struct kafka_metadata_response_topic *topic = bootstrap_topic(w, victim);
    CHECK(can_confirm ? topic->n_partitions == 1 : topic->error_code != 0);
    int32_t coordinator = broker_in(bootstrap(w, victim, COMMITTER), COMMITTER);
    CHECK(coordinator > 0 && coordinator != (int32_t)victim + 1);

    /* An outdated number of partitions would send keys to the wrong ones. */
    add_partition(w, (victim + 1) % 3);
    topic = bootstrap_topic(w, victim);
    CHECK(topic->n_partitions == 2 ||
          (topic->n_partitions == 0 && topic->error_code == KAFKA_E_LEADER_NOT_AVAILABLE));
    sim_host_hang(w->nodes[victim].host, 0, 0);
}

static void a_stalled_node_names_other_brokers(void **state)
{
    (void)state;
    run_with_each_fault(bootstrap_story);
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
                                       cmocka_unit_test(clients_leave_a_stalled_coordinator),
                                       cmocka_unit_test(a_stalled_node_names_other_brokers)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
