/* cloudwatch_get.c: GetMetricData, GetMetricStatistics and ListMetrics. Each call becomes one
 * request to the controller, for all of its metrics. */
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/base64.h"
#include "server/aws/query/cloudwatch.h"
#include "server/aws/query/metric_query.h"
#include "server/aws/query/query_response.h"
#include "server/state/history/history_name.h"

enum { POINTS_MAX = 100800, TOKEN_SIZE = (HISTORY_KEY_MAX + 2) / 3 * 4 + 1 };

static char *unconst_or_empty(const char *p)
{
    return (char *)(uintptr_t)(p != NULL ? p : "");
}

/* ---- statistics of a period ---- */

/* Computes one statistic of a period's row. Returns false if it is unknown: individual samples are
 * not stored, so a percentile is known only if all samples were equal. */
static bool statistic_value(const struct metric_statistic *w, const Sluice__MetricRow *r,
                            double *out)
{
    switch (w->stat) {
    case STAT_SAMPLES:
        *out = r->samples;
        return true;
    case STAT_AVERAGE:
        *out = r->sum / r->samples;
        return true;
    case STAT_SUM:
        *out = r->sum;
        return true;
    case STAT_MINIMUM:
        *out = r->minimum;
        return true;
    case STAT_MAXIMUM:
        *out = r->maximum;
        return true;
    default:
        *out = r->minimum;
        return r->minimum == r->maximum;
    }
}

/* ---- GetMetricStatistics ---- */

static void put_datapoint(struct query_response *a, const struct metric_query *q,
                          const Sluice__MetricRow *r, const char *unit)
{
    double v;
    query_object(a, NULL);
    query_put_time(a, "Timestamp", r->from_ms);
    unsigned percentiles = 0;
    for (unsigned i = 0; i < q->n_wanted; i++) {
        const struct metric_statistic *w = &q->wanted[i];
        if (w->stat == STAT_PERCENTILE) {
            percentiles++;
        } else if (statistic_value(w, r, &v)) {
            query_put_number(a, w->text, v);
        }
    }
    if (percentiles > 0) {
        query_object(a, "ExtendedStatistics");
        for (unsigned i = 0; i < q->n_wanted; i++) {
            if (q->wanted[i].stat == STAT_PERCENTILE && statistic_value(&q->wanted[i], r, &v)) {
                query_put_pair(a, q->wanted[i].text, v);
            }
        }
        query_end(a);
    }
    query_put_text(a, "Unit", unit[0] != '\0' ? unit : "None");
    query_end(a);
}

static void write_statistics(struct query_response *a, const struct metric_queries *q,
                             const Sluice__MetricsReply *reply)
{
    const Sluice__MetricRows *rows = reply->results[0];
    query_put_text(a, "Label", q->v[0]->metric);
    query_list(a, "Datapoints");
    for (size_t i = 0; i < rows->n_rows; i++) {
        put_datapoint(a, q->v[0], rows->rows[i], rows->unit);
    }
    query_end(a);
}

/* ---- GetMetricData ---- */

/* Pagination state of GetMetricData. Data points are counted across all queries, and NextToken is
 * the number already returned. */
struct datapoint_page {
    size_t skip, left, written;
    bool more;
};

struct datapoint_list {
    const Sluice__MetricRow **v;
    size_t n;
    bool partial, unknown;
};

static struct datapoint_list select_points(const struct metric_queries *q,
                                           const struct metric_query *of,
                                           const Sluice__MetricRows *rows,
                                           struct datapoint_page *page)
{
    struct datapoint_list p = {.v = xcalloc(rows->n_rows + 1, sizeof(void *))};
    for (size_t i = 0; i < rows->n_rows; i++) {
        const Sluice__MetricRow *r = rows->rows[q->oldest_first ? i : rows->n_rows - 1 - i];
        double v;
        if (!statistic_value(&of->wanted[0], r, &v)) {
            p.unknown = true;
        } else if (page->skip > 0) {
            page->skip--;
        } else if (page->left == 0) {
            page->more = p.partial = true;
        } else {
            page->left--;
            page->written++;
            p.v[p.n++] = r;
        }
    }
    return p;
}

static void put_result(struct query_response *a, const struct metric_query *q,
                       const struct datapoint_list *p)
{
    double v = 0;
    query_object(a, NULL);
    query_put_text(a, "Id", q->id);
    query_put_text(a, "Label", q->label[0] != '\0' ? q->label : q->metric);
    query_list(a, "Timestamps");
    for (size_t i = 0; i < p->n; i++) {
        query_put_time(a, NULL, p->v[i]->from_ms);
    }
    query_end(a);
    query_list(a, "Values");
    for (size_t i = 0; i < p->n; i++) {
        statistic_value(&q->wanted[0], p->v[i], &v);
        query_put_number(a, NULL, v);
    }
    query_end(a);
    query_put_text(a, "StatusCode", p->partial ? "PartialData" : "Complete");
    if (p->unknown) {
        query_list(a, "Messages");
        query_object(a, NULL);
        query_put_text(a, "Code", "PercentileNotKept");
        query_put_text(a, "Value",
                       "Individual samples are not stored, so percentiles are available only for "
                       "periods whose samples are all equal. Use Average, Minimum or Maximum.");
        query_end(a);
        query_end(a);
    }
    query_end(a);
}

static void write_metric_data(struct query_response *a, const struct metric_queries *q,
                              const Sluice__MetricsReply *reply)
{
    struct datapoint_page page = {.skip = strtoul(q->next_token, NULL, 10),
                                  .left = q->points_max > 0 ? min_u64(q->points_max, POINTS_MAX)
                                                            : POINTS_MAX};
    size_t before = page.skip;
    query_list(a, "MetricDataResults");
    for (size_t i = 0; i < reply->n_results; i++) {
        if (!q->v[i]->hidden) {
            struct datapoint_list p = select_points(q, q->v[i], reply->results[i], &page);
            put_result(a, q->v[i], &p);
            free(p.v);
        }
    }
    query_end(a);
    if (page.more) {
        char token[24];
        snprintf(token, sizeof token, "%zu", before + page.written);
        query_put_text(a, "NextToken", token);
    }
}

/* ---- ListMetrics ---- */

static void write_metric_list(struct query_response *a, const Sluice__MetricsReply *reply)
{
    query_list(a, "Metrics");
    for (size_t i = 0; i < reply->n_names; i++) {
        const Sluice__MetricName *m = reply->names[i];
        query_object(a, NULL);
        query_put_text(a, "Namespace", m->name_space);
        query_put_text(a, "MetricName", m->metric);
        query_list(a, "Dimensions");
        for (size_t k = 0; k < m->n_dimensions; k++) {
            query_object(a, NULL);
            query_put_text(a, "Name", m->dimensions[k]->name);
            query_put_text(a, "Value", m->dimensions[k]->value);
            query_end(a);
        }
        query_end(a);
        query_end(a);
    }
    query_end(a);
    if (reply->next.len > 0) {
        char token[TOKEN_SIZE];
        size_t n = min_u64(reply->next.len, HISTORY_KEY_MAX);
        base64_encode(token, reply->next.data, n);
        token[base64_encoded_size(n)] = '\0';
        query_put_text(a, "NextToken", token);
    }
}

/* ---- native request ---- */

static void on_metrics_reply(struct call *c, const struct sluice_result *r)
{
    const struct metric_queries *q = c->user;
    c->user = NULL;
    if (r->code == SLUICE_E_LIMIT || r->code == SLUICE_E_INVALID) {
        call_fail_text(c, AWS_E_InvalidParameterValueException, r->message);
        return;
    }
    if (r->code != SLUICE_E_OK) {
        call_fail_text(c, AWS_E_ServiceUnavailable,
                       r->message[0] != '\0' ? r->message : sluice_error_text(r->code));
        return;
    }
    const Sluice__MetricsReply *reply = (const void *)r->reply;
    struct query_response a;
    query_response_begin(&a, c);
    if (reply->n_results == 0) {
        write_metric_list(&a, reply);
    } else if (aws_text_is((struct aws_text){c->op->name, strlen(c->op->name)}, "GetMetricData")) {
        write_metric_data(&a, q, reply);
    } else {
        write_statistics(&a, q, reply);
    }
    query_response_send(&a);
}

struct native_metric_query {
    Sluice__MetricQuery query, *at;
    Sluice__MetricName name;
    Sluice__MetricDimension dimensions[METRIC_QUERY_DIMENSIONS_MAX];
    Sluice__MetricDimension *list[METRIC_QUERY_DIMENSIONS_MAX];
};

static void build_native_query(struct native_metric_query *out, const struct metric_queries *all,
                               const struct metric_query *q)
{
    sluice__metric_query__init(&out->query);
    sluice__metric_name__init(&out->name);
    out->name.name_space = unconst_or_empty(q->name_space);
    out->name.metric = unconst_or_empty(q->metric);
    out->name.unit = unconst_or_empty(q->unit);
    for (unsigned i = 0; i < q->n_dimensions; i++) {
        sluice__metric_dimension__init(&out->dimensions[i]);
        out->dimensions[i].name = unconst_or_empty(q->dimensions[i].name);
        out->dimensions[i].value = unconst_or_empty(q->dimensions[i].value);
        out->list[i] = &out->dimensions[i];
    }
    out->name.n_dimensions = q->n_dimensions;
    out->name.dimensions = out->list;
    out->query.name = &out->name;
    out->query.from_ms = all->from_ms;
    out->query.to_ms = all->to_ms;
    out->query.period_s = q->period_s;
}

static void send_metrics_request(struct call *c, struct metric_queries *q, bool list)
{
    struct native_metric_query *all = xcalloc(q->n, sizeof *all);
    Sluice__MetricQuery **queries = xcalloc(q->n, sizeof(void *));
    Sluice__Metrics m = SLUICE__METRICS__INIT;
    uint8_t after[TOKEN_SIZE];
    size_t after_n = 0, bad_at, n = list ? strlen(q->next_token) : 0;
    if (n >= TOKEN_SIZE || base64_decode(after, q->next_token, n, &after_n, &bad_at) != BASE64_OK) {
        free(queries);
        free(all);
        call_fail_text(c, AWS_E_InvalidNextToken, "The NextToken was not returned by ListMetrics.");
        return;
    }
    for (unsigned i = 0; i < q->n; i++) {
        build_native_query(&all[i], q, q->v[i]);
        queries[i] = &all[i].query;
    }
    if (list) {
        m.filter = &all[0].name;
        m.after = (ProtobufCBinaryData){.data = after, .len = after_n};
    } else {
        m.queries = queries;
        m.n_queries = q->n;
    }
    c->user = q;
    call_native(c, FRAME_METRICS, &m.base, on_metrics_reply);
    free(queries);
    free(all);
}

void cloudwatch_get(struct call *c, char *body, size_t n)
{
    bool list = strcmp(c->op->name, "ListMetrics") == 0;
    char action[64];
    snprintf(action, sizeof action, "cloudwatch:%s", c->op->name);
    if (!call_may(c, action, "*")) {
        return;
    }
    struct metric_queries *q = call_room(c, sizeof *q);
    if (q == NULL) {
        return;
    }
    q->arena = &c->arena;
    const char *wrong = metric_queries_read(q, c->op->name, c->xml, c->format, body, n);
    if (wrong != NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException, wrong);
    } else {
        send_metrics_request(c, q, list);
    }
}
