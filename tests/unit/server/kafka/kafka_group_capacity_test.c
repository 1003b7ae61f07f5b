/* Tests what large groups write, and which groups yield in a full table. */
#include "server/kafka/groups/capacity.h"
#include "tests/unit/server/kafka/kafka_group_table_fixture.h"

enum { WIDE = 16, GROUPS_THAT_OVERFLOW = 400 }; /* 16 offsets with metadata take 67 KiB */

static const char *numbered(const char *prefix, unsigned number)
{
    size_t size = strlen(prefix) + 12;
    char *name = arena_alloc(&request_arena, size);
    snprintf(name, size, "%s%u", prefix, number);
    return name;
}

/* ---- writes ---- */

static void send_heartbeat(struct test_member *m, const char *assignor)
{
    struct kafka_consumer_group_heartbeat_request *q = consumer_request(*m, "a");
    q->server_assignor = assignor;
    const struct kafka_consumer_group_heartbeat_response *r = SUBMIT(1, q)->response;
    assert_int_equal(r->error_code, 0);
    m->generation = r->member_epoch;
}

static void settle_consumers(struct test_member *members, unsigned n, const char *assignor)
{
    for (unsigned i = 0; i < 4 * n; i++) {
        send_heartbeat(&members[n - 1 - i % n], assignor);
    }
}

/* Returns the bytes that are written until one more member has its partitions. */
static size_t measure_consumer_join(const char *group, unsigned n, const char *assignor)
{
    struct test_member *members = arena_alloc(&request_arena, (n + 1) * sizeof *members);
    for (unsigned i = 0; i <= n; i++) {
        members[i] = (struct test_member){group, numbered("member-", i), NULL, 0};
    }
    set_partitions(0, 4 * n);
    settle_consumers(members, n, assignor);
    fail_over();
    size_t before = rig.written_bytes;
    settle_consumers(members, n + 1, assignor);
    assert_string_equal(kafka_group_state_name(kafka_group_find(rig.table, group)), "Stable");
    return rig.written_bytes - before;
}

static void a_consumer_rebalance_writes_little_for_each_member(void **state)
{
    (void)state;
    assert_in_range(measure_consumer_join("small", 50, "uniform"), 1, 50 * 1000);
    assert_in_range(measure_consumer_join("large", 400, "uniform"), 1, 400 * 1000);
    assert_in_range(measure_consumer_join("range", 400, "range"), 1, 400 * 2000);
    const struct test_member first = {"large", "member-399", NULL, -1};
    size_t before = rig.written_bytes;
    EXPECT(0, 1, consumer_request(first, "a"));
    assert_in_range(rig.written_bytes - before, 1, 8000);
    fail_over();
}

/* Each member joins with metadata of a new size, as sticky ones do. Returns the written bytes. */
static size_t rebalance_classic(struct test_member *members, unsigned n, size_t metadata_size)
{
    size_t before = rig.written_bytes;
    struct test_operation **joins = arena_alloc(&request_arena, n * sizeof *joins);
    for (unsigned i = n; i-- > 0;) {
        struct kafka_join_group_request *q = join_request(members[i]);
        q->protocols->metadata = zero_bytes(metadata_size);
        joins[i] = n < KAFKA_GROUP_MEMBERS_MAX ? SUBMIT(3, q) : APPLY(3, q);
    }
    advance(KAFKA_INITIAL_REBALANCE_DELAY_MS);
    for (unsigned i = 0; i < n; i++) {
        SUBMIT(5, sync_request(&members[i], joins[i]->response));
    }
    assert_string_equal(group_state(), "Stable");
    return rig.written_bytes - before;
}

static struct test_member *new_outsiders(unsigned n)
{
    struct test_member *members = arena_alloc(&request_arena, n * sizeof *members);
    for (unsigned i = 0; i < n; i++) {
        members[i] = outsider("g");
    }
    return members;
}

static void a_classic_rebalance_writes_little_for_each_member(void **state)
{
    (void)state;
    struct test_member *members = new_outsiders(402);
    rebalance_classic(members, 400, 500);
    fail_over();
    assert_in_range(rebalance_classic(members, 401, 500), 1, 10000);
    assert_in_range(rebalance_classic(members, 402, 501), 1, 402 * 4000);
    size_t before = rig.written_bytes;
    EXPECT(0, 5, leave_request(members[200]));
    assert_in_range(rig.written_bytes - before, 1, 10000);
    fail_over();
}

static void the_largest_level_14_group_gets_pages_in_one_entry(void **state)
{
    (void)state;
    struct test_member *members = new_outsiders(KAFKA_GROUP_MEMBERS_MAX);
    rebalance_classic(members, KAFKA_GROUP_MEMBERS_MAX, 1100);
    assert_in_range(items_count(rig.items), 9, KAFKA_PIECE_CHUNKS);
    set_level(FEATURE_LEVEL_KAFKA_GROUP_PAGES);
    fail_over();
    EXPECT(0, 5, leave_request(members[0]));
    assert_in_range(items_count(rig.items), 750, ITEMS_WRITES_MAX);
    set_level(14); /* the next coordinator's map is outdated */
    fail_over();
    assert_true(rig.table->extended);
    advance(SESSION_MS);
    assert_int_equal(items_count(rig.items), 1);
}

/* ---- eviction ---- */

/* Commits to the first partitions of "a", and returns the last one's error. */
static int commit_wide(struct test_member m, int32_t partitions)
{
    struct kafka_offset_commit_request *q = commit_request(m, "a", 0, 5);
    const struct kafka_bytes metadata = zero_bytes(KAFKA_GROUP_METADATA_MAX);
    NEW_ARRAY(q->topics, partitions, partitions);
    for (int32_t i = 0; i < partitions; i++) {
        q->topics->partitions[i] = (struct kafka_offset_commit_request_partition){
            .partition_index = i, .committed_offset = 5, .committed_metadata = metadata};
    }
    const struct kafka_offset_commit_response *r = SUBMIT(9, q)->response;
    return r->topics->partitions[partitions - 1].error_code;
}

/* A member joins, commits and leaves. */
static void use_group(const char *group, int32_t partitions)
{
    struct test_member m = {group, "x", NULL, 0};
    send_heartbeat(&m, NULL);
    assert_true(partitions == 0 || commit_wide(m, partitions) == 0);
    EXPECT(0, 5, leave_request(m));
    rig.table->now_ms = rig.table->wall_ms = ++rig.now_ms;
}

static size_t count_offsets(const char *group)
{
    const struct kafka_group *g = kafka_group_find(rig.table, group);
    return g != NULL ? g->offsets.n : 0;
}

static void offsets_that_level_14_accepted_are_never_evicted(void **state)
{
    (void)state;
    set_partitions(0, WIDE);
    unsigned accepted = 0;
    while (commit_wide(outsider(numbered("old-", accepted)), WIDE) == 0) {
        accepted++;
    }
    set_level(FEATURE_LEVEL_KAFKA_GROUP_PAGES);
    fail_over();
    advance(KAFKA_GROUP_RETENTION_MS - 1000);
    for (unsigned i = 0; i < GROUPS_THAT_OVERFLOW; i++) {
        use_group(numbered("pod-", i), WIDE);
    }
    for (unsigned i = 0; i < accepted; i++) {
        assert_int_equal(count_offsets(numbered("old-", i)), WIDE);
    }
    assert_true(accepted > 100 && rig.events[KAFKA_EVENT_EVICTED] > 100);
}

static void the_longest_idle_of_the_groups_that_never_resumed_is_evicted(void **state)
{
    (void)state;
    set_partitions(0, WIDE);
    unsigned n = 0;
    do {
        use_group(numbered("first-", n), WIDE);
    } while (!kafka_group_is_provisional(kafka_group_find(rig.table, numbered("first-", n++))));
    use_group("nightly", WIDE);
    use_group("nightly", 0);
    struct test_member running = {"running", "x", NULL, 0};
    send_heartbeat(&running, NULL);
    assert_int_equal(commit_wide(running, WIDE), 0);
    fail_over();
    for (unsigned i = 0; i < GROUPS_THAT_OVERFLOW; i++) {
        use_group(numbered("pod-", i), WIDE);
    }
    size_t evicted = rig.events[KAFKA_EVENT_EVICTED];
    assert_int_equal(rig.table->groups.n + evicted, n + 2 + GROUPS_THAT_OVERFLOW);
    assert_int_equal(count_offsets(numbered("first-", n - 1)), 0);
    for (unsigned i = 0; i < GROUPS_THAT_OVERFLOW; i++) {
        assert_int_equal(count_offsets(numbered("pod-", i)), i + 1 < evicted ? 0 : WIDE);
    }
    assert_true(count_offsets("nightly") == WIDE && count_offsets("running") == WIDE);

    /* Free guaranteed capacity goes to the groups in use, and does not extend their retention. */
    const uint64_t active_ms = kafka_group_find(rig.table, "nightly")->active_ms;
    EXPECT(0, 2, delete_request("first-0"));
    EXPECT(0, 2, delete_request("first-1"));
    advance(1);
    fail_over();
    assert_false(kafka_group_is_provisional(kafka_group_find(rig.table, "running")));
    assert_false(kafka_group_is_provisional(kafka_group_find(rig.table, "nightly")));
    assert_int_equal(kafka_group_find(rig.table, "nightly")->active_ms, active_ms);
}

static void recent_commits_without_members_are_kept_but_leave_a_reserve(void **state)
{
    (void)state;
    set_partitions(0, WIDE);
    use_group("established", 1);
    unsigned n = 0;
    while (commit_wide(outsider(numbered("manual-", n)), WIDE) == 0) {
        assert_in_range(n++, 0, GROUPS_THAT_OVERFLOW);
    }
    assert_int_equal(rig.events[KAFKA_EVENT_EVICTED], 0);
    assert_int_equal(commit_wide(outsider("established"), WIDE), 0);
    use_group("new", WIDE);
    advance(KAFKA_UNUSED_GROUP_RETENTION_MS);
    assert_int_equal(commit_wide(outsider("manual"), WIDE), 0);
    assert_int_equal(count_offsets("established"), WIDE);
}

static void the_number_of_abandoned_groups_locks_nobody_out(void **state)
{
    (void)state;
    use_group("established", 1);
    for (unsigned i = 0; i < 2 * KAFKA_GROUPS_MAX + 100; i++) {
        use_group(numbered("pod-", i), 0);
    }
    use_group("new", 1);
    assert_true(count_offsets("established") == 1 && count_offsets("new") == 1);
}

/* ---- users ---- */

static void fill_share_with_live_groups(int32_t partitions)
{
    set_partitions(0, WIDE);
    rig.user = "ann";
    struct test_member running = {"running", "x", NULL, 0}, second = {"running", "y", NULL, 0};
    send_heartbeat(&running, NULL);
    for (unsigned i = 0; commit_wide(outsider(numbered("ann-", i)), partitions) == 0; i++) {
        assert_true(i < GROUPS_THAT_OVERFLOW);
    }
    fail_over();
    assert_int_not_equal(commit_wide(outsider("more"), partitions), 0);
    assert_int_equal(commit_wide(outsider("ann-0"), partitions), 0);
    assert_int_equal(commit_wide(running, partitions), 0);
    send_heartbeat(&second, NULL);
    rig.user = "bob";
    assert_int_equal(commit_wide(outsider("bob"), partitions), 0);
    rig.pools.bytes.limit = 1;
    rig.user = "admin";
    assert_int_equal(commit_wide(outsider("admin"), partitions), 0);
}

static void a_user_leaves_bytes_for_others(void **state)
{
    (void)state;
    fill_share_with_live_groups(WIDE);
    assert_true(rig.pools.bytes.refusals > 0);
}

static void a_user_leaves_groups_for_others(void **state)
{
    (void)state;
    rig.pools.groups.limit = 64;
    fill_share_with_live_groups(1);
    assert_true(rig.pools.groups.refusals > 0);
}

static void abandoned_groups_evict_only_those_of_their_creator(void **state)
{
    (void)state;
    set_partitions(0, WIDE);
    for (unsigned i = 0; i < GROUPS_THAT_OVERFLOW; i++) {
        rig.user = i == 200 ? "bob" : "ann";
        use_group(numbered("pod-", i), WIDE);
    }
    assert_true(count_offsets("pod-200") == WIDE && count_offsets("pod-201") == 0);
    assert_true(kafka_group_is_provisional(kafka_group_find(rig.table, "pod-200")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_consumer_rebalance_writes_little_for_each_member),
        RIG_TEST(a_classic_rebalance_writes_little_for_each_member),
        LEVEL_14_TEST(the_largest_level_14_group_gets_pages_in_one_entry),
        LEVEL_14_TEST(offsets_that_level_14_accepted_are_never_evicted),
        RIG_TEST(the_longest_idle_of_the_groups_that_never_resumed_is_evicted),
        RIG_TEST(recent_commits_without_members_are_kept_but_leave_a_reserve),
        RIG_TEST(the_number_of_abandoned_groups_locks_nobody_out),
        RIG_TEST(a_user_leaves_bytes_for_others),
        RIG_TEST(a_user_leaves_groups_for_others),
        RIG_TEST(abandoned_groups_evict_only_those_of_their_creator),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
