/* Output of `sluice bench growth`: the text summary, the fields of the JSON line, and the plot. */
#include <errno.h>
#include <stdlib.h>

#include "client/common/chart.h"
#include "client/cli/bench/bench_growth.h"

/* Totals of one load level. `throttled` excludes records of hot keys, which `hot` counts. */
struct level_result {
    double acked_mb;
    uint64_t records, throttled, hot;
    unsigned last;  /* seconds from the level's start to its last throttled record */
    bool recovered; /* throttling ended at least QUIET_S before the level did */
    uint32_t shards_before, shards;
};

enum { QUIET_S = 2 };

static uint64_t throttled_others(const struct growth_second *s)
{
    return s->throttled - s->hot;
}

static struct level_result summarize_level(const struct growth_bench *g, unsigned level)
{
    struct level_result o = {0};
    unsigned from = growth_level_start_s(g, level);
    unsigned to = growth_level_start_s(g, level + 1);
    to = to < g->n_seconds ? to : g->n_seconds;
    for (unsigned i = from; i < to; i++) {
        const struct growth_second *s = &g->seconds[i];
        o.records += s->acked;
        o.throttled += throttled_others(s);
        o.hot += s->hot;
        o.last = throttled_others(s) > 0 ? i - from + 1 : o.last;
        o.shards_before = o.shards_before == 0 ? s->shards : o.shards_before;
        o.shards = s->shards != 0 ? s->shards : o.shards;
    }
    o.recovered = to > from && o.last + QUIET_S <= to - from;
    o.acked_mb = (double)o.records * (double)g->b.record_size / 1e6 / (double)g->every_s;
    return o;
}

static json_t *level_json(const struct growth_level *l, const struct level_result *o)
{
    return json_pack(
        "{s:f, s:f, s:I, s:I, s:o, s:I, s:I, s:I, s:f, s:f}", "offered_mb_per_s", l->mb_per_s,
        "acked_mb_per_s", o->acked_mb, "records", (json_int_t)o->records, "throttled",
        (json_int_t)o->throttled, "throttled_s", o->recovered ? json_integer(o->last) : json_null(),
        "hot_keys", (json_int_t)l->hot_keys, "throttled_of_hot_keys", (json_int_t)o->hot, "shards",
        (json_int_t)o->shards, "p50_ms", (double)histogram_quantile(&l->latency, 0.5) / 1e6,
        "p99_ms", (double)histogram_quantile(&l->latency, 0.99) / 1e6);
}

static json_t *seconds_json(const struct growth_bench *g)
{
    json_t *all = json_array();
    for (unsigned i = 0; i < g->n_seconds; i++) {
        const struct growth_second *s = &g->seconds[i];
        json_array_append_new(all, json_pack("[I, I, I, I, I, I]", (json_int_t)s->offered,
                                             (json_int_t)s->acked, (json_int_t)s->throttled,
                                             (json_int_t)s->hot, (json_int_t)s->shards,
                                             (json_int_t)s->capacity));
    }
    return all;
}

static void print_level(const struct growth_level *l, const struct level_result *o)
{
    char ms[32];
    printf("%g MB/s: ", l->mb_per_s);
    if (o->throttled == 0) {
        printf("no records were throttled");
    } else {
        printf("%llu of %llu records were throttled, ", (unsigned long long)o->throttled,
               (unsigned long long)o->records);
        printf(o->recovered ? "none after %u s" : "until the end of this load step (%u s)",
               o->last);
    }
    printf("; p99 acknowledgement latency %s ms; %u shards at the end.\n",
           chart_number((double)histogram_quantile(&l->latency, 0.99) / 1e6, ms), o->shards);
    if (l->hot_keys > 0) {
        printf(l->hot_keys == 1 ? "  %u key exceeds the capacity of a shard: "
                                : "  %u keys each exceed the capacity of a shard: ",
               l->hot_keys);
        printf("%llu more records were throttled as a result.\n", (unsigned long long)o->hot);
    }
}

void growth_print_summary(struct growth_bench *g)
{
    struct bench *b = &g->b;
    json_t *levels = json_array();
    if (b->terminal) {
        fputs("\r\033[K", stderr);
    }
    for (unsigned i = 0; i < g->n_levels; i++) {
        struct level_result o = summarize_level(g, i);
        json_array_append_new(levels, level_json(&g->levels[i], &o));
        if (!b->cli->json) {
            print_level(&g->levels[i], &o);
        }
    }
    if (!b->cli->json) {
        printf("%u splits at the %s, %u merges. Of %llu acknowledged records, %llu were lost, %llu "
               "were duplicated and %llu were out of per-key order.\n",
               g->splits, g->split_middle ? "middle of the key range" : "median of the load",
               g->merges, (unsigned long long)b->load.acked, (unsigned long long)g->lost,
               (unsigned long long)g->duplicated, (unsigned long long)g->out_of_order);
    }
    b->more = json_pack(
        "{s:I, s:f, s:I, s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:o, s:o}", "keys", (json_int_t)g->keys,
        "exponent", g->exponent, "every_s", (json_int_t)g->every_s, "split",
        g->split_middle ? "middle" : "load", "splits", (json_int_t)g->splits, "merges",
        (json_int_t)g->merges, "lost", (json_int_t)g->lost, "doubled", (json_int_t)g->duplicated,
        "disordered", (json_int_t)g->out_of_order, "skipped", (json_int_t)g->skipped, "levels",
        levels, "seconds_offered_acked_throttled_hot_shards_capacity", seconds_json(g));
}

/* ---- the plot ---- */

static const char style[] =
    "svg{font:12px system-ui,sans-serif}.bg{fill:#fff}text{fill:#1b1f24}"
    ".title{font-size:14px;font-weight:600}.tick,.label{fill:#5b6470}"
    ".grid{stroke:#e3e6ea}.axis{stroke:#5b6470;stroke-opacity:.6}"
    ".line{fill:none;stroke-width:2;stroke-linejoin:round}"
    ".line.s0{stroke:#2563eb}.line.s1{stroke:#0d9488}.line.s2{stroke:#d97706}"
    ".line.s3{stroke:#9333ea}.mark.s0{fill:#2563eb}.mark.s1{fill:#0d9488}"
    ".mark.s2{fill:#d97706}.mark.s3{fill:#9333ea}"
    "@media(prefers-color-scheme:dark){.bg{fill:#1d2126}text{fill:#e8eaed}"
    ".tick,.label{fill:#a0a8b3}.grid{stroke:#30363d}.axis{stroke:#a0a8b3}"
    ".line.s0{stroke:#6ea8fe}.line.s1{stroke:#2dd4bf}.line.s2{stroke:#fbbf24}"
    ".line.s3{stroke:#c084fc}.mark.s0{fill:#6ea8fe}.mark.s1{fill:#2dd4bf}"
    ".mark.s2{fill:#fbbf24}.mark.s3{fill:#c084fc}}";

enum { PLOT_WIDTH = 720, PLOT_HEIGHT = 360, COLUMNS = 7 };

/* Returns a malloc'ed array of seven columns of n values: time, offered, acknowledged, capacity,
 * shards, throttled records of normal keys, and of hot keys. */
static double *build_plot_columns(const struct growth_bench *g, size_t n)
{
    double mb = (double)g->b.record_size / 1e6;
    double *v = xcalloc(COLUMNS * n, sizeof *v);
    for (size_t i = 0; i < n; i++) {
        const struct growth_second *s = &g->seconds[i];
        v[i] = (double)i;
        v[n + i] = (double)s->offered * mb;
        v[2 * n + i] = (double)s->acked * mb;
        v[3 * n + i] = (double)s->capacity;
        v[4 * n + i] = (double)s->shards;
        v[5 * n + i] = (double)throttled_others(s);
        v[6 * n + i] = (double)s->hot;
    }
    return v;
}

static void write_panel(FILE *to, int top, const struct chart_lines *c)
{
    fprintf(to, "<svg y=\"%d\" width=\"%d\" height=\"%d\">", top, PLOT_WIDTH, PLOT_HEIGHT);
    chart_lines(to, c);
    fputs("</svg>\n", to);
}

int growth_plot(const struct growth_bench *g)
{
    FILE *to = fopen(g->plot, "we");
    if (to == NULL) {
        return cli_error("bench growth: %s: %s", g->plot, strerror(errno));
    }
    size_t n = growth_level_start_s(g, g->n_levels); /* later seconds only drain the last level */
    double *v = build_plot_columns(g, n);
    bool hot = g->levels[g->n_levels - 1].hot_keys > 0;
    fprintf(to,
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 %d %d\"><style>%s</style>"
            "<rect class=\"bg\" width=\"100%%\" height=\"100%%\" rx=\"8\"/>\n",
            PLOT_WIDTH, 2 * PLOT_HEIGHT, style);
    write_panel(to, 0,
                &(struct chart_lines){.title = "Shard count as the load doubles",
                                      .x_label = "seconds",
                                      .y_label = "MB/s, shards",
                                      .y_scale = CHART_LOG,
                                      .series = {{"offered, MB/s", n, v, v + n, false},
                                                 {"acknowledged, MB/s", n, v, v + 2 * n, false},
                                                 {"capacity, MiB/s", n, v, v + 3 * n, false},
                                                 {"open shards", n, v, v + 4 * n, false}},
                                      .n_series = 4});
    write_panel(to, PLOT_HEIGHT,
                &(struct chart_lines){.title = "Throttled records",
                                      .x_label = "seconds",
                                      .y_label = "records/s",
                                      .series = {{"throttled", n, v, v + 5 * n, false},
                                                 {"from keys that exceed a shard's capacity", n, v,
                                                  v + 6 * n, false}},
                                      .n_series = hot ? 2 : 1});
    fputs("</svg>\n", to);
    free(v);
    bool written = ferror(to) == 0;
    return fclose(to) == 0 && written ? 0
                                      : cli_error("bench growth: %s: %s", g->plot, strerror(errno));
}
