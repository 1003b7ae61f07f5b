/* dynamodb_impl.h: declarations shared by the DynamoDB operations.
 *
 * A table is stored in the application of the same name (server/shard/README.md, "Items"). Its
 * description is the item t/TABLE and each row is an item t/TABLE/KEY, both as JSON. A change reads
 * an item with its version, evaluates the condition, and writes the item if the version is
 * unchanged. */
#ifndef SLUICE_DYNAMODB_IMPL_H
#define SLUICE_DYNAMODB_IMPL_H

#include <jansson.h>

#include "server/aws/endpoint/call.h"

enum {
    WRITE_MARKER_LEN = 16, /* length of a call's write marker, in hexadecimal digits */
    DYNAMODB_BODY_MAX = 1 << 20,
    TABLE_KEY_MAX = 2048,
    TABLE_CHANGES_MAX = 100,
    TABLE_TRIES_MAX = 50
};

struct table_name {
    char table[NAME_MAX_LEN + 1];
    /* name of the application's hidden stream, including APPLICATION_MARK */
    char stream[NAME_MAX_LEN + 1];
};

/* A DynamoDB request in progress. It ends with exactly one call of dynamodb_reply() or
 * dynamodb_fail(), and must not be used afterwards. */
struct dynamodb_request {
    struct call *c;
    json_t *input;
    struct table_name name;
    char action[64], resource[512]; /* the action and ARN that were authorized last */
    void (*then)(struct dynamodb_request *w, const struct sluice_result *r);
    unsigned tries;
    bool maybe_written; /* an earlier write attempt may have been applied */
    /* the requested changes; this and the next two members are used by dynamodb_change.c */
    struct dynamodb_change *changes;
    unsigned n_changes;
    char mark[WRITE_MARKER_LEN + 1];
    void (*cleanup)(struct dynamodb_request *w); /* frees the operation's own state; may be NULL */
};

/* returns "" if the member is missing or not a string */
const char *dynamodb_member_string(const struct dynamodb_request *w, const char *member);
/* Parses the TableName of `input` into *out. Fails the request and returns false if it is
 * invalid. */
bool dynamodb_parse_table(struct dynamodb_request *w, const json_t *input, struct table_name *out);
/* Sends a native request to the table's application. `then` is called once, later, unless the
 * client has disconnected. It can pass errors that need no special handling to
 * dynamodb_fail_native(). */
void dynamodb_send_items(struct dynamodb_request *w, Sluice__Items *m,
                         void (*then)(struct dynamodb_request *w, const struct sluice_result *r));
void dynamodb_send_native(struct dynamodb_request *w, enum frame_kind kind,
                          const ProtobufCMessage *m, const struct sluice_call_options *o,
                          void (*then)(struct dynamodb_request *w, const struct sluice_result *r));
/* takes ownership of the JSON value */
void dynamodb_reply(struct dynamodb_request *w, json_t *answer);
/* Ends the request with an error. `more` is NULL or an object with additional members for the
 * response; the function takes ownership of it. */
void dynamodb_fail(struct dynamodb_request *w, const char *exception, const char *message,
                   json_t *more);
/* fails with ValidationException */
void dynamodb_fail_invalid(struct dynamodb_request *w, const char *message);
void dynamodb_fail_native(struct dynamodb_request *w, const struct sluice_result *r);
/* Checks that the caller may run `operation` on the table or its index. Fails the request and
 * returns false if not. */
bool dynamodb_authorize(struct dynamodb_request *w, const char *operation, const char *table,
                        const char *index);

/* logs the last authorized action as done; for changes of table definitions */
void dynamodb_audit(const struct dynamodb_request *w);

/* Returns the malloc'ed item key of a table's description or, if `key` is not NULL, of one of its
 * rows. */
ProtobufCBinaryData table_key(const char *table, const char *key);
void table_keys_free(ProtobufCBinaryData *keys, size_t n);
char *json_text(const json_t *v);          /* returns a malloc'ed string */
json_t *item_json(const Sluice__Item *it); /* returns NULL if the item does not exist */
/* returns the name of the key attribute, or NULL if there is no table */
const char *table_key_name(const json_t *description);

/* ---- operations ---- */
void table_create(struct dynamodb_request *w);
void table_describe(struct dynamodb_request *w);
void table_update(struct dynamodb_request *w);
void table_backups(struct dynamodb_request *w);
void table_get(struct dynamodb_request *w);
void table_scan(struct dynamodb_request *w); /* Scan and Query */
/* PutItem, UpdateItem, DeleteItem, TransactWriteItems */
void table_change(struct dynamodb_request *w);

#endif
