/* sluice stream metrics: prints a stream's metric history, as one line with a chart per metric or
 * as JSON. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "client/common/chart.h"
#include "client/cli/cli.h"
#include "client/common/moment.h"
#include "proto/util/array.h"

enum {
    BARS = 60,
    MINUTE_MS = 60000,
    QUERIES_MAX = 500,
    SPAN_MS = 3 * 3600000,
    MINUTE_RETENTION_MS = 3 * 3600000,
    FIVE_MINUTE_RETENTION_MS = 2 * 86400000
};

struct metrics_span {
    uint64_t from_ms, to_ms;
    uint32_t period_s;
};

/* ---- fetching ---- */

static const char *find_dimension(const Sluice__MetricName *m, const char *name)
{
    size_t i = ARRAY_INDEX_OF(m->dimensions, m->n_dimensions, ->name, name);
    return i < m->n_dimensions ? m->dimensions[i]->value : NULL;
}

/* Names of the metrics of a stream and its consumers, excluding per-shard metrics. */
struct metric_name_list {
    Sluice__MetricName *v[QUERIES_MAX];
    size_t n;
    Sluice__MetricsReply **replies; /* replies that own the names */
    size_t n_replies;
};

static void names_free(struct metric_name_list *l)
{
    for (size_t i = 0; i < l->n_replies; i++) {
        cli_free(l->replies[i]);
    }
    free(l->replies);
}

static void add_names(struct metric_name_list *l, Sluice__MetricsReply *reply)
{
    l->replies = xrealloc(l->replies, (l->n_replies + 1) * sizeof(void *));
    l->replies[l->n_replies++] = reply;
    for (size_t i = 0; i < reply->n_names; i++) {
        if (find_dimension(reply->names[i], "ShardId") == NULL && l->n < QUERIES_MAX) {
            l->v[l->n++] = reply->names[i];
        }
    }
}

/* Fetches the names of the stream's metrics. Returns 0 or the exit status. */
static int fetch_names(struct cli *c, struct metric_name_list *out)
{
    Sluice__Metrics m = SLUICE__METRICS__INIT;
    Sluice__MetricName filter = SLUICE__METRIC_NAME__INIT;
    Sluice__MetricDimension of = SLUICE__METRIC_DIMENSION__INIT;
    Sluice__MetricDimension *list[] = {&of};
    const char *metric = cli_value(c, "metric");
    of.name = (char *)(uintptr_t) "StreamName";
    of.value = (char *)(uintptr_t)c->words[0];
    filter.name_space = (char *)(uintptr_t) "AWS/Kinesis";
    filter.metric = (char *)(uintptr_t)(metric != NULL ? metric : "");
    filter.dimensions = list;
    filter.n_dimensions = 1;
    m.filter = &filter;
    do {
        Sluice__MetricsReply *reply;
        int status = cli_request(c, FRAME_METRICS, &m.base, NULL, &reply);
        if (status != CLI_DONE) {
            return status;
        }
        add_names(out, reply);
        m.after = reply->next;
    } while (m.after.len > 0);
    return CLI_DONE;
}

static int fetch_rows(struct cli *c, const struct metrics_span *span, Sluice__MetricName **names,
                      size_t n, Sluice__MetricsReply **out)
{
    Sluice__Metrics m = SLUICE__METRICS__INIT;
    Sluice__MetricQuery *queries = xcalloc(n, sizeof *queries);
    Sluice__MetricQuery **list = xcalloc(n, sizeof(void *));
    for (size_t i = 0; i < n; i++) {
        sluice__metric_query__init(&queries[i]);
        queries[i].name = names[i];
        queries[i].from_ms = span->from_ms;
        queries[i].to_ms = span->to_ms;
        queries[i].period_s = span->period_s;
        list[i] = &queries[i];
    }
    m.queries = list;
    m.n_queries = n;
    int status = cli_request(c, FRAME_METRICS, &m.base, NULL, out);
    free(queries);
    free(list);
    return status;
}

/* ---- printing ---- */

/* Returns true for a duration metric. Durations are averaged, whereas counts and bytes are
 * summed. */
static bool is_time(const char *unit)
{
    return strcmp(unit, "Milliseconds") == 0;
}

static const char *format_value(double v, const char *unit, char out[32])
{
    char number[32];
    if (isnan(v)) {
        return "";
    }
    if (strcmp(unit, "Bytes") == 0) {
        return cli_bytes(v, out);
    }
    bool small = v == floor(v) && fabs(v) < 1000; /* print "4" records, not "4.00" */
    if (small) {
        snprintf(number, sizeof number, "%.0f", v);
    }
    snprintf(out, 32, "%.24s%s", small ? number : chart_number(v, number),
             is_time(unit) ? " ms" : "");
    return out;
}

static void print_line(struct cli_table *t, const struct metrics_span *span,
                       const Sluice__MetricName *name, const Sluice__MetricRows *rows)
{
    double values[BARS + 1];
    char bars[CHART_BAR_BYTES * ARRAY_LEN(values) + 1];
    char text[3][32];
    uint64_t period_ms = span->period_s * 1000ull;
    uint64_t first = span->from_ms / period_ms;
    size_t n = min_u64((span->to_ms - 1) / period_ms - first + 1, ARRAY_LEN(values));
    double samples = 0;
    double sum = 0;
    double highest = NAN;
    for (size_t i = 0; i < n; i++) {
        values[i] = NAN;
    }
    for (size_t i = 0; i < rows->n_rows; i++) {
        const Sluice__MetricRow *r = rows->rows[i];
        uint64_t at = r->from_ms / period_ms - first;
        double v = is_time(name->unit) ? r->sum / r->samples : r->sum;
        samples += r->samples;
        sum += r->sum;
        highest = fmax(highest, is_time(name->unit) ? r->maximum : v);
        if (at < n) {
            values[at] = v;
        }
    }
    const char *consumer = find_dimension(name, "ConsumerName");
    chart_text_bars(bars, values, n);
    cli_table_cell(t, "%s%s%s", name->metric, consumer != NULL ? " of " : "",
                   consumer != NULL ? consumer : "");
    cli_table_cell(t, "%s", is_time(name->unit) ? "" : format_value(sum, name->unit, text[0]));
    cli_table_cell(t, "%s",
                   is_time(name->unit) ? format_value(sum / samples, name->unit, text[1]) : "");
    cli_table_cell(t, "%s", format_value(highest, name->unit, text[2]));
    cli_table_cell(t, "%s", bars);
}

static json_t *metric_to_json(const Sluice__MetricName *name, const Sluice__MetricRows *rows)
{
    json_t *periods = json_array();
    for (size_t i = 0; i < rows->n_rows; i++) {
        const Sluice__MetricRow *r = rows->rows[i];
        char from[32];
        cli_time_text(r->from_ms, from);
        json_array_append_new(periods, json_pack("{s:s, s:f, s:f, s:f, s:f}", "from", from,
                                                 "samples", r->samples, "sum", r->sum, "minimum",
                                                 r->minimum, "maximum", r->maximum));
    }
    const char *consumer = find_dimension(name, "ConsumerName");
    return json_pack("{s:s, s:s, s:s, s:o}", "metric", name->metric, "consumer",
                     consumer != NULL ? consumer : "", "unit", name->unit, "periods", periods);
}

static int print_metrics(struct cli *c, const struct metrics_span *span, Sluice__MetricName **names,
                         size_t n)
{
    static const char *const heads[] = {"METRIC", "TOTAL", "MEAN", "HIGHEST", "CHART"};
    Sluice__MetricsReply *reply;
    int status = n > 0 ? fetch_rows(c, span, names, n, &reply) : CLI_DONE;
    if (status != CLI_DONE) {
        return status;
    }
    json_t *all = json_array();
    struct cli_table t = cli_table_begin(heads, ARRAY_LEN(heads));
    for (size_t i = 0; i < n; i++) {
        if (reply->results[i]->n_rows > 0) {
            print_line(&t, span, names[i], reply->results[i]);
            json_array_append_new(all, metric_to_json(names[i], reply->results[i]));
        }
    }
    if (json_array_size(all) == 0) {
        fprintf(stderr, "sluice: no metrics were recorded in that period; the last minute may not "
                        "be available yet\n");
    } else if (!c->json) {
        char from[32];
        char to[32];
        cli_time_text(span->from_ms, from);
        cli_time_text(span->to_ms, to);
        printf("from %s to %s; each bar is %u minute%s\n", from, to, span->period_s / 60,
               span->period_s > 60 ? "s" : "");
    }
    if (n > 0) {
        cli_free(reply);
    }
    return cli_print_list(c, all, &t);
}

/* ---- the command ---- */

/* Returns the shortest period, in seconds, that is still retained at the span's start and gives at
 * most BARS data points. */
static uint32_t period_for(const struct metrics_span *s, uint64_t now_ms)
{
    uint64_t ago = now_ms > s->from_ms ? now_ms - s->from_ms : 0;
    uint64_t unit = ago <= MINUTE_RETENTION_MS + MINUTE_MS        ? 1
                    : ago <= FIVE_MINUTE_RETENTION_MS + MINUTE_MS ? 5
                                                                  : 60;
    uint64_t minutes = (s->to_ms - s->from_ms + MINUTE_MS - 1) / MINUTE_MS;
    uint64_t period = max_u64((minutes + BARS * unit - 1) / (BARS * unit), 1) * unit;
    return (uint32_t)min_u64(period * 60, UINT32_MAX / 60 * 60);
}

static bool parse_span(struct cli *c, struct metrics_span *s)
{
    const char *from = cli_value(c, "since");
    const char *to = cli_value(c, "until");
    if (!cli_open_loop(c)) {
        return false;
    }
    uint64_t now_ms = env_wall_ms(c->env);
    *s = (struct metrics_span){.from_ms = now_ms - SPAN_MS, .to_ms = now_ms};
    if ((from != NULL && !cli_parse_time(c, from, &s->from_ms)) ||
        (to != NULL && !cli_parse_time(c, to, &s->to_ms))) {
        cli_usage(c, "--since, --until: expected a time (" MOMENT_FORMS ")");
        return false;
    }
    if (s->from_ms >= s->to_ms) {
        cli_usage(c, "--since must be earlier than --until, and both must be in the past");
        return false;
    }
    s->period_s = period_for(s, now_ms);
    return true;
}

static int run_metrics(struct cli *c)
{
    struct metrics_span span;
    struct metric_name_list names = {.n = 0};
    if (!cli_named(c, 0, "STREAM") || !parse_span(c, &span)) {
        return CLI_USAGE;
    }
    int status = fetch_names(c, &names);
    if (status == CLI_DONE && names.n == 0) {
        /* check existence only now, because a deleted stream still has metrics */
        Sluice__StreamReply *stream;
        status = cli_describe(c, c->words[0], &stream);
        if (status == CLI_DONE) {
            cli_free(stream);
        }
    }
    const char *metric = cli_value(c, "metric");
    if (status == CLI_DONE && names.n == 0 && metric != NULL) {
        status =
            cli_error("stream '%s' has no data for metric '%s'; omit --metric to show all metrics",
                      c->words[0], metric);
    }
    status = status == CLI_DONE ? print_metrics(c, &span, names.v, names.n) : status;
    names_free(&names);
    return status;
}

const struct cli_command cli_stream_metrics = {
    "stream",
    "metrics",
    "STREAM",
    1,
    1,
    "Show a stream's metrics. Each CloudWatch metric is shown on one line with a chart. The last "
    "minute may not be available yet. Use -o json to get every period.",
    {{"since", "TIME", "start of the period (default: -3h): " MOMENT_FORMS},
     {"until", "TIME", "end of the period (default: now)"},
     {"metric", "NAME", "show only this metric, such as IncomingBytes"}},
    run_metrics};
