/* controller_history_read.c: serves METRICS requests from this node's copy of the metric
 * history. */
#include <stdlib.h>
#include <string.h>

#include "proto/unpack.h"
#include "proto/util/array.h"
#include "server/control/metrics/metrics.h"

enum {
    QUERIES_MAX = 500,
    ROWS_MAX = 100800, /* maximum number of rows per reply, as in AWS */
    NAMES_MAX = 500
};

/* ---- rows ---- */

struct metric_query_result {
    Sluice__MetricRows m;
    Sluice__MetricRow *v, **list;
    size_t capacity;
    char unit[64];
};

/* Returns the result row that starts at from_ms, inserting it in order if necessary. Rows can
 * arrive out of order, because each unit of a metric is a separate series. */
static Sluice__MetricRow *row_at(struct metric_query_result *out, uint64_t from_ms)
{
    size_t at = out->m.n_rows;
    while (at > 0 && out->v[at - 1].from_ms > from_ms) {
        at--;
    }
    if (at > 0 && out->v[at - 1].from_ms == from_ms) {
        return &out->v[at - 1];
    }
    ARRAY_GROW(out->v, out->m.n_rows, out->capacity, 64);
    memmove(out->v + at + 1, out->v + at, (out->m.n_rows++ - at) * sizeof *out->v);
    sluice__metric_row__init(&out->v[at]);
    out->v[at].from_ms = from_ms;
    return &out->v[at];
}

static void add_series(struct metric_query_result *out, const Sluice__MetricQuery *q,
                       const struct history_series *s)
{
    uint32_t minutes = q->period_s / 60;
    unsigned tier = history_tier_for(minutes);
    uint64_t period_ms = q->period_s * 1000ull;
    uint64_t row_ms = history_tiers[tier].minutes * (uint64_t)HISTORY_MINUTE_MS;
    uint64_t from_ms = q->from_ms / period_ms * period_ms;
    struct history_reader r;
    history_rows_begin(&r, &s->tiers[tier]);
    while (history_rows_read(&r)) {
        uint64_t at_ms = r.row.at * row_ms;
        if (at_ms < from_ms || at_ms / period_ms * period_ms >= q->to_ms) {
            continue;
        }
        Sluice__MetricRow *row = row_at(out, at_ms / period_ms * period_ms);
        struct history_stat sum = {row->samples, row->sum, row->minimum, row->maximum};
        history_stat_merge(&sum, &r.row.stat);
        row->samples = sum.samples;
        row->sum = sum.sum;
        row->minimum = sum.minimum;
        row->maximum = sum.maximum;
    }
}

static bool name_from_message(struct history_name *out, const char *account,
                              const Sluice__MetricName *m)
{
    *out = (struct history_name){
        .account = account, .name_space = m->name_space, .metric = m->metric, .unit = m->unit};
    for (size_t i = 0; i < m->n_dimensions && i < HISTORY_DIMENSIONS_MAX; i++) {
        out->dimensions[out->n++] =
            (struct history_dimension){m->dimensions[i]->name, m->dimensions[i]->value};
    }
    return m->n_dimensions <= HISTORY_DIMENSIONS_MAX;
}

static void run_query(struct metric_query_result *out, const struct metric_history *h,
                      const char *account, const Sluice__MetricQuery *q)
{
    sluice__metric_rows__init(&out->m);
    struct history_name name;
    char key[HISTORY_KEY_MAX + 1];
    if (!name_from_message(&name, account, q->name) || !history_key_encode(&name, key)) {
        return; /* the name is invalid, so no metric has it */
    }
    size_t n = strlen(key);
    bool any = q->name->unit[0] == '\0';
    for (uint32_t i = history_lower_bound(h, key); i < h->n && strncmp(h->v[i]->key, key, n) == 0;
         i++) {
        if (any || h->v[i]->key[n] == '\0') {
            snprintf(out->unit, sizeof out->unit, "%s", strrchr(h->v[i]->key, '\x1f') + 1);
            add_series(out, q, h->v[i]);
        }
    }
    out->m.unit = out->unit;
}

static void reply_with_rows(struct call *call, const struct metric_history *h,
                            const Sluice__Metrics *m)
{
    struct metric_query_result *all = xcalloc(m->n_queries, sizeof *all);
    Sluice__MetricRows **list = xcalloc(m->n_queries, sizeof(void *));
    Sluice__MetricsReply reply = SLUICE__METRICS_REPLY__INIT;
    size_t rows = 0;
    for (size_t i = 0; i < m->n_queries && rows <= ROWS_MAX; i++) {
        run_query(&all[i], h, m->account, m->queries[i]);
        struct metric_query_result *r = &all[i];
        r->list = xcalloc(r->m.n_rows + 1, sizeof(void *));
        for (size_t k = 0; k < r->m.n_rows; k++) {
            r->list[k] = &r->v[k];
        }
        r->m.rows = r->list;
        rows += r->m.n_rows;
        list[reply.n_results++] = &r->m;
    }
    reply.results = list;
    if (rows > ROWS_MAX) {
        call_error(call, SLUICE_E_LIMIT,
                   "the result exceeds 100800 periods: request a longer period, a shorter time "
                   "range or fewer metrics");
    } else {
        call_answer(call, FRAME_METRICS_REPLY, &reply);
    }
    for (size_t i = 0; i < m->n_queries; i++) {
        free(all[i].v);
        free(all[i].list);
    }
    free(all);
    free(list);
}

/* ---- names ---- */

struct metric_name_message {
    char key[HISTORY_KEY_MAX + 1];
    Sluice__MetricName m;
    Sluice__MetricDimension dimensions[HISTORY_DIMENSIONS_MAX], *list[HISTORY_DIMENSIONS_MAX];
};

static bool has_dimension(const struct history_name *name, const Sluice__MetricDimension *d)
{
    for (unsigned i = 0; i < name->n; i++) {
        if (strcmp(name->dimensions[i].name, d->name) == 0 &&
            (d->value[0] == '\0' || strcmp(name->dimensions[i].value, d->value) == 0)) {
            return true;
        }
    }
    return false;
}

static bool matches_filter(const struct history_name *name, const Sluice__Metrics *m)
{
    const Sluice__MetricName *f = m->filter;
    bool ok = strcmp(name->account, m->account) == 0;
    if (f != NULL) {
        ok = ok && (f->name_space[0] == '\0' || strcmp(f->name_space, name->name_space) == 0) &&
             (f->metric[0] == '\0' || strcmp(f->metric, name->metric) == 0) &&
             (f->unit[0] == '\0' || strcmp(f->unit, name->unit) == 0);
    }
    for (size_t i = 0; f != NULL && ok && i < f->n_dimensions; i++) {
        ok = has_dimension(name, f->dimensions[i]);
    }
    return ok;
}

static char *unconst_string(const char *p)
{
    return (char *)(uintptr_t)p;
}

static void fill_name(struct metric_name_message *out, const struct history_name *name)
{
    sluice__metric_name__init(&out->m);
    out->m.name_space = unconst_string(name->name_space);
    out->m.metric = unconst_string(name->metric);
    out->m.unit = unconst_string(name->unit);
    for (unsigned i = 0; i < name->n; i++) {
        sluice__metric_dimension__init(&out->dimensions[i]);
        out->dimensions[i].name = unconst_string(name->dimensions[i].name);
        out->dimensions[i].value = unconst_string(name->dimensions[i].value);
        out->list[i] = &out->dimensions[i];
    }
    out->m.n_dimensions = name->n;
    out->m.dimensions = out->list;
}

static void reply_with_names(struct call *call, const struct metric_history *h,
                             const Sluice__Metrics *m)
{
    char from[HISTORY_KEY_MAX + 1] = "";
    memcpy(from, m->after.data != NULL ? m->after.data : (const uint8_t *)"",
           min_u64(m->after.len, HISTORY_KEY_MAX));
    struct metric_name_message *all = xcalloc(NAMES_MAX, sizeof *all);
    Sluice__MetricName **list = xcalloc(NAMES_MAX, sizeof(void *));
    Sluice__MetricsReply reply = SLUICE__METRICS_REPLY__INIT;
    uint32_t i = history_lower_bound(h, from);
    i += i < h->n && from[0] != '\0' && strcmp(h->v[i]->key, from) == 0;
    for (; i < h->n && reply.n_names < NAMES_MAX; i++) {
        struct metric_name_message *t = &all[reply.n_names];
        struct history_name name;
        memcpy(t->key, h->v[i]->key, strlen(h->v[i]->key) + 1);
        if (history_key_parse(&name, t->key) && matches_filter(&name, m)) {
            fill_name(t, &name);
            list[reply.n_names++] = &t->m;
        }
    }
    if (i < h->n) {
        const char *last = h->v[i - 1]->key;
        reply.next = (ProtobufCBinaryData){.len = strlen(last), .data = (uint8_t *)(uintptr_t)last};
    }
    reply.names = list;
    call_answer(call, FRAME_METRICS_REPLY, &reply);
    free(all);
    free(list);
}

/* ---- request ---- */

static bool metric_query_ok(const Sluice__MetricQuery *q)
{
    return q->name != NULL && q->period_s > 0 && q->period_s % 60 == 0 && q->from_ms < q->to_ms;
}

void call_metrics(struct call *call)
{
    const struct controller *c = call->c;
    const struct metric_history *h = controller_machine_chronicle(c->machine);
    Sluice__Metrics *m = sluice__metrics__unpack(unpack_memory(), call->len, call->message);
    bool ok = m != NULL && m->n_queries <= QUERIES_MAX;
    for (size_t i = 0; ok && i < m->n_queries; i++) {
        ok = metric_query_ok(m->queries[i]);
    }
    if (m == NULL) {
        call_error(call, SLUICE_E_PROTOCOL, NULL);
    } else if (!ok) {
        call_error(call, SLUICE_E_INVALID,
                   "specify at most 500 queries, each with a name, a period in whole minutes, and "
                   "a start time before its end time");
    } else if (controller_machine_level(c->machine) < FEATURE_LEVEL_CHRONICLE) {
        call_error(call, SLUICE_E_NOT_SUPPORTED,
                   "the metric history is available once all nodes are upgraded");
    } else if (m->n_queries > 0) {
        reply_with_rows(call, h, m);
    } else {
        reply_with_names(call, h, m);
    }
    sluice__metrics__free_unpacked(m, NULL);
}
