/* probe_kafka.c: Produce and Fetch. Like Kafka's clients, a probe uses the leader that Metadata
 * names, and requests Metadata again only after an error. */
#include "tests/sim/operator/probes.h"

#define CHECK sluice_assert
#include "tests/unit/server/kafka/kafka_batches.h"

enum { METADATA_VERSION = 12, KAFKA_PORT = 9092, PRODUCE_TIMEOUT_MS = 30000 };

struct kafka_probe {
    struct kafka_client *client;     /* NULL: there is no connection */
    const struct world_node *server; /* NULL once the probe has given the connection up */
    const struct world_node *next;   /* the leader, to dial when this connection has closed */
    bool at_leader;                  /* otherwise the connection is for Metadata */
    bool in_flight;
    uint64_t sent_at;
};

/* The probe owns the client until it has hung up and the connection has closed. */
static void connection_closed(struct env_conn *conn)
{
    conn->user = NULL;
}

static void dial(struct probe *p, const struct world_node *server, bool at_leader)
{
    static const struct env_conn_ops ops = {.connected = kafka_client_connected,
                                            .read = kafka_client_read,
                                            .closed = connection_closed};
    struct kafka_probe *state = p->state;
    struct kafka_client *c = xmalloc(sizeof *c);
    *c = (struct kafka_client){.client_id = "probe", .conn = {.ops = &ops, .user = c}};
    arena_init(&c->arena, SIZE_MAX);
    *state = (struct kafka_probe){
        .client = c, .server = server, .at_leader = at_leader, .sent_at = operator_now(p->op)};
    sluice_assert(env_connect(p->env, &c->conn, sim_host_name(server->host), KAFKA_PORT) == 0);
}

static void free_client(struct kafka_client *c)
{
    arena_deinit(&c->arena);
    out_free(&c->input);
    free(c->sent);
    free(c);
}

static void give_up(struct probe *p, const char *what, int code)
{
    struct kafka_probe *state = p->state;
    probe_failed(p, "%s: %s (%d)", sim_host_name(state->server->host), what, code);
    state->server = NULL;
    kafka_hang_up(state->client);
}

/* ---- Metadata ---- */

static void send_metadata(struct kafka_client *c)
{
    struct kafka_metadata_request *q = KAFKA_NEW(c, metadata_request);
    q->allow_auto_topic_creation = false;
    KAFKA_ARENA_ARRAY(&c->arena, q, topics, 1)->name = PROBE_STREAM;
    KAFKA_SEND(c, METADATA_VERSION, q);
}

/* Returns NULL if the response names no leader, or lacks its address. */
static const struct world_node *find_leader(const struct probe *p,
                                            const struct kafka_metadata_response *r)
{
    int32_t leader = -1;
    for (int32_t i = 0; i < r->topics->n_partitions; i++) {
        if (r->topics->partitions[i].partition_index == (int32_t)p->shard) {
            leader = r->topics->partitions[i].leader_id;
        }
    }
    for (int32_t i = 0; i < r->n_brokers; i++) {
        FOR_EACH_MACHINE(p->op, n)
        {
            if (r->brokers[i].node_id == leader &&
                strcmp(r->brokers[i].host, sim_host_name(n->host)) == 0) {
                return n;
            }
        }
    }
    return NULL;
}

static void handle_metadata(struct probe *p, const struct kafka_metadata_response *r)
{
    struct kafka_probe *state = p->state;
    const struct world_node *leader = find_leader(p, r);
    if (leader == NULL) {
        give_up(p, "Metadata names no leader", r->topics->error_code);
        return;
    }
    operator_log(p->op, "%s of shard %u: %s names %s", p->kind->name, p->shard,
                 sim_host_name(state->server->host), sim_host_name(leader->host));
    state->next = leader;
    p->send_at = 0;
    kafka_hang_up(state->client);
}

/* ---- Produce and Fetch ---- */

static void send_produce(struct probe *p, struct kafka_client *c)
{
    struct out_buffer fields = {0};
    out_field(&fields, NULL, 0);
    out_field(&fields, &p->value, sizeof p->value);
    out_u8(&fields, 0);
    struct test_batch batch = {0};
    add_record(&batch, SIM_WALL_START_MS, (struct kafka_bytes){fields.data, fields.len});
    struct kafka_bytes records = encode_batch(batch);

    struct kafka_produce_request *q = KAFKA_NEW(c, produce_request);
    q->acks = -1;
    q->timeout_ms = PRODUCE_TIMEOUT_MS;
    KAFKA_ARENA_ARRAY(&c->arena, q, topic_data, 1)->name = PROBE_STREAM;
    *KAFKA_ARENA_ARRAY(&c->arena, q->topic_data, partition_data, 1) =
        (struct kafka_produce_request_partition_data){(int32_t)p->shard, records};
    KAFKA_SEND(c, PRODUCE_VERSION, q);
    free((void *)records.data);
    out_free(&batch.records);
    out_free(&fields);
}

static void handle_produce(struct probe *p, const struct kafka_produce_response *r)
{
    const struct kafka_produce_response_partition *outcome = r->responses->partition_responses;
    if (outcome->error_code != 0) {
        give_up(p, "Produce failed", outcome->error_code);
    } else {
        probe_acknowledged(p, (uint64_t)outcome->base_offset);
    }
}

static void send_fetch(struct probe *p, struct kafka_client *c)
{
    struct kafka_fetch_request *q = KAFKA_NEW(c, fetch_request);
    q->min_bytes = 1;
    q->max_wait_ms = PROBE_PAUSE_MS;
    KAFKA_ARENA_ARRAY(&c->arena, q, topics, 1)->topic = PROBE_STREAM;
    struct kafka_fetch_request_partition *partition =
        KAFKA_ARENA_ARRAY(&c->arena, q->topics, partitions, 1);
    partition->partition = (int32_t)p->shard;
    partition->fetch_offset = (int64_t)p->next_offset;
    partition->partition_max_bytes = 1 << 20;
    KAFKA_SEND(c, FETCH_VERSION, q);
}

static void handle_fetch(struct probe *p, const struct kafka_fetch_response *r)
{
    struct fetched f = fetched_of(r, 0);
    if (f.error == KAFKA_E_OFFSET_OUT_OF_RANGE) { /* a consumer would reset its position */
        operator_fail(p->op, ANOMALY_GAP, "Fetch of shard %u: offset out of range", p->shard);
    } else if (f.error != 0) {
        give_up(p, "Fetch failed", f.error);
    }
    for (size_t i = 0; i < f.n; i++) {
        struct cursor fields = {.p = f.records[i].fields.data, .left = f.records[i].fields.len};
        int64_t key_len = (int64_t)unzigzag(cursor_varint(&fields));
        cursor_take(&fields, key_len > 0 ? (size_t)key_len : 0);
        size_t len = unzigzag(cursor_varint(&fields));
        if ((uint64_t)f.records[i].offset >= p->next_offset) {
            probe_received(p, (uint64_t)f.records[i].offset, cursor_take(&fields, len), len);
        }
    }
    free(f.records);
}

/* ---- the connection ---- */

static void step_connected(struct probe *p)
{
    struct kafka_probe *state = p->state;
    struct kafka_client *c = state->client;
    const void *response = state->in_flight ? c->sent[c->n_sent].response : NULL;
    if (response != NULL) {
        state->in_flight = false;
        if (!state->at_leader) {
            handle_metadata(p, response);
        } else if (p->kind->reads) {
            handle_fetch(p, response);
        } else {
            handle_produce(p, response);
        }
        arena_deinit(&c->arena);
        arena_init(&c->arena, SIZE_MAX);
    } else if (state->in_flight || !c->connected) {
        if (probe_timed_out(p, state->server, state->sent_at)) {
            give_up(p, "timed out", 0);
        }
    } else if (!state->at_leader || probe_is_due(p)) {
        state->in_flight = true;
        state->sent_at = operator_now(p->op);
        if (!state->at_leader) {
            send_metadata(c);
        } else if (p->kind->reads) {
            send_fetch(p, c);
        } else {
            send_produce(p, c);
        }
    }
}

static void step(struct probe *p)
{
    struct kafka_probe *state = p->state;
    struct kafka_client *c = state->client;
    if (c != NULL && !c->ended) {
        step_connected(p);
    } else if (c != NULL && c->conn.user == NULL) {
        const struct world_node *leader = state->next;
        if (leader == NULL && state->server != NULL) {
            give_up(p, "the connection has ended", 0);
        }
        free_client(c);
        state->client = NULL;
        if (leader != NULL) {
            dial(p, leader, true);
        }
    } else if (c == NULL && operator_now(p->op) >= p->send_at) {
        dial(p, probe_endpoint(p), false);
    }
}

const struct probe_kind probe_kafka_produce = {"Produce", false, sizeof(struct kafka_probe), step};
const struct probe_kind probe_kafka_fetch = {"Fetch", true, sizeof(struct kafka_probe), step};
