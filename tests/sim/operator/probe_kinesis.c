/* probe_kinesis.c: PutRecord and GetRecords, each on an HTTP/1.1 connection of its own. */
#include <jansson.h>

#include "proto/base64.h"
#include "proto/util/strbuf.h"
#include "tests/sim/operator/probes.h"
#include "tests/unit/server/aws/endpoint_request.h"

struct kinesis_probe {
    struct env_conn conn;
    struct env_write write;
    struct iovec iov;
    const struct world_node *server; /* NULL: no request is in flight */
    uint64_t sent_at;
    char request[2048];
    struct strbuf response;
    void (*handle)(struct probe *p, const json_t *body);
    char iterator[1024]; /* empty: none */
};

static void request_written(struct env_write *w)
{
    (void)w;
}

static void connected(struct env_conn *conn, int status)
{
    struct probe *p = conn->user;
    struct kinesis_probe *state = p->state;
    if (status != 0) {
        env_conn_close(conn);
        return;
    }
    env_conn_read(conn, true);
    state->write = (struct env_write){.iov = &state->iov, .n_iov = 1};
    env_conn_write(conn, &state->write, request_written);
}

static void received(struct env_conn *conn, void *data, ssize_t n)
{
    struct probe *p = conn->user;
    struct kinesis_probe *state = p->state;
    if (n > 0) {
        strbuf_add(&state->response, data, (size_t)n);
    } else {
        env_conn_close(conn);
    }
}

static void closed(struct env_conn *conn)
{
    struct probe *p = conn->user;
    struct kinesis_probe *state = p->state;
    char *response = strbuf_detach(&state->response);
    const char *body = strstr(response, "\r\n\r\n");
    json_t *json = body != NULL ? json_loads(body, 0, NULL) : NULL;
    if (json != NULL && strncmp(response, "HTTP/1.1 200", 12) == 0) {
        state->handle(p, json);
    } else {
        probe_failed(p, "%s: %s", sim_host_name(state->server->host),
                     body != NULL ? body + 4 : "no response");
    }
    state->server = NULL;
    json_decref(json);
    free(response);
}

/* Takes ownership of the body. */
static void send_request(struct probe *p, const char *operation, json_t *body,
                         void (*handle)(struct probe *p, const json_t *body))
{
    static const struct env_conn_ops ops = {
        .connected = connected, .read = received, .closed = closed};
    struct kinesis_probe *state = p->state;
    char *text = json_dumps(body, JSON_COMPACT);
    int len = endpoint_request(state->request, sizeof state->request, operation, text);
    sluice_assert((size_t)len < sizeof state->request);
    free(text);
    json_decref(body);
    state->iov = (struct iovec){state->request, (size_t)len};
    state->conn = (struct env_conn){.ops = &ops, .user = p};
    state->handle = handle;
    state->server = probe_endpoint(p);
    state->sent_at = operator_now(p->op);
    sluice_assert(env_connect(p->env, &state->conn, sim_host_name(state->server->host), 4567) == 0);
}

/* Ends a request that has timed out. Returns true if the next one may be sent. */
static bool may_send(struct probe *p)
{
    struct kinesis_probe *state = p->state;
    if (state->server != NULL && probe_timed_out(p, state->server, state->sent_at)) {
        env_conn_close(&state->conn);
    }
    return state->server == NULL && probe_is_due(p);
}

static const char *string_member(const json_t *object, const char *name)
{
    const char *value = json_string_value(json_object_get(object, name));
    sluice_assert(value != NULL);
    return value;
}

static uint64_t offset_of(const json_t *record)
{
    struct seqno number;
    sluice_assert(seqno_parse(string_member(record, "SequenceNumber"), &number));
    return number.offset;
}

static void handle_put(struct probe *p, const json_t *body)
{
    probe_acknowledged(p, offset_of(body));
}

static void step_put(struct probe *p)
{
    if (may_send(p)) {
        char data[16] = "";
        base64_encode(data, &p->value, sizeof p->value);
        send_request(
            p, "PutRecord",
            json_pack("{ss ss ss}", "StreamName", p->stream, "PartitionKey", p->key, "Data", data),
            handle_put);
    }
}

static void handle_iterator(struct probe *p, const json_t *body)
{
    struct kinesis_probe *state = p->state;
    snprintf(state->iterator, sizeof state->iterator, "%s", string_member(body, "ShardIterator"));
}

static void handle_records(struct probe *p, const json_t *body)
{
    struct kinesis_probe *state = p->state;
    const json_t *records = json_object_get(body, "Records");
    for (size_t i = 0; i < json_array_size(records); i++) {
        const json_t *record = json_array_get(records, i);
        const char *text = string_member(record, "Data");
        uint8_t data[32];
        size_t len = 0, bad_at;
        sluice_assert(strlen(text) <= sizeof data);
        sluice_assert(base64_decode(data, text, strlen(text), &len, &bad_at) == BASE64_OK);
        probe_received(p, offset_of(record), data, len);
    }
    p->ended = p->transactional && !json_is_string(json_object_get(body, "NextShardIterator"));
    if (!p->ended) {
        snprintf(state->iterator, sizeof state->iterator, "%s",
                 string_member(body, "NextShardIterator"));
    }
}

static void step_read(struct probe *p)
{
    struct kinesis_probe *state = p->state;
    if (!may_send(p)) {
        return;
    }
    if (state->iterator[0] != '\0') {
        send_request(p, "GetRecords", json_pack("{ss}", "ShardIterator", state->iterator),
                     handle_records);
        return;
    }
    char shard[32];
    snprintf(shard, sizeof shard, "shardId-%012u", p->shard);
    send_request(p, "GetShardIterator",
                 json_pack("{ss ss ss}", "StreamName", p->stream, "ShardId", shard,
                           "ShardIteratorType", "TRIM_HORIZON"),
                 handle_iterator);
}

const struct probe_kind probe_kinesis_put = {"PutRecord", false, sizeof(struct kinesis_probe),
                                             step_put};
const struct probe_kind probe_kinesis_read = {"GetRecords", true, sizeof(struct kinesis_probe),
                                              step_read};
