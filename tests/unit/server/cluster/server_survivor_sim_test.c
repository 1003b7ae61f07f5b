/* A shard that loses one of two voters continues with the other, but only if that one has every
 * acknowledged record. */
#include "tests/unit/server/cluster/server_replicas_fixture.h"

static void replace_disk(struct world *w, unsigned node)
{
    node_down(w, node, SIM_CRASH_KILL);
    sim_disk_wipe(w->nodes[node].host);
    node_up(w, node);
}

/* Confirms the loss in advance, as an operator would on request. */
static void replace_disk_confirmed(struct world *w, unsigned node)
{
    const struct map_node *n = cluster_map_node(w->nodes[newest_node(w)].node->map, node + 1);
    snprintf(run.accept_loss, sizeof run.accept_loss, "node%u:%llu", node + 1,
             (unsigned long long)n->incarnation + 1);
    replace_disk(w, node);
}

static unsigned count_voters(struct world *w, unsigned node)
{
    struct group_peer peers[NODES_MAX];
    unsigned n = group_peers(shard_on(w, node)->group, peers, NODES_MAX), voters = 0;
    for (unsigned i = 0; i < n; i++) {
        voters += peers[i].voter;
    }
    return voters;
}

static unsigned replica_node(struct world *w, unsigned index)
{
    CHECK(index < mapped_shard(w)->n_replicas);
    return mapped_shard(w)->replicas[index].node - 1;
}

static void check_repaired(struct world *w, unsigned node, uint32_t replicas)
{
    char reason[ERR_MAX];
    PRODUCE_UNTIL(w, w->nodes[node].node != NULL && node_ready(w->nodes[node].node, reason))
    check_settles_at(w, replicas);
}

/* Each disk is lost in turn, so the second survivor is the first replacement. */
SEEDED(two_replicas_survive_a_lost_disk, 4)
{
    open_stream(w, 3, w->seed % 2 == 0 ? 2 : 3);
    CHECK(request_replicas(w, "s", 2) == 0);
    check_settles_at(w, 2);
    for (unsigned i = 0; i < 2; i++) {
        unsigned lost = replica_node(w, (i + (unsigned)w->seed / 2) % 2);
        unsigned other = replica_node(w, 0) + replica_node(w, 1) - lost;
        replace_disk(w, lost);
        produce_for(w, pick(w, 4000));
        if (pick(w, 2) == 0) {
            node_down(w, other, SIM_CRASH_POWER);
            node_up(w, other);
        }
        check_repaired(w, lost, 2);
    }
}

SEEDED(a_new_disk_may_be_lost_on_the_way_from_one_to_three, 4)
{
    open_stream(w, 5, 1);
    unsigned first = leader(w);
    CHECK(request_replicas(w, "s", 3) == 0);
    while (count_voters(w, first) == 1) {
        run_ms(w, 1);
    }
    produce_for(w, w->seed % 2 * pick(w, 1500));
    unsigned lost = replica_node(w, 1);
    replace_disk_confirmed(w, lost);
    check_repaired(w, lost, 3);
}

static void check_stays_without_leader(struct world *w)
{
    for (unsigned i = 0; i < 200; i++) {
        run_ms(w, 100);
        CHECK(leader(w) == NO_NODE);
    }
}

STORY(one_of_three_does_not_continue)
{
    open_stream(w, 5, 3);
    unsigned first = await_leader(w, NO_NODE);
    unsigned stale = replica_node(w, replica_node(w, 0) == first);
    unsigned second = replica_node(w, 0) + replica_node(w, 1) + replica_node(w, 2) - first - stale;
    node_down(w, stale, SIM_CRASH_KILL);
    produce_for(w, 3000);
    node_down(w, first, SIM_CRASH_KILL);
    node_down(w, second, SIM_CRASH_KILL);
    node_up(w, stale);
    run_ms(w, 5000);
    replace_disk_confirmed(w, first);
    run_ms(w, 8000);
    replace_disk_confirmed(w, second);
    check_stays_without_leader(w);
    CHECK(replica_count_settled(mapped_shard(w)) == 1);
}

/* The leader and a new third voter acknowledge records while the follower still has a
 * configuration of two, and the map still shows the third as joining. */
STORY(a_survivor_that_missed_a_promotion_does_not_continue)
{
    w->without_relays = true;
    open_nodes(w, 5);
    unsigned controller = controller_node(w), first = controller, stale = controller;
    unsigned third = controller;
    for (char name[] = "a"; first == controller || stale == controller || third == controller;
         name[0]++) {
        CHECK(name[0] < 'k');
        create_stream(w, 0, name, 2);
        run_ms(w, 1000);
        first = await_leader(w, NO_NODE);
        stale = replica_node(w, 0) + replica_node(w, 1) - first;
        CHECK(request_replicas(w, name, 3) == 0);
        while (mapped_shard(w)->n_replicas == 2) {
            run_ms(w, 1);
        }
        third = replica_node(w, 2);
    }
    while (shard_on(w, third) == NULL || !group_joined(shard_on(w, third)->group)) {
        run_ms(w, 1);
    }
    run_ms(w, 20);
    cut(w, stale, first, true);
    cut(w, stale, third, true);
    while (count_voters(w, first) == 2) {
        run_ms(w, 1);
    }
    cut(w, first, controller, true);
    PRODUCE_UNTIL(w, run.acknowledged == 3)
    node_down(w, first, SIM_CRASH_KILL);
    CHECK(count_voters(w, stale) == 2 && mapped_shard(w)->replicas[2].joining);

    replace_disk_confirmed(w, first);
    run_ms(w, 2000); /* the others close their connections, so nothing arrives late */
    sim_reset_connections(w->sim, w->nodes[controller].host, w->nodes[first].host);
    cut(w, first, controller, false);
    cut(w, stale, first, false);
    check_stays_without_leader(w);
    CHECK(replica_count_settled(mapped_shard(w)) == 1 && count_voters(w, stale) == 2);
    cut(w, stale, third, false);
    PRODUCE_UNTIL(w, run.acknowledged == 10)
    check_records_on(w, stale);
}

/* ---- a partner that is not really gone ---- */

static void replace_soon(struct settings *s, unsigned node)
{
    tune_replicas(s, node);
    s->replace_after_s = 3;
}

/* In half of the seeds, the replica that stays connected is already leaving. */
SEEDED(a_partner_that_is_only_cut_off_is_not_removed, 4)
{
    w->tune = replace_soon;
    world_open(w, 5);
    run_ms(w, 1000);
    create_stream(w, 0, "s", 3);
    CHECK(request_replicas(w, "s", 2) == 0);
    check_settles_at(w, 2);
    uint32_t replicas = w->seed <= 2 ? 2 : 1;
    CHECK(request_replicas(w, "s", replicas) == 0);
    while (replica_count_settled(mapped_shard(w)) > replicas) {
        run_ms(w, 1);
    }
    unsigned index = w->seed % 2;
    unsigned absent = replica_node(w, mapped_shard(w)->replicas[index].leaving ? 1 - index : index);
    cut_off(w, absent, true);
    run_ms(w, 7000);
    check_stays_without_leader(w);
    cut_off(w, absent, false);
    check_settles_at(w, replicas);
}

enum { SPARE_HOST = 4 };
static unsigned replaced_node;

/* The fifth host takes the place of `replaced_node`. */
static void replace_machine(struct settings *s, unsigned node)
{
    tune_replicas(s, node);
    if (node == SPARE_HOST) {
        const char host[] = {'n', (char)('1' + replaced_node), '\0'};
        s->node_id = replaced_node + 1;
        strstr(s->cluster, host)[1] = '1' + SPARE_HOST;
    }
}

/* The old process runs on with its disk. It is the leader in half of the seeds. */
SEEDED(a_replaced_partner_that_returns_changes_nothing, 4)
{
    w->tune = replace_machine;
    world_open(w, 4);
    run_ms(w, 1000);
    create_stream(w, 0, "s", 2);
    produce_for(w, 1500);
    unsigned first = leader(w), second = replica_node(w, 0) + replica_node(w, 1) - first;
    unsigned survivor = w->seed % 2 == 0 ? first : second;
    replaced_node = first + second - survivor;
    struct client *stale = dial(w, replaced_node);
    cut_off(w, replaced_node, true);
    cut(w, replaced_node, SPARE_HOST, true);
    uint64_t request = put_send(stale, NULL, 0, 1, RECORD_BYTES);
    if (w->seed > 2) {
        sim_process_pause(w->nodes[replaced_node].host, true); /* it keeps its role */
    }
    node_up(w, SPARE_HOST);
    uint64_t before = run.acknowledged;
    for (uint64_t end = now_ms(w) + 30000;
         leader(w) != survivor || count_voters(w, survivor) > 1;) {
        CHECK(now_ms(w) < end);
        run_ms(w, 1);
    }
    PRODUCE_UNTIL(w, run.acknowledged > before)
    cut_off(w, replaced_node, false);
    cut(w, replaced_node, SPARE_HOST, false);
    if (w->seed > 2) {
        sim_process_pause(w->nodes[replaced_node].host, false);
    }
    produce_for(w, 6000);
    CHECK(client_got(stale, request) == NULL || decode(client_got(stale, request)).code != 0);
    CHECK(w->nodes[replaced_node].exit_code == ENV_EXIT_IDENTITY);
    CHECK(has_replicas(w, "s", 2) && run.acknowledged > before + 30);
    check_records_on(w, survivor);
    check_records_on(w, SPARE_HOST);
}

/* ---- a loss at any moment of a change ---- */

/* Produces, and checks that each term has one leader, who has every acknowledged record. */
static void produce_checked(struct world *w, uint64_t ms)
{
    static uint64_t leaders[256]; /* by term */
    static uint64_t newest_term;
    for (uint64_t end = now_ms(w) + ms; now_ms(w) < end; produce_for(w, 1)) {
        for (unsigned i = 0; i < NODES; i++) {
            const struct shard *s = shard_on(w, i);
            if (s != NULL && group_role(s->group) == GROUP_LEADER) {
                uint64_t term = group_term(s->group);
                CHECK(term < ARRAY_LEN(leaders));
                CHECK(leaders[term] == 0 || leaders[term] == s->raft_id);
                leaders[term] = s->raft_id;
            }
        }
        const struct shard *s = leader(w) != NO_NODE ? shard_on(w, leader(w)) : NULL;
        if (s != NULL && s->term >= newest_term) { /* an isolated leader may have been deposed */
            newest_term = s->term;
            CHECK(s->state.next >= run.acknowledged);
        }
    }
}

/* One replica misses part of the change, and another one's disk is replaced. The shard never
 * continues without a record, and stops only if the operator has had to confirm the loss. */
SEEDED(no_loss_during_a_change_forgets_a_record, 8)
{
    static const uint32_t changes[][2] = {{1, 2}, {2, 1}, {2, 3}, {3, 2},
                                          {1, 3}, {3, 1}, {2, 4}, {4, 1}};
    const uint32_t *change = changes[w->seed % ARRAY_LEN(changes)];
    open_stream(w, 5, change[0]);
    CHECK(request_replicas(w, "s", change[1]) == 0);
    produce_checked(w, pick(w, 2500));
    if (pick(w, 3) == 0) {
        CHECK(request_replicas(w, "s", change[0]) == 0);
    }
    unsigned absent = replica_node(w, pick(w, mapped_shard(w)->n_replicas));
    unsigned lost = replica_node(w, pick(w, mapped_shard(w)->n_replicas));
    cut_off(w, absent, true);
    produce_checked(w, pick(w, 2500));
    replace_disk(w, lost);
    produce_checked(w, pick(w, 3000));
    cut_off(w, absent, false);
    produce_checked(w, 9000);
    if (leader(w) == NO_NODE) {
        CHECK(w->nodes[lost].node->map == NULL); /* it waits for a confirmation */
        replace_disk_confirmed(w, lost);
        produce_checked(w, 9000);
    }
    if (leader(w) != NO_NODE) {
        check_records_on(w, leader(w));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_replicas_survive_a_lost_disk),
        cmocka_unit_test(a_new_disk_may_be_lost_on_the_way_from_one_to_three),
        cmocka_unit_test(one_of_three_does_not_continue),
        cmocka_unit_test(a_survivor_that_missed_a_promotion_does_not_continue),
        cmocka_unit_test(a_partner_that_is_only_cut_off_is_not_removed),
        cmocka_unit_test(a_replaced_partner_that_returns_changes_nothing),
        cmocka_unit_test(no_loss_during_a_change_forgets_a_record),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
