/* records_last.c: see records_last.h. */
#include "client/cli/records/records_last.h"

#include <stdlib.h>

#include "client/cli/records/records_select.h"
#include "client/lib/held_shards.h"

enum { LAST_MAX = 1000000, READ_TIMEOUT_MS = 60000, SPARE_RUNS = 1024 };

/* Records with consecutive offsets and the same arrival time. */
struct last_run {
    uint64_t time_ms, offset, n;
    struct last_shard *shard;
};

struct last_shard {
    struct last_search *search;
    uint32_t id;
    struct sluice_reader *reader; /* not NULL while a window is being read */
    uint64_t begin, end;          /* of the latest window; nothing before it has been read */
    uint64_t size;                /* of the next window */
    uint64_t start;               /* the offset of its oldest selected record, or else its end */
    uint64_t oldest_ms;           /* the arrival time of the oldest record that was read */
    bool has_end;
    bool has_surplus; /* one of its records is too old, and so are all before that one */
};

struct last_search {
    struct records *records;
    struct last_shard *shards;
    size_t n_shards, n_reading;
    struct last_run *runs;
    size_t n_runs, runs_max;
    uint64_t n_selected;
    int status;
};

int records_last_parse(struct records *g)
{
    struct cli *c = g->cli;
    g->by_last = cli_value(c, "last") != NULL;
    if (!cli_number(c, "last", 0, 0, LAST_MAX, &g->last)) {
        return CLI_USAGE;
    }
    if (g->by_last && (g->by_offset || cli_value(c, "start") != NULL)) {
        return cli_usage(c, "--last cannot be combined with --start or --offset");
    }
    if (g->by_last) { /* for the shards that are created later */
        g->from.kind = SLUICE_TRIM_HORIZON;
    }
    return CLI_DONE;
}

/* ---- selecting ---- */

/* Sorts in the reverse order of the output (client/common/merge.h). */
static int run_compare(const void *left, const void *right)
{
    const struct last_run *a = left, *b = right;
    return a->time_ms != b->time_ms ? (a->time_ms < b->time_ms ? 1 : -1)
           : a->shard != b->shard   ? (a->shard->id < b->shard->id ? 1 : -1)
                                    : (a->offset < b->offset) - (a->offset > b->offset);
}

/* Discards all records but the last ones. */
static void runs_select(struct last_search *s)
{
    size_t kept = 0;
    qsort(s->runs, s->n_runs, sizeof *s->runs, run_compare);
    s->n_selected = 0;
    for (size_t i = 0; i < s->n_runs; i++) {
        struct last_run *run = &s->runs[i];
        uint64_t n = min_u64(run->n, s->records->last - s->n_selected);
        run->shard->has_surplus |= n < run->n;
        run->offset += run->n - n;
        run->n = n;
        s->n_selected += n;
        kept += n > 0;
    }
    s->n_runs = kept;
    for (size_t i = 0; kept > 0 && s->n_selected == s->records->last && i < s->n_shards; i++) {
        s->shards[i].has_surplus |= s->shards[i].oldest_ms < s->runs[kept - 1].time_ms;
    }
}

/* ---- reading ---- */

static void window_close(struct last_shard *x)
{
    sluice_reader_close(x->reader);
    x->reader = NULL;
    if (--x->search->n_reading == 0) {
        env_stop(x->search->records->cli->env);
    }
}

static void search_fail(struct last_shard *x, int code, const char *message)
{
    struct last_search *s = x->search;
    if (s->status == CLI_DONE) {
        s->status = CLI_FAILED;
        s->records->failed_code = code;
        snprintf(s->records->failed_message, sizeof s->records->failed_message, "%s", message);
        snprintf(s->records->failed_what, sizeof s->records->failed_what, "%s: shard %u",
                 s->records->cli->command->noun, x->id);
    }
}

static void on_records(struct sluice_reader *r, const struct sluice_records *b, void *user)
{
    (void)r;
    struct last_shard *x = user;
    struct last_search *s = x->search;
    const uint64_t first = b->v[0].offset;
    x->oldest_ms = min_u64(x->oldest_ms, b->time_ms);
    for (size_t i = 0, n; i < b->n && first + i < x->end; i += n + 1) {
        n = 0;
        while (i + n < b->n && first + i + n < x->end && records_select_any(s->records, b, i + n)) {
            n++;
        }
        if (s->n_runs == s->runs_max) {
            runs_select(s);
        }
        s->runs[s->n_runs] =
            (struct last_run){.time_ms = b->time_ms, .offset = first + i, .n = n, .shard = x};
        s->n_runs += n > 0;
    }
    if (first + b->n >= x->end) {
        window_close(x);
    }
}

static void window_open(struct last_shard *x);

static void on_end(struct sluice_reader *r, const struct sluice_read_end *end, void *user)
{
    (void)r;
    struct last_shard *x = user;
    bool precedes_horizon =
        end->code == SLUICE_E_EXPIRED && x->begin > 0 && end->next_offset == x->begin;
    if (end->code != 0 && !precedes_horizon) {
        search_fail(x, end->code, end->message);
    } else if (!x->has_end) {
        x->has_end = true;
        x->begin = x->start = end->next_offset;
    }
    window_close(x);
    if (precedes_horizon) {
        x->begin = 0;
        window_open(x);
    }
}

/* The first read of a shard only finds its end. */
static void window_open(struct last_shard *x)
{
    const struct cli *c = x->search->records->cli;
    const struct sluice_position from = {.kind = !x->has_end     ? SLUICE_LATEST
                                                 : x->begin == 0 ? SLUICE_TRIM_HORIZON
                                                                 : SLUICE_AT_OFFSET,
                                         .offset = x->begin};
    const struct sluice_reader_options o = {.no_follow = true,
                                            .timeout_ms = READ_TIMEOUT_MS,
                                            .records = on_records,
                                            .ended = on_end,
                                            .user = x};
    int code = sluice_reader_open(c->client, c->words[0], x->id, &from, &o, &x->reader);
    if (code != 0) {
        search_fail(x, code, "");
    } else {
        records_set_required(x->search->records, x->reader);
    }
    x->search->n_reading += code == 0;
}

/* Reads another window of each shard that needs one. Returns false if none did, or on failure. */
static bool search_step(struct last_search *s)
{
    for (struct last_shard *x = s->shards; x < s->shards + s->n_shards; x++) {
        if (!x->has_end) {
            window_open(x);
        } else if (x->begin > 0 && !x->has_surplus) {
            x->end = x->begin;
            x->begin -= min_u64(x->size, x->begin);
            x->size = min_u64(x->size, UINT64_MAX / 2) * 2;
            window_open(x);
        }
    }
    bool has_read = s->n_reading > 0;
    while (s->n_reading > 0) {
        env_uv_run(s->records->cli->env);
    }
    runs_select(s);
    return has_read && s->status == CLI_DONE && !s->records->key_failed;
}

/* ---- the result ---- */

static bool shard_is_read(const struct records *g, const Sluice__ShardInfo *shard)
{
    if (!g->whole) {
        return shard->shard == g->only;
    }
    return shard->unstable != HELD_BY_ANCESTOR && records_select_shard(g, shard) &&
           (!g->by_partition || (shard->has_base && shard->partition == g->partition));
}

/* A shard that is printed in full starts at its oldest record, which may expire at any moment. */
static void starts_store(struct last_search *s)
{
    struct records *g = s->records;
    for (size_t i = 0; i < s->n_runs; i++) {
        s->runs[i].shard->start = min_u64(s->runs[i].shard->start, s->runs[i].offset);
    }
    g->starts = xcalloc(s->n_shards + 1, sizeof *g->starts);
    for (const struct last_shard *x = s->shards; x < s->shards + s->n_shards; x++) {
        if (x->has_surplus) {
            g->starts[g->n_starts++] = (struct records_start){.shard = x->id, .offset = x->start};
        }
    }
}

int records_last_find(struct records *g, const Sluice__StreamInfo *info, bool *is_empty)
{
    struct last_search s = {.records = g, .runs_max = 2 * g->last + SPARE_RUNS};
    s.runs = xcalloc(s.runs_max, sizeof *s.runs);
    s.shards = xcalloc(info->n_shards + 1, sizeof *s.shards);
    for (size_t i = 0; i < info->n_shards; i++) {
        if (shard_is_read(g, info->shards[i])) {
            s.shards[s.n_shards++] = (struct last_shard){
                .search = &s, .id = info->shards[i]->shard, .oldest_ms = UINT64_MAX};
        }
    }
    for (size_t i = 0; i < s.n_shards; i++) {
        s.shards[i].size = g->last / s.n_shards + 1;
    }
    while (search_step(&s)) {
    }
    starts_store(&s);
    /* Without shards, the caller reports why. */
    *is_empty = !g->follow && s.n_shards > 0 && s.n_selected == 0;
    /* The limit excludes records that arrive from now on, but it would count within aggregates. */
    if (!g->follow && !g->apart && (g->limit == 0 || g->limit > s.n_selected)) {
        g->limit = s.n_selected;
    }
    free(s.runs);
    free(s.shards);
    if (s.status != CLI_DONE) {
        cli_failed(g->cli, g->failed_what, g->failed_code, SLUICE_REJECTED, g->failed_message, "");
    }
    return g->key_failed ? CLI_FAILED : s.status;
}

uint64_t records_last_get_start(const struct records *g, uint32_t shard)
{
    for (size_t i = 0; i < g->n_starts; i++) {
        if (g->starts[i].shard == shard) {
            return g->starts[i].offset;
        }
    }
    return CLI_NO_OFFSET;
}
