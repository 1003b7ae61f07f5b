/* Tests that a replica rejects requests and messages that are premature, duplicated or addressed to
 * another replica. These are rare in whole-cluster simulations, which would not reveal a missing
 * check. */
#include "tests/unit/raft/raft_fixture.h"

static int results[2]; /* return codes of two calls made in the same event loop iteration */
static struct group *target_group;

static void ignore_status(void *arg, int status)
{
    (void)arg;
    (void)status;
}

static void change_and_hand_over(void *arg)
{
    (void)arg;
    results[0] =
        group_change(target_group, GROUP_ADD_SPARE, raft_id_make(9, 1), ignore_status, NULL);
    results[1] = group_transfer(target_group, 0, ignore_status, NULL);
}

static void change_twice(void *arg)
{
    (void)arg;
    results[0] =
        group_change(target_group, GROUP_ADD_SPARE, raft_id_make(8, 1), ignore_status, NULL);
    results[1] =
        group_change(target_group, GROUP_ADD_SPARE, raft_id_make(9, 1), ignore_status, NULL);
}

static void hand_over_twice(void *arg)
{
    (void)arg;
    results[0] = group_transfer(target_group, 0, ignore_status, NULL);
    results[1] = group_transfer(target_group, 0, ignore_status, NULL);
}

static void call_on_node(struct world *w, struct group *g, void (*what)(void *arg))
{
    target_group = g;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        if (node_up(w, i) && machine_of(w, i, 1)->g == g) {
            sim_call(w->nodes[i].env, sim_now_ns(w->sim), what, NULL);
        }
    }
    sim_run_until(w->sim, sim_now_ns(w->sim));
}

static struct group *leader_of(struct world *w)
{
    CHECK(world_await_leaders(w, 5000) >= 0);
    return machine_of(w, (unsigned)world_leader(w, 1), 1)->g;
}

/* A new leader does not know whether its predecessor's last membership change is committed. With
 * two uncommitted changes, two majorities need not overlap. It therefore refuses membership changes
 * and leadership transfers until it has applied an entry of its own term. */
STORY(a_new_leader_waits_for_its_own_entry)
{
    struct world *w = world_new(31, 3, 1);
    world_start(w);
    unsigned l = (unsigned)(leader_of(w) == machine_of(w, 0, 1)->g ? 0 : world_leader(w, 1)),
             refused = 0;
    run_ms(w, 500);
    for (unsigned i = 0; i < 3; i++) {
        sim_host_set_disk(w->nodes[i].host, &(struct sim_disk){.sync_ns = {30 * MS, 30 * MS},
                                                               .write_ns = {10000, 20000},
                                                               .read_ns = {10000, 20000}});
    }
    node_crash(w, l, SIM_CRASH_KILL);
    for (unsigned ms = 0; ms < 5000 && world_leader(w, 1) < 0; ms++) {
        for (unsigned i = 0; i < 3; i++) {
            struct group *g = i != l ? machine_of(w, i, 1)->g : NULL;
            if (g != NULL && group_role(g) == GROUP_LEADER && !group_ready(g)) {
                call_on_node(w, g, change_and_hand_over);
                CHECK(results[0] == SLUICE_E_NOT_READY && results[1] == SLUICE_E_NOT_READY);
                refused++;
            }
        }
        run_ms(w, 1);
    }
    CHECK(refused > 0);
}

/* Only one membership change or leadership transfer may be pending. A second change would build on
 * one that may never commit. */
STORY(one_change_and_one_hand_over_at_a_time)
{
    struct world *w = world_new(32, 3, 1);
    world_start(w);
    call_on_node(w, leader_of(w), change_twice);
    CHECK(results[0] == 0 && results[1] == SLUICE_E_CONFLICT);
    run_ms(w, 1000);
    call_on_node(w, leader_of(w), hand_over_twice);
    CHECK(results[0] == 0 && results[1] == SLUICE_E_CONFLICT);
    run_ms(w, 1000);
    CHECK(w->violations == 0);
}

struct posted_message {
    struct group *g;
    uint32_t from_node;
    struct link_message m;
};
static void deliver(void *arg)
{
    struct posted_message *p = arg;
    group_receive(p->g, p->from_node, &p->m);
}

static void add_spare(void *g)
{
    CHECK(group_change(g, GROUP_ADD_SPARE, raft_id_make(9, 1), NULL, NULL) == 0);
}

/* A request that conflicts with a change, but does not match the entry before it, truncates
 * nothing. This log can still win an election and commit the change, so it must stay in effect. */
STORY(a_rejected_request_rolls_no_change_back)
{
    struct world *w = world_new(35, 3, 1);
    world_start(w);
    struct group *g = leader_of(w);
    run_ms(w, 1000);
    unsigned self = raft_id_node(group_raft_id(g)) - 1, other = (self + 1) % 3;
    for (unsigned i = 0; i < 3; i++) {
        sim_cut(w->sim, w->nodes[self].host, w->nodes[i].host, i != self);
    }
    CHECK(node_put(w, self, 1, 1, 100, NULL) == 0);
    sim_call(w->nodes[self].env, sim_now_ns(w->sim), add_spare, g);
    run_ms(w, 50);
    const uint64_t change = group_last_index(g), term = group_term(g) + 1;
    struct group_peer peers[5];
    CHECK(group_changing(g) && group_peers(g, peers, 5) == 4);

    static const uint8_t bytes[8];
    struct link_entry entry = {.term = term, .len = sizeof bytes, .type = RAFT_BARRIER};
    struct posted_message p = {g,
                               other + 1,
                               {.type = LINK_APPEND,
                                .group = 1,
                                .from = raft_id_make(other + 1, 1),
                                .to = group_raft_id(g),
                                .term = term,
                                .a = change - 1,
                                .b = term,
                                .entries = &entry,
                                .n_entries = 1,
                                .payload = bytes,
                                .payload_len = sizeof bytes}};
    sim_call(w->nodes[self].env, sim_now_ns(w->sim), deliver, &p);
    run_ms(w, 5);
    CHECK(group_term(g) == term && group_last_index(g) == change);
    CHECK(group_changing(g) && group_peers(g, peers, 5) == 4);
}

/* Each incarnation of a replica has its own id (F5). A message for an earlier incarnation may reach
 * the next one, which has neither voted in that term nor stored the entries that the message builds
 * on. It must be ignored. */
STORY(messages_for_another_life_are_not_taken)
{
    struct world *w = world_new(33, 3, 1);
    world_start(w);
    struct group *l = leader_of(w);
    run_ms(w, 1000);
    unsigned i = machine_of(w, 0, 1)->g == l ? 1 : 0, sender = raft_id_node(group_raft_id(l));
    struct group *g = machine_of(w, i, 1)->g;
    const uint64_t term = group_term(g), last = group_last_index(g), self = group_raft_id(g);
    struct link_message vote = {.type = LINK_VOTE,
                                .group = 1,
                                .from = group_raft_id(l),
                                .term = term + 5,
                                .a = group_raft_id(l),
                                .b = last + 100,
                                .c = term,
                                .flags = LINK_DISRUPT};
    struct link_message beat = {.type = LINK_APPEND,
                                .group = 1,
                                .from = group_raft_id(l),
                                .term = term + 5,
                                .a = last,
                                .b = term,
                                .c = last};
    const struct {
        uint64_t to;
        uint32_t from_node;
        bool taken;
    } cases[] = {
        {raft_id_make(i + 1, 2), sender, false},
        {raft_id_make(i + 1, 0), sender, false},
        {self, sender + 10, false},
        {self, sender, true},
    };
    for (unsigned k = 0; k < ARRAY_LEN(cases); k++) {
        for (unsigned kind = 0; kind < 2; kind++) {
            struct posted_message p = {g, cases[k].from_node, kind == 0 ? vote : beat};
            p.m.to = cases[k].to;
            sim_call(w->nodes[i].env, sim_now_ns(w->sim), deliver, &p);
            sim_run_until(w->sim, sim_now_ns(w->sim));
            CHECK((group_term(g) > term) == cases[k].taken);
        }
    }
}

/* Delivers the message to replica `to`, on the event loop of that replica's node. */
static void receive(struct world *w, struct group *to, struct link_message m)
{
    m.group = 1;
    m.to = group_raft_id(to);
    struct posted_message p = {to, raft_id_node(m.from), m};
    sim_call(w->nodes[raft_id_node(m.to) - 1].env, sim_now_ns(w->sim), deliver, &p);
    sim_run_until(w->sim, sim_now_ns(w->sim));
}

static struct group *replica_of(struct world *w, struct group *leader, unsigned k)
{
    return machine_of(w, (raft_id_node(group_raft_id(leader)) - 1 + k) % 3, 1)->g;
}

/* A vote survives a power failure, because voting twice in a term could elect two leaders. */
STORY(a_vote_outlives_a_power_cut)
{
    struct world *w = world_new(39, 3, 1);
    world_start(w);
    struct group *l = leader_of(w), *g = replica_of(w, l, 1);
    run_ms(w, 1000);
    const uint64_t first = group_raft_id(l), second = group_raft_id(replica_of(w, l, 2)),
                   term = group_term(g) + 5;
    const unsigned i = raft_id_node(group_raft_id(g)) - 1;
    for (unsigned k = 0; k < 3; k++) {
        if (k != i) {
            node_crash(w, k, SIM_CRASH_KILL);
        }
    }
    struct link_message vote = {.type = LINK_VOTE,
                                .from = first,
                                .term = term,
                                .a = first,
                                .b = group_last_index(g),
                                .c = group_term(g),
                                .flags = LINK_DISRUPT};
    receive(w, g, vote);
    CHECK(group_term(g) == term && g->raft.voted_for == first);
    run_ms(w, 100);
    node_crash(w, i, SIM_CRASH_POWER);
    node_start(w, i);
    run_ms(w, 100);
    g = machine_of(w, i, 1)->g;
    vote.from = vote.a = second;
    receive(w, g, vote);
    CHECK(group_term(g) == term && g->raft.voted_for == first);
}

/* libraft would grant the target of a leadership transfer a vote even after voting for another
 * candidate in the same term, which could elect two leaders. The replica must prevent that. */
STORY(a_hand_over_gives_no_second_vote)
{
    struct world *w = world_new(35, 3, 1);
    world_start(w);
    struct group *l = leader_of(w);
    run_ms(w, 1000);
    const uint64_t target = group_raft_id(replica_of(w, l, 1)),
                   other = group_raft_id(replica_of(w, l, 2)), term = group_term(l) + 5;
    CHECK(group_transfer(l, target, ignore_status, NULL) == 0);
    struct link_message vote = {.type = LINK_VOTE,
                                .from = other,
                                .term = term,
                                .a = other,
                                .b = group_last_index(l),
                                .c = group_term(l),
                                .flags = LINK_DISRUPT};
    receive(w, l, vote);
    CHECK(group_term(l) == term && l->raft.voted_for == other && l->raft.transfer != NULL);
    vote.from = vote.a = target;
    receive(w, l, vote);
    CHECK(group_term(l) == term && l->raft.voted_for == other);
}

/* Two leaders in one term are possible only if a disk lost a vote. Neither may then accept the
 * other's log, because libraft would overwrite its leader state with follower state. */
STORY(a_leader_follows_nobody_in_its_term)
{
    struct world *w = world_new(36, 3, 1);
    world_start(w);
    struct group *l = leader_of(w);
    CHECK(world_put(w, 1, 100) == 0);
    run_ms(w, 1000);
    const uint64_t term = group_term(l), last = group_last_index(l),
                   other = group_raft_id(replica_of(w, l, 1));
    const struct raft_progress *progress = l->raft.leader_state.progress;
    uint8_t state[32] = {0};
    struct raft_buffer conf;
    CHECK(group_conf_encode(&l->raft.configuration, &conf) == 0);
    uint8_t *snapshot = xmalloc(conf.len + sizeof state);
    memcpy(snapshot, conf.base, conf.len);
    memcpy(snapshot + conf.len, state, sizeof state);
    const struct link_message messages[] = {
        {.type = LINK_APPEND, .from = other, .term = term, .a = last, .b = term, .c = last},
        {.type = LINK_INSTALL,
         .from = other,
         .term = term,
         .a = last + 100,
         .b = term,
         .c = 1,
         .d = conf.len,
         .payload = snapshot,
         .payload_len = (uint32_t)(conf.len + sizeof state)},
    };
    for (unsigned i = 0; i < ARRAY_LEN(messages); i++) {
        receive(w, l, messages[i]);
        CHECK(group_leads(l) && group_term(l) == term && group_last_index(l) == last &&
              l->raft.leader_state.progress == progress && !group_installing(l));
    }
    CHECK(world_put(w, 1, 100) == 0);
    run_ms(w, 1000);
    CHECK(w->done == 2 && group_leads(l) && group_term(l) == term);
    world_check(w, true);
}

/* The TimeoutNow message of an abandoned leadership transfer may arrive when its sender leads again
 * in a later term. It must be ignored. */
STORY(an_old_hand_over_is_not_obeyed)
{
    struct world *w = world_new(37, 3, 1);
    world_start(w);
    struct group *l = leader_of(w), *g = replica_of(w, l, 1);
    run_ms(w, 1000);
    const uint64_t term = group_term(g);
    struct link_message now = {.type = LINK_TIMEOUT_NOW,
                               .from = group_raft_id(l),
                               .term = term - 1,
                               .a = group_last_index(g),
                               .b = term};
    receive(w, g, now);
    run_ms(w, 1000);
    CHECK(group_term(g) == term && group_leads(l));
    now.term = term;
    receive(w, g, now);
    run_ms(w, 1000);
    CHECK(group_term(g) == term + 1 && group_leads(g));
}

/* A node whose replica was replaced still has the old replica's snapshot on disk. The new replica
 * must not load it, because that state did not come from its leader. */
STORY(the_snapshot_of_an_earlier_replica_is_not_loaded)
{
    struct world *w = world_new(38, 3, 1);
    w->snapshot_bytes = 4 << 10;
    w->trailing_bytes = 512;
    world_start(w);
    struct group *l = leader_of(w);
    for (unsigned k = 0; k < 100; k++) {
        world_put(w, 1, 500);
        run_ms(w, 5);
    }
    const unsigned i = raft_id_node(group_raft_id(l)) % 3;
    struct group *old = machine_of(w, i, 1)->g;
    CHECK(group_snapshot_index(old) > 0);
    CHECK(group_change(l, GROUP_REMOVE, group_raft_id(old), ignore_status, NULL) == 0);
    run_ms(w, 500);
    group_close(old, true, NULL, NULL);
    run_ms(w, 500);
    machine_open(&w->nodes[i], 1, raft_id_make(i + 1, 2), NULL, 0, NULL);
    run_ms(w, 500);
    node_crash(w, i, SIM_CRASH_POWER);
    node_start(w, i);
    run_ms(w, 500);
    const struct machine *m = machine_of(w, i, 1);
    CHECK(w->nodes[i].rec->groups[0].has_snapshot);
    CHECK(group_raft_id(m->g) == raft_id_make(i + 1, 2) && m->restores == 0 &&
          group_snapshot_index(m->g) == 0 && group_last_index(m->g) == 0);
}

/* A new replica must not participate before its id, initial members and term are durable. Otherwise
 * it could make promises under an id that a crash erases. */
STORY(a_new_replica_waits_for_its_first_records)
{
    struct world *w = world_new(34, 3, 1);
    for (unsigned i = 0; i < 3; i++) {
        sim_host_set_disk(w->nodes[i].host, &(struct sim_disk){.sync_ns = {30 * MS, 30 * MS},
                                                               .write_ns = {10000, 20000},
                                                               .read_ns = {10000, 20000}});
    }
    world_start(w);
    unsigned started = 0;
    for (unsigned ms = 0; ms < 2000 && started < 3; ms++) {
        started = 0;
        for (unsigned i = 0; i < 3; i++) {
            const struct machine *m = machine_of(w, i, 1);
            if (m != NULL && m->g != NULL && m->g->started) {
                CHECK(journal_acknowledged(w->nodes[i].journal) > 0);
                started++;
            }
        }
        run_ms(w, 1);
    }
    CHECK(started == 3);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_leader_waits_for_its_own_entry),
        cmocka_unit_test(one_change_and_one_hand_over_at_a_time),
        cmocka_unit_test(a_rejected_request_rolls_no_change_back),
        cmocka_unit_test(messages_for_another_life_are_not_taken),
        cmocka_unit_test(a_new_replica_waits_for_its_first_records),
        cmocka_unit_test(a_hand_over_gives_no_second_vote),
        cmocka_unit_test(a_leader_follows_nobody_in_its_term),
        cmocka_unit_test(an_old_hand_over_is_not_obeyed),
        cmocka_unit_test(the_snapshot_of_an_earlier_replica_is_not_loaded),
        cmocka_unit_test(a_vote_outlives_a_power_cut),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
