/* redshift_load.h: stages a batch in S3 and loads it into Redshift, exactly once.
 *
 * A batch is written to the staging bucket as an object with one document per line. One transaction
 * then COPYs the object into the table and stores a progress marker in the table sluice_loads in
 * the same schema, so a retried batch is not loaded twice. As with Firehose, objects stay in the
 * bucket. They are named as in sink_s3.c.
 *
 * Redshift rejects a whole object for one bad row. That row's record is refused, and the others are
 * staged and loaded again. A second row of sluice_loads lists those records, so that a retried
 * batch does not take them for loaded. Rows that MAXERROR skips are treated in the same way where
 * possible.
 *
 * Any number of records may be refused for their decimals. A third row has the scales that refused
 * them, so that a retried batch refuses the same ones even if the table has changed.
 *
 * No batch is loaded while its shard's marker is behind the receipt (receipts.h). */
#ifndef SLUICE_DELIVERY_REDSHIFT_LOAD_H
#define SLUICE_DELIVERY_REDSHIFT_LOAD_H

#include "client/remote/s3.h"
#include "client/worker/delivery/database/database.h"
#include "client/worker/delivery/objects/object_names.h"

struct redshift_sink {
    struct database *database;
    struct s3 *s3;
    struct object_names *names;
    /* quoted SQL names of the destination table and of the table of progress markers */
    char *table, *marker_table;
    char *columns; /* column list for COPY, such as ' ("a", "b")', or "" */
    char *options; /* the options at the end of the COPY statement, without credentials */
    char *bucket, *region;
    /* access key that COPY uses to read the staging bucket; NULL if it uses an IAM role */
    char *key_id, *secret;
    const char *session_token; /* in the allocation of `secret`; NULL for a long-term key */
    Sluice__DeliveryObjects__Compression compression;
    bool loads_documents; /* COPY maps the fields of JSON objects to columns */
    bool ignores_case;    /* it does so regardless of their case */
    bool rounds_decimals; /* COPY has ROUNDEC, so the user accepts inexact decimals */
    bool skips_errors;    /* COPY has MAXERROR */
    char job_id[33];
    struct job *job;
    uint32_t destination; /* as in struct receipt */
};

/* The sink's write(), for a struct redshift_sink. */
void redshift_write(void *sink, struct sink_batch *b);
bool redshift_compare_receipts(void *sink, const struct sink_batch *b, struct receipts *all,
                               char err[ERR_MAX]);

#endif
