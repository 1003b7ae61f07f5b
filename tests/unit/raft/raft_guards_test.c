/* What a replica refuses because it is too early, comes twice, or is meant for another one. Whole clusters seldom do it, so they would not show that it is taken. */
#include "tests/unit/raft/raft_fixture.h"

static int answers[2]; /* of what was asked in the same turn */
static struct group *asked;

static void over(void *arg, int status) { (void)arg; (void)status; }

static void change_and_hand_over(void *arg)
{
    (void)arg;
    answers[0] = group_change(asked, GROUP_ADD_SPARE, raft_id_make(9, 1), over, NULL);
    answers[1] = group_transfer(asked, 0, over, NULL);
}

static void change_twice(void *arg)
{
    (void)arg;
    answers[0] = group_change(asked, GROUP_ADD_SPARE, raft_id_make(8, 1), over, NULL);
    answers[1] = group_change(asked, GROUP_ADD_SPARE, raft_id_make(9, 1), over, NULL);
}

static void hand_over_twice(void *arg)
{
    (void)arg;
    answers[0] = group_transfer(asked, 0, over, NULL);
    answers[1] = group_transfer(asked, 0, over, NULL);
}

static void ask(struct world *w, struct group *g, void (*what)(void *arg))
{
    asked = g;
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

/* A new leader does not know whether the last change of the members, by the leader before it, is committed. With two changes that are not, two majorities need not have a node in common: so it
 * changes nothing, and hands nothing over, before an entry of its own term is applied. */
STORY(a_new_leader_waits_for_its_own_entry)
{
    struct world *w = world_new(31, 3, 1);
    world_start(w);
    unsigned l = (unsigned)(leader_of(w) == machine_of(w, 0, 1)->g ? 0 : world_leader(w, 1)), refused = 0;
    run_ms(w, 500);
    for (unsigned i = 0; i < 3; i++) {
        sim_host_set_disk(w->nodes[i].host, &(struct sim_disk){.sync_ns = {30 * MS, 30 * MS}, .write_ns = {10000, 20000}, .read_ns = {10000, 20000}});
    }
    node_crash(w, l, SIM_CRASH_KILL);
    for (unsigned ms = 0; ms < 5000 && world_leader(w, 1) < 0; ms++) {
        for (unsigned i = 0; i < 3; i++) {
            struct group *g = i != l ? machine_of(w, i, 1)->g : NULL;
            if (g != NULL && group_role(g) == GROUP_LEADER && !group_ready(g)) {
                ask(w, g, change_and_hand_over);
                CHECK(answers[0] == SLUICE_E_NOT_READY && answers[1] == SLUICE_E_NOT_READY);
                refused++;
            }
        }
        run_ms(w, 1);
    }
    CHECK(refused > 0);
}

/* The second change would build upon a first one that may never be committed. */
STORY(one_change_and_one_hand_over_at_a_time)
{
    struct world *w = world_new(32, 3, 1);
    world_start(w);
    ask(w, leader_of(w), change_twice);
    CHECK(answers[0] == 0 && answers[1] == SLUICE_E_CONFLICT);
    run_ms(w, 1000);
    ask(w, leader_of(w), hand_over_twice);
    CHECK(answers[0] == 0 && answers[1] == SLUICE_E_CONFLICT);
    run_ms(w, 1000);
    CHECK(w->violations == 0);
}

struct posted { struct group *g; uint32_t from_node; struct link_message m; };
static void deliver(void *arg)
{
    struct posted *p = arg;
    group_receive(p->g, p->from_node, &p->m);
}

/* Each life of a replica has an id of its own (F5). What was sent to an earlier life may still arrive when the next one is there, which has not voted in that term, nor stored what the message builds on. */
STORY(messages_for_another_life_are_not_taken)
{
    struct world *w = world_new(33, 3, 1);
    world_start(w);
    struct group *l = leader_of(w);
    run_ms(w, 1000);
    unsigned i = machine_of(w, 0, 1)->g == l ? 1 : 0, sender = raft_id_node(group_raft_id(l));
    struct group *g = machine_of(w, i, 1)->g;
    const uint64_t term = group_term(g), last = group_last_index(g), self = group_raft_id(g);
    struct link_message vote = {.type = LINK_VOTE, .group = 1, .from = group_raft_id(l), .term = term + 5, .a = group_raft_id(l), .b = last + 100, .c = term, .flags = LINK_DISRUPT};
    struct link_message beat = {.type = LINK_APPEND, .group = 1, .from = group_raft_id(l), .term = term + 5, .a = last, .b = term, .c = last};
    const struct { uint64_t to; uint32_t from_node; bool taken; } cases[] = {
        {raft_id_make(i + 1, 2), sender, false}, {raft_id_make(i + 1, 0), sender, false}, {self, sender + 10, false}, {self, sender, true},
    };
    for (unsigned k = 0; k < ARRAY_LEN(cases); k++) {
        for (unsigned kind = 0; kind < 2; kind++) {
            struct posted p = {g, cases[k].from_node, kind == 0 ? vote : beat};
            p.m.to = cases[k].to;
            sim_call(w->nodes[i].env, sim_now_ns(w->sim), deliver, &p);
            sim_run_until(w->sim, sim_now_ns(w->sim));
            CHECK((group_term(g) > term) == cases[k].taken);
        }
    }
}

/* Runs as a turn of the node that has the replica. */
static void receive(struct world *w, struct group *to, struct link_message m)
{
    m.group = 1;
    m.to = group_raft_id(to);
    struct posted p = {to, raft_id_node(m.from), m};
    sim_call(w->nodes[raft_id_node(m.to) - 1].env, sim_now_ns(w->sim), deliver, &p);
    sim_run_until(w->sim, sim_now_ns(w->sim));
}

static struct group *replica_of(struct world *w, struct group *leader, unsigned k)
{
    return machine_of(w, (raft_id_node(group_raft_id(leader)) - 1 + k) % 3, 1)->g;
}

/* Two votes in a term make two leaders. */
STORY(a_vote_outlives_a_power_cut)
{
    struct world *w = world_new(39, 3, 1);
    world_start(w);
    struct group *l = leader_of(w), *g = replica_of(w, l, 1);
    run_ms(w, 1000);
    const uint64_t first = group_raft_id(l), second = group_raft_id(replica_of(w, l, 2)), term = group_term(g) + 5;
    const unsigned i = raft_id_node(group_raft_id(g)) - 1;
    for (unsigned k = 0; k < 3; k++) {
        if (k != i) {
            node_crash(w, k, SIM_CRASH_KILL);
        }
    }
    struct link_message vote = {.type = LINK_VOTE, .from = first, .term = term, .a = first, .b = group_last_index(g), .c = group_term(g), .flags = LINK_DISRUPT};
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

/* libraft lets the target of a hand-over have a vote that was given to another one in the same term: two leaders. */
STORY(a_hand_over_gives_no_second_vote)
{
    struct world *w = world_new(35, 3, 1);
    world_start(w);
    struct group *l = leader_of(w);
    run_ms(w, 1000);
    const uint64_t target = group_raft_id(replica_of(w, l, 1)), other = group_raft_id(replica_of(w, l, 2)), term = group_term(l) + 5;
    CHECK(group_transfer(l, target, over, NULL) == 0);
    struct link_message vote = {.type = LINK_VOTE, .from = other, .term = term, .a = other, .b = group_last_index(l), .c = group_term(l), .flags = LINK_DISRUPT};
    receive(w, l, vote);
    CHECK(group_term(l) == term && l->raft.voted_for == other && l->raft.transfer != NULL);
    vote.from = vote.a = target;
    receive(w, l, vote);
    CHECK(group_term(l) == term && l->raft.voted_for == other);
}

/* Two leaders in a term cannot be, unless a disk forgot a vote. Then neither may take the other's log for its own: libraft would write a follower's state over the leader's. */
STORY(a_leader_follows_nobody_in_its_term)
{
    struct world *w = world_new(36, 3, 1);
    world_start(w);
    struct group *l = leader_of(w);
    CHECK(world_put(w, 1, 100) == 0);
    run_ms(w, 1000);
    const uint64_t term = group_term(l), last = group_last_index(l), other = group_raft_id(replica_of(w, l, 1));
    const struct raft_progress *progress = l->raft.leader_state.progress;
    uint8_t state[32] = {0};
    struct raft_buffer conf;
    CHECK(group_conf_encode(&l->raft.configuration, &conf) == 0);
    uint8_t *snapshot = xmalloc(conf.len + sizeof state);
    memcpy(snapshot, conf.base, conf.len);
    memcpy(snapshot + conf.len, state, sizeof state);
    const struct link_message messages[] = {
        {.type = LINK_APPEND, .from = other, .term = term, .a = last, .b = term, .c = last},
        {.type = LINK_INSTALL, .from = other, .term = term, .a = last + 100, .b = term, .c = 1, .d = conf.len, .payload = snapshot, .payload_len = (uint32_t)(conf.len + sizeof state)},
    };
    for (unsigned i = 0; i < ARRAY_LEN(messages); i++) {
        receive(w, l, messages[i]);
        CHECK(group_leads(l) && group_term(l) == term && group_last_index(l) == last && l->raft.leader_state.progress == progress && !group_installing(l));
    }
    CHECK(world_put(w, 1, 100) == 0);
    run_ms(w, 1000);
    CHECK(w->done == 2 && group_leads(l) && group_term(l) == term);
    world_check(w, true);
}

/* A hand-over that was given up may arrive late, when its leader leads again in a later term. */
STORY(an_old_hand_over_is_not_obeyed)
{
    struct world *w = world_new(37, 3, 1);
    world_start(w);
    struct group *l = leader_of(w), *g = replica_of(w, l, 1);
    run_ms(w, 1000);
    const uint64_t term = group_term(g);
    struct link_message now = {.type = LINK_TIMEOUT_NOW, .from = group_raft_id(l), .term = term - 1, .a = group_last_index(g), .b = term};
    receive(w, g, now);
    run_ms(w, 1000);
    CHECK(group_term(g) == term && group_leads(l));
    now.term = term;
    receive(w, g, now);
    run_ms(w, 1000);
    CHECK(group_term(g) == term + 1 && group_leads(g));
}

/* A node that lost its replica and got another one still has the first one's snapshot on its disk: state that the new one never had from its leader. */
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
    CHECK(group_change(l, GROUP_REMOVE, group_raft_id(old), over, NULL) == 0);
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
    CHECK(group_raft_id(m->g) == raft_id_make(i + 1, 2) && m->restores == 0 && group_snapshot_index(m->g) == 0 && group_last_index(m->g) == 0);
}

/* A replica that takes part before its id, first members and term are durable could promise something under an id that the disk forgets. */
STORY(a_new_replica_waits_for_its_first_records)
{
    struct world *w = world_new(34, 3, 1);
    for (unsigned i = 0; i < 3; i++) {
        sim_host_set_disk(w->nodes[i].host, &(struct sim_disk){.sync_ns = {30 * MS, 30 * MS}, .write_ns = {10000, 20000}, .read_ns = {10000, 20000}});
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
        cmocka_unit_test(a_new_leader_waits_for_its_own_entry), cmocka_unit_test(one_change_and_one_hand_over_at_a_time), cmocka_unit_test(messages_for_another_life_are_not_taken),
        cmocka_unit_test(a_new_replica_waits_for_its_first_records), cmocka_unit_test(a_hand_over_gives_no_second_vote), cmocka_unit_test(a_leader_follows_nobody_in_its_term),
        cmocka_unit_test(an_old_hand_over_is_not_obeyed), cmocka_unit_test(the_snapshot_of_an_earlier_replica_is_not_loaded),
        cmocka_unit_test(a_vote_outlives_a_power_cut),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
