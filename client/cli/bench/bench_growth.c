/* sluice bench growth: measures how an on-demand stream scales under a load that keeps doubling.
 *
 * The load is open-loop: records are put at the level's rate, whether or not earlier ones were
 * acknowledged. The producer retries throttled records, so they are delayed, not lost. A key whose
 * load alone exceeds a shard could never catch up, so its records are skipped and counted while
 * HOT_WAITING of them are unacknowledged. */
#include "client/cli/bench/bench_growth.h"

#include <math.h>
#include <stdlib.h>

#include "proto/util/lower_bound.h"

enum {
    TICK_MS = 2,
    SECOND_MS = 1000,
    READY_MS = 60000,
    DRAIN_S = 300, /* seconds of samples kept after the last level */
    HOT_WAITING = 1000,
    KEY_TEXT = 16,
    RECORDS_MAX = 100000000
};

/* ---- keys ---- */

static void build_key_distribution(struct growth_bench *g)
{
    double sum = 0;
    g->key_cdf = xcalloc(g->keys, sizeof *g->key_cdf);
    g->waiting = xcalloc(g->keys, sizeof *g->waiting);
    for (uint64_t i = 0; i < g->keys; i++) {
        sum += pow((double)(i + 1), -g->exponent);
        g->key_cdf[i] = sum;
    }
    for (uint64_t i = 0; i < g->keys; i++) {
        g->key_cdf[i] /= sum;
    }
}

/* Returns the key number for a record. The choice is deterministic, so that runs are comparable. */
static uint32_t key_of(const struct growth_bench *g, uint64_t record)
{
    uint64_t x = (record + 1) * 0x9e3779b97f4a7c15ull;
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9ull;
    x = (x ^ (x >> 27)) * 0x94d049bb133111ebull;
    double wanted = (double)((x ^ (x >> 31)) >> 11) / 9007199254740992.0;
    return (uint32_t)LOWER_BOUND(i, g->keys - 1, g->key_cdf[i] <= wanted);
}

static uint32_t count_hot_keys(const struct growth_bench *g, double records_per_s)
{
    double size = (double)(g->b.record_size + KEY_TEXT);
    double most = fmin(g->shard_records_per_s, g->shard_bytes_per_s / size);
    uint32_t n = 0;
    while (n < g->keys &&
           records_per_s * (g->key_cdf[n] - (n > 0 ? g->key_cdf[n - 1] : 0)) > most) {
        n++;
    }
    return n;
}

/* ---- levels and seconds ---- */

static bool plan_levels(struct growth_bench *g)
{
    g->levels = xcalloc(GROWTH_LEVELS_MAX, sizeof *g->levels);
    double mb = (double)g->from;
    while (g->n_levels < GROWTH_LEVELS_MAX) {
        struct growth_level *l = &g->levels[g->n_levels++];
        l->mb_per_s = fmin(mb, (double)g->to);
        l->first = g->n_records;
        double records_per_s = l->mb_per_s * 1e6 / (double)g->b.record_size;
        l->records = (uint64_t)(records_per_s * (double)g->every_s);
        g->n_records += l->records;
        if (mb >= (double)g->to) {
            break;
        }
        mb *= 2;
    }
    if (g->n_records > RECORDS_MAX) {
        return false;
    }
    g->records = xcalloc(g->n_records, sizeof *g->records);
    g->n_seconds = growth_level_start_s(g, g->n_levels) + DRAIN_S;
    g->seconds = xcalloc(g->n_seconds, sizeof *g->seconds);
    return true;
}

static unsigned second_now(struct growth_bench *g, uint64_t now)
{
    uint64_t s = (now - g->b.load.start_ns) / 1000000000u;
    return (unsigned)min_u64(s, g->n_seconds - 1);
}

static struct growth_level *level_of(struct growth_bench *g, uint64_t record)
{
    unsigned i = 0;
    while (i + 1 < g->n_levels && record >= g->levels[i + 1].first) {
        i++;
    }
    return &g->levels[i];
}

static uint64_t due_ns(struct growth_bench *g, uint64_t record)
{
    const struct growth_level *l = level_of(g, record);
    double into = (double)(record - l->first) / (double)l->records * (double)g->every_s;
    double s = (double)growth_level_start_s(g, (unsigned)(l - g->levels)) + into;
    return g->b.load.start_ns + (uint64_t)(s * 1e9);
}

/* ---- the load ---- */

static void stop_at_end(struct growth_bench *g)
{
    if (g->sent == g->n_records && g->completed == g->sent && !g->poll_in_flight) {
        bench_stop(&g->b);
    }
}

static void put_done(const struct sluice_put_result *r, void *user)
{
    struct growth_bench *g = r->producer_user;
    struct bench *b = &g->b;
    struct growth_record *record = user;
    uint64_t now = bench_clock(b);
    g->completed++;
    g->waiting[record->key]--;
    if (r->code != 0) {
        bench_error(b, r->code, r->message);
    } else {
        struct growth_second *s = &g->seconds[second_now(g, now)];
        struct growth_level *l = level_of(g, (uint64_t)(record - g->records));
        bool hot = record->key < l->hot_keys;
        uint64_t took = now > record->due_ns ? now - record->due_ns : 0;
        record->acked = true;
        b->load.acked++;
        s->acked++;
        s->throttled += r->throttled > 0;
        s->hot += r->throttled > 0 && hot;
        histogram_add(b->load.latency, took);
        if (!hot) {
            histogram_add(&l->latency, took);
        }
    }
    stop_at_end(g);
}

/* Puts the next record. Returns false if the producer's buffer is full. */
static bool put_one(struct growth_bench *g, uint64_t now)
{
    struct growth_record *r = &g->records[g->sent];
    *r = (struct growth_record){.due_ns = due_ns(g, g->sent), .key = key_of(g, g->sent)};
    char key[KEY_TEXT];
    int key_len = snprintf(key, sizeof key, "user-%u", r->key + 1);
    uint8_t *data = bench_load_data(&g->b, g->sent);
    put_u64(data, g->sent);
    put_u32(data + 8, r->key);
    int code = 0;
    if (r->key < level_of(g, g->sent)->hot_keys && g->waiting[r->key] >= HOT_WAITING) {
        g->skipped++;
        g->completed++;
    } else {
        const struct sluice_record record = {
            .key = key, .key_len = (size_t)key_len, .data = data, .data_len = g->b.record_size};
        code = sluice_producer_put(g->producer, &record, put_done, r);
        if (code == SLUICE_E_BUSY) {
            g->full = true;
            return false;
        }
        g->waiting[r->key] += code == 0;
        g->completed += code != 0;
    }
    if (code != 0) {
        const char *message = "";
        sluice_producer_error(g->producer, &message);
        bench_error(&g->b, code, message);
    }
    g->seconds[second_now(g, now)].offered++;
    g->sent++;
    return true;
}

static void put_due(struct growth_bench *g)
{
    uint64_t now = env_clock_ns(g->b.cli->env);
    while (!g->full && g->sent < g->n_records && due_ns(g, g->sent) <= now && put_one(g, now)) {
    }
    stop_at_end(g);
}

static void on_pacer_timer(struct env_timer *t)
{
    struct growth_bench *g = container_of(t, struct growth_bench, pacer);
    put_due(g);
    if (g->sent < g->n_records) {
        env_timer_start_ms(t, TICK_MS);
    }
}

static void on_writable(struct sluice_producer *p, void *user)
{
    struct growth_bench *g = user;
    (void)p;
    g->full = false;
    if (g->b.load.started) {
        put_due(g);
    } else {
        env_stop(g->b.cli->env);
    }
}

/* ---- sampling the stream's shards and capacity ---- */

static void on_load_reply(const struct sluice_result *r, void *user)
{
    struct growth_bench *g = user;
    g->poll_in_flight = false;
    if (r->code == 0) {
        const Sluice__StreamLoadReply *reply = (const void *)r->reply;
        struct growth_second *s = &g->seconds[second_now(g, env_clock_ns(g->b.cli->env))];
        s->shards = (uint32_t)reply->n_shards;
        s->capacity = reply->capacity_mibps;
    }
    stop_at_end(g);
}

static void poll_stream_load(struct env_timer *t)
{
    struct growth_bench *g = container_of(t, struct growth_bench, clock);
    Sluice__StreamLoad m = SLUICE__STREAM_LOAD__INIT;
    m.name = (char *)(uintptr_t)g->b.stream;
    if (!g->poll_in_flight) {
        struct sluice_client *client = g->b.cli->client;
        g->poll_in_flight =
            sluice_call(client, FRAME_STREAM_LOAD, &m.base, NULL, on_load_reply, g) == 0;
    }
    env_timer_start_ms(t, SECOND_MS);
}

/* ---- the run ---- */

static int create_stream(struct growth_bench *g)
{
    struct cli *c = g->b.cli;
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)(uintptr_t)g->b.stream;
    m.on_demand = true;
    Sluice__StreamReply *reply;
    int status = cli_request(c, FRAME_STREAM_CREATE, &m.base, NULL, &reply);
    if (status != 0) {
        return status;
    }
    bool limits_off = reply->stream != NULL && reply->stream->limits_off;
    cli_free(reply);
    if (limits_off) {
        Sluice__StreamUpdate u = SLUICE__STREAM_UPDATE__INIT;
        u.name = m.name;
        u.limits = SLUICE__STREAM_UPDATE__LIMITS__KINESIS;
        status = cli_request(c, FRAME_STREAM_UPDATE, &u.base, NULL, &reply);
        if (status != 0) {
            return status;
        }
        cli_free(reply);
    }
    return cli_wait_active(c, g->b.stream, READY_MS)
               ? 0
               : cli_error("bench growth: not every shard of '%s' has a leader", g->b.stream);
}

/* Fetches the per-shard limits and the split policy, which are node settings; --split only asserts
 * the policy. Returns 0 or the exit status. */
static int fetch_shard_limits(struct growth_bench *g)
{
    struct cli *c = g->b.cli;
    const char *wanted = cli_value(c, "split");
    Sluice__StreamLoad m = SLUICE__STREAM_LOAD__INIT;
    m.name = (char *)(uintptr_t)g->b.stream;
    Sluice__StreamLoadReply *reply;
    int status = cli_request(c, FRAME_STREAM_LOAD, &m.base, NULL, &reply);
    if (status != 0) {
        return status;
    }
    g->split_middle = reply->split_middle;
    g->shard_bytes_per_s = (double)reply->shard_bytes_per_s;
    g->shard_records_per_s = (double)reply->shard_records_per_s;
    cli_free(reply);
    for (unsigned i = 0; i < g->n_levels; i++) {
        struct growth_level *l = &g->levels[i];
        l->hot_keys = count_hot_keys(g, l->mb_per_s * 1e6 / (double)g->b.record_size);
    }
    const char *border = g->split_middle ? "middle" : "load";
    return wanted == NULL || strcmp(wanted, border) == 0
               ? 0
               : cli_error("bench growth: this cluster has scaling-border = %s; start its nodes "
                           "with scaling-border = %s",
                           border, wanted);
}

static int delete_stream(struct growth_bench *g)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)(uintptr_t)g->b.stream;
    m.force = true; /* its records are generated */
    Sluice__StreamReply *reply;
    int status = cli_request(g->b.cli, FRAME_STREAM_DELETE, &m.base, NULL, &reply);
    if (status == 0) {
        cli_free(reply);
    }
    return status;
}

static int put_all(struct growth_bench *g)
{
    struct bench *b = &g->b;
    const struct sluice_producer_options o = {
        .buffered_bytes_max = 256u << 20, .writable = on_writable, .user = g};
    int code = sluice_producer_open(b->cli->client, b->stream, &o, &g->producer);
    if (code != 0) {
        return cli_failed(b->cli, "bench growth", code, SLUICE_REJECTED, "", "");
    }
    /* The first put returns BUSY, which makes the producer call `writable` once it is open. */
    const struct sluice_record probe = {.key = "k", .key_len = 1};
    g->full = sluice_producer_put(g->producer, &probe, NULL, NULL) == SLUICE_E_BUSY;
    while (g->full) {
        env_uv_run(b->cli->env);
    }
    bench_spent(b, &b->before);
    env_timer_init(b->cli->env, &g->pacer, on_pacer_timer);
    env_timer_init(b->cli->env, &g->clock, poll_stream_load);
    b->load.start_ns = b->start_ns = env_clock_ns(b->cli->env);
    b->load.started = true;
    poll_stream_load(&g->clock);
    on_pacer_timer(&g->pacer);
    bench_run(b);
    env_timer_close(&g->clock);
    env_timer_close(&g->pacer);
    sluice_producer_close(g->producer);
    bench_spent(b, &b->after);
    g->n_seconds = max_u64(second_now(g, b->end_ns) + 1, growth_level_start_s(g, g->n_levels));
    b->counted = b->load.acked;
    b->counted_bytes = b->load.acked * b->record_size;
    *b->latency = *b->load.latency;
    return 0;
}

static int run_benchmark(struct growth_bench *g)
{
    int status = create_stream(g);
    if (status != 0) {
        return status;
    }
    status = fetch_shard_limits(g);
    status = status == 0 ? put_all(g) : status;
    status = status == 0 ? growth_check(g) : status;
    if (status == 0) {
        growth_print_summary(g);
        status = g->plot != NULL ? growth_plot(g) : 0;
    }
    int dropped = cli_flag(g->b.cli, "keep") ? 0 : delete_stream(g);
    return status != 0 ? status : dropped;
}

static int parse_options(struct growth_bench *g, struct cli *c)
{
    struct bench *b = &g->b;
    b->stream = cli_value(c, "stream") != NULL ? cli_value(c, "stream") : "bench-growth";
    g->plot = cli_value(c, "plot");
    const char *split = cli_value(c, "split");
    if (split != NULL && strcmp(split, "load") != 0 && strcmp(split, "middle") != 0) {
        return cli_usage(c, "--split: expected load or middle, not '%s'", split);
    }
    const char *exponent = cli_value(c, "exponent");
    char *end = NULL;
    g->exponent = exponent != NULL ? strtod(exponent, &end) : 0.8;
    if ((end != NULL && (end == exponent || *end != '\0')) ||
        !(g->exponent >= 0 && g->exponent <= 5)) {
        return cli_usage(c, "--exponent: expected a number from 0 to 5, not '%s'", exponent);
    }
    if (!cli_number(c, "from", 1, 1, 1000, &g->from) ||
        !cli_number(c, "to", 16, g->from, 1000, &g->to) ||
        !cli_duration_in(c, "every", UNITS_SECOND_MS, 30, 1, 3600, &g->every_s) ||
        !cli_number(c, "keys", 10000, 1, 10000000, &g->keys) ||
        !cli_size(c, "record-size", 1024, GROWTH_STAMP, 1 << 20, &b->record_size)) {
        return CLI_USAGE;
    }
    build_key_distribution(g);
    return plan_levels(g)
               ? 0
               : cli_usage(c, "these options would write more than %d records", RECORDS_MAX);
}

static int run_growth_command(struct cli *c)
{
    struct growth_bench g = {.b = {.cli = c, .test = "growth", .shards = 4, .consumers = 1}};
    struct bench *b = &g.b;
    int status = parse_options(&g, c);
    if (status == 0 && !cli_open(c)) {
        status = CLI_FAILED;
    }
    status = status == 0 ? cli_nodes_find(c, cli_value(c, "admin"), &b->nodes) : status;
    if (status == 0) {
        bench_load_pool(b);
        bench_begin(b);
        status = run_benchmark(&g);
        int closed = status == 0 ? bench_close(b) : 0;
        status = status == 0 ? closed : status;
    }
    free(g.levels);
    free(g.seconds);
    free(g.records);
    free(g.key_cdf);
    free(g.waiting);
    return status;
}

const struct cli_command cli_bench_growth = {
    "bench",
    "growth",
    "",
    0,
    0,
    "Measure how an on-demand stream scales as its load doubles. The stream has throughput limits "
    "unless the nodes' limits setting is off. At the end, every record is read back and verified. "
    "The last line of output is JSON.",
    {{"stream", "NAME", "name of the stream to create (default bench-growth)"},
     {"from", "MB", "initial load in MB/s (default 1)"},
     {"to", "MB", "final load in MB/s (default 16)"},
     {"every", "DURATION", "interval at which the load doubles (default 30s)"},
     {"keys", "N", "number of partition keys (default 10000)"},
     {"exponent", "X", "key skew: the load on key N is proportional to 1/N^X (default 0.8)"},
     {"record-size", "SIZE", "data size of each record (default 1KiB)"},
     {"split", "load|middle", "run only if the nodes' scaling-border setting has this value"},
     {"plot", "FILE", "write a plot to this SVG file"},
     {"keep", NULL, "keep the stream after the run"},
     {"admin", "LIST",
      "the nodes' admin addresses, HOST:PORT,... (default: as reported by the cluster)"}},
    run_growth_command};
