/* metric_series.c: see metric_series.h. */
#include "server/aws/query/metric_series.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/hash_bytes.h"

/* ---- labels ---- */

struct label_buffer {
    char *p;
    size_t n;
};

static void append_char(struct label_buffer *l, char c)
{
    if (l->n < METRIC_LABELS_SIZE) {
        l->p[l->n++] = c;
    }
}

static void append_string(struct label_buffer *l, const char *word)
{
    for (; *word != '\0'; word++) {
        append_char(l, *word);
    }
}

/* Appends a label value. It is printable ASCII, so only quote and backslash need escaping. */
static void append_escaped(struct label_buffer *l, struct aws_text t)
{
    for (size_t i = 0; i < t.n; i++) {
        if (t.p[i] == '"' || t.p[i] == '\\') {
            append_char(l, '\\');
        }
        append_char(l, t.p[i]);
    }
}

bool metric_labels(char out[METRIC_LABELS_SIZE], const char *account, struct aws_text name_space,
                   const struct metric_datum *d)
{
    struct label_buffer l = {out, 0};
    append_string(&l, "namespace=\"");
    append_escaped(&l, name_space);
    append_string(&l, "\",metric=\"");
    append_escaped(&l, d->name);
    append_string(&l, "\",dimensions=\"");
    for (unsigned i = 0; i < d->n_dimensions; i++) {
        append_string(&l, i > 0 ? "," : "");
        append_escaped(&l, d->dimensions[i].name);
        append_char(&l, '=');
        append_escaped(&l, d->dimensions[i].value);
    }
    append_string(&l, "\",unit=\"");
    append_escaped(&l, d->unit);
    append_string(&l, "\",account=\"");
    append_string(&l, account);
    append_char(&l, '"');
    append_char(&l, '\0');
    return out[l.n - 1] == '\0';
}

/* ---- the store ---- */

static uint64_t count_users_series(const struct metric_sum *x)
{
    return x->share != NULL ? x->share->held : 0;
}

/* Returns the least recently written series of the user who has the most. */
static struct metric_sum *choose_victim(struct metric_series *s)
{
    struct metric_sum *x = &s->v[0];
    for (size_t i = 1; i < s->n; i++) {
        uint64_t n = count_users_series(&s->v[i]), most = count_users_series(x);
        x = n > most || (n == most && s->v[i].changed < x->changed) ? &s->v[i] : x;
    }
    return x;
}

bool metric_series_add(struct metric_series *s, const struct tenant *tenant, const char *labels,
                       const struct metric_datum *d, uint64_t now)
{
    uint64_t hash = hash_bytes(labels, strlen(labels)); /* avoids string comparisons */
    size_t i = 0;
    while (i < s->n && (s->v[i].hash != hash || strcmp(s->v[i].labels, labels) != 0)) {
        i++;
    }
    bool full = i == METRIC_SERIES_MAX;
    struct metric_sum *x = full ? choose_victim(s) : &s->v[i];
    if (i == s->n) {
        if (full) {
            free(x->labels);
            fair_pool_release(&s->pool, x->share, 1);
            s->pool.refusals++;
        }
        *x = (struct metric_sum){.labels = xstrdup(labels), .hash = hash};
        x->share = fair_pool_take(&s->pool, tenant, 1);
        s->n += !full;
    }
    x->changed = now;
    x->samples += d->samples;
    x->sum += d->sum;
    x->last_maximum = d->maximum;
    return full;
}

void metric_series_free(struct metric_series *s)
{
    if (s == NULL) {
        return;
    }
    fair_pool_deinit(&s->pool);
    for (size_t i = 0; i < s->n; i++) {
        free(s->v[i].labels);
    }
    free(s);
}

/* ---- copies ---- */

void metric_sums_copy(const struct metric_series *s, struct metric_sum **to, size_t *n)
{
    if (s == NULL) {
        return;
    }
    *to = xrealloc(*to, (*n + s->n + 1) * sizeof **to);
    for (size_t i = 0; i < s->n; i++) {
        (*to)[*n] = s->v[i];
        (*to)[(*n)++].labels = xstrdup(s->v[i].labels);
    }
}

static int compare_labels(const void *a, const void *b)
{
    const struct metric_sum *x = a, *y = b;
    return strcmp(x->labels, y->labels);
}

size_t metric_sums_merge(struct metric_sum *v, size_t n)
{
    size_t kept = 0;
    if (n > 0) {
        qsort(v, n, sizeof *v, compare_labels);
    }
    for (size_t i = 0; i < n; i++) {
        struct metric_sum *last = kept > 0 ? &v[kept - 1] : NULL;
        if (last == NULL || strcmp(last->labels, v[i].labels) != 0) {
            v[kept++] = v[i];
            continue;
        }
        last->samples += v[i].samples;
        last->sum += v[i].sum;
        last->last_maximum = v[i].changed > last->changed ? v[i].last_maximum : last->last_maximum;
        last->changed = max_u64(last->changed, v[i].changed);
        free(v[i].labels);
    }
    return kept;
}

void metric_sums_free(struct metric_sum *v, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        free(v[i].labels);
    }
    free(v);
}
