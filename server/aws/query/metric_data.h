/* metric_data.h: parses the input of CloudWatch's PutMetricData in every protocol that AWS SDKs
 * use.
 *
 * Pure. Strings point into the body, which parsing overwrites; everything else is allocated in the
 * arena. */
#ifndef SLUICE_METRIC_DATA_H
#define SLUICE_METRIC_DATA_H

#include "proto/util/arena.h"
#include "server/aws/query/query_input.h"

enum {
    METRIC_DATA_MAX = 1000,  /* maximum number of data points per request */
    METRIC_VALUES_MAX = 150, /* maximum number of Values per data point */
    METRIC_DIMENSIONS_MAX = 30,
    METRIC_DATA_MEMORY = 8 << 20 /* arena limit in bytes that is enough for any valid input */
};

struct metric_dimension {
    struct aws_text name, value;
};

struct metric_datum {
    /* printable ASCII, like all strings of a datum; unit is {NULL, 0} if absent */
    struct aws_text name, unit;
    struct metric_dimension dimensions[METRIC_DIMENSIONS_MAX]; /* sorted by name */
    unsigned n_dimensions;
    double samples, sum, minimum, maximum; /* aggregates of the samples; all finite */
    uint64_t time_ms;                      /* timestamp; 0 for the current time */
    /* the values as supplied, from which the aggregates are computed; private to metric_data.c */
    struct metric_raw_values *given;
};

struct metric_data {
    struct arena *arena;
    struct aws_text name_space;
    struct metric_datum **v; /* array of n data points */
    unsigned n;
};

/* These parse a body into *out, which must be zeroed except for its arena. They return NULL on
 * success, or an error message. */
const char *metric_data_form(struct metric_data *out, char *body,
                             size_t n); /* application/x-www-form-urlencoded */
const char *metric_data_tree(struct metric_data *out, enum aws_format format, char *body, size_t n);

#endif
