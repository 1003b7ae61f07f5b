/* dynamodb_impl.h: declarations shared by the DynamoDB operations. proto/lease_table.h describes
 * how tables are stored. */
#ifndef SLUICE_DYNAMODB_IMPL_H
#define SLUICE_DYNAMODB_IMPL_H

#include "proto/lease_table.h"
#include "server/aws/dynamodb/definition.h"
#include "server/aws/endpoint/call.h"

enum { TABLE_TRIES_MAX = 50, TABLE_ARN_SIZE = 300 };

struct table_name {
    char table[NAME_MAX_LEN + 1];
    /* name of the application's hidden stream */
    char stream[NAME_MAX_LEN + 1];
};

struct dynamodb_request;
typedef void (*dynamodb_callback)(struct dynamodb_request *w, const struct sluice_result *r);

/* A DynamoDB request in progress. It ends with exactly one call of dynamodb_reply() or
 * dynamodb_fail(), and must not be used afterwards. */
struct dynamodb_request {
    struct call *c;
    json_t *input;
    struct table_name name;
    char action[64], resource[512]; /* the action and ARN that were authorized last */
    dynamodb_callback then;
    unsigned tries;
    json_t *definition; /* of the table, as it was read last; may be NULL */
    uint64_t definition_version;
    void *state;                                 /* the operation's own; freed with the request */
    void (*cleanup)(struct dynamodb_request *w); /* frees what `state` refers to; may be NULL */
};

/* Frees a request whose call has ended without dynamodb_reply() or dynamodb_fail(). */
void dynamodb_request_free(struct dynamodb_request *w);
/* Takes ownership of `body`. */
void dynamodb_reply(struct dynamodb_request *w, json_t *body);
/* Ends the request with an error. `more` is NULL or an object with additional members for the
 * response; the function takes ownership of it. */
void dynamodb_fail(struct dynamodb_request *w, const char *exception, const char *message,
                   json_t *more);
/* Fails with ValidationException. Returns false. */
bool dynamodb_fail_invalid(struct dynamodb_request *w, const char *message);
void dynamodb_fail_native(struct dynamodb_request *w, const struct sluice_result *r);
/* Sets w->action and w->resource. `index` may be NULL. */
void dynamodb_set_action(struct dynamodb_request *w, const char *operation, const char *table,
                         const char *index);

/* ---- inputs: these fail the request if they return false ---- */

/* Checks the types and enumerated values of the members of a request, or of a part of one, and
 * removes the members that are null. */
bool dynamodb_check_members(struct dynamodb_request *w, json_t *input);
/* Authorizes w->action on w->resource with the tags of the request and of the table's definition,
 * which is NULL if there is no table. */
bool dynamodb_authorize(struct dynamodb_request *w, const json_t *definition);
/* Parses a table's name or ARN into w->name, sets the action and authorizes it without tags. The
 * operation must call dynamodb_authorize() before it returns or changes anything. */
bool dynamodb_use_table(struct dynamodb_request *w, const char *operation, const char *name,
                        const char *index);
/* Decodes a table's stored definition into w->definition. A table that is being deleted counts as
 * missing unless `deleting_ok` is set. */
bool dynamodb_load_definition(struct dynamodb_request *w, const Sluice__Item *it, bool deleting_ok);

/* ---- native requests ---- */

/* Sends a native request to the table's application. `then` is called once, later, unless the
 * client has disconnected. It can pass errors that need no special handling to
 * dynamodb_fail_native(). */
void dynamodb_send_items(struct dynamodb_request *w, Sluice__Items *m, dynamodb_callback then);
void dynamodb_send_native(struct dynamodb_request *w, enum frame_kind kind,
                          const ProtobufCMessage *m, const struct sluice_call_options *o,
                          dynamodb_callback then);
/* Returns the reply of a successful request. Otherwise fails `w` and returns NULL. */
const Sluice__ItemsReply *dynamodb_items_reply(struct dynamodb_request *w,
                                               const struct sluice_result *r);

/* These add to a request, and take over `key`. dynamodb_send_items() frees what they allocate, and
 * the request's prefix, start and values. */
void dynamodb_add_read(Sluice__Items *m, ProtobufCBinaryData key);
Sluice__Items__Write *dynamodb_add_write(Sluice__Items *m, ProtobufCBinaryData key,
                                         uint64_t expected);
/* Returns the malloc'ed item key of a table's definition or, if `row` is not NULL, of the row with
 * that encoded key. */
ProtobufCBinaryData table_key(const char *table, const struct strbuf *row);
/* Returns the length of the encoded key in the item key of a row, which ends with it. */
size_t table_row_key_length(const char *table, ProtobufCBinaryData key);
/* Returns the malloc'ed value that stores `v`, followed by `marker`. */
ProtobufCBinaryData table_value(const json_t *v, const char *marker);
json_t *item_json(const Sluice__Item *it); /* returns NULL if the item does not exist */
void table_arn(const struct call *c, const char *table, char out[TABLE_ARN_SIZE]);

/* ---- operations ---- */

/* dynamodb_table.c */
void table_create(struct dynamodb_request *w);
void table_delete(struct dynamodb_request *w);
void table_describe(struct dynamodb_request *w);
void table_update(struct dynamodb_request *w);
void table_describe_backups(struct dynamodb_request *w);
void table_update_backups(struct dynamodb_request *w);
void table_describe_ttl(struct dynamodb_request *w);
void table_update_ttl(struct dynamodb_request *w);
void table_list_tags(struct dynamodb_request *w);
void table_tag(struct dynamodb_request *w);
void table_untag(struct dynamodb_request *w);
/* dynamodb_list.c */
void table_list(struct dynamodb_request *w);
/* dynamodb_scan.c: Scan and Query */
void table_scan(struct dynamodb_request *w);
/* dynamodb_items.c */
void table_item(struct dynamodb_request *w); /* GetItem, PutItem, UpdateItem, DeleteItem */
void table_transaction(struct dynamodb_request *w);
void table_batch_get(struct dynamodb_request *w);
void table_batch_write(struct dynamodb_request *w);

#endif
