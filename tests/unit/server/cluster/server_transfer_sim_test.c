/* Requests to transfer a shard's leadership to a node that cannot lead. */
#include "tests/unit/server/cluster/server_replicas_fixture.h"

/* Opens three nodes, and returns one that leads neither the shard nor the controller. */
static unsigned open_with_follower(struct world *w)
{
    open_stream(w, 3, 3);
    unsigned node = 0;
    while (node == leader(w) || node == controller_node(w)) {
        node++;
    }
    return node;
}

/* Sends the request, and keeps producing until the reply arrives. Returns the reply's code. */
static int transfer_to(struct world *w, unsigned node)
{
    Sluice__Transfer m = SLUICE__TRANSFER__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
    m.to_node = node + 1;
    struct client *c = dial(w, controller_node(w));
    uint64_t id = client_send(c, FRAME_TRANSFER, &m, NULL, 0);
    const struct got *g;
    PRODUCE_UNTIL(w, (g = client_await(c, id, 1)) != NULL)
    if (g->kind == FRAME_ERROR) {
        err_set(run.message, "%s", sluice__error__unpack(NULL, g->len, g->message)->message);
    }
    return decode(g).code;
}

static void check_refused(struct world *w, unsigned node, const char *reason)
{
    produce_for(w, 2000);
    unsigned before = leader(w);
    run.longest_pause_ms = 0;
    CHECK(transfer_to(w, node) == SLUICE_E_REFUSED && strstr(run.message, reason) != NULL);
    produce_for(w, 500);
    CHECK(leader(w) == before && !mapped_shard(w)->leader_pinned);
    CHECK(run.longest_pause_ms < 100); /* of simulated time; an attempt takes 150 ms */
}

STORY(a_node_that_is_down_is_refused)
{
    unsigned node = open_with_follower(w);
    node_down(w, node, SIM_CRASH_KILL);
    check_refused(w, node, "it is down");
    node_up(w, node);
    CHECK(transfer_to(w, node) == 0 && await_leader(w, NO_NODE) == node);
}

STORY(a_draining_node_is_refused)
{
    unsigned node = open_with_follower(w);
    CHECK(change_node(w, SLUICE__NODE_CHANGE__KIND__DRAIN, node) == 0);
    check_refused(w, node, "it is draining");
}

STORY(a_node_with_a_full_disk_is_refused)
{
    unsigned node = open_with_follower(w);
    sim_host_set_disk(w->nodes[node].host, &(struct sim_disk){.sync_ns = {MS, MS}, .capacity = 1});
    produce_for(w, 3000);
    check_refused(w, node, "its disk is full");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_that_is_down_is_refused),
        cmocka_unit_test(a_draining_node_is_refused),
        cmocka_unit_test(a_node_with_a_full_disk_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
