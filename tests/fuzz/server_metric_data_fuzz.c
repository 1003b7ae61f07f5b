/* Fuzzes CloudWatch requests that put or query metrics. The first byte selects the encoding (form,
 * JSON or CBOR) and the operation. Accepted data must have names, finite sums and labels that are
 * valid on the metrics page. */
#include "fuzz.h"

#include <math.h>

#include "server/aws/query/metric_query.h"
#include "server/aws/query/metric_series.h"

static void fuzz_metric_queries(uint8_t how, char *body, size_t n)
{
    static const char *const operations[] = {"GetMetricData", "GetMetricStatistics", "ListMetrics"};
    struct arena arena;
    arena_init(&arena, METRIC_DATA_MEMORY);
    struct metric_queries q = {.arena = &arena};
    const char *wrong = metric_queries_read(&q, operations[how / 8 % ARRAY_LEN(operations)],
                                            how & 1, how & 2 ? AWS_JSON : AWS_CBOR, body, n);
    for (unsigned i = 0; wrong == NULL && i < q.n; i++) {
        const struct metric_query *x = q.v[i];
        sluice_assert(x->n_wanted <= METRIC_STATS_MAX &&
                      x->n_dimensions <= METRIC_QUERY_DIMENSIONS_MAX);
        sluice_assert(how / 8 % ARRAY_LEN(operations) == 2 ||
                      (q.from_ms < q.to_ms && x->period_s % 60 == 0 && x->metric[0] != '\0'));
    }
    arena_deinit(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    char *body = (char *)fuzz_copy(data + 1, size - 1), labels[METRIC_LABELS_SIZE];
    if (data[0] & 4) {
        fuzz_metric_queries(data[0], body, size - 1);
        free(body);
        return 0;
    }
    struct arena arena;
    arena_init(&arena, METRIC_DATA_MEMORY);
    struct metric_data m = {.arena = &arena};
    const char *wrong =
        data[0] & 1 ? metric_data_form(&m, body, size - 1)
                    : metric_data_tree(&m, data[0] & 2 ? AWS_JSON : AWS_CBOR, body, size - 1);
    for (unsigned i = 0; wrong == NULL && i < m.n; i++) {
        const struct metric_datum *d = m.v[i];
        sluice_assert(d->name.n > 0 && d->samples >= 0 && isfinite(d->samples) &&
                      isfinite(d->sum) && isfinite(d->maximum));
        for (const char *p = metric_labels(labels, "1", m.name_space, d) ? labels : ""; *p != '\0';
             p++) {
            sluice_assert(*p >= ' ' && *p <= '~');
        }
    }
    arena_deinit(&arena);
    free(body);
    return 0;
}
