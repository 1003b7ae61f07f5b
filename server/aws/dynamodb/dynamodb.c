/* dynamodb.c: responses and native requests of the DynamoDB operations. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/dynamodb/dynamodb_impl.h"

static char *json_text(const json_t *v)
{
    char *text = json_dumps(v, JSON_COMPACT);
    return text != NULL ? text : memory_exhausted(NULL, 0);
}

/* ---- responses ---- */

void dynamodb_request_free(struct dynamodb_request *w)
{
    if (w->cleanup != NULL) {
        w->cleanup(w);
    }
    json_decref(w->input);
    json_decref(w->definition);
    free(w->state);
    *w = (struct dynamodb_request){.c = w->c};
}

static void send_response(struct dynamodb_request *w, unsigned status, json_t *body)
{
    char *text = json_text(body);
    json_decref(body);
    struct call *c = w->c;
    dynamodb_request_free(w);
    call_reply_text(c, status, "application/x-amz-json-1.0", text);
}

void dynamodb_reply(struct dynamodb_request *w, json_t *body)
{
    send_response(w, 200, body);
}

/* Returns a message as a JSON string. Truncation may have split a character of quoted input. */
static json_t *message_json(const char *message)
{
    json_t *text = NULL;
    for (size_t n = strlen(message) + 1; text == NULL && n-- > 0;) {
        text = json_stringn(message, n);
    }
    return text;
}

void dynamodb_fail(struct dynamodb_request *w, const char *exception, const char *message,
                   json_t *more)
{
    json_t *body = json_pack("{s:s+, s:o}", "__type", "com.amazonaws.dynamodb.v20120810#",
                             exception, "message", message_json(message));
    if (more != NULL) {
        json_object_update(body, more);
        json_decref(more);
    }
    send_response(w, strcmp(exception, "InternalServerError") == 0 ? 500 : 400, body);
}

bool dynamodb_fail_invalid(struct dynamodb_request *w, const char *message)
{
    dynamodb_fail(w, "ValidationException", message, NULL);
    return false;
}

static void fail_not_found(struct dynamodb_request *w)
{
    char err[ERR_MAX];
    err_set(err, "Requested resource not found: Table: %s not found", w->name.table);
    dynamodb_fail(w, "ResourceNotFoundException", err, NULL);
}

void dynamodb_fail_native(struct dynamodb_request *w, const struct sluice_result *r)
{
    char err[ERR_MAX];
    if (r->code == SLUICE_E_NOT_FOUND) {
        fail_not_found(w);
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

/* ---- stored items ---- */

ProtobufCBinaryData table_key(const char *table, const struct strbuf *row)
{
    struct strbuf key = {0};
    strbuf_printf(&key, LEASE_TABLE_KEYS "%s%s", table, row != NULL ? "/" : "");
    if (row != NULL && row->len > 0) {
        strbuf_add(&key, row->data, row->len);
    }
    return (ProtobufCBinaryData){key.len, (uint8_t *)key.data};
}

size_t table_row_key_length(const char *table, ProtobufCBinaryData key)
{
    return key.len - strlen(LEASE_TABLE_KEYS "/") - strlen(table);
}

ProtobufCBinaryData table_value(const json_t *v, const char *marker)
{
    char *text = json_text(v);
    size_t n = strlen(text), more = strlen(marker);
    text = xrealloc(text, n + more + 1);
    memcpy(text + n, marker, more + 1);
    return (ProtobufCBinaryData){n + more, (uint8_t *)text};
}

json_t *item_json(const Sluice__Item *it)
{
    /* the JSON may be followed by a write marker */
    const char *text = (const char *)it->value.data;
    return it->version != 0 ? json_loadb(text, it->value.len, JSON_DISABLE_EOF_CHECK, NULL) : NULL;
}

bool dynamodb_load_definition(struct dynamodb_request *w, const Sluice__Item *it, bool deleting_ok)
{
    json_decref(w->definition);
    w->definition = item_json(it);
    w->definition_version = it->version;
    if (!json_is_object(w->definition) || (!deleting_ok && definition_is_deleting(w->definition))) {
        fail_not_found(w);
        return false;
    }
    return true;
}

/* ---- native requests to the application ---- */

static void on_native_reply(const struct sluice_result *r, void *user)
{
    struct dynamodb_request *w = user;
    struct call *c = w->c;
    if (c->gone) {
        dynamodb_request_free(w);
    } else {
        w->then(w, r);
    }
    call_release(c);
}

void dynamodb_send_native(struct dynamodb_request *w, enum frame_kind kind,
                          const ProtobufCMessage *m, const struct sluice_call_options *o,
                          dynamodb_callback then)
{
    struct front_client *client = call_client_open(w->c, &w->c->caller, w->action, w->resource);
    if (client == NULL) { /* the call has been failed */
        dynamodb_request_free(w);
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

void dynamodb_add_read(Sluice__Items *m, ProtobufCBinaryData key)
{
    m->get = xrealloc(m->get, (m->n_get + 1) * sizeof *m->get);
    m->get[m->n_get++] = key;
}

Sluice__Items__Write *dynamodb_add_write(Sluice__Items *m, ProtobufCBinaryData key,
                                         uint64_t expected)
{
    Sluice__Items__Write *write = xmalloc(sizeof *write);
    sluice__items__write__init(write);
    write->key = key;
    write->expected = expected;
    m->writes = xrealloc(m->writes, (m->n_writes + 1) * sizeof(Sluice__Items__Write *));
    m->writes[m->n_writes++] = write;
    return write;
}

void dynamodb_send_items(struct dynamodb_request *w, Sluice__Items *m, dynamodb_callback then)
{
    const struct sluice_call_options o = {
        .stream = w->name.stream, .timeout_ms = CALL_NATIVE_MS, .once = m->n_writes > 0};
    m->fresh = m->n_writes == 0;
    dynamodb_send_native(w, FRAME_ITEMS, &m->base, &o, then);
    for (size_t i = 0; i < m->n_get; i++) {
        free(m->get[i].data);
    }
    for (size_t i = 0; i < m->n_writes; i++) {
        free(m->writes[i]->key.data);
        free(m->writes[i]->value.data);
        free(m->writes[i]);
    }
    free(m->get);
    free(m->writes);
    free(m->prefix.data);
    free(m->after.data);
}

const Sluice__ItemsReply *dynamodb_items_reply(struct dynamodb_request *w,
                                               const struct sluice_result *r)
{
    if (r->code != 0) {
        dynamodb_fail_native(w, r);
        return NULL;
    }
    return (const Sluice__ItemsReply *)r->reply;
}
