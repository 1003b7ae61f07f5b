/* Tests F43, two simultaneous faults: one node loses the end of its journal, and the other node
 * that has those records is down. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "proto/util/err.h"
#include "tests/unit/storage/journal_walk.h"

static uint64_t intact_bytes; /* bytes that lose_tail() leaves intact in the first erased block */

/* Zeroes node i's journal from the first block that holds an entry of the stream's group at or
 * after `index`. */
static void lose_tail(struct world *w, unsigned i, uint64_t index)
{
    bool found = false;
    uint64_t left = intact_bytes;
    for (unsigned number = 1; number < WALK_SEGMENTS; number++) {
        struct walk_segment s = {0};
        snprintf(s.path, sizeof s.path, "data/lane-0/seg-%016x", number);
        s.size = sim_disk_size(w->nodes[i].host, s.path);
        if (s.size <= JF_DATA) {
            continue;
        }
        s.bytes = xmalloc((size_t)s.size);
        CHECK(sim_disk_read(w->nodes[i].host, s.path, s.bytes, (size_t)s.size, 0) ==
                  (ssize_t)s.size &&
              jf_segment_header_decode(s.bytes, (size_t)s.size, &s.h));
        struct jf_block_header b;
        uint64_t pos = JF_DATA, begin = JF_DATA;
        for (const uint8_t *p; !found && (p = walk_block(&s, &pos, &b)) != NULL; begin = pos) {
            for (uint32_t k = 0; k < b.n_records && b.kind == JF_BLOCK_DATA && !found; k++) {
                struct jf_dirent d;
                jf_dirent_decode(p + b.dir_pos + k * JF_DIRENT_SIZE, &d);
                found = d.kind == JOURNAL_ENTRY && d.group == w->group && d.index >= index;
            }
            if (found) {
                break;
            }
        }
        if (found) {
            begin += left;
            left = 0;
            CHECK(sim_disk_zero(w->nodes[i].host, s.path, begin, (uint64_t)s.size - begin) == 0);
        }
        free(s.bytes);
    }
    CHECK(found);
}

/* accept-loss setting of nodes 1 and 2; the loss that node 1 reported */
static char accept[64], reported_loss[64];

static void tune_accept_loss(struct settings *s, unsigned node)
{
    if (node < 2) {
        snprintf(s->accept_loss, sizeof s->accept_loss, "%s", accept);
    }
}

/* Leaves node 3 with 10 records and node 2 with all 22. Node 1 loses the last 6, `after_ms` after
 * their acknowledgement. Nodes 1 and 3 are then running. */
static void damage_two_nodes(struct world *w, unsigned after_ms)
{
    w->tune = tune_accept_loss;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    put_some(w, 10);
    run_ms(w, 1000);
    node_down(w, 2, SIM_CRASH_POWER);
    run_ms(w, 1000);
    put_some(w, 12);
    uint64_t last = group_last_index(shard_on(w, 0)->group);
    run_ms(w, after_ms);
    node_down(w, 0, SIM_CRASH_KILL);
    node_down(w, 1, SIM_CRASH_KILL);
    lose_tail(w, 0, last - 5);
    node_up(w, 0);
    node_up(w, 2);
}

static void expect_waiting(struct world *w, unsigned ms)
{
    char err[ERR_MAX] = "";
    for (unsigned t = 0; t < ms; t += 100) {
        run_ms(w, 100);
        CHECK(leader(w) == NO_NODE && w->nodes[0].node != NULL &&
              !node_ready(w->nodes[0].node, err));
    }
    CHECK(strstr(err, "--accept-loss 0:") != NULL);
    snprintf(reported_loss, sizeof reported_loss, "%s", strstr(err, "0:"));
}

/* No put is acknowledged until the node with the missing records returns. Recovery then needs no
 * operator. */
STORY(the_missing_records_are_waited_for)
{
    damage_two_nodes(w, 200);
    expect_waiting(w, 5000);
    for (unsigned how = SIM_CRASH_KILL; how <= SIM_CRASH_POWER; how++) {
        /* the loss is remembered across restarts */
        node_down(w, 0, how);
        node_up(w, 0);
        expect_waiting(w, 5000);
    }
    node_up(w, 1);
    put_some(w, 5);
    for (unsigned k = 0; k < 200 && (shard_on(w, 0) == NULL || shard_on(w, 0)->state.next != 27);
         k++) {
        run_ms(w, 100);
    }
    CHECK(await_agreement(w, 20000) && shard_on(w, 0)->state.next == 27 &&
          (uint32_t)shard_on(w, 0)->raft_id > 1);
    /* Node 1 is repaired and counts for the quorum again, with node 3 down and after a restart. */
    run_ms(w, 6000);
    node_down(w, 2, SIM_CRASH_POWER);
    node_down(w, 0, SIM_CRASH_POWER);
    node_up(w, 0);
    put_some(w, 5);
    char err[ERR_MAX];
    run_ms(w, 3000);
    CHECK(w->nodes[0].exits == 0 && node_ready(w->nodes[0].node, err) &&
          w->nodes[0].node->shared.lanes[0]->recovered->missing_to == 0);
}

/* The operator accepts the loss. The node that later returns with the missing records converges
 * with the others. */
static void accept_the_loss(struct world *w)
{
    damage_two_nodes(w, 200);
    expect_waiting(w, 5000);
    snprintf(accept, sizeof accept, "0:%llu", strtoull(reported_loss + 2, NULL, 10) - 4096);
    node_down(w, 0, SIM_CRASH_KILL);
    node_up(w, 0);
    expect_waiting(w, 5000); /* the setting named a different loss */
    snprintf(accept, sizeof accept, "%s", reported_loss);
    char err[ERR_MAX];
    for (unsigned k = 0; k < 2; k++) { /* the setting can stay in place */
        node_down(w, 0, SIM_CRASH_KILL);
        node_up(w, 0);
        put_some(w, 5);
        run_ms(w, 3000);
        /* includes the controller's replica */
        CHECK(node_ready(w->nodes[0].node, err) && node_ready(w->nodes[2].node, err));
    }
    CHECK(shard_on(w, 0)->state.next == 26 && (uint32_t)shard_on(w, 0)->raft_id == 1);
    node_up(w, 1);
    run_ms(w, 3000);
    put_some(w, 5);
    CHECK(await_agreement(w, 20000) && shard_on(w, 1) != NULL && shard_on(w, 1)->state.next == 31);
    CHECK(w->nodes[0].exits + w->nodes[1].exits + w->nodes[2].exits == 0);
}

STORY(an_operator_gives_the_missing_records_up)
{
    accept_the_loss(w);
}

/* A remnant of the first missing record, or just its block header, is not treated as separate
 * damage that blocks the shard. */
STORY(the_loss_begins_within_a_record)
{
    intact_bytes = JF_BLOCK_HEADER_SIZE + JF_RECORD_HEADER_SIZE + 8;
    accept_the_loss(w);
}

STORY(the_loss_begins_behind_a_header)
{
    intact_bytes = JF_BLOCK_HEADER_SIZE;
    accept_the_loss(w);
}

/* With one damaged disk and all nodes up, the cluster continues and the damaged node recovers by
 * itself. */
STORY(one_lost_tail_stops_nobody)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    put_some(w, 30);
    run_ms(w, 200);
    unsigned i = leader(w);
    uint64_t last = group_last_index(shard_on(w, i)->group);
    node_down(w, i, SIM_CRASH_POWER);
    lose_tail(w, i, last - 9);
    node_up(w, i);
    put_some(w, 5);
    for (unsigned k = 0; k < 200 && (shard_on(w, i) == NULL || shard_on(w, i)->state.next != 35);
         k++) {
        run_ms(w, 100);
    }
    CHECK(await_agreement(w, 20000) && (uint32_t)shard_on(w, i)->raft_id > 1 &&
          w->nodes[i].exits == 0);
}

/* The lost records were acknowledged too recently for the witness file, so the other nodes
 * continue. The node with the last copies then refuses to discard them, and makes no other node
 * exit. */
STORY(who_has_the_last_copies_keeps_them)
{
    damage_two_nodes(w, 0);
    put_some(w, 5);
    CHECK(w->nodes[0].node->shared.lanes[0]->recovered->missing_to == 0 &&
          shard_on(w, 0)->state.next < 27);
    for (unsigned k = 1; k <= 3; k++) {
        node_up(w, 1);
        run_ms(w, 3000);
        CHECK(w->nodes[1].exits == k && w->nodes[1].exit_code == ENV_EXIT_DAMAGE &&
              w->nodes[0].exits + w->nodes[2].exits == 0);
        put_some(w, 5);
        node_down(w, 0, SIM_CRASH_KILL); /* its journal now extends past the loss */
        node_up(w, 0);
    }
    const char *flag = strstr(w->nodes[1].why, "--accept-loss 0:");
    CHECK(flag != NULL);
    snprintf(accept, sizeof accept, "%s", strstr(flag, "0:"));
    node_up(w, 1);
    run_ms(w, 3000);
    put_some(w, 5);
    CHECK(await_agreement(w, 20000) && shard_on(w, 1) != NULL &&
          w->nodes[0].exits + w->nodes[2].exits == 0 && w->nodes[1].exits == 3);
}

/* A single node exits at once and asks the operator to accept the loss. */
STORY(a_node_alone_asks)
{
    w->tune = tune_accept_loss;
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
    put_some(w, 30);
    run_ms(w, 200);
    uint64_t last = group_last_index(shard_on(w, 0)->group);
    node_down(w, 0, SIM_CRASH_POWER);
    lose_tail(w, 0, last - 9);
    for (unsigned k = 1; k <= 2; k++) {
        node_up(w, 0);
        run_ms(w, 1000);
        CHECK(w->nodes[0].exits == k && w->nodes[0].exit_code == ENV_EXIT_DAMAGE &&
              strstr(w->nodes[0].why, "--accept-loss 0:") != NULL);
    }
    snprintf(accept, sizeof accept, "%s", strstr(w->nodes[0].why, "0:"));
    node_up(w, 0);
    put_some(w, 5);
    CHECK(shard_on(w, 0)->state.next == 25);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_missing_records_are_waited_for),
        cmocka_unit_test(an_operator_gives_the_missing_records_up),
        cmocka_unit_test(the_loss_begins_within_a_record),
        cmocka_unit_test(the_loss_begins_behind_a_header),
        cmocka_unit_test(one_lost_tail_stops_nobody),
        cmocka_unit_test(a_node_alone_asks),
        cmocka_unit_test(who_has_the_last_copies_keeps_them),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
