/* dynamodb_impl.h: what the operations on tables share.
 *
 * A table belongs to the application of its name (server/shard/README.md, "Items"): its description is the item t/TABLE, and each of its items t/TABLE/KEY, both as
 * JSON. A change reads an item with its version, judges the condition, and writes it if it still has that version. */
#ifndef SLUICE_DYNAMODB_IMPL_H
#define SLUICE_DYNAMODB_IMPL_H

#include <jansson.h>

#include "server/aws/endpoint/call.h"

enum {
    MARK = 16, /* hexadecimal digits */
    DYNAMODB_BODY_MAX = 1 << 20,
    TABLE_KEY_MAX = 2048,
    TABLE_CHANGES_MAX = 100,
    TABLE_TRIES_MAX = 50
};

struct table_name {
    char table[NAME_MAX_LEN + 1];
    char stream[NAME_MAX_LEN + 1]; /* of the application, with its mark */
};

/* A call on its way. Ends with work_reply() or work_fail(), once; then it is gone. */
struct work {
    struct call *c;
    json_t *input;
    struct table_name name;
    char action[64], resource[512]; /* what was allowed last */
    void (*then)(struct work *w, const struct sluice_result *r);
    unsigned tries;
    bool maybe;             /* an earlier try may have been carried out */
    struct change *changes; /* dynamodb_change.c, as the next two */
    unsigned n_changes;
    char mark[MARK + 1];
    void (*forget)(struct work *w); /* frees what the operation has; NULL: nothing */
};

const char *work_text(const struct work *w, const char *member); /* "": it is missing or no text */
/* The table of that input. False: failed. */
bool work_table(struct work *w, const json_t *input, struct table_name *out);
/* Asks the application's group. `then` runs once, later, unless the client is gone by then. An error that needs no thought is answered by work_error(). */
void work_items(struct work *w, Sluice__Items *m,
                void (*then)(struct work *w, const struct sluice_result *r));
void work_call(struct work *w, enum frame_kind kind, const ProtobufCMessage *m,
               const struct sluice_call_options *o,
               void (*then)(struct work *w, const struct sluice_result *r));
void work_reply(struct work *w, json_t *answer); /* takes it over */
/* more: an object whose members come with the error; taken over; may be NULL. */
void work_fail(struct work *w, const char *exception, const char *message, json_t *more);
void work_invalid(struct work *w, const char *message); /* ValidationException */
void work_error(struct work *w, const struct sluice_result *r);
/* May the caller do this to the table? False: answered. */
bool work_may(struct work *w, const char *operation, const char *table, const char *index);

void work_audit(const struct work *w); /* it was done: for changes of tables themselves */

/* The key of the item with the table's description, or (key not NULL) of one of its items. malloc'ed. */
ProtobufCBinaryData table_key(const char *table, const char *key);
void table_keys_free(ProtobufCBinaryData *keys, size_t n);
char *json_text(const json_t *v);          /* malloc'ed */
json_t *item_json(const Sluice__Item *it); /* NULL: there is none */
const char *table_key_name(
    const json_t *description); /* of the attribute that is the key; NULL: there is no table */

/* ---- operations ---- */
void table_create(struct work *w);
void table_describe(struct work *w);
void table_update(struct work *w);
void table_backups(struct work *w);
void table_get(struct work *w);
void table_scan(struct work *w);   /* and Query */
void table_change(struct work *w); /* PutItem, UpdateItem, DeleteItem, TransactWriteItems */

#endif
