/* Tests the pending offsets of transactions in a table of groups. */
#include "tests/unit/server/kafka/kafka_group_table_fixture.h"

enum { UNSTABLE = -KAFKA_E_UNSTABLE_OFFSET_COMMIT };

static int submit_pending(const struct kafka_txn_offset_commit_request *q)
{
    const struct kafka_txn_offset_commit_response *r = SUBMIT(5, q)->response;
    return r->topics->partitions->error_code;
}

static int send_as(struct test_member m)
{
    return submit_pending(pending_request(m, "a", 0, 5));
}

static void send_offset(uint64_t serial, int32_t partition, int64_t offset)
{
    rig.serial = serial;
    assert_int_equal(submit_pending(pending_request(outsider("g"), "a", partition, offset)), 0);
}

static bool apply_end(uint64_t serial, bool commit)
{
    const struct kafka_group_transaction key = {.id = "x", .producer_id = 7, .serial = serial};
    return kafka_groups_end_transaction(rig.table, "g", &key, commit);
}

/* Returns the offset, or the negated error. */
static int64_t fetch_offset(int32_t partition, bool stable)
{
    struct kafka_offset_fetch_request *q = offset_request("g", "a", partition);
    q->require_stable = stable;
    const struct kafka_offset_fetch_response *r = SUBMIT(9, q)->response;
    const struct kafka_offset_fetch_response_partitions *p = r->groups->topics->partitions;
    return p->error_code != 0 ? -p->error_code : p->committed_offset;
}

static void crash_coordinator(void)
{
    free_table(rig.table);
    open_table();
    assert_true(kafka_groups_load(rig.table, next_stored_item, &(struct item){0}));
}

static void only_its_own_end_decides_an_offset(void **state)
{
    (void)state;
    assert_false(apply_end(1, true));
    send_offset(2, 0, 5);
    fail_over();
    assert_false(apply_end(1, true) || apply_end(3, false));
    const struct kafka_group_transaction others[] = {{.id = "y", .producer_id = 7, .serial = 2},
                                                     {.id = "x", .producer_id = 8, .serial = 2}};
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        assert_false(kafka_groups_end_transaction(rig.table, "g", &others[i], true));
    }
    assert_true(fetch_offset(0, true) == UNSTABLE && fetch_offset(0, false) == -1);
    assert_true(fetch_offset(1, true) == -1 && apply_end(2, true));
    assert_int_equal(store_entries(SIZE_MAX), 1);
    send_offset(3, 0, 6);
    struct kafka_offset_fetch_request *all = offset_request("g", "a", 0);
    all->require_stable = true;
    all->groups->n_topics = -1;
    const struct kafka_offset_fetch_response *r = SUBMIT(9, all)->response;
    assert_int_equal(r->groups->topics->partitions->error_code, -UNSTABLE);
    assert_true(!apply_end(2, true) && apply_end(3, false) && fetch_offset(0, true) == 5);
    assert_int_equal(items_count(rig.items), 2);
}

static void x5_a_classic_generation_fences(void **state)
{
    (void)state;
    struct test_member m = {"g", "", "static", 1};
    assert_int_equal(send_as(m), KAFKA_E_ILLEGAL_GENERATION);
    struct test_operation *join = SUBMIT(9, join_request(m));
    advance(KAFKA_INITIAL_REBALANCE_DELAY_MS);
    sync_request(&m, join->response);
    assert_int_equal(send_as((struct test_member){"g", m.id, NULL, 0}), KAFKA_E_ILLEGAL_GENERATION);
    assert_int_equal(send_as((struct test_member){"g", "z", NULL, -1}), KAFKA_E_UNKNOWN_MEMBER_ID);
    assert_int_equal(send_as((struct test_member){"g", "z", "static", 1}),
                     KAFKA_E_FENCED_INSTANCE_ID);
    assert_true(fetch_offset(0, true) == -1 && send_as(m) == 0 && send_as(outsider("g")) == 0);
}

static void x5_a_member_epoch_fences(void **state)
{
    (void)state;
    struct test_member m = {"g", "m", NULL, 0};
    const struct kafka_consumer_group_heartbeat_response *r =
        SUBMIT(1, consumer_request(m, "a"))->response;
    assert_int_equal(send_as(m), KAFKA_E_ILLEGAL_GENERATION);
    m.generation = r->member_epoch + 1;
    assert_int_equal(send_as(m), KAFKA_E_ILLEGAL_GENERATION);
    m.generation--;
    assert_true(fetch_offset(0, true) == -1 && send_as(m) == 0 && send_as(outsider("g")) == 0);
    advance(KAFKA_CONSUMER_SESSION_MS);
    assert_int_equal(send_as(m), KAFKA_E_UNKNOWN_MEMBER_ID);
}

static void refused_offsets_store_nothing(void **state)
{
    (void)state;
    assert_int_equal(send_as(outsider("g")), KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS); /* X12 */
    set_level(15);
    assert_int_equal(send_as(outsider("")), KAFKA_E_INVALID_GROUP_ID);
    struct kafka_txn_offset_commit_request *q = pending_request(outsider("g"), "a", 2, 5);
    assert_int_equal(submit_pending(q), KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    q->topics->partitions->partition_index = 0;
    q->topics->partitions->committed_metadata = zero_bytes(KAFKA_GROUP_METADATA_MAX + 1);
    assert_int_equal(submit_pending(q), KAFKA_E_OFFSET_METADATA_TOO_LARGE);
    rig.forbidden = "a";
    assert_int_equal(send_as(outsider("g")), KAFKA_E_TOPIC_AUTHORIZATION_FAILED);
    assert_int_equal(items_count(rig.items), 0);
}

static void a_commit_in_several_entries_is_atomic(void **state)
{
    (void)state;
    enum { PARTITIONS = 1200, ENTRIES = 4 };
    set_partitions(0, PARTITIONS);
    for (int64_t entries = 0; entries <= ENTRIES; entries++) {
        for (int32_t p = 0; p < PARTITIONS; p++) {
            APPLY(5, pending_request(outsider("g"), "a", p, entries));
        }
        store_changes();
        assert_true(apply_end(0, true));
        assert_int_equal(store_entries((size_t)entries), entries);
        crash_coordinator();
        for (int32_t p = 0; p < PARTITIONS; p++) {
            assert_int_equal(fetch_offset(p, false), entries > 0 ? entries : -1);
        }
        assert_true(apply_end(0, true) == (entries == 0) && fetch_offset(0, true) == entries);
        assert_int_equal(items_count(rig.items), 1 + PARTITIONS);
    }
}

static void an_interrupted_deletion_leaves_a_usable_table(void **state)
{
    (void)state;
    send_offset(1, 0, 5);
    APPLY(2, delete_request("g"));
    APPLY(9, commit_request(outsider("other"), "a", 0, 1));
    store_entries(1);
    crash_coordinator();
    assert_true(fetch_offset(0, true) == UNSTABLE && apply_end(1, true));
    assert_int_equal(fetch_offset(0, true), 5);
    fail_over();
}

static void k7_counts_partitions_when_the_offset_arrives(void **state)
{
    (void)state;
    send_offset(1, 0, 5);
    set_partitions(0, 3);
    assert_true(fetch_offset(2, true) == UNSTABLE && apply_end(1, true));
    assert_true(fetch_offset(1, true) == -1 && fetch_offset(2, true) == 0);
}

static void a_recreated_topic_inherits_no_offset(void **state)
{
    (void)state;
    rig.table->keep_deleted_ms = 1000;
    send_offset(1, 0, 5);
    rig.incarnation++;
    set_partitions(0, 2);
    assert_true(apply_end(1, true) && fetch_offset(0, true) == -1);
}

/* Fills the table with one group's offsets, and returns the error that ends it. */
static int fill_table(const char *group, bool pending)
{
    const struct kafka_bytes metadata = zero_bytes(KAFKA_GROUP_METADATA_MAX);
    int error = 0;
    for (int32_t p = 0; error == 0; p++) {
        struct kafka_offset_commit_request *q = commit_request(outsider(group), "a", p, 1);
        struct kafka_txn_offset_commit_request *x = pending_request(outsider(group), "a", p, 2);
        q->topics->partitions->committed_metadata = metadata;
        x->topics->partitions->committed_metadata = metadata;
        error = pending ? submit_pending(x) : commit_error(SUBMIT(9, q)->response);
    }
    return error;
}

static void x3_a_full_table_still_commits(void **state)
{
    (void)state;
    set_partitions(0, 10000);
    assert_int_equal(fill_table("g", false), KAFKA_E_INVALID_COMMIT_OFFSET_SIZE);
    size_t bytes = rig.table->bytes;
    assert_int_equal(fill_table("g", true), KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS);
    assert_true(apply_end(0, true) && rig.table->bytes <= KAFKA_TABLE_BYTES_MAX);
    assert_true(fetch_offset(300, true) == 2 && rig.table->bytes == bytes);
}

static void a_transaction_prevents_expiry_and_eviction(void **state)
{
    (void)state;
    set_partitions(0, 10000);
    send_offset(1, 0, 5);
    struct kafka_group *g = kafka_group_find(rig.table, "g");
    g->tenure = KAFKA_TENURE_PROVISIONAL;
    rig.table->guaranteed_bytes = rig.table->guaranteed_groups = 0;
    fill_table("other", false);
    advance(KAFKA_UNUSED_GROUP_RETENTION_MS);
    advance(KAFKA_GROUP_RETENTION_MS);
    assert_true(apply_end(1, true) && fetch_offset(0, true) == 5);
    advance(KAFKA_GROUP_RETENTION_MS);
    assert_int_equal(rig.table->groups.n, 0);
}

static void a_group_limits_its_transactions(void **state)
{
    (void)state;
    for (uint64_t serial = 1; serial <= 2000; serial++) {
        send_offset(serial, 0, 1);
    }
    rig.serial++;
    assert_int_equal(send_as(outsider("g")), KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS);
    assert_true(apply_end(1, false) && send_as(outsider("g")) == 0);
}

/* Kafka's rule. Each offset is the number of its step, so a later one is higher. */
struct partition_model {
    int64_t offset, changed_at, pending[3];
};

static void delete_offset(int32_t partition)
{
    struct kafka_offset_delete_request *q = NEW_REQUEST(offset_delete);
    q->group_id = "g";
    NEW_ARRAY(q, topics, 1)->name = "a";
    NEW_ARRAY(q->topics, partitions, 1)->partition_index = partition;
    APPLY(0, q);
}

static void apply_random_step(struct partition_model m[2], int64_t step, unsigned *seed)
{
    int kind = rand_r(seed) % 16, p = rand_r(seed) % 2;
    rig.serial = (uint64_t)rand_r(seed) % 3;
    if (kind < 7) {
        APPLY(5, pending_request(outsider("g"), "a", p, step));
        m[p].pending[rig.serial] = step;
    } else if (kind < 13) {
        bool commit = kind < 11;
        apply_end(rig.serial, commit);
        for (p = 0; p < 2; p++) {
            if (commit && m[p].pending[rig.serial] > m[p].changed_at) {
                m[p].offset = m[p].changed_at = m[p].pending[rig.serial];
            }
            m[p].pending[rig.serial] = 0;
        }
    } else if (kind == 13) {
        APPLY(9, commit_request(outsider("g"), "a", p, step));
        m[p].offset = m[p].changed_at = step;
    } else if (kind == 14) {
        delete_offset(p);
        m[p] = (struct partition_model){.offset = -1};
    } else {
        APPLY(2, delete_request("g"));
        m[0] = m[1] = (struct partition_model){.offset = -1};
    }
}

static void the_last_arrival_wins_in_random_batches(void **state)
{
    (void)state;
    struct partition_model m[2] = {{.offset = -1}, {.offset = -1}};
    unsigned seed = 1;
    for (int64_t step = 1; step < 20000;) {
        for (int n = rand_r(&seed) % 6; n >= 0; n--) {
            apply_random_step(m, step++, &seed);
        }
        store_changes();
        if (rand_r(&seed) % 2 == 0) {
            fail_over();
        }
        for (int32_t p = 0; p < 2; p++) {
            int64_t at = m[p].changed_at;
            bool unstable = m[p].pending[0] > at || m[p].pending[1] > at || m[p].pending[2] > at;
            assert_int_equal(fetch_offset(p, false), m[p].offset);
            assert_int_equal(fetch_offset(p, true), unstable ? UNSTABLE : m[p].offset);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(only_its_own_end_decides_an_offset),
        RIG_TEST(x5_a_classic_generation_fences),
        RIG_TEST(x5_a_member_epoch_fences),
        LEVEL_14_TEST(refused_offsets_store_nothing),
        RIG_TEST(a_commit_in_several_entries_is_atomic),
        RIG_TEST(an_interrupted_deletion_leaves_a_usable_table),
        RIG_TEST(k7_counts_partitions_when_the_offset_arrives),
        RIG_TEST(a_recreated_topic_inherits_no_offset),
        RIG_TEST(x3_a_full_table_still_commits),
        RIG_TEST(a_transaction_prevents_expiry_and_eviction),
        RIG_TEST(a_group_limits_its_transactions),
        RIG_TEST(the_last_arrival_wins_in_random_batches),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
