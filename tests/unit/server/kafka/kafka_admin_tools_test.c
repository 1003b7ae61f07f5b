/* The requests that Terraform and web consoles send, on simulated clusters. */
#include "tests/unit/server/kafka/kafka_admin_fixture.h"

#include "server/kafka/topic_lookup.h"
#include "server/state/map/replica_count.h"

enum { BAD_ASSIGNMENT = KAFKA_E_INVALID_REPLICA_ASSIGNMENT, PARTITIONS = 6 };

static const struct map_stream *stream_named(struct world *w, const char *name)
{
    return cluster_map_stream(w->nodes[0].node->map, "000000000000", name);
}

/* ---- reassignments ---- */

/* Waits as Terraform does, and then checks the replication factor as it does. */
static void await_replicas(struct kafka_client *c, int32_t replicas)
{
    for (unsigned i = 0; count_changing(c) > 0; i++) {
        CHECK(i < 3000);
        run_ms(c->w, 100);
    }
    const struct kafka_metadata_response_topic *t = topic_metadata(c, "s", NULL, false);
    for (int32_t i = 0; i < t->n_partitions; i++) {
        CHECK(t->partitions[i].n_replica_nodes == replicas);
        CHECK(t->partitions[i].n_isr_nodes == replicas);
    }
}

static struct kafka_client *open_unreplicated_topic(struct world *w)
{
    kafka_world_open(w, 3);
    struct kafka_client *c = kafka_dial(w, 0);
    struct kafka_create_topics_request *q = creation_of(c, "s", PARTITIONS);
    q->topics->replication_factor = 1;
    CHECK(creation_error(c, q) == 0 && produce(c, numbered(0, 10))->error_code == 0);
    return c;
}

STORY(the_replication_factor_changes_in_place)
{
    struct kafka_client *c = open_unreplicated_topic(w);
    CHECK(count_changing(c) == 0 && set_setting(c, "min.insync.replicas", "3") == 0);
    CHECK(reassign(c, PARTITIONS, (int32_t[]){3, 1, 2}, 3) == 0 && count_changing(c) > 0);
    await_replicas(c, 3);
    CHECK(reassign(c, PARTITIONS, (int32_t[]){2, 1}, 2) == 0 && count_changing(c) == 0);
    await_replicas(c, 2);
    CHECK(stream_named(w, "s")->replicas == 3);
    CHECK(reassign(c, PARTITIONS, (int32_t[]){2}, 1) == 0 && count_changing(c) > 0);
    await_replicas(c, 1);
    CHECK(reassign(c, PARTITIONS, (int32_t[]){2, 1}, 2) == 0 && count_changing(c) > 0);
    await_replicas(c, 2);
    CHECK(stream_named(w, "s")->replicas == 3);
    CHECK(reassign(c, PARTITIONS, (int32_t[]){3, 1, 2}, 3) == 0);
    await_replicas(c, 3);
    CHECK(log_counts_to(c, 10) && replica_count_pending_shards(stream_named(w, "s")) == 0);
}

STORY(too_few_replicas_in_sync_refuse_a_write)
{
    enum { NOT_ENOUGH_REPLICAS = 19, PRODUCER = 7 };
    struct kafka_client *c = open_topic(w, 3);
    CHECK(set_setting(c, "min.insync.replicas", "4") == 0); /* it acts as 3 */
    run_ms(w, 500);
    CHECK(produce(c, sequenced(numbered(0, 1), PRODUCER, 0))->error_code == 0);
    node_down(w, 2, SIM_CRASH_KILL);
    run_ms(w, 5000);
    CHECK(produce(c, sequenced(numbered(1, 1), PRODUCER, 1))->error_code == NOT_ENOUGH_REPLICAS);
    node_up(w, 2);
    run_ms(w, 5000);
    CHECK(produce(c, sequenced(numbered(2, 1), PRODUCER, 2))->error_code ==
          KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    CHECK(produce(c, sequenced(numbered(1, 1), PRODUCER, 1))->error_code == 0);
    node_down(w, 2, SIM_CRASH_KILL);
    run_ms(w, 5000);
    struct test_batch unacknowledged = numbered(2, 1);
    unacknowledged.no_acks = true;
    send_batch(c, unacknowledged);
    run_ms(w, 500);
    CHECK(set_setting(c, "min.insync.replicas", "2") == 0);
    run_ms(w, 500);
    CHECK(produce(c, numbered(3, 1))->error_code == 0 && log_counts_to(c, 4));
}

STORY(a_reassignment_is_listed_until_a_failed_node_returns)
{
    struct kafka_client *c = open_unreplicated_topic(w);
    node_down(w, 2, SIM_CRASH_KILL);
    run_ms(w, 15000);
    CHECK(reassign(c, PARTITIONS, (int32_t[]){1, 2, 3}, 3) == 0);
    run_ms(w, 20000);
    CHECK(count_changing(c) == PARTITIONS && reassign(c, 1, NULL, -1) == BAD_ASSIGNMENT);
    node_up(w, 2);
    await_replicas(c, 3);
    CHECK(log_counts_to(c, 10));
}

STORY(an_invalid_reassignment_changes_nothing)
{
    struct kafka_client *c = open_unreplicated_topic(w);
    int32_t holder = topic_metadata(c, "s", NULL, false)->partitions->replica_nodes[0];
    CHECK(reassign(c, PARTITIONS - 1, (int32_t[]){1, 2}, 2) == BAD_ASSIGNMENT);
    CHECK(reassign(c, PARTITIONS, (int32_t[]){1, 1}, 2) == BAD_ASSIGNMENT);
    CHECK(reassign(c, PARTITIONS, (int32_t[]){1, 4}, 2) == BAD_ASSIGNMENT);
    CHECK(reassign(c, PARTITIONS, (int32_t[]){1, -1}, 2) == BAD_ASSIGNMENT);
    CHECK(reassign(c, PARTITIONS, &holder, 0) == BAD_ASSIGNMENT);
    CHECK(reassign(c, PARTITIONS + 1, (int32_t[]){1, 2}, 2) == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK(reassign(c, 1, NULL, -1) == KAFKA_E_NO_REASSIGNMENT_IN_PROGRESS);
    CHECK(reassign(c, 1, (int32_t[]){holder % 3 + 1}, 1) == BAD_ASSIGNMENT);
    CHECK(reassign(c, 1, &holder, 1) == 0);
    CHECK(count_changing(c) == 0 && stream_named(w, "s")->replicas == 1);
}

STORY(an_assignment_gives_the_numbers_of_partitions_and_replicas)
{
    kafka_world_open(w, 3);
    struct kafka_client *c = kafka_dial(w, 0);
    struct kafka_create_topics_request *q = creation_of(c, "s", -1);
    struct kafka_create_topics_request_creatable_replica_assignment rows[] = {
        {1, (int32_t[]){1, 2}, 2}, {2, (int32_t[]){2, 3}, 2}};
    q->topics->assignments = rows;
    q->topics->n_assignments = 2;
    CHECK(creation_error(c, q) == BAD_ASSIGNMENT);
    rows[1].partition_index = 0;
    rows[1].n_broker_ids = 1;
    CHECK(creation_error(c, q) == BAD_ASSIGNMENT);
    rows[1].n_broker_ids = 2;
    CHECK(creation_error(c, q) == 0);
    CHECK(stream_named(w, "s")->n_partitions == 2 && stream_named(w, "s")->replicas == 3);

    struct kafka_create_partitions_request_assignment added = {(int32_t[]){3, 1}, 2};
    struct kafka_create_partitions_request_topic topic = {"s", 4, &added, 1};
    const struct kafka_create_partitions_request growth = {.topics = &topic, .n_topics = 1};
    const struct kafka_create_partitions_response *r = KAFKA_CALL(c, 3, &growth);
    CHECK(r->results->error_code == BAD_ASSIGNMENT);
    topic.count = 3;
    r = KAFKA_CALL(c, 3, &growth);
    CHECK(r->results->error_code == 0 && stream_named(w, "s")->n_partitions == 3);
    run_ms(w, 5000);
    await_replicas(c, 2);
}

/* ---- leaders ---- */

static int elect(struct kafka_client *c, int8_t type, int32_t partition)
{
    struct kafka_elect_leaders_request_topic_partitions topic = {"s", &partition, 1};
    const struct kafka_elect_leaders_request q = {type, &topic, 1, 1000};
    const struct kafka_elect_leaders_response *r = KAFKA_CALL(c, 2, &q);
    return r->replica_election_results->partition_result->error_code;
}

STORY(an_election_reports_whether_the_preferred_replica_leads)
{
    unsigned preferred = open_topic(w, 3)->node;
    struct kafka_client *c = kafka_dial(w, (preferred + 1) % 3);
    CHECK(elect(c, 0, 0) == KAFKA_E_ELECTION_NOT_NEEDED);
    CHECK(elect(c, 0, 1) == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    node_down(w, preferred, SIM_CRASH_KILL);
    run_ms(w, 5000);
    CHECK(elect(c, 0, 0) == KAFKA_E_PREFERRED_LEADER_NOT_AVAILABLE);
    CHECK(elect(c, 1, 0) == KAFKA_E_ELECTION_NOT_NEEDED);
    const struct kafka_elect_leaders_request all = {.n_topic_partitions = -1};
    const struct kafka_elect_leaders_response *r = KAFKA_CALL(c, 2, &all);
    CHECK(r->replica_election_results->n_partition_result == 1);
    node_up(w, preferred);
    for (unsigned i = 0; elect(c, 0, 0) != KAFKA_E_ELECTION_NOT_NEEDED; i++) {
        CHECK(i < 300);
        run_ms(w, 1000);
    }
}

static const struct kafka_describe_quorum_response_partition_data *quorum_of(struct kafka_client *c,
                                                                             const char *name)
{
    struct kafka_describe_quorum_request_partition_data partition = {0};
    struct kafka_describe_quorum_request_topic_data topic = {name, &partition, 1};
    const struct kafka_describe_quorum_request q = {&topic, 1};
    const struct kafka_describe_quorum_response *r = KAFKA_CALL(c, 1, &q);
    CHECK(r->error_code == 0);
    return r->topics->partitions;
}

STORY(the_quorum_is_the_controller)
{
    struct kafka_client *c = open_topic(w, 3);
    CHECK(quorum_of(c, "s")->error_code == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    const struct kafka_describe_quorum_response_partition_data *first =
        quorum_of(c, "__cluster_metadata");
    CHECK(first->error_code == 0 && first->n_current_voters == 3 && first->n_observers == 0);
    node_down(w, (unsigned)first->leader_id - 1, SIM_CRASH_KILL);
    run_ms(w, 15000);
    const struct kafka_describe_quorum_response_partition_data *second =
        quorum_of(kafka_dial(w, (unsigned)first->leader_id % 3), "__cluster_metadata");
    CHECK(second->leader_id != first->leader_id && second->leader_epoch > first->leader_epoch);
    for (int32_t i = 0; i < second->n_current_voters; i++) {
        CHECK((second->current_voters[i].log_end_offset >= second->high_watermark) ==
              (second->current_voters[i].replica_id != first->leader_id));
    }
}

/* ---- listings ---- */

STORY(absent_features_are_listed_as_off_or_unused)
{
    struct kafka_client *c = open_topic(w, 1);
    const struct kafka_describe_acls_response *acls =
        KAFKA_CALL(c, 3, KAFKA_NEW(c, describe_acls_request));
    CHECK(acls->error_code == KAFKA_E_SECURITY_DISABLED);
    const struct kafka_describe_client_quotas_response *quotas =
        KAFKA_CALL(c, 1, KAFKA_NEW(c, describe_client_quotas_request));
    CHECK(quotas->error_code == 0 && quotas->n_entries == 0);

    struct kafka_describe_user_scram_credentials_request users = {.n_users = -1};
    const struct kafka_describe_user_scram_credentials_response *found = KAFKA_CALL(c, 0, &users);
    CHECK(found->error_code == 0 && found->n_results == 0);
    KAFKA_ARRAY(c, &users, users, 1)->name = "ann";
    found = KAFKA_CALL(c, 0, &users);
    CHECK(found->n_results == 1 && found->results->error_code == KAFKA_E_RESOURCE_NOT_FOUND);

    const struct kafka_list_transactions_request states = {
        .state_filters = (const char *[]){"Ongoing", "Odd"}, .n_state_filters = 2};
    const struct kafka_list_transactions_response *listed = KAFKA_CALL(c, 2, &states);
    CHECK(listed->error_code == 0 && listed->n_transaction_states == 0);
    CHECK(listed->n_unknown_state_filters == 1 &&
          strcmp(*listed->unknown_state_filters, "Odd") == 0);

    const struct kafka_list_config_resources_request types = {0};
    const struct kafka_list_config_resources_response *resources = KAFKA_CALL(c, 1, &types);
    CHECK(resources->n_config_resources == 2);
    CHECK(strcmp(resources->config_resources[0].resource_name, "s") == 0);
    CHECK(resources->config_resources[1].resource_type == KAFKA_RESOURCE_BROKER);
    resources = KAFKA_CALL(c, 0, &types);
    CHECK(resources->n_config_resources == 0);
}

STORY(a_broker_setting_can_only_be_removed)
{
    struct kafka_client *c = open_topic(w, 1);
    struct kafka_incremental_alter_configs_request q = {0};
    KAFKA_ARRAY(c, &q, resources, 1)->resource_name = "1";
    q.resources->resource_type = KAFKA_RESOURCE_BROKER;
    KAFKA_ARRAY(c, q.resources, configs, 1)->name = "leader.replication.throttled.rate";
    q.resources->configs->value = "1";
    CHECK(setting_error(c, KAFKA_SEND(c, 1, &q)) == KAFKA_E_INVALID_REQUEST);
    q.resources->configs->config_operation = TOPIC_DELETE;
    CHECK(setting_error(c, KAFKA_SEND(c, 1, &q)) == 0);
}

/* ---- topics ---- */

STORY(the_internal_topic_is_read_as_empty)
{
    struct kafka_client *c = open_topic(w, 1);
    struct kafka_fetch_request *q = KAFKA_NEW(c, fetch_request);
    q->min_bytes = 1;
    q->max_wait_ms = 500;
    KAFKA_ARRAY(c, q, topics, 1)->topic = KAFKA_INTERNAL_TOPIC;
    struct kafka_fetch_request_partition *wanted = KAFKA_ARRAY(c, q->topics, partitions, 1);
    int32_t id = KAFKA_SEND(c, FETCH_VERSION, q);
    CHECK(kafka_await(c, id, 400) == NULL); /* or the consumer would spin */
    const struct kafka_fetch_response *r = kafka_expect(c, id, __FILE__, __LINE__);
    const struct kafka_fetch_response_partition_data *p = r->responses->partitions;
    CHECK(p->error_code == 0 && p->high_watermark == 0 && p->records.len == 0);
    wanted->fetch_offset = 1;
    r = KAFKA_CALL(c, FETCH_VERSION, q);
    CHECK(r->responses->partitions->error_code == KAFKA_E_OFFSET_OUT_OF_RANGE);
}

STORY(a_connection_sees_its_own_deletion)
{
    struct kafka_client *c = open_topic(w, 3), *other = kafka_dial(w, c->node);
    CHECK(produce(other, numbered(0, 1))->error_code == 0 && delete_topic(c, "s", NULL) == 0);
    CHECK(produce(other, numbered(1, 1))->error_code == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK(topic_metadata(c, "s", NULL, true)->error_code == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK(topic_metadata(c, "s", NULL, true)->error_code == 0 && log_counts_to(c, 0));
}

static const char *name_of_length(size_t len)
{
    return memset(xcalloc(1, len + 1), 'n', len);
}

static void snapshots_often(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->snapshot_bytes = 2048;
    s->trailing_bytes = 512;
}

STORY(a_name_of_249_characters_survives_restarts)
{
    const char *name = name_of_length(249);
    w->tune = snapshots_often;
    kafka_world_open(w, 3);
    struct kafka_client *c = kafka_dial(w, 0);
    CHECK(create_topic(c, name_of_length(250), 1) == KAFKA_E_INVALID_TOPIC_EXCEPTION);
    CHECK(create_topic(c, name, 1) == 0);
    for (int64_t i = 0; i < 3; i++) {
        struct kafka_produce_request *q = request_for(c, numbered(i, 1), 1);
        q->topic_data->name = name;
        CHECK(outcome(c, KAFKA_SEND(c, PRODUCE_VERSION, q))->base_offset == i);
        for (size_t len = 0; len < 8; len++) { /* enough entries for a snapshot */
            CHECK(create_topic(c, name_of_length(200 + 8 * (size_t)i + len), 1) == 0);
        }
        run_ms(w, 65000); /* until usage and metrics have been reported */
        node_down(w, (unsigned)i, SIM_CRASH_KILL);
        node_up(w, (unsigned)i);
        run_ms(w, 15000);
        c = kafka_dial(w, (unsigned)i);
    }
    CHECK(delete_topic(c, name, NULL) == 0);
}

static void one_node_at_level_14(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->test_features = node == 2 ? FEATURE_LEVEL_LONG_NAMES - 1 : 0;
}

STORY(a_long_name_needs_the_feature_level)
{
    w->tune = one_node_at_level_14;
    kafka_world_open(w, 3);
    struct kafka_client *c = kafka_dial(w, 0);
    CHECK(create_topic(c, name_of_length(128), 1) == 0);
    CHECK(create_topic(c, name_of_length(129), 1) == KAFKA_E_POLICY_VIOLATION);
}

/* ---- replication factor 2 ---- */

static void create_with_factor_2(struct world *w)
{
    kafka_world_open(w, 3);
    struct kafka_client *c = kafka_dial(w, 0);
    struct kafka_create_topics_request *q = creation_of(c, "s", PARTITIONS);
    q->topics->replication_factor = 2;
    const struct kafka_create_topics_response *r = KAFKA_CALL(c, 7, q);
    CHECK(r->topics->error_code == 0 && r->topics->replication_factor == 2);
    await_replicas(c, 2);
}

STORY(a_topic_with_factor_2_survives_each_node)
{
    create_with_factor_2(w);
    for (unsigned down = 0; down < 3; down++) {
        node_down(w, down, SIM_CRASH_KILL);
        run_ms(w, 8000);
        struct kafka_client *c = kafka_dial(w, (down + 1) % 3);
        CHECK(produce(c, numbered(down, 1))->error_code == 0);
        node_up(w, down);
        for (unsigned i = 0; i < 100; i++) { /* while the node returns, and leaders move back */
            await_replicas(c, 2);
            const struct kafka_metadata_response_partition *p =
                topic_metadata(c, "s", NULL, false)->partitions;
            for (unsigned k = 0; k < PARTITIONS; k++, p++) {
                CHECK(p->leader_id == p->replica_nodes[0] || p->leader_id == p->replica_nodes[1]);
                CHECK(memcmp(p->isr_nodes, p->replica_nodes, 2 * sizeof(int32_t)) == 0);
            }
            run_ms(w, 150);
        }
    }
}

static void at_level_15(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->test_features = 15;
}

STORY(a_spare_replica_needs_the_feature_level)
{
    w->tune = at_level_15;
    create_with_factor_2(w);
    CHECK(stream_named(w, "s")->replicas == 2 && !stream_named(w, "s")->spare_replica);
    struct kafka_client *c = kafka_dial(w, 0);
    for (int32_t n = 3; n >= 2; n--) {
        CHECK(reassign(c, PARTITIONS, (int32_t[]){1, 2, 3}, n) == 0 && count_changing(c) > 0);
        await_replicas(c, n);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_topic_with_factor_2_survives_each_node),
        cmocka_unit_test(a_spare_replica_needs_the_feature_level),
        cmocka_unit_test(the_replication_factor_changes_in_place),
        cmocka_unit_test(too_few_replicas_in_sync_refuse_a_write),
        cmocka_unit_test(a_reassignment_is_listed_until_a_failed_node_returns),
        cmocka_unit_test(an_invalid_reassignment_changes_nothing),
        cmocka_unit_test(an_assignment_gives_the_numbers_of_partitions_and_replicas),
        cmocka_unit_test(an_election_reports_whether_the_preferred_replica_leads),
        cmocka_unit_test(the_quorum_is_the_controller),
        cmocka_unit_test(absent_features_are_listed_as_off_or_unused),
        cmocka_unit_test(a_broker_setting_can_only_be_removed),
        cmocka_unit_test(the_internal_topic_is_read_as_empty),
        cmocka_unit_test(a_connection_sees_its_own_deletion),
        cmocka_unit_test(a_name_of_249_characters_survives_restarts),
        cmocka_unit_test(a_long_name_needs_the_feature_level),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
