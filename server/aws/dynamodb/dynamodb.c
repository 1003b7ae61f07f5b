/* dynamodb.c: dispatches requests for the DynamoDB tables in which AWS's KCL stores its leases, and
 * sends the responses. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/lease_table.h"
#include "server/access/front_actions.h"
#include "server/audit/audit.h"
#include "proto/aws_partition.h"
#include "proto/util/err.h"
#include "server/aws/aws_signature.h"
#include "server/aws/dynamodb/dynamodb_impl.h"
#include "server/state/controller_machine.h"

char *json_text(const json_t *v)
{
    char *text = json_dumps(v, JSON_COMPACT);
    return text != NULL ? text : memory_exhausted(NULL, 0);
}

/* ---- responses ---- */

static void work_free(struct dynamodb_request *w)
{
    if (w->cleanup != NULL) {
        w->cleanup(w);
    }
    json_decref(w->input);
    w->input = NULL;
}

static void send_response(struct dynamodb_request *w, unsigned status, json_t *body)
{
    char *text = json_text(body);
    json_decref(body);
    struct call *c = w->c;
    work_free(w);
    call_reply_text(c, status, "application/x-amz-json-1.0", text);
}

void dynamodb_reply(struct dynamodb_request *w, json_t *body)
{
    send_response(w, 200, body);
}

void dynamodb_fail(struct dynamodb_request *w, const char *exception, const char *message,
                   json_t *more)
{
    json_t *body = json_pack("{s:s+, s:s}", "__type", "com.amazonaws.dynamodb.v20120810#",
                             exception, "message", message);
    if (more != NULL) {
        json_object_update(body, more);
        json_decref(more);
    }
    send_response(w, strcmp(exception, "InternalServerError") == 0 ? 500 : 400, body);
}

void dynamodb_fail_invalid(struct dynamodb_request *w, const char *message)
{
    dynamodb_fail(w, "ValidationException", message, NULL);
}

void dynamodb_fail_native(struct dynamodb_request *w, const struct sluice_result *r)
{
    char err[ERR_MAX];
    if (r->code == SLUICE_E_NOT_FOUND) {
        dynamodb_fail(w, "ResourceNotFoundException", "Requested resource not found", NULL);
    } else if (r->code == SLUICE_E_DENIED) {
        dynamodb_fail(w, "AccessDeniedException", r->message, NULL);
    } else if (r->code == SLUICE_E_LIMIT) {
        dynamodb_fail(w, "LimitExceededException",
                      r->message[0] != '\0' ? r->message : sluice_error_text(r->code), NULL);
    } else if (r->code == SLUICE_E_INVALID || r->code == SLUICE_E_NOT_SUPPORTED ||
               r->code == SLUICE_E_TOO_LARGE) {
        dynamodb_fail_invalid(w, r->message[0] != '\0' ? r->message : sluice_error_text(r->code));
    } else { /* SDKs retry InternalServerError */
        err_set(err, "%s: %.300s", sluice_error_text(r->code), r->message);
        dynamodb_fail(w, "InternalServerError", err, NULL);
    }
}

/* ---- inputs ---- */

const char *dynamodb_member_string(const struct dynamodb_request *w, const char *member)
{
    const char *text = json_string_value(json_object_get(w->input, member));
    return text != NULL ? text : "";
}

bool dynamodb_parse_table(struct dynamodb_request *w, const json_t *input, struct table_name *out)
{
    const char *name = json_string_value(json_object_get(input, "TableName"));
    name = name != NULL ? name : "";
    const char *plain = strncmp(name, "arn:", 4) == 0 && strstr(name, ":table/") != NULL
                            ? strstr(name, ":table/") + 7
                            : name;
    size_t application = front_table_application(plain, strlen(plain));
    if (strlen(plain) > NAME_MAX_LEN || application >= NAME_MAX_LEN || !stream_name_ok(plain)) {
        dynamodb_fail_invalid(w, "TableName must have 1 to 127 characters from a-z A-Z 0-9 _ . -");
        return false;
    }
    snprintf(out->table, sizeof out->table, "%s", plain);
    snprintf(out->stream, sizeof out->stream, "%c%.*s", APPLICATION_MARK, (int)application, plain);
    return true;
}

bool dynamodb_authorize(struct dynamodb_request *w, const char *operation, const char *table,
                        const char *index)
{
    struct call *c = w->c;
    const char *account = c->caller.kind == CALLER_USER ? c->caller.account : c->account;
    snprintf(w->action, sizeof w->action, "dynamodb:%s", operation);
    snprintf(w->resource, sizeof w->resource, "arn:%s:dynamodb:%.64s:%s:table/%s%s%.200s",
             aws_partition(call_region(c)), call_region(c), account, table,
             index != NULL ? "/index/" : "", index != NULL ? index : "");
    if (call_may(c, w->action, w->resource)) {
        return true;
    }
    work_free(w);
    return false;
}

void dynamodb_audit(const struct dynamodb_request *w)
{
    lane_audit(w->c->k->lane, &(struct audit_event){.action = w->action,
                                                    .resource = w->resource,
                                                    .caller = &w->c->caller,
                                                    .outcome = AUDIT_DONE});
}

/* ---- native requests to the application ---- */

ProtobufCBinaryData table_key(const char *table, const char *key)
{
    size_t size = strlen(table) + (key != NULL ? strlen(key) : 0) + 4;
    char *text = xmalloc(size);
    int n = snprintf(text, size, LEASE_TABLE_KEYS "%s%s%s", table, key != NULL ? "/" : "",
                     key != NULL ? key : "");
    return (ProtobufCBinaryData){(size_t)n, (uint8_t *)text};
}

void table_keys_free(ProtobufCBinaryData *keys, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        free(keys[i].data);
    }
}

json_t *item_json(const Sluice__Item *it)
{
    /* the JSON may be followed by a write marker */
    const char *text = (const char *)it->value.data;
    return it->version != 0 ? json_loadb(text, it->value.len, JSON_DISABLE_EOF_CHECK, NULL) : NULL;
}

static void on_native_reply(const struct sluice_result *r, void *user)
{
    struct dynamodb_request *w = user;
    struct call *c = w->c;
    if (c->gone) {
        work_free(w);
    } else {
        w->then(w, r);
    }
    call_release(c);
}

void dynamodb_send_native(struct dynamodb_request *w, enum frame_kind kind,
                          const ProtobufCMessage *m, const struct sluice_call_options *o,
                          void (*then)(struct dynamodb_request *w, const struct sluice_result *r))
{
    struct front_client *client = call_client_open(w->c, &w->c->caller, w->action, w->resource);
    if (client == NULL) { /* the call has been failed */
        work_free(w);
        return;
    }
    w->then = then;
    call_hold(w->c);
    int code = front_call(client, kind, m, o, on_native_reply, w);
    front_client_close(client);
    if (code != 0) {
        struct call *c = w->c;
        dynamodb_fail_native(w, &(struct sluice_result){.code = code, .message = ""});
        call_release(c);
    }
}

void dynamodb_send_items(struct dynamodb_request *w, Sluice__Items *m,
                         void (*then)(struct dynamodb_request *w, const struct sluice_result *r))
{
    const struct sluice_call_options o = {
        .stream = w->name.stream, .timeout_ms = CALL_NATIVE_MS, .once = m->n_writes > 0};
    dynamodb_send_native(w, FRAME_ITEMS, &m->base, &o, then);
}
