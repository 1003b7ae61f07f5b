/* job.h: names of jobs, validation of their settings, and their dependencies. Shared by nodes, the
 * command line, the AWS API and workers. No I/O. */
#ifndef SLUICE_PROTO_JOB_H
#define SLUICE_PROTO_JOB_H

#include <stdbool.h>
#include <stddef.h>

#include "proto/util/err.h"
#include "proto/internal_stream.h"
#include "sluice.pb-c.h"

enum { JOB_NAME_MAX = 64, JOB_FULL_NAME_MAX = 80 };
/* The position of a query's output is (offset of its input + 1) << these bits | its number. One
 * record may close a large window. Positions are stored, so this must never change. */
enum { JOB_QUERY_OUTPUT_BITS = 22 };

/* Returns the name of a kind of job: "delivery", "mapping", "query" or "function"; "" for others. A
 * job's application is named after its kind and its name, as in "delivery:logs". */
const char *job_noun(Sluice__JobKind kind);
/* Splits "delivery:logs" or "delivery/logs". Returns the kind and points *name into `full`. Returns
 * JOB_NONE if it has neither form. */
Sluice__JobKind job_split(const char *full, const char **name);

/* Like internal_job_records(), for a name such as "delivery:logs". */
struct internal_name job_records_name(const char *full);

/* Returns the noun of a kind of connection, such as "s3", or "" if the kind is unknown. */
const char *connection_noun(Sluice__Connection__Kind kind);

/* These functions validate settings, as far as that is possible without the cluster and the
 * destination. They return false with a message in `err` that names the setting and its valid
 * values. The ranges are those of Amazon Data Firehose and AWS Lambda. */
/* validates the settings of the job's kind */
bool job_ok(const Sluice__JobInfo *job, char err[ERR_MAX]);
bool delivery_ok(const Sluice__Delivery *d, char err[ERR_MAX]);
/* Limits for query_columns_ok(), which validates the names, types and total size of the columns of
 * a query's input or table, or of a stream's declared schema. */
enum { QUERY_COLUMNS_MAX = 1000, QUERY_COLUMNS_BYTES = 64 << 10, QUERY_TABLES_MAX = 16 };
bool query_columns_ok(Sluice__QueryColumn *const *columns, size_t n, char err[ERR_MAX]);
/* Returns true if the delivery's COPY statements carry the staging connection's keys to Redshift.
 * They do not if its options of COPY name an IAM_ROLE. */
bool delivery_sends_staging_key(const Sluice__Delivery *d);
/* Returns true if `p`, of `len` bytes, is a pattern of Java's DateTimeFormatter that ICU can
 * format. */
bool delivery_time_ok(const char *p, size_t len);
/* Validates a connection, except for its name and secret. Returns false and fills `err` if it is
 * invalid. */
bool connection_ok(const Sluice__Connection *c, char err[ERR_MAX]);

/* A connection that a job needs. job_needs() lists them and returns their number. */
struct job_need {
    Sluice__Connection__Kind kind;
    /* points to the connection's name in the job's settings; "": the default connection */
    char **name;
};
enum { QUERY_REGISTRIES_MAX = 4, JOB_NEEDS_MAX = QUERY_TABLES_MAX + QUERY_REGISTRIES_MAX };
size_t job_needs(Sluice__JobInfo *job, struct job_need out[JOB_NEEDS_MAX]);
/* Returns true if `stream` is one of the job's sources. */
bool job_reads(const Sluice__JobInfo *job, const char *stream);
/* Returns the function that the job calls, as NAME or NAME:QUALIFIER, or "" if there is none. */
const char *job_function(const Sluice__JobInfo *job);
/* Returns true if the job has a hidden stream of records in addition to its application: for a
 * delivery's direct puts, a function's code, or the rows that a query groups and joins. */
bool job_has_records(const Sluice__JobInfo *job);

/* Returns true if the job is being deleted and no longer runs. */
static inline bool job_has_ended(const Sluice__JobInfo *job)
{
    return job->deleting && !job->draining;
}

/* Returns the record timestamp that the job's start position means if it is LATEST. */
static inline uint64_t job_latest_ms(const Sluice__JobInfo *job)
{
    return job->latest_ms != 0 ? job->latest_ms : job->created_ms;
}

#endif
