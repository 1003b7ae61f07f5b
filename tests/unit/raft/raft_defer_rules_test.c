/* Each condition of raft/README.md's "Deferred followers", alone and at its boundary.
 * raft_defer_test.c shows their effect on whole clusters. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "raft/group_impl.h"
#include "raft/links_impl.h"

enum { SELF, QUICK, SLOW, MEMBERS_MAX = 6, LAST = 100 /* the newest entry's index */ };
static const uint64_t MS = 1000000;

/* A leader's state. Member i is on node i + 1, and acknowledges entries after i ms. */
static struct defer_leader {
    struct env env;
    struct flush_budget node;
    struct groups lane;
    struct links links;
    struct links_peer link[MEMBERS_MAX], *other_links[MEMBERS_MAX];
    struct group group;
    struct peer peer[MEMBERS_MAX];
    struct raft_server server[MEMBERS_MAX];
    struct slot batch; /* every entry of the log */
} l;

/* Sets a state in which the newest entry may be deferred for all who are not needed to commit. */
static void reset_leader(unsigned members)
{
    memset(&l, 0, sizeof l);
    l.env.now_ns = 10000 * MS;
    l.lane.o.env = &l.env;
    l.lane.links = &l.links;
    l.lane.flushes.node = &l.node;
    l.lane.defer = (struct groups_defer){.active = true, .window_ns = l.env.now_ns - MS};
    l.links.peers = l.other_links;
    for (unsigned i = 0; i < members; i++) {
        const uint64_t id = raft_id_make(i + 1, 1);
        l.server[i] = (struct raft_server){.id = id, .role = RAFT_VOTER};
        l.peer[i] = (struct peer){.id = id, .ack = LAST - 1, .sent_end = LAST - 1};
        l.peer[i].flow.matched = l.peer[i].defer.allowed = i != SELF;
        l.link[i] = (struct links_peer){.node = i + 1, .up = true, .ack_ns = i * MS};
        if (i != SELF) {
            l.other_links[l.links.n_peers++] = &l.link[i];
        }
    }
    l.batch = (struct slot){.count = 1, .place.len = 1000};
    l.group.gs = &l.lane;
    l.group.raft_id = l.server[SELF].id;
    l.group.log = (struct group_log){.slots = &l.batch, .cap = 1, .first = 1, .n = LAST};
    l.group.peers = l.peer;
    l.group.raft.configuration.servers = l.server;
    l.group.n_peers = l.group.raft.configuration.n = members;
    l.group.raft.commit_index = LAST - 1;
}

static bool defers(unsigned member)
{
    return group_defer_entries(&l.group, &l.peer[member], LAST, LAST);
}

/* Checks whether the slower of two followers is deferred after a change to the initial state. */
#define EXPECT_DEFERRED(expected, change) \
    do { \
        reset_leader(3); \
        (change); \
        assert_int_equal(defers(SLOW), expected); \
    } while (0)

static void test_only_a_small_new_batch_is_deferred(void **state)
{
    (void)state;
    EXPECT_DEFERRED(true, l.batch.place.len = 12 << 10);
    EXPECT_DEFERRED(false, l.batch.place.len = (12 << 10) + 1);
    EXPECT_DEFERRED(false, l.batch.count = 0); /* an entry without records */
    EXPECT_DEFERRED(false, l.group.log.n = LAST + 1);
    EXPECT_DEFERRED(false, (l.group.log = (struct group_log){.first = LAST + 1})); /* trimmed */
}

static void test_a_follower_that_is_awaited_is_not_deferred(void **state)
{
    (void)state;
    EXPECT_DEFERRED(false, l.peer[SLOW].defer.allowed = false);
    EXPECT_DEFERRED(true, l.peer[QUICK].defer.allowed = false);
    EXPECT_DEFERRED(false, l.group.transfer = (void *)&l);
    EXPECT_DEFERRED(false, l.group.change = (void *)&l);
    EXPECT_DEFERRED(true, l.peer[SLOW].ack = l.group.raft.commit_index - 32);
    EXPECT_DEFERRED(false, l.peer[SLOW].ack = l.group.raft.commit_index - 33);
}

static void start_waiting(unsigned member, uint64_t since_ns)
{
    l.peer[member].defer.timed_index = LAST - 1;
    l.peer[member].defer.timed_ns = l.env.now_ns - since_ns;
}

static void test_the_other_follower_must_be_quicker_and_able_to_commit(void **state)
{
    (void)state;
    EXPECT_DEFERRED(true, l.link[QUICK].ack_ns = 2 * MS - 1);
    EXPECT_DEFERRED(false, l.link[QUICK].ack_ns = 2 * MS);
    EXPECT_DEFERRED(false, l.link[QUICK].ack_ns = 0); /* not measured yet */
    EXPECT_DEFERRED(false, l.link[SLOW].ack_ns = 0);
    EXPECT_DEFERRED(false, l.link[QUICK].node = 9); /* no link leads to it */
    EXPECT_DEFERRED(false, l.link[SLOW].node = 9);
    EXPECT_DEFERRED(false, l.link[QUICK].up = false);
    EXPECT_DEFERRED(true, start_waiting(QUICK, 4 * MS));
    EXPECT_DEFERRED(false, start_waiting(QUICK, 4 * MS + 1));
    EXPECT_DEFERRED(false, l.server[QUICK].role = RAFT_STANDBY);
    EXPECT_DEFERRED(false, l.server[QUICK].id = raft_id_make(QUICK + 1, 2)); /* replaced */
    EXPECT_DEFERRED(false, l.peer[QUICK].flow.matched = false);
    EXPECT_DEFERRED(false, l.peer[QUICK].full = true);
    EXPECT_DEFERRED(false, l.peer[QUICK].lagging = true);
    EXPECT_DEFERRED(true, l.peer[QUICK].sent_end = LAST);
    EXPECT_DEFERRED(false, l.peer[QUICK].sent_end = LAST - 2);
}

static void test_a_majority_is_never_deferred(void **state)
{
    (void)state;
    /* A letter for each member, the leader first: Voter or standby; Deferred or not. */
    static const char *const cases[][2] = {
        {"VV", "--"},       {"VVV", "--D"},       {"VVVV", "---D"}, {"VVVVV", "---DD"},
        {"VsVV", "---D"},   {"VVVs", "--DD"},     {"sVVV", "---D"}, {"sVV", "---"},
        {"VsVsV", "---DD"}, {"VVVVVV", "----DD"},
    };
    for (size_t k = 0; k < ARRAY_LEN(cases); k++) {
        const unsigned members = (unsigned)strlen(cases[k][0]);
        char deferred[MEMBERS_MAX + 1] = "-";
        reset_leader(members);
        for (unsigned i = 0; i < members; i++) {
            l.server[i].role = cases[k][0][i] == 'V' ? RAFT_VOTER : RAFT_STANDBY;
        }
        for (unsigned i = QUICK; i < members; i++) {
            deferred[i] = defers(i) ? 'D' : '-';
        }
        assert_string_equal(deferred, cases[k][1]);
    }
}

/* Makes proposals in a new window, and then one more when that window has this age. */
static void propose_in_window(unsigned overlapping, unsigned lone, uint64_t age_ns)
{
    l.lane.defer = (struct groups_defer){.window_ns = l.env.now_ns};
    for (unsigned i = 0; i < overlapping + lone; i++) {
        l.node.in_flight = i < overlapping;
        groups_defer_note_proposal(&l.lane);
    }
    l.env.now_ns += age_ns;
    groups_defer_note_proposal(&l.lane);
    l.env.now_ns++;
}

/* This lane makes only the proposal that ends its window. */
static void overlap_on_other_lanes(unsigned overlaps)
{
    l.node.overlaps += overlaps;
    l.env.now_ns += 200 * MS;
    groups_defer_note_proposal(&l.lane);
    l.env.now_ns++;
}

static void test_only_a_recently_busy_lane_defers(void **state)
{
    (void)state;
    EXPECT_DEFERRED(true, propose_in_window(20, 0, 200 * MS));
    EXPECT_DEFERRED(false, propose_in_window(19, 100, 200 * MS));
    EXPECT_DEFERRED(false, propose_in_window(20, 0, 200 * MS - 1));
    EXPECT_DEFERRED(true, propose_in_window(20, 0, 400 * MS - 1));
    EXPECT_DEFERRED(false, propose_in_window(20, 0, 400 * MS));
    EXPECT_DEFERRED(true, overlap_on_other_lanes(20));
    EXPECT_DEFERRED(false, overlap_on_other_lanes(19));
    EXPECT_DEFERRED(false, (overlap_on_other_lanes(20), overlap_on_other_lanes(19)));
    EXPECT_DEFERRED(false, l.lane.defer.window_ns = l.env.now_ns); /* all are measured */
    EXPECT_DEFERRED(true, l.lane.defer.window_ns = l.env.now_ns - 400 * MS + 1);
    EXPECT_DEFERRED(false, l.lane.defer.window_ns = l.env.now_ns - 400 * MS);
}

/* Returns the quick follower's estimate after it has acknowledged `index` that much later. */
static uint64_t acknowledge(uint64_t index, uint64_t after_ns)
{
    l.env.now_ns += after_ns;
    l.peer[QUICK].ack = index;
    group_defer_note_ack(&l.group, &l.peer[QUICK]);
    return l.link[QUICK].ack_ns;
}

static void test_one_sample_changes_the_estimate_within_limits(void **state)
{
    (void)state;
    static const struct {
        uint64_t before_ns, sample_ns, after_ns;
    } cases[] = {{0, 800, 800}, {800, 1200, 850}, {800, 900000, 900}, {900000, 800, 2900}};
    for (size_t k = 0; k < ARRAY_LEN(cases); k++) {
        reset_leader(3);
        l.link[QUICK].ack_ns = cases[k].before_ns;
        assert_false(defers(QUICK));
        assert_int_equal(acknowledge(LAST - 1, 100), cases[k].before_ns);
        assert_false(defers(QUICK)); /* the earlier entry is still the timed one */
        assert_int_equal(acknowledge(LAST, cases[k].sample_ns - 100), cases[k].after_ns);
        assert_int_equal(acknowledge(LAST + 1, MS), cases[k].after_ns);
        start_waiting(QUICK, cases[k].sample_ns + MS); /* another group's entry in that frame */
        assert_int_equal(acknowledge(LAST, 0), cases[k].after_ns);
    }
}

static void test_a_commit_is_announced_late_only_if_no_follower_needs_it(void **state)
{
    (void)state;
    reset_leader(3);
    assert_int_equal(group_defer_commit_ms(&l.group), 25);
    l.lane.defer.active = false;
    assert_int_equal(group_defer_commit_ms(&l.group), 5);
    reset_leader(3);
    l.batch.count = 0;
    assert_int_equal(group_defer_commit_ms(&l.group), 5);
    for (unsigned read = QUICK; read <= SLOW; read++) {
        reset_leader(3);
        l.peer[read].defer.allowed = false;
        assert_int_equal(group_defer_commit_ms(&l.group), 5);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_a_small_new_batch_is_deferred),
        cmocka_unit_test(test_a_follower_that_is_awaited_is_not_deferred),
        cmocka_unit_test(test_the_other_follower_must_be_quicker_and_able_to_commit),
        cmocka_unit_test(test_a_majority_is_never_deferred),
        cmocka_unit_test(test_only_a_recently_busy_lane_defers),
        cmocka_unit_test(test_one_sample_changes_the_estimate_within_limits),
        cmocka_unit_test(test_a_commit_is_announced_late_only_if_no_follower_needs_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
