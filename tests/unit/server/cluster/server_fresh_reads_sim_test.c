/* Commands such as `user delete --force`, `connection update` and `stream delete` read before they
 * change. Every node must show them a change that another node has just acknowledged. */
#include "tests/unit/server/cluster/server_users_fixture.h"

enum { ROUNDS = 12 };

struct cluster_clients {
    struct client *leader, *follower;
};

static struct cluster_clients open_cluster(struct world *w)
{
    world_open(w, 3);
    run_ms(w, 2000);
    unsigned at = controller_leader_node(w->nodes[0].node->controller) - 1;
    /* The follower applies each change well after the others. */
    sim_host_set_disk(w->nodes[(at + 1) % 3].host,
                      &(struct sim_disk){.sync_ns = {20 * MS, 20 * MS}});
    return (struct cluster_clients){dial(w, at), dial(w, (at + 1) % 3)};
}

static void *read_reply(struct client *c, uint8_t kind, const void *message)
{
    const struct got *g = client_await(c, client_send(c, kind, message, NULL, 0), 5000);
    CHECK(g != NULL && g->kind == kind + 1);
    return protobuf_c_message_unpack(request_info(kind)->reply, NULL, g->len, g->message);
}

static void put_connection(struct client *c, unsigned round)
{
    char address[32];
    snprintf(address, sizeof address, "https://store:%u", 9000 + round);
    Sluice__ConnectionChange m = SLUICE__CONNECTION_CHANGE__INIT;
    Sluice__Connection x = SLUICE__CONNECTION__INIT;
    x.name = TEXT("store");
    x.kind = SLUICE__CONNECTION__KIND__S3;
    x.address = address;
    x.user = TEXT("key");
    x.secret = TEXT("secret");
    m.change = round == 0 ? SLUICE__CONNECTION_CHANGE__CHANGE__CREATE
                          : SLUICE__CONNECTION_CHANGE__CHANGE__UPDATE;
    m.connection = &x;
    CHECK(request_code(c, FRAME_CONNECTION_CHANGE, &m) == 0);
}

STORY(a_user_has_the_latest_keys)
{
    struct cluster_clients c = open_cluster(w);
    for (unsigned i = 0; i < ROUNDS; i++) {
        char name[16];
        snprintf(name, sizeof name, "user%u", i);
        Sluice__AccessChange change = SLUICE__ACCESS_CHANGE__INIT;
        Sluice__AccessList list = SLUICE__ACCESS_LIST__INIT;
        change.user = list.user = name;
        CHECK(request_code(c.leader, FRAME_ACCESS_CHANGE, &change) == 0);
        run_ms(w, 500);
        change.kind = SLUICE__ACCESS_CHANGE__KIND__KEY_CREATE;
        CHECK(request_code(c.leader, FRAME_ACCESS_CHANGE, &change) == 0);
        const Sluice__AccessListReply *r = read_reply(c.follower, FRAME_ACCESS_LIST, &list);
        CHECK(r->n_users == 1 && r->users[0]->n_keys == 1);
    }
}

STORY(a_connection_has_the_latest_address)
{
    struct cluster_clients c = open_cluster(w);
    Sluice__ConnectionList list = SLUICE__CONNECTION_LIST__INIT;
    list.name = TEXT("store");
    for (unsigned i = 0; i < ROUNDS; i++) {
        put_connection(c.leader, i);
        const Sluice__ConnectionListReply *r = read_reply(c.follower, FRAME_CONNECTION_LIST, &list);
        CHECK(strtoul(strrchr(r->connections[0]->address, ':') + 1, NULL, 10) == 9000 + i);
    }
}

STORY(lists_have_the_latest_readers_of_a_stream)
{
    struct cluster_clients c = open_cluster(w);
    put_connection(c.leader, 0);
    Sluice__JobList jobs = SLUICE__JOB_LIST__INIT;
    for (unsigned i = 0; i < ROUNDS; i++) {
        char name[16];
        snprintf(name, sizeof name, "job%u", i);
        Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
        Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
        Sluice__Delivery delivery = SLUICE__DELIVERY__INIT;
        Sluice__DeliveryObjects objects = SLUICE__DELIVERY_OBJECTS__INIT;
        objects.bucket = TEXT("bucket");
        delivery.to = SLUICE__CONNECTION__KIND__S3;
        delivery.objects = &objects;
        job.kind = SLUICE__JOB_KIND__DELIVERY;
        job.name = name;
        job.delivery = &delivery;
        m.change = SLUICE__JOB_CHANGE__CHANGE__CREATE;
        m.job = &job;
        CHECK(request_code(c.leader, FRAME_JOB_CHANGE, &m) == 0);
        const Sluice__JobListReply *r = read_reply(c.follower, FRAME_JOB_LIST, &jobs);
        CHECK(r->n_jobs == i + 1);
    }

    /* Without a leader, lists are served at once from the node's own map. */
    run_ms(w, 2000);
    node_down(w, c.leader->node, SIM_CRASH_KILL);
    node_down(w, (c.follower->node + 1) % 3, SIM_CRASH_KILL);
    run_ms(w, 2000);
    uint64_t began_ms = now_ms(w);
    const Sluice__JobListReply *r = read_reply(c.follower, FRAME_JOB_LIST, &jobs);
    CHECK(r->n_jobs == ROUNDS && now_ms(w) - began_ms < 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_user_has_the_latest_keys),
        cmocka_unit_test(a_connection_has_the_latest_address),
        cmocka_unit_test(lists_have_the_latest_readers_of_a_stream),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
