/* The lag of a group before aborted records and in partitions without an offset, and the cluster's
 * defaults for retention. */
#include "server/kafka/groups/stats.h"
#include "tests/unit/server/kafka/kafka_admin_fixture.h"
#include "tests/unit/server/kafka/kafka_group_requests.h"
#include "tests/unit/server/kafka/kafka_transaction_fixture.h"

static void commit_offset(struct kafka_client *c, int64_t offset)
{
    struct test_transactor t = txn_open(c, "consumer", true);
    CHECK(txn_send_offset(&t, "g", offset) == 0 && txn_end(&t, true) == 0);
}

/* Returns the only group, from the list if `name` is empty. */
static const Sluice__KafkaGroupInfo *query_group(struct world *w, const char *name)
{
    Sluice__KafkaGroups query = SLUICE__KAFKA_GROUPS__INIT;
    query.group = TEXT(name);
    const struct got *g = ask(w, 0, FRAME_KAFKA_GROUPS, &query);
    CHECK(decode(g).code == 0);
    return sluice__kafka_groups_reply__unpack(NULL, g->len, g->message)->groups[0];
}

static const Sluice__KafkaGroupPartition *describe_group(struct world *w)
{
    return query_group(w, "g")->partitions[0];
}

static bool lags_by(struct world *w, uint64_t records)
{
    run_ms(w, 100);
    const Sluice__KafkaGroupPartition *p = describe_group(w);
    return p->lag_known && p->records_behind == records && (p->millis_behind > 0) == (records > 0);
}

static void write_aborted(struct test_transactor *t)
{
    CHECK(txn_write(t, 0, numbered(0, 2)) == 0 && txn_write(t, 0, numbered(0, 3)) == 0);
    CHECK(txn_end(t, false) == 0);
}

STORY(aborted_records_at_the_end_are_no_lag)
{
    struct kafka_client *c = open_topic(w, 3);
    struct test_transactor a = txn_open(c, "a", true), b = txn_open(c, "b", false);
    write_aborted(&a);
    write_to(c, 0, numbered(0, 1)); /* at offset 5, inside the first producer's range */
    write_aborted(&b);
    write_aborted(&a);
    commit_offset(c, 5);
    CHECK(lags_by(w, 11));
    commit_offset(c, 6);
    CHECK(lags_by(w, 0) && offset_for(c, 0, LATEST) == 16);
    write_aborted(&b);
    CHECK(lags_by(w, 0));

    for (unsigned node = 0; node < 3; node++) {
        restart(w, node, SIM_CRASH_KILL);
    }
    run_ms(w, 5000);
    CHECK(lags_by(w, 0));
    txn_split_first_shard(w);
    write_aborted(&a);
    CHECK(lags_by(w, 0));

    run_ms(w, 10000);
    CHECK(txn_write(&a, 0, numbered(0, 2)) == 0 && lags_by(w, 0));
    CHECK(txn_end(&a, true) == 0 && lags_by(w, 2) && describe_group(w)->millis_behind < 5000);
}

/* Checks the metrics, the list and the description of a group whose topic has three partitions. */
static void check_lag(struct world *w, uint64_t records, uint64_t unknown_partitions)
{
    run_ms(w, 11000);
    struct kafka_group_stats stats = kafka_group_stats_collect(w->nodes[0].node->shared.lanes[0]);
    const struct kafka_group_sample *sample = stats.samples;
    CHECK(stats.n_samples == 1 && sample->unknown_partitions == unknown_partitions);
    CHECK(sample->lag_known == (records > 0 || unknown_partitions == 0));
    CHECK(sample->records_behind == records && (sample->millis_behind > 0) == (records > 0));
    free(stats.samples);
    const Sluice__KafkaGroupInfo *listed = query_group(w, ""), *g = query_group(w, "g");
    CHECK(listed->lag_known == (unknown_partitions == 0) && listed->records_behind == records);
    CHECK(g->lag_known == listed->lag_known && g->records_behind == records);
    CHECK(g->n_partitions == 3);
    for (size_t i = 0; i < g->n_partitions; i++) {
        unknown_partitions -= !g->partitions[i]->lag_known;
    }
    CHECK(unknown_partitions == 0);
}

static void commit_partition(struct kafka_client *c, int32_t partition, int64_t offset)
{
    const struct kafka_offset_commit_request *q =
        commit_request(outsider("g"), "s", partition, offset);
    CHECK(commit_error(KAFKA_CALL(c, 9, q)) == 0);
}

STORY(a_partition_without_an_offset_has_an_unknown_lag_if_it_has_records)
{
    kafka_world_open(w, 1);
    struct kafka_client *c = kafka_dial(w, 0);
    CHECK(create_topic(c, "s", 3) == 0);
    run_ms(w, 2000);
    write_to(c, 0, numbered(0, 1));
    commit_partition(c, 0, 1);
    check_lag(w, 0, 0);
    write_to(c, 1, numbered(0, 500));
    check_lag(w, 0, 1);
    write_to(c, 0, numbered(0, 4));
    check_lag(w, 4, 1);
    commit_partition(c, 1, 100);
    check_lag(w, 404, 0);

    struct test_transactor t = txn_open(c, "a", true);
    CHECK(txn_write(&t, 2, numbered(0, 2)) == 0);
    check_lag(w, 404, 0);
    CHECK(query_group(w, "g")->records_undecided == 2 && txn_end(&t, false) == 0);
    check_lag(w, 404, 0);
}

STORY(a_member_that_has_never_committed_has_an_unknown_lag)
{
    kafka_world_open(w, 1);
    struct kafka_client *c = kafka_dial(w, 0);
    CHECK(create_topic(c, "s", 3) == 0);
    run_ms(w, 2000);
    const struct test_member m = {.group = "g", .id = "member"};
    const struct kafka_consumer_group_heartbeat_response *joined =
        KAFKA_CALL(c, 1, consumer_request(m, "s"));
    CHECK(joined->error_code == 0);
    check_lag(w, 0, 0);
    write_to(c, 2, numbered(0, 1));
    check_lag(w, 0, 1);
    CHECK(strcmp(query_group(w, "g")->partitions[2]->member, "member") == 0);
}

static void set_for_cluster(struct world *w, const char *name, const char *value)
{
    Sluice__ConfigChange m = SLUICE__CONFIG_CHANGE__INIT;
    m.name = (char *)name;
    m.value = (char *)value;
    CHECK(decode(ask(w, 0, FRAME_CONFIG_CHANGE, &m)).code == 0);
    run_ms(w, 500);
}

STORY(only_new_topics_get_the_default_retention)
{
    kafka_world_open(w, 3);
    struct kafka_client *c = kafka_dial(w, 1);
    set_for_cluster(w, "kafka-retention-ms", "3600000");
    CHECK(create_topic(c, "s", 1) == 0 && setting_is(c, "retention.ms", "3600000"));
    set_for_cluster(w, "kafka-retention-ms", "0");
    CHECK(set_setting(c, "flush.ms", "1") == 0 && setting_is(c, "retention.ms", "3600000"));
    CHECK(delete_topic(c, "s", NULL) == 0);
    CHECK(topic_metadata(kafka_dial(w, 1), "s", NULL, true)->error_code == 0);
    CHECK(setting_is(c, "retention.ms", "-1"));
}

STORY(an_offset_beyond_the_end_has_an_unknown_lag)
{
    struct kafka_client *c = open_topic(w, 3);
    write_to(c, 0, numbered(0, 3));
    commit_offset(c, 4);
    run_ms(w, 11000);
    CHECK(!query_group(w, "")->lag_known && !describe_group(w)->lag_known);
    write_to(c, 0, numbered(0, 1));
    CHECK(lags_by(w, 0));
    txn_split_first_shard(w);
    CHECK(lags_by(w, 0));
    commit_offset(c, 1000);
    CHECK(!query_group(w, "")->lag_known && !describe_group(w)->lag_known);
}

STORY(offsets_expire_by_the_setting)
{
    struct kafka_client *c = open_topic(w, 3);
    commit_offset(c, 0);
    set_for_cluster(w, "kafka-offsets-retention-ms", "90000");
    run_ms(w, 80000);
    CHECK(txn_stable_group_offset(c, "g") == 0);
    run_ms(w, 80000);
    CHECK(txn_stable_group_offset(c, "g") == -1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(aborted_records_at_the_end_are_no_lag),
        cmocka_unit_test(a_partition_without_an_offset_has_an_unknown_lag_if_it_has_records),
        cmocka_unit_test(a_member_that_has_never_committed_has_an_unknown_lag),
        cmocka_unit_test(only_new_topics_get_the_default_retention),
        cmocka_unit_test(an_offset_beyond_the_end_has_an_unknown_lag),
        cmocka_unit_test(offsets_expire_by_the_setting),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
