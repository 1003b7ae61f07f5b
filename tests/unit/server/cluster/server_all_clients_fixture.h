/* Keeps clients of every protocol busy on the stream "s", and measures how long each one stalls.
 *
 * A *probe* is one kind of request, for one shard if it has one. Kinesis probes stay with one node,
 * and are excused while it is not ready. Kafka probes take all metadata from one node, ready or
 * not, because Kafka clients cannot be steered. Every record has a unique number, and must be
 * stored once if it was acknowledged, and never twice. */
#ifndef SLUICE_SERVER_ALL_CLIENTS_FIXTURE_H
#define SLUICE_SERVER_ALL_CLIENTS_FIXTURE_H

#include "client/consumer/consumer.h"
#include "tests/unit/server/aws/server_endpoint_fixture.h"
#include "tests/unit/server/kafka/kafka_group_requests.h"
#include "tests/unit/server/kafka/kafka_produce_fixture.h"

enum {
    LOAD_SHARDS = 6,
    LOAD_POLL_MS = 20,
    LOAD_PAUSE_MS = 500, /* between a probe's requests */
    LOAD_RETRY_MS = 100, /* after an error, as Kafka clients do */
    LOAD_RECORDS_MAX = 100000,
    LOAD_PROBES_MAX = 4 * LOAD_SHARDS + NODES * (4 + 3 * LOAD_SHARDS)
};

struct probe {
    const char *name;
    void (*poll)(struct probe *p); /* NULL: the library's callbacks drive it */
    unsigned node, shard;
    bool needs_ready_node, needs_controller;
    uint64_t progress_ms, longest_stall_ms, next_ms;
    uint32_t record; /* the first one in flight */
    /* Kinesis */
    struct call *call;
    char token[1024]; /* a shard iterator or a consumer's ARN */
    /* Kafka */
    struct kafka_client *connections[NODES], *waiting;
    int32_t broker; /* a node id; 0: it must be looked up */
    int64_t producer, offset;
};

static struct {
    struct world *w;
    struct probe probes[LOAD_PROBES_MAX];
    unsigned n_probes;
    struct sluice_producer *producer;
    struct probe *writers[LOAD_SHARDS], *workers[LOAD_SHARDS];
    uint32_t n_records;
    bool acknowledged[LOAD_RECORDS_MAX], stored[LOAD_RECORDS_MAX];
    bool without_controller; /* excuses the probes that need it */
} load;

static inline void probe_progress(struct probe *p)
{
    p->progress_ms = now_ms(load.w);
}

static inline void probe_finish(struct probe *p, bool succeeded)
{
    p->next_ms = now_ms(load.w) + (succeeded ? LOAD_PAUSE_MS : LOAD_RETRY_MS);
    if (succeeded) {
        probe_progress(p);
    }
}

static inline uint32_t new_records(unsigned count)
{
    CHECK(load.n_records + count <= LOAD_RECORDS_MAX);
    load.n_records += count;
    return load.n_records - count;
}

static inline const struct map_stream *load_stream(unsigned node)
{
    return cluster_map_stream_by_id(load.w->nodes[node].node->map, load.w->stream_id);
}

/* ---- the library. A record's key is its number. ---- */

static inline void native_put_done(const struct sluice_put_result *r, void *user)
{
    CHECK(r->code == 0);
    load.acknowledged[(bool *)user - load.acknowledged] = true;
    probe_progress(load.writers[r->shard]);
}

static inline void poll_native_put(struct probe *p)
{
    if (now_ms(load.w) >= p->next_ms) {
        char key[16];
        uint32_t number = new_records(1);
        const struct sluice_record r = {.key = key,
                                        .key_len = (size_t)sprintf(key, "%u", number),
                                        .hash = &load_stream(0)->shards[p->shard].first};
        sluice_producer_put(load.producer, &r, native_put_done, &load.acknowledged[number]);
        p->next_ms = now_ms(load.w) + LOAD_PAUSE_MS;
    }
}

static inline void native_read(struct sluice_reader *r, const struct sluice_records *batch,
                               void *probe)
{
    (void)r;
    for (size_t i = 0; i < batch->n; i++) {
        char key[16] = "";
        CHECK(batch->v[i].key_len < sizeof key);
        unsigned long number = strtoul(memcpy(key, batch->v[i].key, batch->v[i].key_len), NULL, 10);
        CHECK(number < load.n_records && !load.stored[number]);
        load.stored[number] = true;
    }
    probe_progress(probe);
}

static inline void native_read_ended(struct sluice_reader *r, const struct sluice_read_end *end,
                                     void *probe)
{
    (void)r;
    (void)probe;
    CHECK(end == NULL);
}

static inline void native_pushed(struct sluice_subscription *s, struct sluice_pushed *pushed,
                                 void *probe)
{
    (void)s;
    if (pushed->len > 0) {
        probe_progress(probe);
    }
}

static inline void native_push_ended(struct sluice_subscription *s,
                                     const struct sluice_read_end *end, void *probe)
{
    (void)s;
    (void)probe;
    CHECK(end == NULL);
}

static inline int worker_process(struct sluice_consumer_shard *s,
                                 const struct sluice_consumer_records *records)
{
    (void)records;
    probe_progress(load.workers[s->shard]);
    return 0;
}

/* ---- Kinesis ---- */

/* Returns true if the probe's call has just ended. Its response stays valid until the next poll. */
static inline bool kinesis_call_ended(struct probe *p)
{
    return p->call != NULL && p->call->ended && p->next_ms == UINT64_MAX;
}

static inline bool kinesis_call_due(struct probe *p)
{
    return now_ms(load.w) >= p->next_ms;
}

static inline void kinesis_call(struct probe *p, const char *operation, const char *body)
{
    free(p->call);
    p->call = call_begin(load.w, p->node, operation, body);
    p->next_ms = UINT64_MAX;
}

static inline bool kinesis_succeeded(const struct probe *p)
{
    return strncmp(p->call->answer, "HTTP/1.1 200 ", 13) == 0;
}

static inline void poll_put_records(struct probe *p)
{
    if (kinesis_call_ended(p)) {
        bool all = strstr(p->call->answer, "\"FailedRecordCount\":0") != NULL;
        memset(&load.acknowledged[p->record], all, LOAD_SHARDS);
        probe_finish(p, all);
    } else if (kinesis_call_due(p)) {
        char body[2048] = "{\"StreamName\":\"s\",\"Records\":[", hash[40];
        p->record = new_records(LOAD_SHARDS);
        for (unsigned i = 0; i < LOAD_SHARDS; i++) {
            hash_to_decimal(&load_stream(0)->shards[i].first, hash);
            sprintf(body + strlen(body),
                    "{\"PartitionKey\":\"%u\",\"ExplicitHashKey\":\"%s\",\"Data\":\"\"}%s",
                    p->record + i, hash, i + 1 < LOAD_SHARDS ? "," : "]}");
        }
        kinesis_call(p, "PutRecords", body);
    }
}

static inline void poll_get_records(struct probe *p)
{
    if (kinesis_call_ended(p)) {
        if (kinesis_succeeded(p)) {
            member(p->call->answer, "NextShardIterator", p->token);
        }
        probe_finish(p, strstr(p->call->answer, "\"PartitionKey\"") != NULL);
    } else if (kinesis_call_due(p)) {
        char body[1200];
        sprintf(body, "{\"ShardIterator\":\"%s\",\"Limit\":200}", p->token);
        kinesis_call(p, "GetRecords", body);
    }
}

static inline void poll_subscribe(struct probe *p)
{
    if (p->call != NULL) {
        if (memmem(p->call->answer, p->call->n, "\"PartitionKey\"", 14) != NULL) {
            probe_progress(p);
        }
        p->call->n = 0;
    }
    if (kinesis_call_ended(p)) {
        probe_finish(p, false);
    } else if (kinesis_call_due(p)) {
        char body[1200];
        sprintf(body,
                "{\"ConsumerARN\":\"%s\",\"ShardId\":\"%u\","
                "\"StartingPosition\":{\"Type\":\"LATEST\"}}",
                p->token, p->shard);
        kinesis_call(p, "SubscribeToShard", body);
    }
}

/* A change that the node forwards to the controller's leader. */
static inline void poll_add_tags(struct probe *p)
{
    if (kinesis_call_ended(p)) {
        probe_finish(p, kinesis_succeeded(p));
    } else if (kinesis_call_due(p)) {
        char body[100];
        sprintf(body, "{\"StreamName\":\"s\",\"Tags\":{\"n%u\":\"%u\"}}", p->node, p->record++);
        kinesis_call(p, "AddTagsToStream", body);
    }
}

/* ---- Kafka ---- */

static inline struct kafka_client *probe_connection(struct probe *p, unsigned node)
{
    if (p->connections[node] == NULL || p->connections[node]->ended) {
        p->connections[node] = kafka_dial(load.w, node);
    }
    return p->waiting = p->connections[node];
}

/* Returns the response that the probe waits for, once; or NULL. */
static inline const void *probe_response(struct probe *p)
{
    const struct kafka_client *c = p->waiting;
    const void *response = c != NULL ? c->sent[c->n_sent].response : NULL;
    if (c != NULL && (response != NULL || c->ended)) {
        p->waiting = NULL;
        p->broker = response != NULL ? p->broker : 0;
    }
    return response;
}

static inline bool kafka_request_due(const struct probe *p)
{
    return p->waiting == NULL && now_ms(load.w) >= p->next_ms;
}

/* Returns true once the probe has its partition's broker. */
static inline bool find_broker(struct probe *p)
{
    if (p->broker != 0) {
        return true;
    }
    const struct kafka_metadata_response *r = probe_response(p);
    for (int32_t i = 0; r != NULL && r->topics->n_partitions > 0 && i < r->n_brokers; i++) {
        if (r->brokers[i].node_id == r->topics->partitions[p->shard].leader_id) {
            p->broker = r->brokers[i].node_id;
        }
    }
    if (r == NULL && kafka_request_due(p)) {
        struct kafka_client *c = probe_connection(p, p->node);
        struct kafka_metadata_request *q = KAFKA_NEW(c, metadata_request);
        KAFKA_ARRAY(c, q, topics, 1)->name = "s";
        KAFKA_SEND(c, 12, q);
        p->next_ms = now_ms(load.w) + LOAD_RETRY_MS;
    }
    return p->broker != 0;
}

/* Like Kafka's clients, it repeats a batch that has timed out at the same broker. */
static inline void poll_produce(struct probe *p)
{
    const struct kafka_produce_response *r = find_broker(p) ? probe_response(p) : NULL;
    if (r != NULL) {
        int error = r->responses->partition_responses->error_code;
        CHECK(error == 0 || error == KAFKA_E_NOT_LEADER_OR_FOLLOWER ||
              error == KAFKA_E_REQUEST_TIMED_OUT);
        if (error == 0) {
            load.acknowledged[p->record] = true;
            p->record = new_records(1);
            p->offset++;
        }
        p->broker = error == KAFKA_E_NOT_LEADER_OR_FOLLOWER ? 0 : p->broker;
        probe_finish(p, error == 0);
    } else if (p->broker != 0 && kafka_request_due(p)) {
        char key[16];
        sprintf(key, "%u", p->record);
        struct test_batch b = {.partition = (int32_t)p->shard};
        add_record(&b, 0, fields_of(key, "v", 1));
        send_batch(probe_connection(p, (unsigned)p->broker - 1),
                   sequenced(b, p->producer, (uint32_t)p->offset));
    }
}

static inline void poll_fetch(struct probe *p)
{
    const struct kafka_fetch_response *r = find_broker(p) ? probe_response(p) : NULL;
    if (r != NULL) {
        const struct kafka_fetch_response_partition_data *data = r->responses->partitions;
        CHECK(data->error_code == 0 || data->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
        p->broker = data->error_code != 0 ? 0 : p->broker;
        p->offset = data->records.len > 0 ? data->high_watermark : p->offset;
        probe_finish(p, data->records.len > 0);
    } else if (p->broker != 0 && kafka_request_due(p)) {
        struct kafka_client *c = probe_connection(p, (unsigned)p->broker - 1);
        struct kafka_fetch_request *q = KAFKA_NEW(c, fetch_request);
        q->min_bytes = 1;
        q->max_wait_ms = 500;
        KAFKA_ARRAY(c, q, topics, 1)->topic = "s";
        KAFKA_ARRAY(c, q->topics, partitions, 1)->partition = (int32_t)p->shard;
        q->topics->partitions->partition_max_bytes = 1 << 20;
        q->topics->partitions->fetch_offset = p->offset;
        KAFKA_SEND(c, FETCH_VERSION, q);
    }
}

static inline void poll_commit(struct probe *p)
{
    const void *r = probe_response(p);
    if (r != NULL && p->broker == 0) {
        const struct kafka_find_coordinator_response *found = r;
        p->broker = found->error_code == 0 ? found->node_id : 0;
        probe_finish(p, false);
    } else if (r != NULL) {
        p->broker = commit_error(r) == 0 ? p->broker : 0;
        probe_finish(p, commit_error(r) == 0);
    } else if (kafka_request_due(p) && p->broker == 0) {
        struct kafka_client *c = probe_connection(p, p->node);
        struct kafka_find_coordinator_request *q = KAFKA_NEW(c, find_coordinator_request);
        q->key = "g";
        KAFKA_SEND(c, 3, q);
    } else if (kafka_request_due(p)) {
        KAFKA_SEND(probe_connection(p, (unsigned)p->broker - 1), 9,
                   commit_request(outsider("g"), "s", 0, p->offset++));
    }
}

/* ---- running the probes ---- */

static inline struct probe *add_probe(const char *name, void (*poll)(struct probe *p),
                                      unsigned node, unsigned shard)
{
    CHECK(load.n_probes < LOAD_PROBES_MAX);
    struct probe *p = &load.probes[load.n_probes++];
    *p = (struct probe){.name = name, .poll = poll, .node = node, .shard = shard};
    return p;
}

static inline void register_consumer(const char *name, char arn[1024])
{
    char body[200];
    sprintf(body,
            "{\"StreamARN\":\"arn:aws:kinesis:us-east-1:000000000000:stream/s\","
            "\"ConsumerName\":\"%s\"}",
            name);
    member(call(load.w, 200, "RegisterStreamConsumer", body), "ConsumerARN", arn);
}

static inline void add_native_probes(void)
{
    char arn[1024];
    struct sluice_client *client;
    const struct sluice_client_options options = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    const struct sluice_position start = {.kind = SLUICE_TRIM_HORIZON};
    register_consumer("native", arn);
    CHECK(sluice_client_open(load.w->env, &options, &client) == 0);
    CHECK(sluice_producer_open(client, "s", &(struct sluice_producer_options){0}, &load.producer) ==
          0);
    for (unsigned i = 0; i < LOAD_SHARDS; i++) {
        struct sluice_reader *reader;
        struct sluice_subscription *subscription;
        load.writers[i] = add_probe("native put", poll_native_put, 0, i);
        load.workers[i] = add_probe("application", NULL, 0, i);
        const struct sluice_reader_options read = {.records = native_read,
                                                   .ended = native_read_ended,
                                                   .user = add_probe("native read", NULL, 0, i)};
        const struct sluice_subscription_options push = {.consumer = "native",
                                                         .pushed = native_pushed,
                                                         .ended = native_push_ended,
                                                         .user =
                                                             add_probe("native push", NULL, 0, i)};
        CHECK(sluice_reader_open(client, "s", i, &start, &read, &reader) == 0);
        CHECK(sluice_subscription_open(client, "s", i, &start, &push, &subscription) == 0);
    }
    struct sluice_consumer *consumer;
    const struct sluice_consumer_options application = {
        .application = "a", .streams = "s", .process_records = worker_process};
    CHECK(sluice_consumer_open(client, &application, &consumer) == 0);
}

static inline void add_kinesis_probes(unsigned node)
{
    struct probe *first = add_probe("PutRecords", poll_put_records, node, 0);
    add_probe("AddTagsToStream", poll_add_tags, node, 0)->needs_controller = true;
    char text[200];
    sprintf(text, "c%u", node);
    register_consumer(text, add_probe("SubscribeToShard", poll_subscribe, node, node)->token);
    for (unsigned i = 0; i < LOAD_SHARDS; i++) {
        sprintf(text, "{\"StreamName\":\"s\",\"ShardId\":\"%u\",\"ShardIteratorType\":\"LATEST\"}",
                i);
        member(call(load.w, 200, "GetShardIterator", text), "ShardIterator",
               add_probe("GetRecords", poll_get_records, node, i)->token);
    }
    for (struct probe *p = first; p < load.probes + load.n_probes; p++) {
        p->needs_ready_node = true;
    }
}

static inline void add_kafka_probes(unsigned node)
{
    add_probe("OffsetCommit", poll_commit, node, 0);
    for (unsigned i = 0; i < LOAD_SHARDS; i++) {
        add_probe("Fetch", poll_fetch, node, i);
        struct probe *p = add_probe("Produce", poll_produce, node, i);
        struct kafka_client *c = kafka_dial(load.w, node);
        struct kafka_init_producer_id_request *q = KAFKA_NEW(c, init_producer_id_request);
        q->transactional_id = NULL;
        const struct kafka_init_producer_id_response *r = KAFKA_CALL(c, 4, q);
        p->producer = r->producer_id;
        p->record = new_records(1);
        p->connections[node] = c;
    }
}

static inline bool is_node_ready(const struct world *w, unsigned node)
{
    char reason[ERR_MAX];
    return w->nodes[node].node != NULL && node_ready(w->nodes[node].node, reason);
}

static inline void load_poll(void)
{
    bool ready[NODES];
    run_ms(load.w, LOAD_POLL_MS);
    for (unsigned i = 0; i < NODES; i++) {
        ready[i] = is_node_ready(load.w, i);
    }
    for (struct probe *p = load.probes; p < load.probes + load.n_probes; p++) {
        if ((p->needs_ready_node && !ready[p->node]) ||
            (p->needs_controller && load.without_controller)) {
            probe_progress(p);
        }
        if (p->poll != NULL) {
            p->poll(p);
        }
        p->longest_stall_ms = max_u64(p->longest_stall_ms, now_ms(load.w) - p->progress_ms);
    }
}

/* Returns false, and prints the probes, if any has stalled for longer since the last call. */
static inline bool load_stalled_at_most(uint64_t limit_ms)
{
    bool all = true;
    for (struct probe *p = load.probes; p < load.probes + load.n_probes; p++) {
        if (p->longest_stall_ms > limit_ms || getenv("STALLS") != NULL) {
            fprintf(stderr, "%s at node %u, shard %u: stalled for %llu ms\n", p->name, p->node + 1,
                    p->shard, (unsigned long long)p->longest_stall_ms);
        }
        all = all && p->longest_stall_ms <= limit_ms;
        p->longest_stall_ms = 0;
    }
    return all;
}

/* Checks that all acknowledged records reach the readers. */
static inline void load_check_records(void)
{
    static bool expected[LOAD_RECORDS_MAX];
    memcpy(expected, load.acknowledged, sizeof expected);
    run_ms(load.w, 1000);
    for (uint32_t i = 0; i < load.n_records; i++) {
        CHECK(load.stored[i] || !expected[i]);
    }
}

/* Enables the ports. A story's own `tune` function must call this. */
static inline void all_ports_on(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    endpoint(s, node);
}

/* Starts the cluster and the probes, and returns when all of them make progress. */
static inline void load_open(struct world *w, unsigned nodes)
{
    load.w = w;
    w->tune = w->tune != NULL ? w->tune : all_ports_on;
    kafka_world_open(w, nodes);
    create_shards(w, 0, "s", LOAD_SHARDS, 3);
    run_ms(w, 200);
    add_native_probes();
    for (unsigned i = 0; i < nodes; i++) {
        add_kinesis_probes(i);
        add_kafka_probes(i);
    }
    uint64_t began_ms = now_ms(w);
    for (struct probe *p = load.probes; p < load.probes + load.n_probes; p++) {
        while (p->progress_ms < began_ms) {
            CHECK(now_ms(w) < began_ms + 20000);
            load_poll();
        }
    }
    for (struct probe *p = load.probes; p < load.probes + load.n_probes; p++) {
        p->longest_stall_ms = 0;
    }
}

#endif
