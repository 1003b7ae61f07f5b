/* job.h: names of jobs, which settings of them can be carried out, and what they need. Shared by all that
 * make jobs or run them: nodes, the command line, AWS's API, workers. Pure. */
#ifndef SLUICE_PROTO_JOB_H
#define SLUICE_PROTO_JOB_H

#include <stdbool.h>
#include <stddef.h>

#include "proto/util/err.h"
#include "sluice.pb-c.h"

enum { JOB_NAME_MAX = 64, JOB_FULL_NAME_MAX = 80 };

/* "delivery", "mapping", "query" or "function"; "" for others. A job's application is called by it and the job's
 * name: "delivery:logs". */
const char *job_noun(Sluice__JobKind kind);
/* Takes "delivery:logs" or "delivery/logs" apart. *name points into the text. JOB_NONE: it is neither. */
Sluice__JobKind job_split(const char *full, const char **name);

/* The hidden stream of its records (job_has_records()): ">logs" of a delivery, ">function:f", ">query:q". `full`: as above.
 * Cut at `size`. */
void job_records_name(const char *full, char *out, size_t size);
/* Whose such a stream is. *name points into the text. */
Sluice__JobKind job_of_records(const char *stream, const char **name);

/* What people call a stream: "stream orders", "application billing", and of a job's hidden ones "delivery logs" and "query q".
 * Cut if it is longer. */
enum { STREAM_TITLE_MAX = 64 };
const char *stream_title(const char *stream, char out[STREAM_TITLE_MAX]); /* out */

/* Returns the noun of a kind of connection, such as "s3", or "" if the kind is unknown. */
const char *connection_noun(Sluice__Connection__Kind kind);

/* Can these settings be carried out, as far as that can be told without the cluster and the store? Else
 * `why` names the setting and what it may be. The ranges are those of Amazon Firehose and AWS Lambda. */
bool job_ok(const Sluice__JobInfo *job, char why[ERR_MAX]); /* those of its kind */
bool delivery_ok(const Sluice__Delivery *d, char why[ERR_MAX]);
/* Of a query's inputs and tables, and what a stream was declared to have: names, types, and how much all of it is. */
enum { QUERY_COLUMNS_MAX = 1000, QUERY_COLUMNS_BYTES = 64 << 10, QUERY_TABLES_MAX = 16 };
bool query_columns_ok(Sluice__QueryColumn *const *columns, size_t n, char why[ERR_MAX]);
/* Returns true if the delivery's COPY statements carry the staging connection's keys to Redshift.
 * They do not if its options of COPY name an IAM_ROLE. */
bool delivery_sends_staging_key(const Sluice__Delivery *d);
/* The SQL type of a Parquet column: "BIGINT" for "bigint". NULL: there is no such type. */
const char *delivery_column_type(const char *type);
/* Can ICU write times by this pattern p of Java's DateTimeFormatter, of len bytes? */
bool delivery_time_ok(const char *p, size_t len);
/* The same for a connection, but for its name and secret. */
bool connection_ok(const Sluice__Connection *c, char why[ERR_MAX]);

/* The connections that a job needs. */
struct job_need {
    Sluice__Connection__Kind kind;
    char **name; /* in the job's settings; "": the default */
};
enum { JOB_NEEDS_MAX = QUERY_TABLES_MAX };
size_t job_needs(Sluice__JobInfo *job, struct job_need out[JOB_NEEDS_MAX]);
/* Is that its source, or one of them? */
bool job_reads(const Sluice__JobInfo *job, const char *stream);
/* The function that it calls; "": none. */
const char *job_function(const Sluice__JobInfo *job);
/* It has a hidden stream of records beside its application: what is put to a delivery directly, a function's
 * code, or what a query groups and joins. */
bool job_has_records(const Sluice__JobInfo *job);

#endif
