/* metric_data.c: see metric_data.h. */
#include "server/aws/query/metric_data.h"

#include <math.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/str.h"

enum { UNIT_MAX = 32 };

static const char no_memory[] = "The request is too large.";

struct metric_raw_values {
    double value, samples, sum, minimum, maximum; /* NAN if absent */
    double values[METRIC_VALUES_MAX], counts[METRIC_VALUES_MAX];
    unsigned n_values, n_counts;
};

static const char *parse_dimension(struct metric_datum *d, struct aws_text path,
                                   const struct query_value *v)
{
    unsigned i = query_entry(&path, METRIC_DIMENSIONS_MAX);
    if (i == 0) {
        return path.n == 0 && v->text.n == 0 ? NULL /* an empty list in a form */
                                             : "A metric can have at most 30 dimensions.";
    }
    d->n_dimensions = i > d->n_dimensions ? i : d->n_dimensions;
    struct metric_dimension *x = &d->dimensions[i - 1];
    return query_step(&path, "Name")    ? query_text(&x->name, v, QUERY_NAME_MAX)
           : query_step(&path, "Value") ? query_text(&x->value, v, QUERY_VALUE_MAX)
                                        : NULL;
}

static const char *parse_list_entry(double list[METRIC_VALUES_MAX], unsigned *n,
                                    struct aws_text path, const struct query_value *v)
{
    unsigned i = query_entry(&path, METRIC_VALUES_MAX);
    if (i != *n + 1) {
        return "Values and Counts must have 1 to 150 members, numbered consecutively.";
    }
    return query_number(&list[(*n)++], v);
}

static const char *parse_datum_member(struct metric_datum *d, struct aws_text path,
                                      const struct query_value *v)
{
    struct metric_raw_values *g = d->given;
    if (query_step(&path, "MetricName")) {
        return query_text(&d->name, v, QUERY_NAME_MAX);
    }
    if (query_step(&path, "Unit")) {
        return query_text(&d->unit, v, UNIT_MAX);
    }
    if (query_step(&path, "Dimensions")) {
        return parse_dimension(d, path, v);
    }
    if (query_step(&path, "Value")) {
        return query_number(&g->value, v);
    }
    if (query_step(&path, "Values")) {
        return parse_list_entry(g->values, &g->n_values, path, v);
    }
    if (query_step(&path, "Counts")) {
        return parse_list_entry(g->counts, &g->n_counts, path, v);
    }
    if (query_step(&path, "Timestamp")) {
        return query_time(&d->time_ms, v);
    }
    if (!query_step(&path, "StatisticValues")) {
        return NULL; /* ignore other members, such as StorageResolution */
    }
    double *sum = query_step(&path, "SampleCount") ? &g->samples
                  : query_step(&path, "Sum")       ? &g->sum
                  : query_step(&path, "Minimum")   ? &g->minimum
                  : query_step(&path, "Maximum")   ? &g->maximum
                                                   : NULL;
    return sum != NULL ? query_number(sum, v) : NULL;
}

static struct metric_datum *datum_at(struct metric_data *m, unsigned i)
{
    if (m->v == NULL) {
        m->v = arena_alloc(m->arena, METRIC_DATA_MAX * sizeof *m->v);
    }
    if (m->v == NULL || m->v[i] != NULL) {
        return m->v != NULL ? m->v[i] : NULL;
    }
    struct metric_datum *d = arena_alloc(m->arena, sizeof *d);
    struct metric_raw_values *g = arena_alloc(m->arena, sizeof *g);
    if (d == NULL || g == NULL) {
        return NULL;
    }
    g->value = g->samples = g->sum = g->minimum = g->maximum = NAN;
    d->given = g;
    m->n = i + 1 > m->n ? i + 1 : m->n;
    return m->v[i] = d;
}

static const char *parse_member(void *arg, struct aws_text path, const struct query_value *v)
{
    struct metric_data *m = arg;
    if (query_step(&path, "Namespace")) {
        return query_text(&m->name_space, v, QUERY_NAME_MAX);
    }
    if (query_step(&path, "EntityMetricData")) {
        return "EntityMetricData is not supported. Use MetricData.";
    }
    if (!query_step(&path, "MetricData")) {
        return NULL;
    }
    unsigned i = query_entry(&path, METRIC_DATA_MAX);
    if (i == 0) {
        return "MetricData must have 1 to 1000 members.";
    }
    struct metric_datum *d = datum_at(m, i - 1);
    return d != NULL ? parse_datum_member(d, path, v) : no_memory;
}

/* ---- validation and aggregation ---- */

static const char *add_values(struct metric_datum *d)
{
    const struct metric_raw_values *g = d->given;
    if (g->n_counts != 0 && g->n_counts != g->n_values) {
        return "Values and Counts must have the same number of members.";
    }
    d->minimum = d->maximum = g->values[0];
    for (unsigned i = 0; i < g->n_values; i++) {
        double count = g->n_counts > 0 ? g->counts[i] : 1;
        if (count < 0) {
            return "Counts must not be negative.";
        }
        d->samples += count;
        d->sum += count * g->values[i];
        d->minimum = fmin(d->minimum, g->values[i]);
        d->maximum = fmax(d->maximum, g->values[i]);
    }
    return NULL;
}

static int compare_dimensions(const void *a, const void *b)
{
    const struct metric_dimension *x = a, *y = b;
    return str_compare_bytes(x->name.p, x->name.n, y->name.p, y->name.n);
}

static const char *finish_datum(struct metric_datum *d)
{
    const struct metric_raw_values *g = d->given;
    bool statistics =
        !isnan(g->samples) && !isnan(g->sum) && !isnan(g->minimum) && !isnan(g->maximum);
    if (d->name.p == NULL) {
        return "MetricName is missing.";
    }
    for (unsigned i = 0; i < d->n_dimensions; i++) {
        if (d->dimensions[i].name.p == NULL || d->dimensions[i].value.p == NULL) {
            return "A dimension must have a Name and a Value.";
        }
    }
    qsort(d->dimensions, d->n_dimensions, sizeof *d->dimensions, compare_dimensions);
    if (!isnan(g->value) + statistics + (g->n_values > 0) != 1) {
        return "A metric must have exactly one of Value, Values, or StatisticValues with "
               "SampleCount, Sum, Minimum and Maximum.";
    }
    if (g->n_values > 0) {
        return add_values(d);
    }
    d->samples = statistics ? g->samples : 1;
    d->sum = statistics ? g->sum : g->value;
    d->minimum = statistics ? g->minimum : g->value;
    d->maximum = statistics ? g->maximum : g->value;
    return d->samples >= 0 ? NULL : "SampleCount must not be negative.";
}

static const char *finish_data(struct metric_data *m)
{
    if (m->name_space.p == NULL || m->n == 0) {
        return "Namespace and MetricData are required.";
    }
    for (unsigned i = 0; i < m->n; i++) {
        const char *wrong = m->v[i] != NULL
                                ? finish_datum(m->v[i])
                                : "The members of MetricData must be numbered consecutively.";
        if (wrong != NULL) {
            return wrong;
        }
    }
    return NULL;
}

const char *metric_data_form(struct metric_data *out, char *body, size_t n)
{
    const char *wrong = query_input_form(body, n, parse_member, out);
    return wrong != NULL ? wrong : finish_data(out);
}

const char *metric_data_tree(struct metric_data *out, enum aws_format format, char *body, size_t n)
{
    const char *wrong = query_input_tree(format, body, n, parse_member, out);
    return wrong != NULL ? wrong : finish_data(out);
}
