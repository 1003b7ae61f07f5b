/* cloudwatch_put.c: PutMetricData. The data is added to the totals on the metrics page
 * (metric_series.h) and to the metric history. */
#include "proto/base.h"
#include "server/aws/endpoint/call_pools.h"
#include "server/aws/query/cloudwatch.h"
#include "server/aws/query/metric_series.h"
#include "server/aws/query/query_response.h"

enum { AGE_MAX_MS = 14 * 86400000 /* maximum age of a data point, as in AWS */ };

/* Returns a NUL-terminated copy of t in the arena, or "" if the arena is full. */
static const char *copy_string(struct arena *arena, struct aws_text t)
{
    char *text = arena_alloc(arena, t.n + 1);
    if (text != NULL && t.n > 0) {
        memcpy(text, t.p, t.n);
    }
    return text != NULL ? text : "";
}

static bool history_key_of(const struct call *c, const struct metric_data *m,
                           const struct metric_datum *d, char key[HISTORY_KEY_MAX + 1])
{
    struct history_name name = {.account = c->account,
                                .name_space = copy_string(m->arena, m->name_space),
                                .metric = copy_string(m->arena, d->name),
                                .unit = copy_string(m->arena, d->unit)};
    for (unsigned i = 0; i < d->n_dimensions; i++) {
        name.dimensions[name.n++] =
            (struct history_dimension){copy_string(m->arena, d->dimensions[i].name),
                                       copy_string(m->arena, d->dimensions[i].value)};
    }
    return history_key_encode(&name, key);
}

static const char *validate_data(const struct call *c, const struct metric_data *m)
{
    uint64_t now_ms = env_wall_ms(c->k->env);
    char labels[METRIC_LABELS_SIZE];
    char key[HISTORY_KEY_MAX + 1];
    for (unsigned i = 0; i < m->n; i++) {
        uint64_t time_ms = m->v[i]->time_ms != 0 ? m->v[i]->time_ms : now_ms;
        if (!metric_labels(labels, c->account, m->name_space, m->v[i]) ||
            !history_key_of(c, m, m->v[i], key)) {
            return "The combined length of a metric's names and dimensions is too large.";
        }
        if (time_ms + AGE_MAX_MS < now_ms || time_ms > now_ms + HISTORY_AHEAD_MS) {
            return "A Timestamp is more than two weeks ago, or more than two hours in the future.";
        }
    }
    return NULL;
}

static void record_data(struct call *c, const struct metric_data *m)
{
    struct kinesis *k = c->k;
    const struct tenant tenant = tenant_of_caller(&c->caller);
    char labels[METRIC_LABELS_SIZE];
    char key[HISTORY_KEY_MAX + 1];
    if (k->series == NULL) {
        k->series = xcalloc(1, sizeof *k->series);
        fair_pool_init(&k->series->pool, &k->lane->pools, "metric_page_series", METRIC_SERIES_MAX);
    }
    for (unsigned i = 0; i < m->n; i++) {
        const struct metric_datum *d = m->v[i];
        uint64_t time_ms = d->time_ms != 0 ? d->time_ms : env_wall_ms(k->env);
        metric_labels(labels, c->account, m->name_space, d);
        history_key_of(c, m, d, key);
        k->metrics.cloudwatch_dropped_total +=
            metric_series_add(k->series, &tenant, labels, d, env_now_ms(k->env));
        meters_put(&k->lane->meters, &tenant, true, key,
                   &(struct history_row){.at = meters_minute(time_ms),
                                         .stat = {d->samples, d->sum, d->minimum, d->maximum}});
    }
    k->metrics.cloudwatch_metrics_total += m->n;
}

void cloudwatch_put(struct call *c, char *body, size_t n)
{
    if (!call_may(c, "cloudwatch:PutMetricData", "*")) {
        return;
    }
    struct arena arena;
    arena_init(&arena, METRIC_DATA_MEMORY);
    struct metric_data m = {.arena = &arena};
    const char *wrong =
        c->xml ? metric_data_form(&m, body, n) : metric_data_tree(&m, c->format, body, n);
    wrong = wrong != NULL ? wrong : validate_data(c, &m);
    bool fits = call_pool_admits(c, &c->k->lane->meters.points, m.n);
    if (wrong == NULL && fits) { /* record all of the request or nothing */
        record_data(c, &m);
    }
    arena_deinit(&arena);
    if (wrong != NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException, wrong);
    } else if (!fits && c->caller.kind == CALLER_USER) {
        call_refuse_share(c, c->k->lane->meters.points.name);
    } else if (!fits) {
        call_fail(
            c, AWS_E_ThrottlingException,
            "This node accepts %d metrics per minute. Send fewer, or spread them across nodes.",
            METERS_MAX);
    } else {
        query_response_send_empty(c);
    }
}
