/* Tests Kafka's requests while some partitions and coordinators lack a majority. All times are
 * simulated. */
#define CLUSTER_NODES 5
#include "tests/unit/server/cluster/server_outage_fixture.h"
#include "tests/unit/server/kafka/kafka_admin_fixture.h"

#include "server/kafka/groups/requests.h"

enum { AT_ONCE_MS = 400 };

static void tune(struct settings *s, unsigned node)
{
    outage_tune(s, node);
    kafka_on(s, node);
}

static struct outage open_cluster(struct world *w)
{
    w->tune = tune;
    kafka_world_open(w, OUTAGE_NODES);
    return outage_prepare(w);
}

static bool is_victim(const struct outage *o, int32_t id)
{
    return id == (int32_t)o->victims[0] + 1 || id == (int32_t)o->victims[1] + 1;
}

static void check_metadata(struct world *w, const struct outage *o, unsigned node)
{
    struct kafka_client *c = kafka_dial(w, node);
    CHECK(all_topics(c)->n_brokers == OUTAGE_NODES - 2);
    const struct kafka_metadata_response_topic *t = topic_metadata(c, "s", NULL, false);
    for (uint32_t i = 0; i < OUTAGE_SHARDS; i++) {
        const struct kafka_metadata_response_partition *p = &t->partitions[i];
        if (outage_stops(o, outage_shard(w, node, i))) {
            CHECK(p->leader_id == -1 && p->error_code == KAFKA_E_LEADER_NOT_AVAILABLE);
            CHECK(p->n_offline_replicas == 2 && p->n_isr_nodes <= 1);
        } else {
            CHECK(p->leader_id > 0 && !is_victim(o, p->leader_id) && p->error_code == 0);
        }
    }
}

STORY(a_stopped_partition_has_no_leader)
{
    const struct outage o = open_cluster(w);
    outage_begin(w, &o, SIM_CRASH_POWER);
    check_metadata(w, &o, o.bystander);
    check_metadata(w, &o, o.survivor);
    outage_end(w, &o);
    CHECK(topic_metadata(kafka_dial(w, o.bystander), "s", NULL, false)->partitions->leader_id > 0);
}

static void check_produce(struct kafka_client *c, const struct outage *o, int16_t error)
{
    struct kafka_produce_request *q = request_for(c, numbered(0, 1), 2);
    q->topic_data->partition_data[1].index = (int32_t)o->working;
    const struct kafka_produce_response *r =
        kafka_await(c, KAFKA_SEND(c, PRODUCE_VERSION, q), AT_ONCE_MS);
    CHECK(r != NULL && r->responses->partition_responses[0].error_code == error);
    CHECK(r->responses->partition_responses[1].error_code == 0);
}

static void check_list_offsets(struct kafka_client *c, const struct outage *o)
{
    struct kafka_list_offsets_request *q = KAFKA_NEW(c, list_offsets_request);
    KAFKA_ARRAY(c, q, topics, 1)->name = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 2)->timestamp = -1;
    q->topics->partitions[1] = q->topics->partitions[0];
    q->topics->partitions[1].partition_index = (int32_t)o->working;
    const struct kafka_list_offsets_response *r = kafka_await(c, KAFKA_SEND(c, 7, q), AT_ONCE_MS);
    CHECK(r != NULL && r->topics->partitions[0].error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    CHECK(r->topics->partitions[1].error_code == 0 && r->topics->partitions[1].offset > 0);
}

static void check_fetch(struct kafka_client *c, const struct outage *o)
{
    struct kafka_fetch_request *q = KAFKA_NEW(c, fetch_request);
    q->max_wait_ms = 500;
    q->min_bytes = 1;
    KAFKA_ARRAY(c, q, topics, 1)->topic = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 2)->partition_max_bytes = 1 << 20;
    q->topics->partitions[1] = q->topics->partitions[0];
    q->topics->partitions[1].partition = (int32_t)o->working;
    const struct kafka_fetch_response *r = kafka_await(c, KAFKA_SEND(c, 11, q), AT_ONCE_MS);
    CHECK(r != NULL && r->responses->partitions[1].records.len > 0);
}

STORY(a_stopped_partition_does_not_hold_up_the_others)
{
    const struct outage o = open_cluster(w);
    struct kafka_client *clients[] = {kafka_dial(w, o.bystander), kafka_dial(w, o.survivor)};
    check_produce(clients[0], &o, 0);
    check_produce(clients[1], &o, 0);
    outage_begin(w, &o, SIM_CRASH_POWER);
    for (unsigned i = 0; i < 8; i++) {
        check_produce(clients[i % 2], &o, KAFKA_E_NOT_LEADER_OR_FOLLOWER);
        check_list_offsets(clients[i % 2], &o);
        check_fetch(clients[i % 2], &o);
    }
}

static const struct kafka_find_coordinator_response *find_group(struct kafka_client *c)
{
    struct kafka_find_coordinator_request *q = KAFKA_NEW(c, find_coordinator_request);
    q->key = "g";
    return KAFKA_CALL(c, 3, q);
}

static int32_t send_commit(struct kafka_client *c)
{
    struct kafka_offset_commit_request *q = KAFKA_NEW(c, offset_commit_request);
    q->group_id = "g";
    KAFKA_ARRAY(c, q, topics, 1)->name = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 1);
    return KAFKA_SEND(c, 7, q);
}

STORY(a_stopped_coordinator_is_not_available)
{
    open_cluster(w);
    struct kafka_client *c = kafka_dial(w, 0);
    const struct kafka_offset_commit_response *r = kafka_await(c, send_commit(c), 10000);
    CHECK(r != NULL && r->topics->partitions->error_code == 0);
    const struct map_shard *s =
        kafka_group_stream(w->nodes[0].node->map, "000000000000", kafka_group_slot("g"))->shards;
    const struct outage o = {.victims = {s->replicas[0].node - 1, s->replicas[1].node - 1},
                             .survivor = s->replicas[2].node - 1};
    outage_begin(w, &o, SIM_CRASH_KILL);
    c = kafka_dial(w, o.survivor);
    CHECK(find_group(c)->error_code == KAFKA_E_COORDINATOR_NOT_AVAILABLE);
    const Sluice__KafkaGroups list = SLUICE__KAFKA_GROUPS__INIT;
    struct client *native = dial(w, o.survivor);
    const struct got *reply =
        client_await(native, client_send(native, FRAME_KAFKA_GROUPS, &list, NULL, 0), AT_ONCE_MS);
    CHECK(reply != NULL && decode(reply).code == SLUICE_E_NOT_READY);
    outage_end(w, &o);
    CHECK(find_group(c)->error_code == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stopped_partition_has_no_leader),
        cmocka_unit_test(a_stopped_partition_does_not_hold_up_the_others),
        cmocka_unit_test(a_stopped_coordinator_is_not_available),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
