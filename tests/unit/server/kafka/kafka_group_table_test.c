/* Tests the table of groups: both protocols, offsets, limits and the stored format. */
#include "tests/unit/server/kafka/kafka_group_table_fixture.h"

#include "tests/unit/golden.h"

static int commit(struct test_member m, const char *topic, int32_t partition, int64_t offset)
{
    return commit_error(SUBMIT(9, commit_request(m, topic, partition, offset))->response);
}

static int64_t committed(const char *topic, int32_t partition)
{
    const struct kafka_offset_fetch_response *r =
        SUBMIT(9, offset_request("g", topic, partition))->response;
    return r->groups->topics->partitions->committed_offset;
}

/* Forms a stable classic group of two, whose leader is the first. */
static void form_pair(struct test_member m[2], bool is_static)
{
    struct test_operation *joins[2];
    for (unsigned i = 0; i < 2; i++) {
        m[i] = outsider("g");
        m[i].instance_id = is_static ? topic_names[i] : NULL;
        joins[i] = SUBMIT(is_static ? 9 : 3, join_request(m[i]));
    }
    advance(KAFKA_INITIAL_REBALANCE_DELAY_MS);
    struct test_operation *follower = SUBMIT(5, sync_request(&m[1], joins[1]->response));
    assert_null(follower->response);
    assert_int_equal(commit(m[1], "a", 0, 1), KAFKA_E_REBALANCE_IN_PROGRESS);
    EXPECT(0, 5, sync_request(&m[0], joins[0]->response));
    const struct kafka_sync_group_response *r = follower->response;
    assert_true(bytes_are(r->assignment, m[1].id));
}

static void invalid_joins_change_nothing(void **state)
{
    (void)state;
    struct kafka_join_group_request *q = join_request(outsider("g"));
    q->session_timeout_ms = 5999;
    EXPECT(KAFKA_E_INVALID_SESSION_TIMEOUT, 3, q);
    q->session_timeout_ms = 6000;
    q->protocols->metadata = zero_bytes(KAFKA_GROUP_BYTES_MAX);
    EXPECT(KAFKA_E_GROUP_MAX_SIZE_REACHED, 3, q);
    q->n_protocols = 0;
    EXPECT(KAFKA_E_INCONSISTENT_GROUP_PROTOCOL, 3, q);
    EXPECT(KAFKA_E_INVALID_GROUP_ID, 3, join_request(outsider("")));
    const struct test_member unknown = {"g", "x", NULL, 1};
    EXPECT(KAFKA_E_UNKNOWN_MEMBER_ID, 3, join_request(unknown));
    assert_int_equal(rig.table->groups.n, 0);
    EXPECT(KAFKA_E_MEMBER_ID_REQUIRED, 4, join_request(outsider("g")));
    advance(SESSION_MS);
    assert_int_equal(rig.table->groups.n, 0);
}

static void a_rebalance_selects_a_common_protocol_and_expels_absent_members(void **state)
{
    (void)state;
    struct test_member m[2];
    form_pair(m, false);
    struct kafka_join_group_request *q = join_request(outsider("g"));
    q->protocol_type = "connect";
    EXPECT(KAFKA_E_INCONSISTENT_GROUP_PROTOCOL, 3, q);
    q->protocol_type = "consumer";
    q->protocols[0].name = "other";
    SUBMIT(3, q);
    assert_int_equal(commit(m[0], "a", 0, 5), 0); /* members commit before they rejoin */
    struct test_operation *rejoin = SUBMIT(9, join_request(m[1]));
    for (unsigned ms = 0; ms < REBALANCE_MS; ms += 3000) {
        EXPECT(KAFKA_E_REBALANCE_IN_PROGRESS, 4, heartbeat_request(m[0]));
        assert_null(rejoin->response);
        advance(3000);
    }
    const struct kafka_join_group_response *r = rejoin->response;
    assert_string_equal(r->protocol_name, "sticky");
    assert_string_equal(r->leader, m[1].id);
    assert_true(r->generation_id == 2 && r->n_members == 2 && bytes_are(r->members->metadata, "s"));
    assert_int_equal(commit(m[0], "a", 0, 6), KAFKA_E_UNKNOWN_MEMBER_ID);
    assert_int_equal(commit(m[1], "a", 0, 6), KAFKA_E_ILLEGAL_GENERATION);
    assert_int_equal(commit(m[1], "a", 9, 6), KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    assert_int_equal(commit(outsider("g"), "a", 0, 6), KAFKA_E_UNKNOWN_MEMBER_ID);
    assert_int_equal(committed("a", 0), 5);
}

static void a_follower_starts_a_rebalance_only_with_new_metadata(void **state)
{
    (void)state;
    struct test_member m[2];
    form_pair(m, false);
    struct kafka_join_group_request *q = join_request(m[1]);
    EXPECT(0, 9, q);
    assert_string_equal(group_state(), "Stable");
    q->protocols->metadata = bytes_of("has revoked a partition");
    assert_null(SUBMIT(9, q)->response);
    assert_string_equal(group_state(), "PreparingRebalance");
}

static void a_static_member_restarts_without_a_rebalance(void **state)
{
    (void)state;
    struct test_member m[2];
    form_pair(m, true);
    struct test_member restarted = {"g", "", m[0].instance_id, -1};
    const struct kafka_join_group_response *r = SUBMIT(5, join_request(restarted))->response;
    assert_string_not_equal(r->leader, r->member_id);
    r = SUBMIT(9, join_request(restarted))->response;
    assert_true(r->skip_assignment && r->generation_id == 1);
    fail_over();
    const struct kafka_sync_group_response *s = SUBMIT(5, sync_request(&restarted, r))->response;
    assert_true(bytes_are(s->assignment, m[0].id));
    EXPECT(0, 4, heartbeat_request(m[1]));
    assert_int_equal(commit(m[0], "a", 0, 1), KAFKA_E_FENCED_INSTANCE_ID);
    restarted.id = "";
    EXPECT(0, 5, leave_request(restarted));
    EXPECT(KAFKA_E_REBALANCE_IN_PROGRESS, 4, heartbeat_request(m[1]));
}

/* Returns the number of assigned partitions. */
static int32_t subscribe(struct test_member *m, const char *topic, const char *regex)
{
    struct kafka_consumer_group_heartbeat_request *q = consumer_request(*m, topic);
    q->subscribed_topic_regex = regex;
    const struct kafka_consumer_group_heartbeat_response *r = SUBMIT(1, q)->response;
    assert_int_equal(r->error_code, 0);
    m->generation = r->member_epoch;
    int32_t n = 0;
    for (int32_t i = 0; i < r->assignment->n_topic_partitions; i++) {
        n += r->assignment->topic_partitions[i].n_partitions;
    }
    return n;
}

static void below_level_15_only_an_empty_group_changes_its_protocol(void **state)
{
    (void)state;
    struct test_member m[2], x = {"g", "x", NULL, 0};
    form_pair(m, false);
    assert_int_equal(commit(m[0], "a", 0, 5), 0);
    EXPECT(KAFKA_E_GROUP_ID_NOT_FOUND, 1, consumer_request(x, "a"));
    advance(SESSION_MS);
    assert_int_equal(subscribe(&x, "a", NULL), 2);
    EXPECT(KAFKA_E_INCONSISTENT_GROUP_PROTOCOL, 3, join_request(outsider("g")));
    advance(KAFKA_CONSUMER_SESSION_MS);
    form_pair(m, false);
    fail_over();
    assert_int_equal(committed("a", 0), 5);
}

static void an_old_epoch_commits_only_to_partitions_that_it_kept(void **state)
{
    (void)state;
    struct test_member x = {"g", "x", NULL, 0}, y = {"g", "y", NULL, 0};
    subscribe(&x, "a", NULL);
    const struct test_member old = x;
    assert_int_equal(subscribe(&y, "a", NULL), 0);
    assert_int_equal(subscribe(&x, "a", NULL), 1);
    assert_int_equal(subscribe(&y, "a", NULL), 0);
    assert_int_equal(commit(x, "a", 0, 5), 0); /* while it revokes that partition */
    subscribe(&x, "a", NULL);
    assert_int_equal(subscribe(&y, "a", NULL), 1);
    assert_int_equal(commit(old, "a", 0, 1), KAFKA_E_STALE_MEMBER_EPOCH);
    assert_int_equal(commit(old, "a", 1, 1), 0);
    x.generation++;
    EXPECT(KAFKA_E_FENCED_MEMBER_EPOCH, 1, consumer_request(x, "a"));
}

static void a_member_that_does_not_revoke_is_expelled(void **state)
{
    (void)state;
    struct test_member x = {"g", "x", NULL, 0}, y = {"g", "y", NULL, 0};
    subscribe(&x, "a", NULL);
    subscribe(&y, "a", NULL);
    subscribe(&x, "a", NULL);
    fail_over();
    advance(REBALANCE_MS);
    assert_int_equal(subscribe(&y, "a", NULL), 2);
    assert_int_equal(commit(x, "a", 0, 1), KAFKA_E_UNKNOWN_MEMBER_ID);
}

static void a_static_consumer_keeps_its_partitions(void **state)
{
    (void)state;
    struct test_member x = {"g", "x", "i", 0}, y = {"g", "y", "i", 0};
    subscribe(&x, "a", NULL);
    EXPECT(KAFKA_E_UNRELEASED_INSTANCE_ID, 1, consumer_request(y, "a"));
    x.generation = -2;
    EXPECT(0, 1, consumer_request(x, "a"));
    fail_over();
    assert_int_equal(subscribe(&y, "a", NULL), 2);
    assert_int_equal(y.generation, 1);
    EXPECT(KAFKA_E_FENCED_INSTANCE_ID, 1, consumer_request(x, "a"));
}

static void a_pattern_matches_whole_names_that_the_caller_may_read(void **state)
{
    (void)state;
    struct test_member x = {"g", "x", NULL, 0};
    rig.forbidden = "b";
    EXPECT(KAFKA_E_TOPIC_AUTHORIZATION_FAILED, 1, consumer_request(x, "b"));
    assert_int_equal(subscribe(&x, NULL, "(^[ab])|c+?"), 2);
    set_partitions(2, 5);
    assert_int_equal(subscribe(&x, NULL, NULL), 7);
    rig.forbidden = NULL;
    assert_int_equal(subscribe(&x, NULL, NULL), 9);
    struct kafka_consumer_group_heartbeat_request *q = consumer_request(x, NULL);
    q->subscribed_topic_regex = "(";
    EXPECT(KAFKA_E_INVALID_REGULAR_EXPRESSION, 1, q);
    assert_int_equal(subscribe(&x, NULL, "c"), 0);
}

/* Returns the number of partitions that a new group gets with the pattern. */
static int32_t count_matched(const char *regex)
{
    struct test_member x = {regex, "x", NULL, 0};
    return subscribe(&x, NULL, regex);
}

static void a_name_that_needs_much_backtracking_harms_no_pattern(void **state)
{
    (void)state;
    struct test_member x = {"g", "x", NULL, 0};
    assert_int_equal(subscribe(&x, NULL, "(c+)+[de]|a"), 2);
    const int32_t epoch = x.generation;
    set_partitions(2, 5); /* its name takes 2^40 steps */
    assert_int_equal(subscribe(&x, NULL, NULL), 2);
    assert_int_equal(x.generation, epoch);
    assert_int_equal(count_matched("(c+)+[de]|c{40}"), 5);
    assert_int_equal(count_matched("(c+)+[de]|c{39}"), 0);
    assert_int_equal(count_matched("(?<x>c)\\k<x>+"), 5); /* RE2 has no back references */
    assert_int_equal(count_matched("(?>c|cc)(c{39}|(c+)+[de])"), 5);
    assert_int_equal(rig.events[KAFKA_EVENT_UNDECIDED], 0);
    assert_int_equal(count_matched("(?<x>c+)+\\k<x>[de]|b"), 2);
    assert_int_equal(rig.events[KAFKA_EVENT_UNDECIDED], 1);
}

/* Publishes topics of one partition, whose names are a number and 40 letters. */
static void publish_numbered_topics(unsigned n)
{
    struct cluster_map *map = cluster_map_new();
    map->version = rig.map->version + 1;
    for (unsigned i = 0; i < n; i++) {
        struct map_stream s = {.id = {(uint8_t)i, (uint8_t)(i >> 8)},
                               .account = ACCOUNT,
                               .n_partitions = 1,
                               .partitions = xcalloc(1, sizeof *s.partitions)};
        snprintf(s.name, sizeof s.name, "%04u%s", i, topic_names[2]);
        cluster_map_add(map, &s);
    }
    cluster_map_unref(rig.map);
    rig.table->map = rig.map = map;
}

static void many_topics_are_matched_over_several_heartbeats(void **state)
{
    (void)state;
    enum { COUNT = 300, HEARTBEATS = 8 };
    const char *regex = "[0-9]+(c+)+[de]|...0c+";
    struct test_member x = {"g", "x", NULL, 0};
    publish_numbered_topics(COUNT);
    int32_t n = subscribe(&x, NULL, regex);
    assert_in_range(n, 1, COUNT / 10 - 1);
    for (unsigned i = 0; i < HEARTBEATS; i++) {
        publish_numbered_topics(COUNT); /* a busy cluster does not restart the pass */
        n = subscribe(&x, NULL, NULL);
    }
    assert_int_equal(n, COUNT / 10);
    fail_over();
    assert_int_equal(subscribe(&x, NULL, regex), COUNT / 10); /* nor does a pass drop topics */
    assert_int_equal(rig.events[KAFKA_EVENT_UNDECIDED], 0);
}

static void slow_patterns_delay_only_those_of_their_user(void **state)
{
    (void)state;
    const char *regex = "[0-9]+(c+)+[de]|...0c+";
    struct test_member x = {"g", "x", NULL, 0}, late = {"late", "x", NULL, 0};
    publish_numbered_topics(300);
    rig.user = "ann";
    for (unsigned i = 0; rig.pools.pattern_steps.refusals == 0; i++) {
        assert_true(subscribe(&x, NULL, regex) > 0 && i < 10);
    }
    assert_int_equal(subscribe(&late, NULL, "...0c+"), 0);
    rig.user = "bob";
    assert_int_equal(count_matched("...0c+"), 30);
    advance(1000);
    rig.user = "ann";
    assert_int_equal(subscribe(&late, NULL, NULL), 30);
}

static void a_description_omits_a_deleted_topic(void **state)
{
    (void)state;
    struct test_member x = {"g", "x", NULL, 0};
    subscribe(&x, "a", "b");
    set_partitions(0, 0);
    struct kafka_consumer_group_describe_request *q = NEW_REQUEST(consumer_group_describe);
    NEW_ARRAY(q, group_ids, 1)[0] = "g";
    const struct kafka_consumer_group_describe_response *r = SUBMIT(1, q)->response;
    assert_int_equal(r->groups->members->assignment.n_topic_partitions, 1);
    assert_string_equal(r->groups->members->assignment.topic_partitions->topic_name, "b");
}

static void too_many_partitions_are_refused(void **state)
{
    (void)state;
    struct test_member x = {"g", "x", NULL, 0}, y = {"g", "y", NULL, 0};
    set_partitions(1, KAFKA_GROUP_PARTITIONS_MAX);
    subscribe(&x, "a", NULL);
    EXPECT(KAFKA_E_GROUP_MAX_SIZE_REACHED, 1, consumer_request(y, "b"));
    assert_int_equal(subscribe(&x, "a", NULL), 2);
}

static void offsets_survive_an_outdated_map_but_not_their_topic(void **state)
{
    (void)state;
    assert_int_equal(commit(outsider("g"), "a", 2, 5), KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    assert_string_equal(group_state(), "Dead");
    assert_int_equal(commit(outsider("g"), "a", 0, 5), 0);
    rig.partitions[0] = 0;
    publish_map(9);
    fail_over();
    assert_int_equal(committed("a", 0), 5);
    rig.partitions[0] = 2;
    rig.incarnation++;
    publish_map(11);
    assert_int_equal(committed("a", 0), -1);
}

enum { KEEP_DELETED_MS = 3600000 };

static void fail_over_with_backup(void)
{
    fail_over();
    rig.table->keep_deleted_ms = KEEP_DELETED_MS;
}

static void replace_topic(uint8_t incarnation)
{
    set_partitions(0, 0);
    advance(KAFKA_UNUSED_GROUP_RETENTION_MS);
    assert_int_equal(committed("a", 0), -1);
    fail_over_with_backup();
    rig.incarnation = incarnation;
    set_partitions(0, 2);
}

static void offsets_return_with_a_restored_topic(void **state)
{
    (void)state;
    fail_over_with_backup();
    assert_int_equal(commit(outsider("g"), "a", 0, 400), 0);
    assert_int_equal(commit(outsider("g"), "a", 1, 401), 0);
    replace_topic(0);
    assert_int_equal(committed("a", 0), 400);

    replace_topic(1); /* another topic of that name */
    assert_int_equal(committed("a", 0), -1);
    assert_int_equal(commit(outsider("g"), "a", 0, 7), 0);
    assert_int_equal(committed("a", 1), -1);
    for (unsigned i = 0; i < 2; i++) {
        replace_topic(0);
        assert_int_equal(committed("a", 0), 400);
        assert_int_equal(committed("a", 1), 401);
        replace_topic(1);
        assert_int_equal(committed("a", 0), 7);
        assert_int_equal(committed("a", 1), -1);
    }
}

static void a_renamed_offset_has_the_golden_key(void **state)
{
    (void)state;
    uint8_t golden[64];
    size_t len = golden_read("kafka_parked_offset_key", golden, sizeof golden), found = 0;
    fail_over_with_backup();
    assert_int_equal(commit(outsider("g"), "a", 1, 400), 0);
    replace_topic(1);
    assert_int_equal(commit(outsider("g"), "a", 1, 7), 0);
    for (struct item last = {0}, item; next_stored_item(&last, &item);) {
        found += item.key_len == len && memcmp(item.key, golden, len) == 0;
    }
    assert_int_equal(found, 1);
}

static void parked_offsets_expire(void **state)
{
    (void)state;
    fail_over_with_backup();
    assert_int_equal(commit(outsider("g"), "a", 0, 400), 0);
    set_partitions(0, 0);
    advance(1);
    advance(KEEP_DELETED_MS + 1);
    assert_int_equal(items_count(rig.items), 0);
}

static void k7_a_partition_is_missing_only_in_a_current_map(void **state)
{
    (void)state;
    commit(outsider("g"), "a", 0, 5);
    assert_int_equal(committed("a", 2), -1);
    rig.front_map_version = rig.map->version + 1;
    EXPECT(KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS, 9, offset_request("g", "a", 2));
    assert_int_equal(committed("a", 0), 5);
    set_partitions(0, 3);
    assert_int_equal(committed("a", 2), 0);
}

static void a_group_expires_without_members_and_commits(void **state)
{
    (void)state;
    commit(outsider("g"), "a", 0, 5);
    advance(KAFKA_GROUP_RETENTION_MS - 1);
    commit(outsider("g"), "a", 1, 6);
    fail_over();
    advance(KAFKA_GROUP_RETENTION_MS - 1);
    struct test_member x = {"g", "x", NULL, 0};
    subscribe(&x, "a", NULL);
    kafka_groups_expire(rig.table, UINT64_MAX);
    advance(KAFKA_GROUP_RETENTION_MS); /* the member's session ends now */
    fail_over();
    advance(KAFKA_GROUP_RETENTION_MS - 1);
    assert_int_equal(committed("a", 0), 5);
    advance(1);
    assert_int_equal(items_count(rig.items), 0);
    assert_int_equal(rig.events[KAFKA_EVENT_EXPIRED], 1);
}

static void offsets_stay_as_long_as_their_topic_keeps_records(void **state)
{
    (void)state;
    rig.retention_ms = 3ull * KAFKA_GROUP_RETENTION_MS;
    set_partitions(0, 2);
    commit(outsider("g"), "a", 0, 5);
    advance(rig.retention_ms - 1);
    assert_int_equal(committed("a", 0), 5);
    advance(1);
    assert_int_equal(items_count(rig.items), 0);
    rig.retention_ms = 0;
}

static void deletion_spares_what_members_use(void **state)
{
    (void)state;
    struct test_member x = {"g", "x", NULL, 0};
    subscribe(&x, "a", NULL);
    struct kafka_offset_delete_request *q = NEW_REQUEST(offset_delete);
    q->group_id = "g";
    NEW_ARRAY(q, topics, 2);
    for (unsigned i = 0; i < 2; i++) {
        commit(x, topic_names[i], 0, 5);
        q->topics[i].name = topic_names[i];
        NEW_ARRAY(&q->topics[i], partitions, 1);
    }
    const struct kafka_offset_delete_response *r = SUBMIT(0, q)->response;
    assert_int_equal(r->topics->partitions->error_code, KAFKA_E_GROUP_SUBSCRIBED_TO_TOPIC);
    EXPECT(KAFKA_E_NON_EMPTY_GROUP, 2, delete_request("g"));
    fail_over();
    assert_true(committed("a", 0) == 5 && committed("b", 0) == -1);
    APPLY(5, leave_request(x));
    APPLY(2, delete_request("g"));
    assert_int_equal(commit(outsider("g"), "a", 1, 7), 0); /* in the same batch */
    fail_over();
    assert_true(committed("a", 0) == -1 && committed("a", 1) == 7);
}

static void below_level_15_a_full_table_refuses_only_growth(void **state)
{
    (void)state;
    struct kafka_join_group_request *join = join_request(outsider("large"));
    join->protocols->metadata = zero_bytes(KAFKA_GROUP_BYTES_MAX - 1000);
    set_partitions(0, 3000);
    struct kafka_offset_commit_request *q = commit_request(outsider("g"), "a", 0, 5);
    q->topics->partitions->committed_metadata = zero_bytes(KAFKA_GROUP_METADATA_MAX + 1);
    assert_int_equal(commit_error(SUBMIT(9, q)->response), KAFKA_E_OFFSET_METADATA_TOO_LARGE);
    q->topics->partitions->committed_metadata.len--;
    APPLY(3, join);
    for (; q->topics->partitions->partition_index < 2999;
         q->topics->partitions->partition_index++) {
        APPLY(9, q);
    }
    assert_int_equal(commit_error(SUBMIT(9, q)->response), KAFKA_E_INVALID_COMMIT_OFFSET_SIZE);
    fail_over();
    assert_int_equal(commit(outsider("g"), "a", 0, 6), 0);
    advance(SESSION_MS); /* the large member leaves */
    fail_over();
    assert_int_equal(commit_error(SUBMIT(9, q)->response), 0);
    advance(KAFKA_GROUP_RETENTION_MS);
    assert_int_equal(items_count(rig.items), 0);
}

static bool next_golden_item(void *arg, struct item *item)
{
    struct kafka_bytes key = kafka_item_read_bytes(arg), value = kafka_item_read_bytes(arg);
    *item = (struct item){key.data, value.data, (uint32_t)key.len, (uint32_t)value.len, 1, false};
    return value.data != NULL;
}

static bool loads(const uint8_t *data, size_t len)
{
    struct kafka_groups *t = kafka_groups_new(ACCOUNT);
    bool ok = kafka_groups_load(t, next_golden_item, &(struct cursor){.p = data, .left = len});
    free_table(t);
    return ok;
}

static void check_golden_items(const char *name)
{
    struct out_buffer actual = {0};
    for (struct item last = {0}, item; next_stored_item(&last, &item);) {
        kafka_item_write_bytes(&actual, (struct kafka_bytes){item.key, item.key_len});
        kafka_item_write_bytes(&actual, (struct kafka_bytes){item.value, item.value_len});
    }
    uint8_t golden[8192];
    size_t len = golden_read(name, golden, sizeof golden);
    assert_int_equal(actual.len, len);
    assert_memory_equal(actual.data, golden, len);
    out_free(&actual);
    assert_true(loads(golden, len));
    for (size_t bit = 0; bit < 8 * len; bit++) { /* nothing crashes */
        golden[bit / 8] ^= 1u << bit % 8;
        loads(golden, len);
        golden[bit / 8] ^= 1u << bit % 8;
    }
    uint8_t *first_value_len = golden + 4 + get_u32(golden);
    for (uint32_t n = get_u32(first_value_len); n-- > 0;) {
        put_u32(first_value_len, n);
        assert_false(loads(golden, len));
    }
}

static void form_golden_groups(void)
{
    struct test_member x = {"g", "x", "i", 0}, classic = outsider("k");
    subscribe(&x, "a", "b");
    struct kafka_offset_commit_request *q = commit_request(x, "a", 1, 5);
    q->topics->partitions->committed_metadata = bytes_of("m");
    SUBMIT(9, q);
    struct test_operation *join = SUBMIT(3, join_request(classic));
    advance(4000);
    struct kafka_sync_group_request *sync = sync_request(&classic, join->response);
    sync->assignments->assignment = bytes_of("p");
    SUBMIT(5, sync);
}

static void level_14_items_match_the_golden_file(void **state)
{
    (void)state;
    form_golden_groups();
    check_golden_items("server_kafka_groups_fuzz.items");
}

static void a_creator_matches_the_golden_file(void **state)
{
    (void)state;
    rig.user = "ann";
    assert_int_equal(commit(outsider("g"), "a", 0, 5), 0);
    set_partitions(0, 0); /* deletes the offset */
    advance(1);
    check_golden_items("server_kafka_groups_fuzz.creator");
}

static void store_item(const struct item *item)
{
    const struct item_write write = {.op = ITEM_PUT,
                                     .key = item->key,
                                     .key_len = item->key_len,
                                     .value = item->value,
                                     .value_len = item->value_len,
                                     .expected = ITEM_ANY};
    uint8_t entry[1024];
    items_writes_encode(&write, 1, entry);
    size_t size = items_writes_size(&write, 1);
    assert_int_equal(items_apply(rig.items, entry, size, ITEMS_KAFKA_BYTES_MAX), ITEMS_DONE);
}

static void a_group_with_the_starts_of_release_0_5_0_loads(void **state)
{
    (void)state;
    uint8_t golden[1024];
    size_t len = golden_read("server_kafka_groups_fuzz.starts", golden, sizeof golden);
    struct item item;
    assert_true(next_golden_item(&(struct cursor){.p = golden, .left = len}, &item));
    for (size_t shorter = 0; shorter < item.value_len; shorter++) {
        put_u32(golden + 4 + item.key_len, (uint32_t)shorter);
        assert_false(loads(golden, len));
    }
    set_level(17);
    struct test_member x = {"g", "x", NULL, 0};
    subscribe(&x, "a", "b");
    store_item(&item);
    fail_over(); /* compares the loaded group with the one that was just formed */
    assert_int_equal(commit(x, "b", 1, 5), 0);
    advance(KAFKA_CONSUMER_SESSION_MS);
    fail_over();
    advance(KAFKA_GROUP_RETENTION_MS);
    assert_int_equal(items_count(rig.items), 0);
}

static void a_transaction_matches_the_golden_file(void **state)
{
    (void)state;
    rig.serial = 9;
    EXPECT(0, 5, pending_request(outsider("g"), "a", 1, 5));
    check_golden_items("server_kafka_groups_fuzz.transaction");
}

static void items_match_the_golden_file(void **state)
{
    (void)state;
    form_golden_groups();
    for (unsigned i = 0; i < 16;
         i++) { /* ids that are never stored make "g" large enough for pages */
        EXPECT(KAFKA_E_MEMBER_ID_REQUIRED, 4, join_request(outsider("g")));
    }
    struct kafka_join_group_request *join = join_request(outsider("g"));
    join->n_protocols = 1;
    join->protocols->metadata =
        (struct kafka_bytes){(const uint8_t *)"\0\0\0\0\0\1\0\1a\0\0\0\0", 13};
    EXPECT(0, 3, join);
    check_golden_items("server_kafka_groups_fuzz.pages");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(invalid_joins_change_nothing),
        RIG_TEST(a_rebalance_selects_a_common_protocol_and_expels_absent_members),
        RIG_TEST(a_follower_starts_a_rebalance_only_with_new_metadata),
        RIG_TEST(a_static_member_restarts_without_a_rebalance),
        LEVEL_14_TEST(below_level_15_only_an_empty_group_changes_its_protocol),
        RIG_TEST(an_old_epoch_commits_only_to_partitions_that_it_kept),
        RIG_TEST(a_member_that_does_not_revoke_is_expelled),
        RIG_TEST(a_static_consumer_keeps_its_partitions),
        RIG_TEST(a_pattern_matches_whole_names_that_the_caller_may_read),
        RIG_TEST(a_name_that_needs_much_backtracking_harms_no_pattern),
        RIG_TEST(many_topics_are_matched_over_several_heartbeats),
        RIG_TEST(a_description_omits_a_deleted_topic),
        RIG_TEST(too_many_partitions_are_refused),
        RIG_TEST(offsets_survive_an_outdated_map_but_not_their_topic),
        RIG_TEST(offsets_return_with_a_restored_topic),
        RIG_TEST(a_renamed_offset_has_the_golden_key),
        RIG_TEST(parked_offsets_expire),
        RIG_TEST(k7_a_partition_is_missing_only_in_a_current_map),
        RIG_TEST(a_group_expires_without_members_and_commits),
        RIG_TEST(offsets_stay_as_long_as_their_topic_keeps_records),
        RIG_TEST(deletion_spares_what_members_use),
        LEVEL_14_TEST(below_level_15_a_full_table_refuses_only_growth),
        LEVEL_14_TEST(level_14_items_match_the_golden_file),
        RIG_TEST(slow_patterns_delay_only_those_of_their_user),
        RIG_TEST(a_transaction_matches_the_golden_file),
        RIG_TEST(a_creator_matches_the_golden_file),
        RIG_TEST(a_group_with_the_starts_of_release_0_5_0_loads),
        RIG_TEST(items_match_the_golden_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
