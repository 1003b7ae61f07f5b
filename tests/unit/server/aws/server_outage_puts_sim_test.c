/* Tests that a stopped shard does not hold up the AWS endpoint's calls, and that an election does.
 * All times are simulated. */
#define CLUSTER_NODES 5
#include "tests/unit/server/aws/server_endpoint_fixture.h"
#include "tests/unit/server/cluster/server_outage_fixture.h"

enum { AT_ONCE_MS = 500, PUT_TIMEOUT_MS = 10000 };

static void tune(struct settings *s, unsigned node)
{
    outage_tune(s, node);
    endpoint(s, node);
}

static struct outage open_cluster(struct world *w)
{
    w->tune = tune;
    world_open(w, OUTAGE_NODES);
    return outage_prepare(w);
}

/* Returns a record of the shard, in JSON. */
static char *record_for(const struct world *w, unsigned node, uint32_t shard)
{
    char hash[48], *record = xmalloc(128);
    hash_to_decimal(&outage_shard(w, node, shard)->first, hash);
    snprintf(record, 128, "\"Data\":\"eA==\",\"PartitionKey\":\"k\",\"ExplicitHashKey\":\"%s\"",
             hash);
    return record;
}

/* Puts one record into shard 0, and then one into a working shard. */
static struct call *begin_put(struct world *w, const struct outage *o, unsigned node)
{
    char body[512];
    snprintf(body, sizeof body, "{\"StreamName\":\"s\",\"Records\":[{%s},{%s}]}",
             record_for(w, node, 0), record_for(w, node, o->working));
    return call_begin(w, node, "PutRecords", body);
}

static bool ends_within(struct call *c, unsigned ms)
{
    for (unsigned i = 0; i < ms && !c->ended; i++) {
        run_ms(c->w, 1);
    }
    return c->ended;
}

static bool fails_first_record(struct call *c, unsigned within_ms)
{
    return ends_within(c, within_ms) &&
           strstr(c->answer, "\"FailedRecordCount\":1,\"Records\":[{\"ErrorCode\":\"Internal");
}

static bool stores_all(struct call *c)
{
    return ends_within(c, PUT_TIMEOUT_MS) && strstr(c->answer, "\"FailedRecordCount\":0") != NULL;
}

static void check_outage(struct world *w, const struct outage *o, enum sim_crash how)
{
    CHECK(stores_all(begin_put(w, o, o->bystander)) && stores_all(begin_put(w, o, o->survivor)));
    outage_begin(w, o, how);
    for (unsigned i = 0; i < 3; i++) {
        CHECK(fails_first_record(begin_put(w, o, o->bystander), AT_ONCE_MS));
        CHECK(fails_first_record(begin_put(w, o, o->survivor), AT_ONCE_MS));
    }
    outage_end(w, o);
    CHECK(stores_all(begin_put(w, o, o->bystander)) && stores_all(begin_put(w, o, o->survivor)));
    CHECK(shard_on(w, await_leader(w, NO_NODE))->state.next == 4);
}

STORY(only_the_records_of_a_stopped_shard_fail)
{
    const struct outage o = open_cluster(w);
    check_outage(w, &o, SIM_CRASH_KILL);
    outage_begin(w, &o, SIM_CRASH_POWER);
    CHECK(fails_first_record(begin_put(w, &o, o.bystander), AT_ONCE_MS));
}

STORY(the_controller_needs_no_leader_for_that)
{
    const struct outage o = open_cluster(w);
    CHECK(stores_all(begin_put(w, &o, o.bystander)));
    outage_begin(w, &o, SIM_CRASH_KILL);
    node_down(w, o.survivor, SIM_CRASH_POWER);
    run_ms(w, OUTAGE_NOTICED_MS);
    CHECK(controller_leader_node(w->nodes[o.bystander].node->controller) == 0);
    struct call *c = begin_put(w, &o, o.bystander);
    CHECK(ends_within(c, AT_ONCE_MS) && strstr(c->answer, "\"Records\":[{\"ErrorCode\"") != NULL);
}

STORY(a_put_waits_through_an_election)
{
    const struct outage o = open_cluster(w);
    for (unsigned round = 0; round < 4; round++) {
        unsigned victim = await_leader(w, NO_NODE);
        node_down(w, victim, round % 2 == 0 ? SIM_CRASH_POWER : SIM_CRASH_KILL);
        for (unsigned i = 0; i < 20; i++, run_ms(w, 200)) {
            CHECK(stores_all(begin_put(w, &o, o.bystander)));
        }
        node_up(w, victim);
        run_ms(w, OUTAGE_NOTICED_MS);
    }
}

STORY(a_relayed_replica_counts)
{
    const struct outage o = open_cluster(w);
    cut(w, o.bystander, o.victims[0], true);
    cut(w, o.bystander, o.victims[1], true);
    for (unsigned i = 0; i < 30; i++, run_ms(w, 200)) {
        CHECK(stores_all(begin_put(w, &o, o.bystander)));
    }
}

static struct call *begin_single_put(struct world *w, unsigned node)
{
    char body[256];
    snprintf(body, sizeof body, "{\"StreamName\":\"s\",%s}", record_for(w, node, 0));
    return call_begin(w, node, "PutRecord", body);
}

STORY(a_record_that_was_sent_has_an_unknown_outcome)
{
    const struct outage o = open_cluster(w);
    CHECK(stores_all(begin_put(w, &o, o.bystander)));
    node_down(w, o.victims[0], SIM_CRASH_POWER);
    node_down(w, o.victims[1], SIM_CRASH_POWER);
    struct call *sent = begin_single_put(w, o.bystander);
    CHECK(ends_within(sent, OUTAGE_NOTICED_MS) && strstr(sent->answer, "HTTP/1.1 500 ") != NULL);
    struct call *refused = begin_single_put(w, o.bystander);
    CHECK(ends_within(refused, AT_ONCE_MS) && strstr(refused->answer, "HTTP/1.1 503 ") != NULL);
}

STORY(reads_of_a_stopped_shard_fail_at_once)
{
    const struct outage o = open_cluster(w);
    const char *latest =
        "{\"StreamName\":\"s\",\"ShardId\":\"0\",\"ShardIteratorType\":\"LATEST\"}";
    char iterator[1024], body[1100];
    member(call(w, 200, "GetShardIterator", latest), "ShardIterator", iterator);
    snprintf(body, sizeof body, "{\"ShardIterator\":\"%s\"}", iterator);
    outage_begin(w, &o, SIM_CRASH_KILL);
    struct call *position = call_begin(w, o.bystander, "GetShardIterator", latest);
    struct call *read = call_begin(w, o.bystander, "GetRecords", body);
    CHECK(ends_within(position, AT_ONCE_MS) && strstr(position->answer, "HTTP/1.1 503 ") != NULL);
    CHECK(ends_within(read, AT_ONCE_MS) && strstr(read->answer, "HTTP/1.1 503 ") != NULL);
}

STORY(distribution_auto_avoids_stopped_shards)
{
    struct outage o = open_cluster(w);
    call(w, 200, "CreateStream",
         "{\"StreamName\":\"d\",\"StreamModeDetails\":{\"StreamMode\":\"ON_DEMAND\"},"
         "\"WarmThroughputMiBps\":40,\"RecordDistributionStrategy\":\"AUTO\"}");
    run_ms(w, 3000);
    const struct map_stream *s = cluster_map_stream(w->nodes[0].node->map, "000000000000", "d");
    unsigned stopped = 0;
    for (unsigned i = 0; i < s->n_shards; i++) {
        stopped += outage_stops(&o, &s->shards[i]);
    }
    CHECK(s->spread && stopped > 0);
    outage_begin(w, &o, SIM_CRASH_KILL);
    for (unsigned i = 0; i < 2 * OUTAGE_SHARDS; i++) {
        struct call *c = call_begin(w, o.bystander, "PutRecords",
                                    "{\"StreamName\":\"d\",\"Records\":[{\"Data\":\"eA==\"}]}");
        CHECK(ends_within(c, AT_ONCE_MS) && stores_all(c));
    }
}

/* All nodes run, so only a put that has waited in vain shows that the shard has stopped. */
STORY(a_shard_with_empty_disks_holds_up_only_one_call)
{
    const struct outage o = open_cluster(w);
    outage_begin(w, &o, SIM_CRASH_KILL);
    outage_replace_disk(w, &o, o.victims[0]);
    outage_replace_disk(w, &o, o.victims[1]);
    CHECK(fails_first_record(begin_put(w, &o, o.bystander), PUT_TIMEOUT_MS + 2000));
    for (unsigned i = 0; i < 30; i++, run_ms(w, 1000)) {
        CHECK(fails_first_record(begin_put(w, &o, o.bystander), AT_ONCE_MS));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_records_of_a_stopped_shard_fail),
        cmocka_unit_test(the_controller_needs_no_leader_for_that),
        cmocka_unit_test(a_put_waits_through_an_election),
        cmocka_unit_test(a_relayed_replica_counts),
        cmocka_unit_test(a_record_that_was_sent_has_an_unknown_outcome),
        cmocka_unit_test(reads_of_a_stopped_shard_fail_at_once),
        cmocka_unit_test(distribution_auto_avoids_stopped_shards),
        cmocka_unit_test(a_shard_with_empty_disks_holds_up_only_one_call),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
