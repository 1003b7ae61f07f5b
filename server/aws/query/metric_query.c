/* metric_query.c: see metric_query.h. GetMetricStatistics and ListMetrics are treated as a single
 * query whose members are at the top level. */
#include "server/aws/query/metric_query.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

enum { POINTS_OF_STATISTICS_MAX = 1440, TEXT_MAX = 2048, PERIOD_MAX_S = 86400 * 400 };

static const char no_memory[] = "The request is too large.";

static const char *parse_string(const struct metric_queries *m, const char **out,
                                const struct query_value *v)
{
    struct aws_text t;
    const char *wrong = query_text(&t, v, TEXT_MAX);
    char *text = wrong == NULL ? arena_alloc(m->arena, t.n + 1) : NULL;
    if (text == NULL) {
        return wrong != NULL ? wrong : no_memory;
    }
    memcpy(text, t.p, t.n);
    *out = text;
    return NULL;
}

static bool is_percentile(const char *text)
{
    if (text[0] != 'p' || text[1] < '0' || text[1] > '9') {
        return false;
    }
    char *end;
    double p = strtod(text + 1, &end);
    return p <= 100 && *end == '\0';
}

static const char *parse_statistic(const struct metric_queries *m, struct metric_query *q,
                                   const struct query_value *v)
{
    static const char *const names[] = {"SampleCount", "Average", "Sum", "Minimum", "Maximum"};
    if (v->text.p != NULL && v->text.n == 0) {
        return NULL; /* an empty list in a form */
    }
    if (q->n_wanted == METRIC_STATS_MAX) {
        return "At most 5 statistics and 10 percentiles are allowed.";
    }
    struct metric_statistic *w = &q->wanted[q->n_wanted++];
    const char *wrong = parse_string(m, &w->text, v);
    if (wrong != NULL) {
        return wrong;
    }
    for (unsigned i = 0; i < ARRAY_LEN(names); i++) {
        if (strcmp(w->text, names[i]) == 0) {
            w->stat = (enum metric_stat)i;
            return NULL;
        }
    }
    w->stat = STAT_PERCENTILE;
    return is_percentile(w->text) ? NULL
                                  : "The supported statistics are SampleCount, Average, Sum, "
                                    "Minimum, Maximum, and percentiles from p0 to p100.";
}

static const char *parse_dimension(const struct metric_queries *m, struct metric_query *q,
                                   struct aws_text path, const struct query_value *v)
{
    unsigned i = query_entry(&path, METRIC_QUERY_DIMENSIONS_MAX);
    if (i == 0) {
        return path.n == 0 && v->text.n == 0 ? NULL : "A metric can have at most 30 dimensions.";
    }
    q->n_dimensions = i > q->n_dimensions ? i : q->n_dimensions;
    return query_step(&path, "Name")    ? parse_string(m, &q->dimensions[i - 1].name, v)
           : query_step(&path, "Value") ? parse_string(m, &q->dimensions[i - 1].value, v)
                                        : NULL;
}

static const char *parse_positive_integer(uint32_t *out, const struct query_value *v)
{
    double n;
    if (query_number(&n, v) != NULL || n < 1 || n > INT32_MAX || n != floor(n)) {
        return "Period and MaxDatapoints must be positive integers.";
    }
    *out = (uint32_t)n;
    return NULL;
}

/* Parses a member that identifies the metric: Namespace, MetricName or Dimensions. */
static const char *parse_metric_member(const struct metric_queries *m, struct metric_query *q,
                                       struct aws_text path, const struct query_value *v)
{
    return query_step(&path, "Namespace")    ? parse_string(m, &q->name_space, v)
           : query_step(&path, "MetricName") ? parse_string(m, &q->metric, v)
           : query_step(&path, "Dimensions") ? parse_dimension(m, q, path, v)
                                             : NULL;
}

static const char *parse_metric_stat_member(const struct metric_queries *m, struct metric_query *q,
                                            struct aws_text path, const struct query_value *v)
{
    if (query_step(&path, "Period")) {
        return parse_positive_integer(&q->period_s, v);
    }
    if (query_step(&path, "Unit")) {
        return parse_string(m, &q->unit, v);
    }
    if (query_step(&path, "Stat") || query_step(&path, "Statistics") ||
        query_step(&path, "ExtendedStatistics")) {
        return parse_statistic(m, q, v);
    }
    query_step(&path, "Metric"); /* only GetMetricData nests these members in Metric */
    return parse_metric_member(m, q, path, v);
}

static const char *parse_query_member(const struct metric_queries *m, struct metric_query *q,
                                      struct aws_text path, const struct query_value *v)
{
    if (query_step(&path, "ReturnData")) {
        q->hidden = aws_text_is(v->text, "false");
        return NULL;
    }
    return query_step(&path, "Id")           ? parse_string(m, &q->id, v)
           : query_step(&path, "Label")      ? parse_string(m, &q->label, v)
           : query_step(&path, "Expression") ? parse_string(m, &q->expression, v)
           : query_step(&path, "MetricStat") ? parse_metric_stat_member(m, q, path, v)
                                             : NULL;
}

static struct metric_query *query_at(struct metric_queries *m, unsigned i)
{
    if (m->v == NULL) {
        m->v = arena_alloc(m->arena, METRIC_QUERIES_MAX * sizeof(void *));
    }
    if (m->v == NULL || m->v[i] != NULL) {
        return m->v != NULL ? m->v[i] : NULL;
    }
    struct metric_query *q = arena_alloc(m->arena, sizeof *q);
    if (q != NULL) {
        q->id = q->label = q->name_space = q->metric = q->unit = q->expression = "";
        m->v[i] = q;
        m->n = i + 1 > m->n ? i + 1 : m->n;
    }
    return q;
}

static const char *parse_member(void *arg, struct aws_text path, const struct query_value *v)
{
    struct metric_queries *m = arg;
    if (query_step(&path, "StartTime")) {
        return query_time(&m->from_ms, v);
    }
    if (query_step(&path, "EndTime")) {
        return query_time(&m->to_ms, v);
    }
    if (query_step(&path, "ScanBy")) {
        m->oldest_first = aws_text_is(v->text, "TimestampAscending");
        return m->oldest_first || aws_text_is(v->text, "TimestampDescending")
                   ? NULL
                   : "ScanBy must be TimestampDescending or TimestampAscending.";
    }
    if (query_step(&path, "MaxDatapoints")) {
        return parse_positive_integer(&m->points_max, v);
    }
    if (query_step(&path, "NextToken")) {
        return parse_string(m, &m->next_token, v);
    }
    bool list = query_step(&path, "MetricDataQueries");
    unsigned i = list ? query_entry(&path, METRIC_QUERIES_MAX) : 1;
    struct metric_query *q = i > 0 ? query_at(m, i - 1) : NULL;
    return i == 0      ? "MetricDataQueries must have 1 to 500 members."
           : q == NULL ? no_memory
           : list      ? parse_query_member(m, q, path, v)
                       : parse_metric_stat_member(m, q, path, v);
}

/* ---- required members ---- */

static const char *check_query(const struct metric_query *q)
{
    if (q->expression[0] != '\0') {
        return "Expression is not supported: request the metrics with MetricStat and compute the "
               "result in the client.";
    }
    if (q->name_space[0] == '\0' || q->metric[0] == '\0') {
        return "Namespace and MetricName are required.";
    }
    for (unsigned i = 0; i < q->n_dimensions; i++) {
        if (q->dimensions[i].name == NULL || q->dimensions[i].value == NULL) {
            return "A dimension must have a Name and a Value.";
        }
    }
    if (q->n_wanted == 0) {
        return "A statistic is required.";
    }
    return q->period_s > 0 && q->period_s % 60 == 0 && q->period_s <= PERIOD_MAX_S
               ? NULL
               : "Period is required and must be a multiple of 60 seconds, because metrics are "
                 "stored per minute.";
}

static const char *check_data(const struct metric_queries *m, const char *operation)
{
    bool many = strcmp(operation, "GetMetricData") == 0;
    if (m->n == 0) {
        return many ? "MetricDataQueries must have 1 to 500 members."
                    : "Namespace and MetricName are required.";
    }
    if (m->from_ms == 0 || m->to_ms == 0 || m->from_ms >= m->to_ms) {
        return "StartTime and EndTime are required, and StartTime must be less than EndTime.";
    }
    for (unsigned i = 0; i < m->n; i++) {
        const char *wrong =
            m->v[i] != NULL ? check_query(m->v[i])
                            : "The members of MetricDataQueries must be numbered consecutively.";
        if (wrong != NULL) {
            return wrong;
        }
        if (many && m->v[i]->id[0] == '\0') {
            return "A query needs an Id.";
        }
    }
    return !many && (m->to_ms - m->from_ms) / 1000 / m->v[0]->period_s > POINTS_OF_STATISTICS_MAX
               ? "More than 1,440 datapoints were requested: use a longer Period or a shorter time "
                 "range."
               : NULL;
}

const char *metric_queries_read(struct metric_queries *out, const char *operation, bool form,
                                enum aws_format format, char *body, size_t n)
{
    out->next_token = "";
    const char *wrong = form ? query_input_form(body, n, parse_member, out)
                             : query_input_tree(format, body, n, parse_member, out);
    bool list = strcmp(operation, "ListMetrics") == 0;
    if (wrong == NULL && list && query_at(out, 0) == NULL) {
        return no_memory;
    }
    for (unsigned i = 0; wrong == NULL && list && i < out->v[0]->n_dimensions; i++) {
        wrong = out->v[0]->dimensions[i].name == NULL ? "A dimension must have a Name." : NULL;
    }
    return wrong != NULL || list ? wrong : check_data(out, operation);
}
