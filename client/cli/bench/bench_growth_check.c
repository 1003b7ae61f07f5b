/* Reads back the records of `sluice bench growth`, and checks that each acknowledged record appears
 * once and that per-key order is preserved. Shards are read in order of their numbers, so parents
 * come before children. */
#include <stdlib.h>

#include "client/cli/bench/bench_growth.h"

struct growth_checker {
    struct growth_bench *g;
    uint64_t *next; /* for each key, the lowest record number that may come next */
    bool ended;
};

static void check_record(struct growth_checker *k, const struct batch_record *r)
{
    struct growth_bench *g = k->g;
    if (r->data_len < GROWTH_STAMP) {
        bench_errors(&g->b, 1, "the stream contains a record that this run did not write");
        return;
    }
    uint64_t i = get_u64(r->data);
    uint32_t key = get_u32(r->data + 8);
    if (i >= g->n_records || key >= g->keys || key != g->records[i].key) {
        bench_errors(&g->b, 1, "the stream contains a record that this run did not write");
        return;
    }
    g->duplicated += g->records[i].seen;
    g->out_of_order += i < k->next[key] && !g->records[i].seen;
    g->records[i].seen = true;
    k->next[key] = max_u64(k->next[key], i + 1);
}

static void on_records(struct sluice_reader *r, const struct sluice_records *batch, void *user)
{
    (void)r;
    for (size_t i = 0; i < batch->n; i++) {
        check_record(user, &batch->v[i]);
    }
}

static void on_read_end(struct sluice_reader *r, const struct sluice_read_end *end, void *user)
{
    struct growth_checker *k = user;
    (void)r;
    if (end->code != 0) {
        bench_error(&k->g->b, end->code, end->message);
    }
    k->ended = true;
    env_stop(k->g->b.cli->env);
}

static int read_shard(struct growth_checker *k, uint32_t shard)
{
    struct bench *b = &k->g->b;
    const struct sluice_position from = {.kind = SLUICE_TRIM_HORIZON};
    const struct sluice_reader_options o = {.no_follow = true,
                                            .timeout_ms = 60000,
                                            .records = on_records,
                                            .ended = on_read_end,
                                            .user = k};
    struct sluice_reader *reader;
    int code = sluice_reader_open(b->cli->client, b->stream, shard, &from, &o, &reader);
    if (code != 0) {
        return cli_failed(b->cli, "bench growth", code, SLUICE_REJECTED, "", "");
    }
    k->ended = false;
    while (!k->ended) {
        env_uv_run(b->cli->env);
    }
    sluice_reader_close(reader);
    return 0;
}

static int by_number(const void *a, const void *b)
{
    const Sluice__ShardInfo *x = *(Sluice__ShardInfo *const *)a;
    const Sluice__ShardInfo *y = *(Sluice__ShardInfo *const *)b;
    return (x->shard > y->shard) - (x->shard < y->shard);
}

static void report_violations(struct growth_bench *g)
{
    for (uint64_t i = 0; i < g->n_records; i++) {
        g->lost += g->records[i].acked && !g->records[i].seen;
    }
    if (g->lost > 0) {
        bench_errors(&g->b, g->lost, "acknowledged records were lost");
    }
    if (g->duplicated > 0) {
        bench_errors(&g->b, g->duplicated, "records were stored twice");
    }
    if (g->out_of_order > 0) {
        bench_errors(&g->b, g->out_of_order, "records with the same key are out of order");
    }
}

int growth_check(struct growth_bench *g)
{
    Sluice__StreamReply *reply;
    int status = cli_describe(g->b.cli, g->b.stream, &reply);
    if (status != 0) {
        return status;
    }
    Sluice__StreamInfo *s = reply->stream;
    qsort(s->shards, s->n_shards, sizeof *s->shards, by_number);
    struct growth_checker k = {.g = g, .next = xcalloc(g->keys, sizeof *k.next)};
    unsigned split_children = 0;
    for (size_t i = 0; i < s->n_shards && status == 0; i++) {
        split_children += s->shards[i]->n_parents == 1;
        g->merges += s->shards[i]->n_parents == 2;
        status = read_shard(&k, s->shards[i]->shard);
    }
    g->splits = split_children / 2;
    free(k.next);
    cli_free(reply);
    if (status == 0) {
        report_violations(g);
    }
    return status;
}
