/* Fetch and ListOffsets on the topic "s", whose offsets may have gaps. Nothing is freed. */
#ifndef SLUICE_KAFKA_FETCH_FIXTURE_H
#define SLUICE_KAFKA_FETCH_FIXTURE_H

#include "tests/unit/server/kafka/kafka_produce_fixture.h"
#include "tests/unit/server/kafka/kafka_shard_fixture.h"

enum { LATEST = -1, EARLIEST = -2, HIGHEST = -3, RETRIES_MAX = 300 };
#define RETRIABLE KAFKA_E_NOT_LEADER_OR_FOLLOWER

static inline struct kafka_client *dial_software(struct world *w, unsigned node, const char *name)
{
    struct kafka_client *c = kafka_dial(w, node);
    const struct kafka_api_versions_request q = {.client_software_name = name,
                                                 .client_software_version = "1"};
    const struct kafka_api_versions_response *r = KAFKA_CALL(c, 3, &q);
    CHECK(r->error_code == 0);
    return c;
}

/* Returns a request for the partitions 0 to n - 1, at offset 0. */
static inline struct kafka_fetch_request *fetch_request(struct kafka_client *c, int n, int wait_ms)
{
    struct kafka_fetch_request *q = KAFKA_NEW(c, fetch_request);
    q->min_bytes = 1;
    q->max_wait_ms = wait_ms;
    KAFKA_ARRAY(c, q, topics, 1)->topic = "s";
    KAFKA_ARRAY(c, q->topics, partitions, n);
    for (int i = 0; i < n; i++) {
        q->topics->partitions[i].partition = i;
        q->topics->partitions[i].partition_max_bytes = 1 << 20;
    }
    return q;
}

static inline struct fetched fetch_once(struct kafka_client *c, int partition, int64_t offset,
                                        int max_bytes)
{
    struct kafka_fetch_request *q = fetch_request(c, 1, 0);
    q->max_bytes = max_bytes;
    q->topics->partitions->partition = partition;
    q->topics->partitions->fetch_offset = offset;
    return fetched_of(KAFKA_CALL(c, FETCH_VERSION, q), 0);
}

static inline struct fetched fetch_at(struct kafka_client *c, int partition, int64_t offset)
{
    return fetch_once(c, partition, offset, INT32_MAX);
}

/* The first Fetch of a stream changes the map, which discards reads ahead and activates parked
 * partitions. This lets that happen. */
static inline void announce_reader(struct kafka_client *c)
{
    fetch_at(c, 0, 0);
    run_ms(c->w, 1000);
}

static inline const struct kafka_list_offsets_response_partition *
list_offset(struct kafka_client *c, int partition, int64_t timestamp)
{
    struct kafka_list_offsets_request *q = KAFKA_NEW(c, list_offsets_request);
    KAFKA_ARRAY(c, q, topics, 1)->name = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 1)->partition_index = partition;
    q->topics->partitions->timestamp = timestamp;
    const struct kafka_list_offsets_response *r = KAFKA_CALL(c, 7, q);
    return r->topics->partitions;
}

static inline int64_t offset_for(struct kafka_client *c, int partition, int64_t timestamp)
{
    const struct kafka_list_offsets_response_partition *p = list_offset(c, partition, timestamp);
    CHECK(p->error_code == 0);
    return p->offset;
}

/* Returns the error of DeleteRecords on partition 0. */
static inline int delete_before(struct kafka_client *c, int64_t offset)
{
    struct kafka_delete_records_request *q = KAFKA_NEW(c, delete_records_request);
    q->timeout_ms = 30000;
    KAFKA_ARRAY(c, q, topics, 1)->name = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 1)->offset = offset;
    const struct kafka_delete_records_response *r = KAFKA_CALL(c, 2, q);
    return r->topics->partitions->error_code;
}

static inline void write_to(struct kafka_client *c, int partition, struct test_batch b)
{
    b.partition = partition;
    CHECK(produce(c, b)->error_code == 0);
}

static inline void kafka_tier_tune(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    kafka_on(s, node);
}

/* Like tier_open(), with Kafka's port. */
static inline struct kafka_client *open_tiered_topic(struct world *w)
{
    tier.world = w;
    w->tune = kafka_tier_tune;
    struct kafka_client *c = open_topic(w, 3);
    set_retention(w, RETENTION_HOURS);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__SET);
    return c;
}

/* Starts a node with auth = on, creates the topic, and returns the administrator's connection. */
static inline struct client *open_secure_topic(struct world *w, struct user *administrator)
{
    w->tune = w->tune != NULL ? w->tune : kafka_auth_on;
    kafka_world_open(w, 1);
    struct client *admin = sign_in_admin(w, administrator);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT("s");
    m.shards = 1;
    CHECK(request_code(admin, FRAME_STREAM_CREATE, &m) == 0);
    memcpy(w->stream_id, cluster_map_stream(w->nodes[0].node->map, "000000000000", "s")->id, 16);
    return admin;
}

#define ALLOW_ON_TOPIC(action) \
    "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Action\":\"" action \
    "\",\"Resource\":\"arn:aws:kinesis:*:*:stream/s\"}]}"

#endif
