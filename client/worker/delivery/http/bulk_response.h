/* bulk_response.h: parses the response of OpenSearch or Elasticsearch to _bulk, which has an
 * outcome for each document. */
#ifndef SLUICE_DELIVERY_BULK_RESPONSE_H
#define SLUICE_DELIVERY_BULK_RESPONSE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The fields that the parsers read, for the request's filter_path. */
#define BULK_RESPONSE_FIELDS \
    "items.*.status,items.*.result,items.*.error.type,items.*.error.reason," \
    "items.*.error.caused_by.reason,items.*.error.index,items.*.failure_store," \
    "items.*._index,items.*._seq_no,items.*._primary_term,error"

struct bulk_item {
    int status;                 /* HTTP status of this document */
    const char *result;         /* such as "created"; "": none */
    const char *type;           /* error type, such as "mapper_parsing_exception"; "": none */
    const char *reason;         /* error message; "": none */
    const char *cause;          /* message of the underlying error (`caused_by`); "": none */
    const char *index;          /* in which the error occurred, such as a backing index; "": none */
    int64_t number;             /* of the operation in its shard of the index; -1: none */
    const char *numbered_index; /* that index; "" without a number */
};

/* Parses a _bulk response and calls `each` for documents 0 to n-1. The item's strings are valid
 * only during that call. Returns false, without calling `each`, if this is not a valid response for
 * n documents. */
bool bulk_response_parse(const void *p, size_t len, size_t n,
                         void (*each)(void *user, size_t i, const struct bulk_item *item),
                         void *user);

/* Parses the error that rejects a whole request, {"error":{...}} or {"error":"..."}, and calls
 * `each` once with it. Returns false if the body has neither form. */
bool bulk_error_parse(const void *p, size_t len,
                      void (*each)(void *user, size_t i, const struct bulk_item *item), void *user);

enum bulk_result {
    BULK_STORED,
    BULK_DROPPED,      /* by an ingest pipeline */
    BULK_CONFLICT,     /* with another document that has the id */
    BULK_NEEDS_CREATE, /* the index is a data stream, which has no action "index" */
    BULK_BAD_DOCUMENT, /* a retry cannot help */
    BULK_UNAVAILABLE   /* the server or the index is at fault, or the item proves nothing */
};
enum bulk_result bulk_item_classify(const struct bulk_item *item);

/* Returns true if the item of a delete action shows that the document or its index is absent. */
bool bulk_item_is_absent(const struct bulk_item *item);

/* Returns true if the error of a whole request is caused by the id of one document. */
bool bulk_error_blames_id(const struct bulk_item *error);

#endif
