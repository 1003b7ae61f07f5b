/* F43, two nodes hurt at once: the newest part of one journal is gone, and the node that has those records is away. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "proto/util/err.h"
#include "tests/unit/storage/journal_walk.h"

static uint64_t stays; /* so many bytes of the first block that lose_tail() takes */

/* Zeros from the first block on that holds an entry of the stream's group from `index` on. */
static void lose_tail(struct world *w, unsigned i, uint64_t index)
{
    bool found = false;
    uint64_t left = stays;
    for (unsigned number = 1; number < WALK_SEGMENTS; number++) {
        struct walk_segment s = {0};
        snprintf(s.path, sizeof s.path, "data/lane-0/seg-%016x", number);
        s.size = sim_disk_size(w->nodes[i].host, s.path);
        if (s.size <= JF_DATA) {
            continue;
        }
        s.bytes = xmalloc((size_t)s.size);
        CHECK(sim_disk_read(w->nodes[i].host, s.path, s.bytes, (size_t)s.size, 0) == (ssize_t)s.size && jf_segment_header_decode(s.bytes, (size_t)s.size, &s.h));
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

static char accept[64], told[64]; /* the setting of the nodes 1 and 2; what one named as missing */

static void decided(struct settings *s, unsigned node)
{
    if (node < 2) {
        snprintf(s->accept_loss, sizeof s->accept_loss, "%s", accept);
    }
}

/* Node 3 has 10 records, node 2 all 22, and node 1 has lost the last 6 of them, `after_ms` after they were acknowledged. 1 and 3 are up. */
static void hurt_two(struct world *w, unsigned after_ms)
{
    w->tune = decided;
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
    char why[ERR_MAX] = "";
    for (unsigned t = 0; t < ms; t += 100) {
        run_ms(w, 100);
        CHECK(leader(w) == NO_NODE && w->nodes[0].node != NULL && !node_ready(w->nodes[0].node, why));
    }
    CHECK(strstr(why, "--accept-loss 0:") != NULL);
    snprintf(told, sizeof told, "%s", strstr(why, "0:"));
}

/* Nothing is acknowledged on top before the node is back that has the records; then nobody is asked. */
STORY(the_missing_records_are_waited_for)
{
    hurt_two(w, 200);
    expect_waiting(w, 5000);
    for (unsigned how = SIM_CRASH_KILL; how <= SIM_CRASH_POWER; how++) { /* a restart does not make it forget */
        node_down(w, 0, how);
        node_up(w, 0);
        expect_waiting(w, 5000);
    }
    node_up(w, 1);
    put_some(w, 5);
    for (unsigned k = 0; k < 200 && (shard_on(w, 0) == NULL || shard_on(w, 0)->state.next != 27); k++) {
        run_ms(w, 100);
    }
    CHECK(await_agreement(w, 20000) && shard_on(w, 0)->state.next == 27 && (uint32_t)shard_on(w, 0)->raft_id > 1);
    /* It is whole again, and counts: with node 3 away, and after a restart. */
    run_ms(w, 6000);
    node_down(w, 2, SIM_CRASH_POWER);
    node_down(w, 0, SIM_CRASH_POWER);
    node_up(w, 0);
    put_some(w, 5);
    char why[ERR_MAX];
    run_ms(w, 3000);
    CHECK(w->nodes[0].exits == 0 && node_ready(w->nodes[0].node, why) && w->nodes[0].node->shared.lanes[0]->recovered->missing_to == 0);
}

/* The operator decides to go on without them; who comes back with them later does as all others do. */
static void give_up(struct world *w)
{
    hurt_two(w, 200);
    expect_waiting(w, 5000);
    snprintf(accept, sizeof accept, "0:%llu", strtoull(told + 2, NULL, 10) - 4096);
    node_down(w, 0, SIM_CRASH_KILL);
    node_up(w, 0);
    expect_waiting(w, 5000); /* that was another loss */
    snprintf(accept, sizeof accept, "%s", told);
    char why[ERR_MAX];
    for (unsigned k = 0; k < 2; k++) { /* the setting may stay */
        node_down(w, 0, SIM_CRASH_KILL);
        node_up(w, 0);
        put_some(w, 5);
        run_ms(w, 3000);
        CHECK(node_ready(w->nodes[0].node, why) && node_ready(w->nodes[2].node, why)); /* the controller's replica, too */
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
    give_up(w);
}

/* Of the first missing record there are some bytes left, or only the header of its block: that is no damage for which the shard waits. */
STORY(the_loss_begins_within_a_record)
{
    stays = JF_BLOCK_HEADER_SIZE + JF_RECORD_HEADER_SIZE + 8;
    give_up(w);
}

STORY(the_loss_begins_behind_a_header)
{
    stays = JF_BLOCK_HEADER_SIZE;
    give_up(w);
}

/* One disk hurt, all nodes there: the cluster goes on, and that node comes back by itself. */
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
    for (unsigned k = 0; k < 200 && (shard_on(w, i) == NULL || shard_on(w, i)->state.next != 35); k++) {
        run_ms(w, 100);
    }
    CHECK(await_agreement(w, 20000) && (uint32_t)shard_on(w, i)->raft_id > 1 && w->nodes[i].exits == 0);
}

/* What is lost was acknowledged a moment before, too late for the witness. So the others do go on; but who has the last copies, and comes back, neither drops them nor ends anybody else. */
STORY(who_has_the_last_copies_keeps_them)
{
    hurt_two(w, 0);
    put_some(w, 5);
    CHECK(w->nodes[0].node->shared.lanes[0]->recovered->missing_to == 0 && shard_on(w, 0)->state.next < 27);
    for (unsigned k = 1; k <= 3; k++) {
        node_up(w, 1);
        run_ms(w, 3000);
        CHECK(w->nodes[1].exits == k && w->nodes[1].exit_code == ENV_EXIT_DAMAGE && w->nodes[0].exits + w->nodes[2].exits == 0);
        put_some(w, 5);
        node_down(w, 0, SIM_CRASH_KILL); /* whose journal goes beyond the loss by now */
        node_up(w, 0);
    }
    const char *flag = strstr(w->nodes[1].why, "--accept-loss 0:");
    CHECK(flag != NULL);
    snprintf(accept, sizeof accept, "%s", strstr(flag, "0:"));
    node_up(w, 1);
    run_ms(w, 3000);
    put_some(w, 5);
    CHECK(await_agreement(w, 20000) && shard_on(w, 1) != NULL && w->nodes[0].exits + w->nodes[2].exits == 0 && w->nodes[1].exits == 3);
}

/* A node alone asks its operator at once. */
STORY(a_node_alone_asks)
{
    w->tune = decided;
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
        CHECK(w->nodes[0].exits == k && w->nodes[0].exit_code == ENV_EXIT_DAMAGE && strstr(w->nodes[0].why, "--accept-loss 0:") != NULL);
    }
    snprintf(accept, sizeof accept, "%s", strstr(w->nodes[0].why, "0:"));
    node_up(w, 0);
    put_some(w, 5);
    CHECK(shard_on(w, 0)->state.next == 25);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_missing_records_are_waited_for), cmocka_unit_test(an_operator_gives_the_missing_records_up),
        cmocka_unit_test(the_loss_begins_within_a_record), cmocka_unit_test(the_loss_begins_behind_a_header), cmocka_unit_test(one_lost_tail_stops_nobody),
        cmocka_unit_test(a_node_alone_asks), cmocka_unit_test(who_has_the_last_copies_keeps_them),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
