/* names.h: what a delivery's objects are called, by the rules of Amazon Data Firehose:
 *
 *   PREFIX JOB-VERSION-2026-12-23-02-15-33-SHARD-SEQUENCE .gz
 *
 * Where Firehose has something random, a name has the shard and the sequence number of its first record.
 * So what is written again after a crash gets the same name, and nothing is there twice. */
#ifndef SLUICE_DELIVERY_NAMES_H
#define SLUICE_DELIVERY_NAMES_H

#include <stdbool.h>

#include "client/worker/delivery/sink.h"
#include "proto/util/err.h"

struct names;

/* Reads prefix, error_prefix, time_zone, extension and compression. NULL: `why` says which is wrong. */
struct names *names_open(const Sluice__DeliveryObjects *o, char why[ERR_MAX]);
void names_close(struct names *n);

/* Expressions of the prefix whose values differ from record to record, in their order: objects hold
 * records with the same values. */
struct names_part {
    const char *name;
    bool lambda; /* partitionKeyFromLambda, else partitionKeyFromQuery */
};
size_t names_parts(const struct names *n, const struct names_part **v);

struct names_object {
    const struct sink_batch *batch;
    const struct sink_record *first;
    uint64_t oldest_ms;        /* arrival of the oldest record */
    const char *const *values; /* of names_parts(), in that order */
    bool verbatim;             /* do not escape the values */
};
/* The key of an object, to be freed. With batch->failure it is one among the failures. NULL: `why` says
 * what S3 would refuse. Any thread. */
char *names_make(struct names *n, const struct names_object *o, char why[ERR_MAX]);

#endif
