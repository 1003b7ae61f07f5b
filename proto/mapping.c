/* mapping.c: what a mapping may be told (job.h). */
#include <string.h>

#include "proto/job_check.h"
#include "proto/util/err.h"

enum {
    BATCH_MOST = 10000,
    WINDOW_MS_MOST = 300000,
    PARALLEL_MOST = 10,
    AGE_MS_LEAST = 1000, /* Lambda's least is a minute */
    AGE_MS_MOST = 604800000,
    RETRIES_MOST = 10000,
    TUMBLING_MS_MOST = 900000,
    FILTERS_MAX = 10,
    FILTER_MAX = 4096
};

static bool filters_ok(const Sluice__Mapping *m, char why[ERR_MAX])
{
    if (m->n_filters > FILTERS_MAX) {
        return err_fail(why, "there are %zu filters; at most %d are taken", m->n_filters,
                        FILTERS_MAX);
    }
    for (size_t i = 0; i < m->n_filters; i++) {
        size_t n = strlen(m->filters[i]);
        if (n == 0 || n > FILTER_MAX) {
            return err_fail(why, "a filter is a pattern of JSON of 1 to %d bytes", FILTER_MAX);
        }
    }
    return true;
}

static bool failures_ok(const Sluice__MappingFailures *f, char why[ERR_MAX])
{
    int n = f == NULL
                ? 1
                : (f->stream[0] != '\0') + (f->delivery[0] != '\0') + (f->connection[0] != '\0');
    return n == 1 ||
           err_fail(why, "failures go to a stream, to a delivery or to a connection of kind "
                         "http: to one of them");
}

static bool start_ok(const Sluice__Position *start, char why[ERR_MAX])
{
    Sluice__Position__Kind kind = start != NULL ? start->kind : SLUICE__POSITION__KIND__LATEST;
    return kind == SLUICE__POSITION__KIND__TRIM_HORIZON || kind == SLUICE__POSITION__KIND__LATEST ||
           kind == SLUICE__POSITION__KIND__AT_TIME ||
           err_fail(why, "a mapping starts at the oldest record, after the newest, or at a time");
}

bool mapping_ok(const Sluice__Mapping *m, char why[ERR_MAX])
{
    if (m->function[0] == '\0') {
        return err_fail(why, "a mapping needs the name of a function");
    }
    if (m->tumbling_ms != 0 && m->parallel > 1) {
        return err_fail(why, "tumbling windows need one batch of a shard at a time (parallel 1)");
    }
    if (m->retries != 0 && !m->gives_up) {
        return err_fail(why, "a number of retries means that the mapping gives up after them");
    }
    return job_range_ok("the batch", m->batch_records, 1, BATCH_MOST, "records", why) &&
           job_range_ok("the window", m->window_ms, 1, WINDOW_MS_MOST, "ms", why) &&
           job_range_ok("the number of batches at once", m->parallel, 1, PARALLEL_MOST, "", why) &&
           job_range_ok("the greatest age", m->age_ms, AGE_MS_LEAST, AGE_MS_MOST, "ms", why) &&
           job_range_ok("the number of retries", m->retries, 1, RETRIES_MOST, "", why) &&
           job_range_ok("the tumbling window", m->tumbling_ms, 1000, TUMBLING_MS_MOST, "ms", why) &&
           filters_ok(m, why) && failures_ok(m->failures, why) && start_ok(m->start, why);
}
