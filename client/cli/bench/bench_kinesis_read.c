/* The requests of `sluice bench read --kinesis`. Each connection reads one shard from its oldest
 * record to its end, and then takes the next unread shard. */
#include "client/cli/bench/bench_kinesis.h"

#include "client/common/kinesis_answer.h"

int kinesis_read_list_shards(struct kinesis_bench *k)
{
    const struct kinesis_connection *c = &k->connections[0];
    k->shards = json_array();
    for (json_t *request = json_pack("{s:s}", "StreamName", k->b.stream); request != NULL;) {
        char *body = json_dumps(request, JSON_COMPACT);
        json_decref(request);
        unsigned status = kinesis_call(k, "ListShards", body);
        free(body);
        if (status != 200) {
            return kinesis_call_failed(k, "ListShards", status);
        }
        json_t *page = json_loadb(c->answer, c->answer_n, 0, NULL);
        json_array_extend(k->shards, json_object_get(page, "Shards"));
        const char *token = json_string_value(json_object_get(page, "NextToken"));
        request = token != NULL ? json_pack("{s:s}", "NextToken", token) : NULL;
        json_decref(page);
    }
    return json_array_size(k->shards) > 0 ? 0 : cli_error("bench: ListShards returned no shards");
}

static void fail_read(struct kinesis_bench *k, const char *message)
{
    bench_errors(&k->b, 1, message);
    bench_stop(&k->b);
}

void kinesis_read_send(struct kinesis_connection *c)
{
    struct kinesis_bench *k = c->k;
    if (c->shard == NULL && k->shards_begun < json_array_size(k->shards)) {
        const json_t *shard = json_array_get(k->shards, k->shards_begun++);
        c->shard = json_string_value(json_object_get(shard, "ShardId"));
        c->iterator[0] = '\0';
        c->taken_ns = env_clock_ns(k->b.cli->env);
        if (c->shard == NULL || strlen(c->shard) > KINESIS_ITERATOR_MAX) {
            fail_read(k, "ListShards returned an invalid shard ID");
            return;
        }
    }
    if (c->shard == NULL) {
        return;
    }
    if (c->iterator[0] == '\0') {
        kinesis_send(c, "GetShardIterator",
                     kinesis_write_get_iterator(k->cbor, k->b.stream, c->shard, c->body));
    } else {
        k->requests++;
        kinesis_send(c, "GetRecords",
                     kinesis_write_get_records(k->cbor, c->iterator, (unsigned)k->batch, c->body));
    }
}

static void count_record(void *user, const uint8_t *data, size_t n)
{
    struct bench *b = user;
    (void)data;
    if (b->counted < b->records) {
        b->counted++;
        b->counted_bytes += n;
    }
}

bool kinesis_read_receive(struct kinesis_connection *c, const struct http_answer *a)
{
    struct kinesis_bench *k = c->k;
    struct bench *b = &k->b;
    uint64_t now = env_clock_ns(b->cli->env);
    if (b->done || !k->running) {
        return true;
    }
    if (a->status != 200) {
        char type[64], message[200], error[300];
        kinesis_error_read(k->cbor, a->body, a->n, type, message);
        if (kinesis_throttled(type) && now - c->taken_ns < KINESIS_THROTTLED_MS * 1000000ULL) {
            k->throttled++;
            return false;
        }
        snprintf(error, sizeof error, "%u %s: %s", a->status, type, message);
        fail_read(k, error);
        return true;
    }
    struct kinesis_page page = {.on_record = count_record, .user = b, .scratch = &k->scratch};
    if (!kinesis_page_read(k->cbor, a->body, a->n, &page)) {
        fail_read(k, "a response is malformed");
        return true;
    }
    if (c->iterator[0] != '\0') {
        histogram_add(b->latency, now - c->taken_ns);
    }
    c->taken_ns = now;
    c->tries = 0;
    memcpy(c->iterator, page.iterator, sizeof c->iterator);
    if (page.iterator[0] == '\0' || (page.caught_up && page.records == 0)) {
        c->shard = NULL;
        k->shards_ended++;
    }
    if (b->counted == b->records) {
        bench_stop(b);
    } else if (k->shards_ended == json_array_size(k->shards)) {
        fail_read(k, "the stream has too few records; write them with 'sluice bench put'");
    }
    return true;
}
