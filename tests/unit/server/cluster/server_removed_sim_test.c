/* A node that was removed from the cluster, and runs on with all that it had: the others take nothing from it, and it comes back only when somebody adds it. */
#define node_up controller_node_up /* the fixture has one of its own */
#include "proto/util/err.h"
#include "server/control/controller_impl.h"
#undef node_up

#include "server/native/connection.h"
#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum { GONE = 2 };

static void may_join(struct settings *s, unsigned node) { s->join = node == GONE; }

/* Connections by which it may do something on node i. */
static unsigned connections_of_gone(struct world *w, unsigned i)
{
    unsigned n = 0;
    const struct connection *c;
    LIST_FOREACH (c, &w->nodes[i].node->shared.lanes[0]->connections, others) {
        n += c->peer_node == GONE + 1 && (c->state == CONNECTION_PEER_LINK || (c->state == CONNECTION_PEER_CONTROL && c->formed));
    }
    return n;
}

static enum node_state state_of_gone(struct world *w) { return cluster_map_node(w->nodes[0].node->map, GONE + 1)->state; }

/* says: where the reason of a refusal goes, or NULL. */
static int change_node(struct client *c, Sluice__NodeChange__Kind kind, uint32_t node, const char *address, char says[256])
{
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = kind;
    m.node = node;
    m.address = (char *)(uintptr_t)address;
    const struct got *g = client_await(c, client_send(c, FRAME_NODE_CHANGE, &m, NULL, 0), 20000);
    if (says != NULL && g != NULL && g->kind == FRAME_ERROR) {
        Sluice__Error *e = sluice__error__unpack(NULL, g->len, g->message);
        snprintf(says, 256, "%s", e->message);
        sluice__error__free_unpacked(e, NULL);
    }
    return decode(g).code;
}

static int change(struct world *w, Sluice__NodeChange__Kind kind) { return change_node(dial(w, 0), kind, GONE + 1, "n3:4570", NULL); }

/* The removed node says that it is node `as`, with an empty disk, and wants to be taken in. */
static int ask_to_join(struct world *w, unsigned as)
{
    Sluice__Hello h = SLUICE__HELLO__INIT;
    h.version_min = h.version_max = 1;
    h.role = SLUICE__HELLO__ROLE__PEER;
    h.node_id = GONE + 1;
    h.to_lane = PEER_CONTROL_LANE;
    const struct got *g;
    struct client *c = dial_as(w, 0, &h, &g);
    CHECK(g->kind == FRAME_HELLO_REPLY);
    Sluice__Form m = SLUICE__FORM__INIT;
    Sluice__NodeInfo info = SLUICE__NODE_INFO__INIT, *list[] = {&info};
    char address[16];
    snprintf(address, sizeof address, "n%u:4570", as + 1);
    info.id = m.node = as + 1;
    info.address = address;
    m.blank = true;
    m.incarnation = 1ull << 40;
    m.cluster_id = (ProtobufCBinaryData){.len = 16, .data = w->nodes[0].node->shared.identity.cluster_id};
    m.nodes = list;
    m.n_nodes = 1;
    return decode(client_await(c, client_send(c, FRAME_FORM, &m, NULL, 0), 5000)).code;
}

static bool removal_is_kept(struct world *w, unsigned i)
{
    const struct controller *c = w->nodes[i].node->controller;
    return group_snapshot_index(c->group) >= controller_machine_rights_version(c->machine) && controller_machine_rights_version(c->machine) > 0;
}

STORY(removed_is_removed)
{
    world_open(w, 3);
    run_ms(w, 2000);
    CHECK(connections_of_gone(w, 0) > 0 && connections_of_gone(w, 1) > 0);
    CHECK(change(w, SLUICE__NODE_CHANGE__KIND__REMOVE) == 0);
    run_ms(w, 1500);
    for (unsigned t = 0; t < 5000; t += 50) {
        run_ms(w, 50);
        CHECK(connections_of_gone(w, 0) == 0 && connections_of_gone(w, 1) == 0);
    }
    CHECK(removal_is_kept(w, 0) && removal_is_kept(w, 1));
    uint64_t version = w->nodes[0].node->map->version;
    CHECK(ask_to_join(w, 1) == SLUICE_E_REFUSED); /* only node 2 itself can say that its disk is empty */
    CHECK(ask_to_join(w, GONE) == SLUICE_E_NOT_FOUND);
    node_down(w, GONE, SIM_CRASH_KILL);
    sim_disk_wipe(w->nodes[GONE].host);
    w->tune = may_join;
    node_up(w, GONE);
    run_ms(w, 5000);
    CHECK(state_of_gone(w) == NODE_REMOVED && w->nodes[0].node->map->version == version); /* what it asks for is not in the log */
    CHECK(change(w, SLUICE__NODE_CHANGE__KIND__ADD) == 0);
    char why[ERR_MAX];
    for (unsigned t = 0; t < 20000 && (!node_ready(w->nodes[GONE].node, why) || state_of_gone(w) != NODE_ALIVE); t += 100) {
        run_ms(w, 100);
    }
    CHECK(node_ready(w->nodes[GONE].node, why) && state_of_gone(w) == NODE_ALIVE && connections_of_gone(w, 0) > 0);
}

/* It says what happened to it, and sends its clients to others; also after a restart, when all it has is its disk. */
static void check_says_so(struct world *w)
{
    char why[ERR_MAX] = "";
    for (unsigned t = 0; t < 10000 && strstr(why, "was removed from the cluster") == NULL; t += 100) {
        run_ms(w, 100);
        CHECK(!node_ready(w->nodes[GONE].node, why));
    }
    CHECK(strstr(why, "node 3 was removed from the cluster") != NULL);
    Sluice__Hello h = SLUICE__HELLO__INIT;
    h.version_min = h.version_max = 1;
    const struct got *g;
    dial_as(w, GONE, &h, &g);
    CHECK(decode(g).code == SLUICE_E_REFUSED);
}

STORY(removed_says_so)
{
    world_open(w, 3);
    run_ms(w, 2000);
    struct client *c = dial(w, GONE);
    CHECK(change(w, SLUICE__NODE_CHANGE__KIND__REMOVE) == 0);
    check_says_so(w);
    run_ms(w, 2000);
    CHECK(c->ended);
    node_down(w, GONE, SIM_CRASH_KILL);
    node_up(w, GONE);
    run_ms(w, 500);
    check_says_so(w);
}

/* Not something to try again: a client would do so until its time is over. */
STORY(who_has_replicas_is_not_removed)
{
    world_open(w, 3);
    create_stream(w, 0, "orders", 3);
    int code = change(w, SLUICE__NODE_CHANGE__KIND__REMOVE);
    CHECK(code == SLUICE_E_IN_USE && sluice_error_retry(code) == SLUICE_RETRY_NEVER);
    CHECK(state_of_gone(w) == NODE_ALIVE);
}

/* Each step of a move waits for a report of the one before, which comes at once though nobody writes. */
STORY(a_drained_node_is_free_in_seconds)
{
    world_open(w, 4);
    create_stream(w, 0, "orders", 3);
    run_ms(w, 10000);
    unsigned from = 0;
    while (shard_on(w, from) == NULL || from == leader(w)) {
        from++;
    }
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = SLUICE__NODE_CHANGE__KIND__DRAIN;
    m.node = from + 1;
    struct client *c = dial(w, from == 0 ? 1 : 0);
    CHECK(decode(client_await(c, client_send(c, FRAME_NODE_CHANGE, &m, NULL, 0), 5000)).code == 0);
    run_ms(w, 5000);
    unsigned have = 0;
    for (unsigned i = 0; i < 4; i++) {
        have += shard_on(w, i) != NULL && i != from;
    }
    CHECK(shard_on(w, from) == NULL && have == 3);
}

/* What `sluice node list` says of a draining node, and one of the notes of `sluice cluster status`, too. */
static bool drain_says(struct world *w, unsigned asked, unsigned node, const char *text)
{
    struct client *c = dial(w, asked);
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    const struct got *g = client_await(c, client_send(c, FRAME_CLUSTER_STATUS, &m, NULL, 0), 5000);
    CHECK(g != NULL && g->kind == FRAME_CLUSTER_STATUS_REPLY);
    Sluice__ClusterStatusReply *r = sluice__cluster_status_reply__unpack(NULL, g->len, g->message);
    bool listed = false, noted = false;
    for (size_t i = 0; i < r->n_nodes; i++) {
        listed = listed || (r->nodes[i]->id == node + 1 && strstr(r->nodes[i]->drain, text) != NULL);
    }
    for (size_t i = 0; i < r->n_notes; i++) {
        noted = noted || strstr(r->notes[i], text) != NULL;
    }
    sluice__cluster_status_reply__free_unpacked(r, NULL);
    return listed && noted;
}

static void await_drain_says(struct world *w, unsigned asked, unsigned node, const char *text)
{
    for (unsigned t = 0; t < 20000; t += 200) {
        if (drain_says(w, asked, node, text)) {
            return;
        }
        run_ms(w, 200);
    }
    fprintf(stderr, "nothing says: %s\n", text);
    CHECK(!"the drain says what it waits for");
}

static void small_disks(struct settings *s, unsigned node)
{
    (void)node;
    s->disk_reserve = 8 << 20;
}

/* A drain that cannot end says why: first no other node can take the replica, then the disk of the one that could is full. With room there it ends. */
STORY(a_drain_says_what_it_waits_for)
{
    w->tune = small_disks;
    world_open(w, 4);
    create_stream(w, 0, "orders", 3);
    run_ms(w, 5000);
    unsigned spare = 0, from = 0;
    while (shard_on(w, spare) != NULL) {
        spare++;
    }
    while (from == spare || from == leader(w)) {
        from++;
    }
    unsigned asked = leader(w);
    node_down(w, spare, SIM_CRASH_KILL);
    run_ms(w, 5000);
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = SLUICE__NODE_CHANGE__KIND__DRAIN;
    m.node = from + 1;
    struct client *c = dial(w, asked);
    CHECK(decode(client_await(c, client_send(c, FRAME_NODE_CHANGE, &m, NULL, 0), 5000)).code == 0);
    await_drain_says(w, asked, from, "stream orders has 3 replicas, but only 2 other nodes can hold them: add a node");
    struct sim_disk d = {.sync_ns = {100000, 200000}, .write_ns = {10000, 50000}, .read_ns = {10000, 50000}, .capacity = 4 << 20};
    sim_host_set_disk(w->nodes[spare].host, &d);
    node_up(w, spare);
    await_drain_says(w, asked, from, "has a full disk: free some space on it");
    d.capacity = 0;
    sim_host_set_disk(w->nodes[spare].host, &d);
    run_ms(w, 20000);
    CHECK(shard_on(w, from) == NULL && shard_on(w, spare) != NULL);
}

/* Else connections to one of the two would end at the other. */
STORY(an_address_belongs_to_one_node)
{
    world_open(w, 3);
    run_ms(w, 2000);
    struct client *c = dial(w, 0);
    uint64_t version = w->nodes[0].node->map->version;
    char says[256] = "";
    CHECK(change_node(c, SLUICE__NODE_CHANGE__KIND__ADD, 4, "n3:4570", says) == SLUICE_E_INVALID && strstr(says, "node 3 has this address") != NULL);
    CHECK(change_node(c, SLUICE__NODE_CHANGE__KIND__ADD, 4, "N3:4570", says) == SLUICE_E_INVALID);
    run_ms(w, 1000);
    CHECK(w->nodes[0].node->map->version == version && cluster_map_node(w->nodes[0].node->map, 4) == NULL);
    CHECK(change(w, SLUICE__NODE_CHANGE__KIND__ADD) == 0); /* its own */
    CHECK(change(w, SLUICE__NODE_CHANGE__KIND__REMOVE) == 0);
    CHECK(change_node(c, SLUICE__NODE_CHANGE__KIND__ADD, 4, "n3:4570", says) == 0);
    CHECK(change(w, SLUICE__NODE_CHANGE__KIND__ADD) == SLUICE_E_INVALID); /* now it is another's */
}

/* The cluster remembers removed nodes, to refuse them. When there is no room for one more number, it names one that can be used again. */
STORY(numbers_of_removed_nodes_return)
{
    world_open(w, 3);
    run_ms(w, 2000);
    struct client *c = dial(w, 0);
    char says[256] = "";
    for (uint32_t node = 4; node <= NODES_MAX; node++) {
        CHECK(change_node(c, SLUICE__NODE_CHANGE__KIND__ADD, node, "n4:4570", NULL) == 0);
        CHECK(change_node(c, SLUICE__NODE_CHANGE__KIND__REMOVE, node, "", NULL) == 0);
    }
    CHECK(change_node(c, SLUICE__NODE_CHANGE__KIND__ADD, NODES_MAX + 1, "n4:4570", says) == SLUICE_E_LIMIT);
    CHECK(strstr(says, "reuse the ID of a removed node, such as 4") != NULL);
    CHECK(change_node(c, SLUICE__NODE_CHANGE__KIND__ADD, 4, "n4:4570", NULL) == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(removed_is_removed), cmocka_unit_test(removed_says_so), cmocka_unit_test(who_has_replicas_is_not_removed),
                                       cmocka_unit_test(a_drained_node_is_free_in_seconds), cmocka_unit_test(a_drain_says_what_it_waits_for),
                                       cmocka_unit_test(an_address_belongs_to_one_node), cmocka_unit_test(numbers_of_removed_nodes_return)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
