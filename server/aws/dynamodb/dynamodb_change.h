/* dynamodb_change.h: reads and changes of rows by key, which are atomic as a set. */
#ifndef SLUICE_DYNAMODB_CHANGE_H
#define SLUICE_DYNAMODB_CHANGE_H

#include "server/aws/dynamodb/dynamodb_impl.h"

enum { WRITE_MARKER_LEN = 16 /* hexadecimal digits */, TABLE_CHANGES_MAX = 100 };

enum change_kind { CHANGE_PUT, CHANGE_UPDATE, CHANGE_DELETE, CHANGE_CHECK, CHANGE_GET };

struct changed_table {
    struct table_name name;
    json_t *definition;
    uint64_t version;
};

struct dynamodb_change {
    enum change_kind kind;
    const char *operation; /* the name of its permission */
    struct changed_table *table;
    const char *table_as_named; /* its name or ARN in the request */
    json_t *input;              /* the part of the request that describes this change */
    json_t *attributes;         /* the item of a put; otherwise the key */
    struct dynamodb_expressions expressions;
    struct strbuf key; /* encoded; empty until it is known */
    /* item version as last read; version that the last write attempt expected */
    uint64_t version, tried;
    /* the item as read, and as it is to be written; NULL if there is none */
    json_t *old, *new_item;
    json_t *replaced_item; /* the item as it was before the last write attempt */
    bool marked;           /* the item as read carries this call's marker */
    bool failed;           /* the change's condition is false */
};

/* The state of a request (dynamodb_request.state). Either all changes are CHANGE_GET, or none. */
struct change_set {
    struct changed_table tables[LEASE_TABLES_MAX];
    size_t n_tables;
    struct dynamodb_change *changes;
    size_t n;
    /* Responds once the rows are read or written, or if a condition is false. */
    void (*respond)(struct dynamodb_request *w, bool failed);
    bool maybe_written; /* an earlier write attempt may have been applied */
    bool has_token;
    char marker[WRITE_MARKER_LEN + 1];
};

/* Gives the request an empty change set. */
void change_set_begin(struct dynamodb_request *w,
                      void (*respond)(struct dynamodb_request *w, bool failed));
/* Makes the set succeed without effect if an equal request has recently written its items. */
void change_set_use_token(struct dynamodb_request *w);
/* Authorizes a change as `operation`, validates it and adds it. The caller sets kind,
 * table_as_named, input and attributes. Fails the request and returns false on an error. */
bool change_set_add(struct dynamodb_request *w, const char *operation,
                    const struct dynamodb_change *change);
void change_set_run(struct dynamodb_request *w);

#endif
