/* metric_query.h: parses the inputs of GetMetricData, GetMetricStatistics and ListMetrics. Pure. */
#ifndef SLUICE_METRIC_QUERY_H
#define SLUICE_METRIC_QUERY_H

#include "proto/util/arena.h"
#include "server/aws/query/query_input.h"

enum {
    METRIC_QUERIES_MAX = 500,
    METRIC_STATS_MAX = 15, /* 5 statistics and 10 percentiles */
    METRIC_QUERY_DIMENSIONS_MAX = 30
};

/* A statistic over the samples of one period. */
enum metric_stat {
    STAT_SAMPLES,
    STAT_AVERAGE,
    STAT_SUM,
    STAT_MINIMUM,
    STAT_MAXIMUM,
    STAT_PERCENTILE
};
struct metric_statistic {
    enum metric_stat stat;
    const char *text; /* the statistic's name as the request spelled it */
};

/* A query for one metric. The strings are NUL-terminated and live in the arena; "" means absent. */
struct metric_query {
    const char *id, *label, *name_space, *metric, *unit, *expression;
    struct {
        const char *name, *value;
    } dimensions[METRIC_QUERY_DIMENSIONS_MAX];
    unsigned n_dimensions, n_wanted;
    struct metric_statistic wanted[METRIC_STATS_MAX];
    uint32_t period_s;
    bool hidden; /* ReturnData was false */
};

struct metric_queries {
    struct arena *arena; /* must stay valid until the response has been written */
    struct metric_query **v;
    unsigned n;
    uint64_t from_ms, to_ms;
    bool oldest_first;
    uint32_t points_max; /* maximum number of data points per response; 0 if absent */
    const char *next_token;
};

/* Parses a body, either a form or a document in `format`, and checks the members that `operation`
 * requires. *out must be zeroed except for its arena. Returns NULL on success, or an error
 * message. */
const char *metric_queries_read(struct metric_queries *out, const char *operation, bool form,
                                enum aws_format format, char *body, size_t n);

#endif
