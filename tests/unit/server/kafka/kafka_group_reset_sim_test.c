/* K7: a rebalance after a split skips no record of a partition without a commit, and adds none from
 * before the group started. Members find their positions as Kafka's clients do. */
#include "server/kafka/groups/requests.h"
#include "tests/unit/server/kafka/kafka_compaction_fixture.h"
#include "tests/unit/server/kafka/kafka_group_requests.h"

enum { OLD = 7, WAITING = 20, MINUTE_S = 60 };

struct test_consumer {
    struct kafka_client *client;
    struct test_member member;
    uint8_t of_s, of_q; /* the bits of its partitions of the topics "s" and "q" */
};

static struct test_consumer open_consumer(struct world *w, unsigned node, const char *client_id)
{
    struct test_consumer c = {kafka_dial(w, node), outsider("g"), 0, 0};
    c.client->client_id = client_id;
    return c;
}

/* The records' timestamps are from 1970, so only their arrival distinguishes them. */
static void write_records(struct kafka_client *c, const char *topic, int partition, uint32_t n)
{
    struct test_batch b = numbered(0, n);
    b.partition = partition;
    struct kafka_produce_request *q = request_for(c, b, 1);
    q->topic_data->name = topic;
    CHECK(outcome(c, KAFKA_SEND(c, PRODUCE_VERSION, q))->error_code == 0);
}

static void split_shard(struct world *w, const char *stream, uint32_t shard)
{
    uint8_t id[16] = {(uint8_t)stream[0], (uint8_t)shard, 1};
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = TEXT(stream);
    m.shard = shard;
    m.request_id = (ProtobufCBinaryData){sizeof id, id};
    CHECK(request_code(dial(w, 0), FRAME_STREAM_RESHARD, &m) == 0);
    run_ms(w, 3000);
}

/* Creates the topics "q" and "s", each with one partition and OLD records. */
static struct kafka_client *open_topics(struct world *w, unsigned nodes)
{
    struct kafka_client *c = open_topic(w, nodes);
    create_stream(w, 0, "q", nodes);
    run_ms(w, 500);
    write_records(c, "s", 0, OLD);
    write_records(c, "q", 0, OLD);
    run_ms(w, 2000);
    return c;
}

/* ---- members ---- */

static struct kafka_bytes encode_assignment(const struct test_consumer *c)
{
    struct out_buffer out = {0};
    out_bytes(&out, "\0\0\0\0\0\2", 6);
    for (unsigned i = 0; i < 2; i++) {
        unsigned bits = i == 0 ? c->of_s : c->of_q;
        out_bytes(&out, i == 0 ? "\0\1s" : "\0\1q", 3);
        out_u32(&out, htobe32((uint32_t)__builtin_popcount(bits)));
        for (; bits != 0; bits &= bits - 1) {
            out_u32(&out, htobe32((uint32_t)__builtin_ctz(bits)));
        }
    }
    out_u32(&out, 0);
    return (struct kafka_bytes){out.data, out.len};
}

/* The first `n_topics` of "s" and "q" are subscribed to. */
static int32_t send_join(const struct test_consumer *c, uint8_t n_topics)
{
    struct out_buffer out = {0};
    out_bytes(&out, "\0\0\0\0\0", 5);
    out_u8(&out, n_topics);
    out_bytes(&out, "\0\1s\0\1q", 3 * (size_t)n_topics);
    out_u32(&out, 0);
    struct kafka_join_group_request *q = join_request(c->member);
    q->protocols[0].metadata = (struct kafka_bytes){out.data, out.len};
    int32_t id = KAFKA_SEND(c->client, 3, q);
    run_ms(c->client->w, 100);
    return id;
}

/* Completes a classic rebalance of one or two members. The first one leads. */
static void rebalance_topics(struct test_consumer *all, unsigned n, uint8_t n_topics)
{
    int32_t ids[2];
    struct kafka_sync_group_request *syncs[2];
    for (unsigned i = 0; i < n; i++) {
        ids[i] = send_join(&all[i], n_topics);
    }
    for (unsigned i = 0; i < n; i++) {
        const struct kafka_join_group_response *r =
            kafka_expect(all[i].client, ids[i], __FILE__, __LINE__);
        CHECK(r->error_code == 0);
        syncs[i] = sync_request(&all[i].member, r);
    }
    for (unsigned i = 0; i < n; i++) {
        for (int32_t k = 0; k < syncs[i]->n_assignments; k++) {
            syncs[i]->assignments[k].member_id = all[k].member.id;
            syncs[i]->assignments[k].assignment = encode_assignment(&all[k]);
        }
        ids[i] = KAFKA_SEND(all[i].client, 3, syncs[i]);
    }
    for (unsigned i = 0; i < n; i++) {
        const struct kafka_sync_group_response *r =
            kafka_expect(all[i].client, ids[i], __FILE__, __LINE__);
        CHECK(r->error_code == 0);
    }
}

static void rebalance_alone(struct test_consumer *c, uint8_t of_s, uint8_t of_q)
{
    c->of_s = of_s;
    c->of_q = of_q;
    rebalance_topics(c, 1, of_q != 0 ? 2 : 1);
}

static int send_heartbeat(const struct test_consumer *c)
{
    const struct kafka_heartbeat_response *r =
        KAFKA_CALL(c->client, 4, heartbeat_request(c->member));
    return r->error_code;
}

static void stay_in_group(const struct test_consumer *c, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i += 5) {
        CHECK(send_heartbeat(c) == 0);
        run_ms(c->client->w, 5000);
    }
}

static void await_forced_rebalance(const struct test_consumer *c)
{
    for (unsigned i = 0; send_heartbeat(c) != KAFKA_E_REBALANCE_IN_PROGRESS; i++) {
        CHECK(i < 15);
        run_ms(c->client->w, 1000);
    }
}

static void commit_offset(const struct test_consumer *c, const char *topic, int64_t offset)
{
    CHECK(commit_error(KAFKA_CALL(c->client, 9, commit_request(c->member, topic, 0, offset))) == 0);
}

static int64_t fetch_committed(struct kafka_client *c, const char *topic, int32_t partition)
{
    const struct kafka_offset_fetch_response *r =
        KAFKA_CALL(c, 7, offset_request("g", topic, partition));
    CHECK(r->error_code == 0 && r->topics->partitions->error_code == 0);
    return r->topics->partitions->committed_offset;
}

/* Requests the offsets of partition 0 of both topics. Returns the correlation id. */
static int32_t send_listing(struct kafka_client *c, int64_t policy)
{
    struct kafka_list_offsets_request *q = KAFKA_NEW(c, list_offsets_request);
    KAFKA_ARRAY(c, q, topics, 2);
    for (unsigned i = 0; i < 2; i++) {
        q->topics[i].name = i == 0 ? "s" : "q";
        KAFKA_ARRAY(c, &q->topics[i], partitions, 1)->timestamp = policy;
    }
    return KAFKA_SEND(c, 7, q);
}

static int64_t await_position(struct kafka_client *c, const char *topic, int32_t id)
{
    const struct kafka_list_offsets_response *r = kafka_expect(c, id, __FILE__, __LINE__);
    const struct kafka_list_offsets_response_partition *p = r->topics[topic[0] == 'q'].partitions;
    CHECK(p->error_code == 0 && p->timestamp == -1);
    return p->offset;
}

static int64_t list_position(struct kafka_client *c, const char *topic, int64_t policy)
{
    return await_position(c, topic, send_listing(c, policy));
}

/* Returns where a member starts in partition 0. `policy` is its auto.offset.reset. */
static int64_t find_position(const struct test_consumer *c, const char *topic, int64_t policy)
{
    int64_t committed = fetch_committed(c->client, topic, 0);
    return committed >= 0 ? committed : list_position(c->client, topic, policy);
}

/* Starts a group on both topics, writes WAITING records to each, and splits "s". */
static struct test_consumer split_under_group(struct world *w, unsigned nodes)
{
    struct kafka_client *writer = open_topics(w, nodes);
    struct test_consumer c = open_consumer(w, 0, "reader");
    rebalance_alone(&c, 1, 1);
    CHECK(find_position(&c, "s", LATEST) == OLD && find_position(&c, "q", LATEST) == OLD);
    write_records(writer, "s", 0, WAITING);
    write_records(writer, "q", 0, WAITING);
    split_shard(w, "s", 0);
    await_forced_rebalance(&c);
    return c;
}

/* ---- tests ---- */

STORY(k7_an_eager_rebalance_keeps_the_start_in_all_topics)
{
    struct test_consumer c = split_under_group(w, 3);
    commit_offset(&c, "s", OLD + 3);
    rebalance_alone(&c, 3, 1);
    CHECK(find_position(&c, "s", LATEST) == OLD + 3 && fetch_committed(c.client, "s", 1) == 0);
    CHECK(find_position(&c, "q", LATEST) == OLD);
    CHECK(find_position(&c, "q", EARLIEST) == 0);
    for (unsigned node = 0; node < 3; node++) {
        CHECK(list_position(open_consumer(w, node, "reader").client, "q", LATEST) == OLD);
    }
}

STORY(k7_other_requests_get_what_kafka_returns)
{
    struct test_consumer c = split_under_group(w, 1);
    struct kafka_client *tool = kafka_dial(w, 0);
    commit_offset(&c, "s", 0);
    rebalance_alone(&c, 3, 1);
    CHECK(find_position(&c, "q", LATEST) == OLD);
    CHECK(fetch_committed(tool, "q", 0) == -1 && list_position(tool, "q", LATEST) == OLD + WAITING);
    CHECK(list_position(c.client, "s", LATEST) == OLD + WAITING); /* it has a commit */
    stay_in_group(&c, 25);
    CHECK(list_position(c.client, "q", LATEST) == OLD);
    stay_in_group(&c, 5);
    CHECK(fetch_committed(tool, "q", 0) == -1);
    CHECK(list_position(c.client, "q", LATEST) == OLD + WAITING);
}

STORY(k7_the_start_is_found_in_a_later_shard_or_at_the_end)
{
    struct kafka_client *writer = open_topics(w, 1);
    struct test_consumer c = open_consumer(w, 0, "reader");
    rebalance_alone(&c, 1, 1);
    split_shard(w, "s", 0);
    write_records(writer, "s", 0, WAITING);
    await_forced_rebalance(&c);
    rebalance_alone(&c, 3, 1);
    CHECK(find_position(&c, "s", LATEST) == OLD && find_position(&c, "q", LATEST) == OLD);
    CHECK(delete_before(writer, OLD + WAITING) == 0);
    CHECK(find_position(&c, "s", LATEST) == OLD + WAITING);
}

STORY(k7_a_cooperative_rebalance_moves_a_whole_topic)
{
    struct kafka_client *writer = open_topics(w, 1);
    struct test_consumer pair[2] = {open_consumer(w, 0, "one"), open_consumer(w, 0, "two")};
    pair[0].of_s = pair[0].of_q = 1;
    rebalance_topics(pair, 2, 2);
    write_records(writer, "q", 0, WAITING);
    split_shard(w, "s", 0);
    CHECK(send_heartbeat(&pair[1]) == 0);
    await_forced_rebalance(&pair[0]);
    pair[0].of_s = 3;
    pair[0].of_q = 0;
    rebalance_topics(pair, 2, 2);
    pair[1].of_q = 1;
    rebalance_topics(pair, 2, 2);
    CHECK(find_position(&pair[1], "q", LATEST) == OLD);
}

/* Joins a KIP-848 group, or changes the subscription. */
static void subscribe_to(struct test_consumer *c, const char *topic)
{
    c->member.id = c->client->client_id;
    c->member.generation = c->member.generation > 0 ? c->member.generation : 0;
    const struct kafka_consumer_group_heartbeat_response *r =
        KAFKA_CALL(c->client, 1, consumer_request(c->member, topic));
    CHECK(r->error_code == 0);
    c->member.generation = r->member_epoch;
}

STORY(k7_a_kip_848_group_keeps_the_start_while_it_is_subscribed)
{
    struct kafka_client *writer = open_topics(w, 1);
    struct test_consumer pair[2] = {open_consumer(w, 0, "one"), open_consumer(w, 0, "two")};
    subscribe_to(&pair[0], "q");
    subscribe_to(&pair[1], "s");
    write_records(writer, "s", 0, WAITING);
    write_records(writer, "q", 0, WAITING);
    run_ms(w, 2000);
    split_shard(w, "s", 0);
    subscribe_to(&pair[0], "s");
    CHECK(find_position(&pair[0], "s", LATEST) == OLD);
    CHECK(find_position(&pair[0], "q", LATEST) == OLD + WAITING);
}

/* Connects the member to another node than its coordinator, which it returns. */
static unsigned avoid_coordinator(struct world *w, struct test_consumer *c)
{
    const struct map_stream *s =
        kafka_group_stream(w->nodes[0].node->map, "000000000000", kafka_group_slot("g"));
    w->group = s->shards->group;
    memcpy(w->stream_id, s->id, sizeof s->id);
    unsigned coordinator = await_leader(w, NO_NODE);
    c->client = open_consumer(w, (coordinator + 1) % 3, "reader").client;
    return coordinator;
}

STORY(k7_the_start_survives_a_failover_before_the_reset)
{
    struct test_consumer c = split_under_group(w, 3);
    rebalance_alone(&c, 3, 1);
    unsigned coordinator = avoid_coordinator(w, &c);
    CHECK(fetch_committed(c.client, "q", 0) == -1);
    cut_off(w, coordinator, true);
    CHECK(list_position(c.client, "q", LATEST) == OLD);
    CHECK(list_position(c.client, "s", LATEST) == OLD);
}

STORY(k7_a_reset_waits_for_a_late_election)
{
    struct test_consumer c = split_under_group(w, 3);
    rebalance_alone(&c, 3, 1);
    unsigned coordinator = avoid_coordinator(w, &c), third = (coordinator + 2) % 3;
    CHECK(fetch_committed(c.client, "q", 0) == -1);
    node_down(w, coordinator, SIM_CRASH_KILL);
    node_down(w, third, SIM_CRASH_KILL);
    run_ms(w, 500);
    int32_t id = send_listing(c.client, LATEST);
    run_ms(w, 4500);
    node_up(w, third);
    CHECK(await_position(c.client, "q", id) == OLD);
}

STORY(a_coordinator_without_a_quorum_only_delays_a_listing)
{
    struct test_consumer c = {open_topic(w, 3), outsider("g"), 0, 0};
    commit_offset(&c, "s", 0);
    split_shard(w, "s", 0);
    create_stream(w, 0, "q", 1);
    unsigned survivor = await_leader(w, NO_NODE);
    c.client = kafka_dial(w, survivor);
    run_ms(w, 500);
    write_records(c.client, "q", 0, OLD);
    node_down(w, (survivor + 1) % 3, SIM_CRASH_KILL);
    node_down(w, (survivor + 2) % 3, SIM_CRASH_KILL);
    struct kafka_list_offsets_request *q = KAFKA_NEW(c.client, list_offsets_request);
    KAFKA_ARRAY(c.client, q, topics, 1)->name = "q";
    KAFKA_ARRAY(c.client, q->topics, partitions, 1)->timestamp = LATEST;
    const struct kafka_list_offsets_response *r = KAFKA_CALL(c.client, 7, q);
    CHECK(r->topics->partitions->error_code == 0 && r->topics->partitions->offset == OLD);

    send_listing(c.client, LATEST); /* the node stops while this one waits */
    run_ms(w, 100);
}

STORY(k7_a_group_that_starts_after_the_split_is_not_affected)
{
    struct test_consumer c = split_under_group(w, 1);
    const struct kafka_leave_group_response *r = KAFKA_CALL(c.client, 3, leave_request(c.member));
    CHECK(r->error_code == 0);
    c.member = outsider("g");
    rebalance_alone(&c, 3, 1);
    write_records(c.client, "q", 0, 1);
    CHECK(find_position(&c, "q", LATEST) == OLD + WAITING + 1);
}

STORY(k7_each_topic_starts_when_it_is_subscribed_to)
{
    struct kafka_client *writer = open_topics(w, 1);
    struct test_consumer c = open_consumer(w, 0, "reader");
    rebalance_alone(&c, 1, 1);
    rebalance_alone(&c, 1, 0);
    write_records(writer, "s", 0, 5);
    write_records(writer, "q", 0, 5);
    run_ms(w, 2000);
    rebalance_alone(&c, 1, 1);
    write_records(writer, "q", 0, WAITING);
    split_shard(w, "s", 0);
    await_forced_rebalance(&c);
    rebalance_alone(&c, 3, 1);
    CHECK(find_position(&c, "s", LATEST) == OLD && find_position(&c, "q", LATEST) == OLD + 5);
}

STORY(k7_only_a_group_without_commits_goes_back_at_most_ten_minutes)
{
    struct test_consumer c = split_under_group(w, 1);
    rebalance_alone(&c, 3, 1);
    stay_in_group(&c, 9 * MINUTE_S);
    CHECK(find_position(&c, "q", LATEST) == OLD);
    write_records(c.client, "q", 0, 1);
    stay_in_group(&c, MINUTE_S);
    CHECK(find_position(&c, "q", LATEST) == OLD + WAITING);
    commit_offset(&c, "s", 0);
    stay_in_group(&c, 4 * MINUTE_S);
    CHECK(find_position(&c, "q", LATEST) == OLD);

    /* The split is now too old to cause a rebalance, and another group's topic is irrelevant. */
    create_stream(w, 0, "other", 1);
    split_shard(w, "other", 0);
    stay_in_group(&c, MINUTE_S);
    CHECK(find_position(&c, "q", LATEST) == OLD + WAITING + 1);
}

STORY(k7_the_start_is_found_among_compacted_records)
{
    struct kafka_client *writer = open_compacted(w, EAGER);
    write_keys(writer, 0, 0, OLD, 10);
    struct test_consumer c = open_consumer(w, 0, "reader");
    const struct map_stream *s = current_stream(w);
    uint8_t id[16];
    memcpy(id, s->id, sizeof id);
    create_stream(w, 0, "q", 3);
    memcpy(w->stream_id, id, sizeof id);
    run_ms(w, 2000);
    rebalance_alone(&c, 1, 1);
    write_keys(writer, 0, OLD, WAITING, 10);
    stay_in_group(&c, 2 * MINUTE_S);
    split_shard(w, "q", 0);
    await_forced_rebalance(&c);
    rebalance_alone(&c, 1, 3);
    CHECK(find_position(&c, "s", LATEST) == OLD);
}

static void hold_one_node_at_level_16(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->test_features = node == 2 ? 16 : 0;
}

STORY(below_level_17_a_reset_is_as_in_kafka)
{
    w->tune = hold_one_node_at_level_16;
    struct test_consumer c = split_under_group(w, 3);
    rebalance_alone(&c, 3, 1);
    CHECK(find_position(&c, "q", LATEST) == OLD + WAITING);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(k7_an_eager_rebalance_keeps_the_start_in_all_topics),
        cmocka_unit_test(k7_other_requests_get_what_kafka_returns),
        cmocka_unit_test(k7_the_start_is_found_in_a_later_shard_or_at_the_end),
        cmocka_unit_test(k7_a_cooperative_rebalance_moves_a_whole_topic),
        cmocka_unit_test(k7_a_kip_848_group_keeps_the_start_while_it_is_subscribed),
        cmocka_unit_test(k7_the_start_survives_a_failover_before_the_reset),
        cmocka_unit_test(k7_a_reset_waits_for_a_late_election),
        cmocka_unit_test(a_coordinator_without_a_quorum_only_delays_a_listing),
        cmocka_unit_test(k7_a_group_that_starts_after_the_split_is_not_affected),
        cmocka_unit_test(k7_each_topic_starts_when_it_is_subscribed_to),
        cmocka_unit_test(k7_only_a_group_without_commits_goes_back_at_most_ten_minutes),
        cmocka_unit_test(k7_the_start_is_found_among_compacted_records),
        cmocka_unit_test(below_level_17_a_reset_is_as_in_kafka),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
