/* metric_series.h: running totals of the data received by PutMetricData, for a limited number of
 * series in memory. Not thread-safe. */
#ifndef SLUICE_METRIC_SERIES_H
#define SLUICE_METRIC_SERIES_H

#include "proto/util/fair_pool.h"
#include "server/aws/query/metric_data.h"

enum {
    /* maximum series per store; beyond it the heaviest user's stalest one is evicted */
    METRIC_SERIES_MAX = 1000,
    METRIC_LABELS_SIZE = 1536 /* maximum size of a series' labels, including the NUL */
};

struct metric_sum {
    char *labels;     /* malloc'ed labels in the format of the metrics page, without the braces */
    uint64_t hash;    /* hash of `labels` */
    uint64_t changed; /* time of the last write, on the caller's clock */
    double samples, sum, last_maximum;
    struct fair_share *share; /* of the user who created it; not valid in copies */
};

struct metric_series {
    struct metric_sum v[METRIC_SERIES_MAX];
    size_t n;
    struct fair_pool pool;
};

/* Formats the labels of the series that a data point belongs to. Returns false if they are too
 * long. */
bool metric_labels(char out[METRIC_LABELS_SIZE], const char *account, struct aws_text name_space,
                   const struct metric_datum *d);
/* Adds a data point to its series. Returns true if another series was evicted to create it. */
bool metric_series_add(struct metric_series *s, const struct tenant *tenant, const char *labels,
                       const struct metric_datum *d, uint64_t now);
/* Frees the store; s may be NULL. */
void metric_series_free(struct metric_series *s);

/* Appends copies of the store's totals to the array *to of *n entries, reallocating it. s may be
 * NULL. */
void metric_sums_copy(const struct metric_series *s, struct metric_sum **to, size_t *n);
/* Sorts the totals by labels and merges those with equal labels. Returns the number that remain. */
size_t metric_sums_merge(struct metric_sum *v, size_t n);
void metric_sums_free(struct metric_sum *v, size_t n);

#endif
