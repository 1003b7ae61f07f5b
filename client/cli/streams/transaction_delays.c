/* Finds the transactions that delay a stream's readers. The shards report them, so this needs no
 * coordinator. */
#include "client/cli/streams/transaction.h"
#include "client/common/json_values.h"
#include "client/lib/undecided.h"
#include "proto/utf8.h"

enum { POSITION_TIMEOUT_MS = 2000, LINES_MAX = 10 };

struct delay_query {
    struct env *env;
    size_t *n_pending;
    uint32_t shard;
    json_t *delay;
};

static json_t *describe_delay(uint32_t shard, const Sluice__PositionReply *p)
{
    const Sluice__OpenTransaction *first = undecided_find_oldest(p);
    if (first == NULL) {
        return NULL;
    }
    return json_pack("{s:I, s:o, s:I, s:I}", "shard", (json_int_t)shard, "transaction",
                     json_utf8_or_ascii(first->transactional_id), "began_ms",
                     (json_int_t)first->began_ms, "records", (json_int_t)p->unstable);
}

static void on_position(const struct sluice_result *r, void *user)
{
    struct delay_query *q = user;
    if (r->code == 0) {
        q->delay = describe_delay(q->shard, (const Sluice__PositionReply *)r->reply);
    }
    if (--*q->n_pending == 0) {
        env_stop(q->env);
    }
}

json_t *transaction_find_delays(struct cli *c, const Sluice__StreamInfo *s)
{
    struct delay_query *queries = xcalloc(s->n_shards + 1, sizeof *queries);
    size_t n_pending = 0;
    for (size_t i = 0; i < s->n_shards; i++) {
        Sluice__Position m = SLUICE__POSITION__INIT;
        m.shard = s->shards[i]->shard;
        m.kind = SLUICE__POSITION__KIND__LATEST;
        m.with_transactions = true;
        const struct sluice_call_options o = {
            .stream = s->name, .shard = m.shard, .timeout_ms = POSITION_TIMEOUT_MS};
        queries[i] = (struct delay_query){c->env, &n_pending, m.shard, NULL};
        if (s->shards[i]->unstable > 0 &&
            sluice_call(c->client, FRAME_POSITION, &m.base, &o, on_position, &queries[i]) == 0) {
            n_pending++;
        }
    }
    while (n_pending > 0) {
        env_uv_run(c->env);
    }
    json_t *delays = json_array();
    for (size_t i = 0; i < s->n_shards; i++) {
        if (queries[i].delay != NULL) {
            json_array_append_new(delays, queries[i].delay);
        }
    }
    free(queries);
    return delays;
}

void transaction_print_delays(const json_t *delays)
{
    size_t n = json_array_size(delays);
    for (size_t i = 0; i < min_u64(n, LINES_MAX); i++) {
        const json_t *d = json_array_get(delays, i);
        char *id = xstrdup(json_string_value(json_object_get(d, "transaction"))), began[32];
        utf8_tame(id, strlen(id), "");
        cli_time_text((uint64_t)json_integer_value(json_object_get(d, "began_ms")), began);
        long long records = json_integer_value(json_object_get(d, "records"));
        printf("delayed     %lld record%s in shard %lld since %s, by transaction %s\n", records,
               records == 1 ? "" : "s", json_integer_value(json_object_get(d, "shard")), began, id);
        free(id);
    }
    if (n > LINES_MAX) {
        printf("delayed     %zu shards in all; -o json lists them\n", n);
    }
}
