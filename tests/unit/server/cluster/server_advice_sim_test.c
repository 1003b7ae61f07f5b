/* An operator follows the advice that nodes give for shards without a majority. */
#include "tests/unit/server/cluster/server_replicas_fixture.h"

#include "tests/unit/storage/journal_walk.h"

#define RUN_UNTIL(w, condition) \
    for (uint64_t deadline = now_ms(w) + 60000; !(condition); run_ms(w, 50)) { \
        CHECK(now_ms(w) < deadline && #condition); \
    }

static bool health_mentions(struct world *w, unsigned node, const char *words)
{
    char reason[ERR_MAX];
    node_ready(w->nodes[node].node, reason);
    return strstr(reason, words) != NULL;
}

static bool is_plainly_ready(struct world *w, unsigned node)
{
    char reason[ERR_MAX];
    return node_ready(w->nodes[node].node, reason) && reason[0] == '\0';
}

static void recover(struct world *w, uint32_t *ids, size_t n)
{
    Sluice__ClusterRecover m = SLUICE__CLUSTER_RECOVER__INIT;
    m.nodes = ids;
    m.n_nodes = n;
    m.confirm = true;
    for (unsigned attempt = 0;; attempt++) {
        const struct got *g = send_request(w, FRAME_CLUSTER_RECOVER, &m);
        if (g->kind != FRAME_ERROR) {
            break;
        }
        CHECK(attempt < 20 && sluice_error_retry(decode(g).code) != SLUICE_RETRY_NEVER);
    }
    w->group = stream_named(w, "s")->shards[0].group;
}

/* Kills the nodes of two replicas, and fills in their IDs. Returns the third node. */
static unsigned lose_two_nodes(struct world *w, uint32_t ids[2])
{
    open_nodes(w, 5);
    create_stream(w, 0, "s", 3);
    put_some(w, 20);
    run_ms(w, 1000);
    unsigned survivor = mapped_shard(w)->replicas[2].node - 1;
    for (unsigned i = 0; i < 2; i++) {
        ids[i] = mapped_shard(w)->replicas[i].node;
        node_down(w, ids[i] - 1, SIM_CRASH_KILL);
        sim_disk_wipe(w->nodes[ids[i] - 1].host);
    }
    RUN_UNTIL(w, health_mentions(w, survivor, "1 shard has no majority"))
    return survivor;
}

static void check_recovered(struct world *w, unsigned node)
{
    RUN_UNTIL(w, is_plainly_ready(w, node) && has_replicas(w, "s", 3) && leader(w) != NO_NODE)
    CHECK(shard_on(w, leader(w))->state.next == 20);
}

STORY(declared_nodes_give_up_their_votes)
{
    uint32_t ids[2];
    unsigned survivor = lose_two_nodes(w, ids);
    recover(w, ids, 2);
    check_recovered(w, survivor);
    RUN_UNTIL(w, w->nodes[survivor].node->map->n_controller_voters == 3)
    run_ms(w, 2000);
    node_down(w, survivor, SIM_CRASH_KILL);
    run_ms(w, 5000);
    create_stream(w, controller_node(w), "later", 1);
}

STORY(a_waiting_replacement_joins_after_the_recovery)
{
    uint32_t ids[2];
    lose_two_nodes(w, ids);
    node_up(w, ids[0] - 1);
    RUN_UNTIL(w, health_mentions(w, ids[0] - 1, "sluice cluster recover"))
    recover(w, ids, 2);
    check_recovered(w, ids[0] - 1);
}

STORY(a_shard_that_accepted_losses_have_stopped_is_recovered_without_nodes)
{
    uint32_t ids[2];
    unsigned survivor = lose_two_nodes(w, ids);
    for (unsigned i = 0; i < 2; i++) {
        snprintf(run.accept_loss, sizeof run.accept_loss, "node%u:2", ids[i]);
        node_up(w, ids[i] - 1);
        run_ms(w, 20000);
    }
    CHECK(health_mentions(w, survivor, "sluice cluster recover"));
    CHECK(health_mentions(w, ids[1] - 1, "1 shard has no majority"));
    recover(w, NULL, 0);
    check_recovered(w, ids[1] - 1);
}

static void check_damage_is_recovered(struct world *w, unsigned nodes)
{
    open_nodes(w, nodes);
    create_stream(w, 0, "s", nodes);
    put_some(w, 10);
    run_ms(w, 3000);
    for (unsigned i = 0; i < nodes; i++) {
        node_down(w, i, SIM_CRASH_POWER);
    }
    for (unsigned i = 0; i < nodes; i++) {
        struct walk_hit hit = {JOURNAL_ENTRY, w->group, 5, 5};
        CHECK(journal_walk(w->nodes[i].host, "data/lane-0", walk_flip, &hit) > 0);
        node_up(w, i);
    }
    run_ms(w, 10000);
    CHECK(leader(w) == NO_NODE);
    recover(w, NULL, 0);
    RUN_UNTIL(w, is_plainly_ready(w, 0) && leader(w) != NO_NODE)
}

STORY(a_shard_whose_only_copy_is_damaged_is_recovered)
{
    check_damage_is_recovered(w, 1);
}

STORY(a_shard_whose_copies_are_all_damaged_is_recovered)
{
    check_damage_is_recovered(w, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(declared_nodes_give_up_their_votes),
        cmocka_unit_test(a_waiting_replacement_joins_after_the_recovery),
        cmocka_unit_test(a_shard_that_accepted_losses_have_stopped_is_recovered_without_nodes),
        cmocka_unit_test(a_shard_whose_only_copy_is_damaged_is_recovered),
        cmocka_unit_test(a_shard_whose_copies_are_all_damaged_is_recovered),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
