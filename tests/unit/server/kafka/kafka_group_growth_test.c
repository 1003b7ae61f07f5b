/* Running groups get added partitions, read them from the start, and rebalance only a few times. */
#include "server/kafka/groups/growth.h"
#include "tests/unit/server/kafka/kafka_group_table_fixture.h"

static struct {
    struct test_member members[2];
    const char *type, *assignor;
    unsigned leader;
    bool reads_b; /* the first member gets both partitions of the topic "b" */
} pair;

/* The topic "a" begins with two partitions. */
static void grow_to(unsigned n)
{
    set_partitions(0, n);
    for (unsigned i = 2; i < n; i++) {
        cluster_map_at(rig.map, 0)->partitions[i].added_version = rig.map->version;
    }
}

static int64_t position_of(int32_t partition)
{
    const struct kafka_offset_fetch_response *r =
        SUBMIT(9, offset_request("g", "a", partition))->response;
    return r->groups->topics->partitions->committed_offset;
}

static struct kafka_bytes encode_assignment(uint8_t topic, uint8_t n)
{
    const uint8_t head[] = {0, 0, 0, 0, 0, 1, 0, 1, topic, 0, 0, 0, n};
    size_t len = sizeof head + 4 * (size_t)n + 4;
    uint8_t *bytes = memcpy(arena_alloc(&request_arena, len), head, sizeof head);
    for (uint8_t i = 0; i < n; i++) {
        bytes[sizeof head + 4 * (size_t)i + 3] = i;
    }
    return (struct kafka_bytes){bytes, len};
}

/* Completes a rebalance that gives the first n partitions to the second member. */
static void assign_first(uint8_t n)
{
    struct test_operation *joins[2];
    struct kafka_sync_group_request *syncs[2];
    for (unsigned k = 0; k < 2; k++) {
        unsigned i = k ^ pair.leader;
        struct kafka_join_group_request *q = join_request(pair.members[i]);
        q->protocol_type = pair.type;
        q->protocols[0].name = pair.assignor;
        joins[i] = SUBMIT(5, q);
    }
    advance(KAFKA_INITIAL_REBALANCE_DELAY_MS);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(error_of(joins[i]), 0);
        syncs[i] = sync_request(&pair.members[i], joins[i]->response);
    }
    pair.leader = syncs[1]->n_assignments > 0;
    syncs[pair.leader]->assignments[1].assignment = encode_assignment('a', n);
    syncs[pair.leader]->assignments[0].assignment = encode_assignment('b', pair.reads_b ? 2 : 0);
    EXPECT(0, 3, syncs[pair.leader]);
    EXPECT(0, 3, syncs[1 - pair.leader]);
}

static void form_pair(const char *type, const char *assignor, uint8_t n)
{
    pair.members[0] = (struct test_member){"g", "", "idle", -1};
    pair.members[1] = (struct test_member){"g", "", "reader", -1};
    pair.type = type;
    pair.assignor = assignor;
    pair.leader = 0;
    pair.reads_b = false;
    assign_first(n);
}

/* Sends heartbeats, and returns the number of rebalances. Each assigns n partitions. */
static unsigned count_rebalances(unsigned seconds, uint8_t n)
{
    unsigned count = 0;
    for (unsigned i = 0; i < seconds; i++) {
        advance(1000);
        int error = error_of(SUBMIT(3, heartbeat_request(pair.members[rig.now_ms / 1000 % 2])));
        if (error != 0) {
            assert_int_equal(error, KAFKA_E_REBALANCE_IN_PROGRESS);
            assign_first(n);
            count++;
        }
    }
    return count;
}

static void commit_partition(const char *topic, int32_t partition)
{
    const struct test_operation *t =
        SUBMIT(7, commit_request(pair.members[1], topic, partition, 5));
    assert_int_equal(commit_error(t->response), 0);
}

static void form_committed_pair(const char *type, const char *assignor, uint8_t n)
{
    form_pair(type, assignor, n);
    for (int32_t i = 0; i < n; i++) {
        commit_partition("a", i);
    }
}

static void one_rebalance_follows_a_split_even_after_a_failover(void **state)
{
    (void)state;
    form_committed_pair("consumer", "range", 2);
    assert_int_equal(count_rebalances(60, 2), 0);
    grow_to(3);
    fail_over();
    assert_int_equal(count_rebalances(1, 3), 1);
    fail_over();
    assert_int_equal(count_rebalances(60, 3), 0);
    assert_int_equal(rig.events[KAFKA_EVENT_GROWN], 1);
}

static void k7_a_forced_rebalance_waits_for_a_commit_in_every_partition(void **state)
{
    (void)state;
    form_pair("consumer", "range", 2);
    grow_to(3);
    assert_int_equal(count_rebalances(60, 3), 0);
    commit_partition("a", 0);
    assert_int_equal(count_rebalances(60, 3), 0);
    commit_partition("a", 1);
    assert_int_equal(count_rebalances(1, 3), 1);
    assert_int_equal(position_of(2), 0);
    grow_to(4); /* the offset 0 in partition 2 counts as a commit */
    assert_int_equal(count_rebalances(60, 4), 1);
}

static void k7_a_forced_rebalance_waits_for_commits_in_other_topics(void **state)
{
    (void)state;
    form_committed_pair("consumer", "range", 2);
    pair.reads_b = true;
    assign_first(2);
    grow_to(3);
    assert_int_equal(count_rebalances(60, 3), 0);
    commit_partition("b", 0);
    commit_partition("b", 1);
    assert_int_equal(count_rebalances(1, 3), 1);
}

static void a_run_of_splits_shares_rebalances(void **state)
{
    (void)state;
    form_committed_pair("consumer", "range", 2);
    unsigned count = 0;
    for (uint8_t n = 3; n < 28; n++) {
        grow_to(n);
        count += count_rebalances(1, n);
    }
    assert_int_equal(count, 2);
    assert_int_equal(count_rebalances(60, 27), 1);
}

static void omitted_partitions_cause_few_rebalances(void **state)
{
    (void)state;
    form_committed_pair("consumer", "custom", 1);
    assert_int_equal(count_rebalances(60, 1), 0);
    grow_to(3);
    assert_int_equal(position_of(1), -1);
    commit_partition("a", 1);
    for (unsigned n = 3; n < 5; n++) {
        grow_to(n);
        assert_int_equal(count_rebalances(300, 1), 1);
        grow_to(n);
        assert_int_equal(count_rebalances(60, 1), 0);
    }
}

static void a_partition_that_moves_is_not_new(void **state)
{
    (void)state;
    grow_to(4);
    form_pair("consumer", "cooperative-sticky", 4);
    assign_first(2);
    commit_partition("a", 0);
    commit_partition("a", 1);
    assert_int_equal(count_rebalances(60, 2), 0);
    assert_int_equal(position_of(3), -1);
}

static void connect_and_streams_are_not_rebalanced(void **state)
{
    for (unsigned i = 0; i < 2; i++) {
        form_committed_pair(i == 0 ? "connect" : "consumer", i == 0 ? "sessioned" : "stream", 2);
        grow_to(3);
        assert_int_equal(count_rebalances(60, 2), 0);
        close_rig(state);
        open_rig(state);
    }
}

static void k7_holds_before_the_first_commit(void **state)
{
    (void)state;
    form_pair("consumer", "range", 2);
    assign_first(3); /* the coordinator's map is outdated */
    grow_to(4);
    fail_over();
    assert_true(position_of(0) == -1 && position_of(1) == -1 && position_of(2) == 0);
    EXPECT(0, 7, commit_request(pair.members[1], "a", 1, 5));
    advance(KAFKA_GROWTH_MARKER_MS);
    assert_true(position_of(1) == 5 && position_of(2) == 0 && position_of(3) == 0);
}

static void k7_ends_for_a_group_that_never_commits(void **state)
{
    (void)state;
    EXPECT(0, 1, consumer_request((struct test_member){"g", "x", NULL, 0}, "a"));
    grow_to(3);
    advance(KAFKA_CONSUMER_SESSION_MS);
    fail_over();
    advance(KAFKA_GROWTH_MARKER_MS - 1);
    assert_true(position_of(1) == -1 && position_of(2) == 0);
    advance(1);
    assert_int_equal(items_count(rig.items), 0);
}

static void k7_a_group_without_commits_reads_an_added_partition_once(void **state)
{
    (void)state;
    form_pair("consumer", "range", 2);
    grow_to(3);
    assign_first(2); /* the leader's metadata is outdated */
    assign_first(3);
    assert_int_equal(position_of(2), 0);
    grow_to(4);
    assign_first(4);
    fail_over();
    assert_true(position_of(2) == -1 && position_of(3) == 0);
    assign_first(4);
    assert_int_equal(position_of(3), -1);
}

static void k7_a_restarted_group_without_commits_reads_nothing_again(void **state)
{
    (void)state;
    form_pair("consumer", "range", 2);
    grow_to(3);
    assign_first(3);
    advance(SESSION_MS);
    assert_string_equal(group_state(), "Empty");
    fail_over();
    form_pair("consumer", "range", 3);
    assert_int_equal(position_of(2), -1);
}

static void k7_a_kip_848_group_without_commits_reads_an_added_partition_once(void **state)
{
    (void)state;
    const struct test_member x = {"g", "x", NULL, 0}, y = {"g", "y", NULL, 0};
    EXPECT(0, 1, consumer_request(x, "a"));
    grow_to(3);
    EXPECT(0, 1, consumer_request((struct test_member){"g", "x", NULL, 1}, "a"));
    assert_true(kafka_group_find(rig.table, "g")->generation == 2 && position_of(2) == 0);
    EXPECT(0, 1, consumer_request(y, "a"));
    assert_int_equal(position_of(2), -1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(one_rebalance_follows_a_split_even_after_a_failover),
        RIG_TEST(k7_a_forced_rebalance_waits_for_a_commit_in_every_partition),
        RIG_TEST(k7_a_forced_rebalance_waits_for_commits_in_other_topics),
        RIG_TEST(a_run_of_splits_shares_rebalances),
        RIG_TEST(omitted_partitions_cause_few_rebalances),
        RIG_TEST(a_partition_that_moves_is_not_new),
        RIG_TEST(connect_and_streams_are_not_rebalanced),
        RIG_TEST(k7_holds_before_the_first_commit),
        LEVEL_14_TEST(k7_holds_before_the_first_commit),
        RIG_TEST(k7_ends_for_a_group_that_never_commits),
        RIG_TEST(k7_a_group_without_commits_reads_an_added_partition_once),
        RIG_TEST(k7_a_restarted_group_without_commits_reads_nothing_again),
        RIG_TEST(k7_a_kip_848_group_without_commits_reads_an_added_partition_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
