/* sink_opensearch.c: indexes records as documents in OpenSearch, Elasticsearch or any other server
 * with the _bulk API.
 *
 * A record must be a JSON object. Its document is created with the id "STREAM:SEQUENCE NUMBER", so
 * a retried record conflicts with its own document (409), which counts as success. With id_path, a
 * field of the record is the id, and the last record with a given id wins.
 *
 * Indexes are named as in Firehose, by each record's arrival time in UTC: logs-2026-12-23-02. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/worker/delivery/bulk_response.h"
#include "client/worker/delivery/document.h"
#include "client/worker/delivery/sink_outcome.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/seqno.h"
#include "proto/util/err.h"

enum {
    BODY_MAX = 8 << 20, /* request size limit; small clusters accept only 10 MB */
    RESPONSE_MAX = 64 << 20,
    INDEX_MAX = 240, /* an index name may have 255 bytes, including the date suffix */
    INDEX_SIZE = INDEX_MAX + 16,
    ID_SIZE = 256, /* buffer size for a generated document id */
    /* maximum bytes of a user's document id; a longer one makes the server reject the whole
     * request */
    USER_ID_MAX = 512,
    /* space for an action line, {"create":{...}}; the length of a user's id is added to it */
    ACTION_MAX = 4096
};

struct opensearch {
    struct remote *remote;
    /* index name without the date; path of the id field, or "" to generate ids */
    char *index, *id_path;
    Sluice__DeliveryIndex__Rotation rotation;
};

/* ---- opening ---- */

static void opensearch_close(void *sink)
{
    struct opensearch *s = sink;
    remote_close(s->remote);
    free(s->index);
    free(s->id_path);
    free(s);
}

/* Checks an index name against the rules of OpenSearch. Returns an error message, or NULL if it is
 * valid. */
static const char *validate_index_name(const char *index)
{
    if (index[0] == '\0') {
        return "an index is missing";
    }
    for (const char *p = index; *p != '\0'; p++) {
        if (isupper((unsigned char)*p) || (unsigned char)*p <= ' ' ||
            strchr("\\/*?\"<>|,#:", *p) != NULL) {
            return "an index has lower case letters, and none of \\ / * ? \" < > | , # : and "
                   "blanks";
        }
    }
    return strchr("-_+", index[0]) != NULL ? "the name of an index does not begin with - _ or +"
           : strlen(index) > INDEX_MAX
               ? "the name of an index has up to 240 bytes, without the date"
               : NULL;
}

static void *opensearch_open(const struct sink_options *o, char err[ERR_MAX])
{
    const Sluice__Connection *c = sink_connection(o, o->delivery->connection);
    const Sluice__DeliveryIndex *settings = o->delivery->index;
    const char *problem = validate_index_name(settings != NULL ? settings->name : "");
    if (c == NULL || problem != NULL) {
        err_set(err, "%s%s", c == NULL ? "there is no connection " : "",
                c == NULL ? o->delivery->connection : problem);
        return NULL;
    }
    const struct remote_options options = sink_remote_options(c);
    struct opensearch *s = xcalloc(1, sizeof *s);
    s->index = xstrdup(settings->name);
    s->id_path = xstrdup(settings->id_path);
    s->rotation = settings->rotation;
    if (remote_open(&options, &s->remote, &problem) != 0) {
        err_set(err, "connection '%s': %s", c->name, problem);
        opensearch_close(s);
        return NULL;
    }
    return s;
}

/* ---- names ---- */

static void format_index_name(const struct opensearch *s, const struct sink_record *r,
                              char out[INDEX_SIZE])
{
    static const char *const formats[] = {[SLUICE__DELIVERY_INDEX__ROTATION__NEVER] = "",
                                          [SLUICE__DELIVERY_INDEX__ROTATION__HOUR] = "-%Y-%m-%d-%H",
                                          [SLUICE__DELIVERY_INDEX__ROTATION__DAY] = "-%Y-%m-%d",
                                          [SLUICE__DELIVERY_INDEX__ROTATION__WEEK] = "-%Y-w",
                                          [SLUICE__DELIVERY_INDEX__ROTATION__MONTH] = "-%Y-%m"};
    time_t t = (time_t)(r->time_ms / 1000);
    struct tm tm;
    char date[16];
    gmtime_r(&t, &tm);
    bool week = s->rotation == SLUICE__DELIVERY_INDEX__ROTATION__WEEK;
    if (week) { /* a week starts on Sunday and belongs to the year of its Saturday */
        t += (6 - tm.tm_wday) * 86400;
        gmtime_r(&t, &tm);
    }
    date[strftime(date, sizeof date,
                  (unsigned)s->rotation < ARRAY_LEN(formats) ? formats[s->rotation] : "", &tm)] =
        '\0';
    int n = snprintf(out, INDEX_SIZE, "%s%s", s->index, date);
    if (week) {
        snprintf(out + n, INDEX_SIZE - (size_t)n, "%02d", tm.tm_yday / 7 + 1);
    }
}

/* Formats a record's generated document id, which is the same on every retry. */
static void format_document_id(const struct sink_batch *b, const struct sink_record *r,
                               char out[ID_SIZE])
{
    char number[SEQNO_TEXT_MAX];
    seqno_format(&(struct seqno){b->created_s, b->shard, r->offset, r->time_ms / 1000}, number);
    int n = snprintf(out, ID_SIZE, "%.*s:%s", 128, b->stream, number);
    if (r->sub > 0) {
        snprintf(out + n, ID_SIZE - (size_t)n, ".%u", r->sub);
    }
}

/* Returns a user's id, a string or a number, as JSON. Returns NULL if `field` is neither. */
static char *format_user_id(const json_t *field)
{
    char number[32];
    if (json_is_integer(field)) {
        snprintf(number, sizeof number, "\"%lld\"", (long long)json_integer_value(field));
        return xstrdup(number);
    }
    return json_is_string(field) && json_string_length(field) > 0
               ? json_dumps(field, JSON_ENCODE_ANY)
               : NULL;
}

/* ---- a request ---- */

struct bulk_request {
    struct opensearch *s;
    struct sink_batch *b;
    char *body;
    size_t len, capacity;
    size_t *sent; /* indexes in the batch of the records in this request */
    size_t n;
    bool busy; /* the server rejected some documents temporarily */
    int status;
    const char *message; /* error message if the whole request was rejected */
};

/* Sets the extra members of a failed record's error line, as Firehose does: document id and index
 * name. */
static void set_failure_detail(struct bulk_request *k, struct sink_record *r)
{
    char index[INDEX_SIZE], id[ID_SIZE];
    format_index_name(k->s, r, index);
    format_document_id(k->b, r, id);
    r->detail = sink_format_message(
        k->b, "\"esDocumentId\":\"%s\",\"esIndexName\":\"%s\",\"esTypeName\":\"\"",
        k->s->id_path[0] == '\0' ? id : "", index);
}

static void add_record(struct bulk_request *k, size_t at)
{
    struct sink_record *r = &k->b->v[at];
    const char *text;
    size_t len;
    json_t *document = document_read(r, &text, &len);
    if (document == NULL) {
        sink_set_outcome(k->b, at, 1, SINK_REFUSED, "NoDocument", "the record is no JSON object");
        set_failure_detail(k, r);
        return;
    }
    json_t *field = k->s->id_path[0] != '\0' ? document_field(document, k->s->id_path) : NULL;
    if (json_string_length(field) > USER_ID_MAX) {
        sink_set_outcome(k->b, at, 1, SINK_REFUSED, "IdTooLong",
                         "the record's id exceeds 512 bytes");
        set_failure_detail(k, r);
        json_decref(document);
        return;
    }
    char index[INDEX_SIZE], id[ID_SIZE], *user_id = format_user_id(field);
    format_index_name(k->s, r, index);
    format_document_id(k->b, r, id);
    size_t needed = k->len + len + (user_id != NULL ? strlen(user_id) : 0) + ACTION_MAX;
    if (k->body == NULL || needed > k->capacity) {
        k->capacity = 2 * needed;
        k->body = xrealloc(k->body, k->capacity);
    }
    k->len +=
        (size_t)snprintf(k->body + k->len, k->capacity - k->len,
                         user_id != NULL ? "{\"index\":{\"_index\":\"%s\",\"_id\":%s}}\n"
                                         : "{\"create\":{\"_index\":\"%s\",\"_id\":\"%s\"}}\n",
                         index, user_id != NULL ? user_id : id);
    k->len += document_copy(k->body + k->len, text, len);
    k->body[k->len++] = '\n';
    k->sent[k->n++] = at;
    free(user_id);
    json_decref(document);
}

static const char *format_item_error(struct sink_batch *b, const struct bulk_item *item)
{
    return sink_format_message(b, "%s%s%s", item->reason, item->cause[0] != '\0' ? ": " : "",
                               item->cause);
}

/* Sets a record's outcome from its item in the response. 409 means that the document already
 * exists, which is success. Only errors that a retry cannot fix (400, 413) refuse the record. */
static void on_item_result(void *user, size_t i, const struct bulk_item *item)
{
    struct bulk_request *k = user;
    size_t at = k->sent[i];
    if ((item->status >= 200 && item->status < 300) || item->status == 409) {
        return;
    }
    bool permanent = item->status == 400 || item->status == 413;
    char type[64];
    snprintf(type, sizeof type, "%s", item->type[0] != '\0' ? item->type : "HTTP");
    sink_set_outcome(k->b, at, 1, permanent ? SINK_REFUSED : SINK_RETRY,
                     sink_format_message(k->b, "%d %s", item->status, type),
                     format_item_error(k->b, item));
    set_failure_detail(k, &k->b->v[at]);
    k->busy = k->busy || !permanent;
}

static void on_request_error(void *user, size_t i, const struct bulk_item *item)
{
    struct bulk_request *k = user;
    (void)i;
    k->message = format_item_error(k->b, item);
}

static enum sink_send_result evaluate_response(struct bulk_request *k, int e,
                                               const struct remote_response *a, size_t from,
                                               size_t n)
{
    struct sink_batch *b = k->b;
    if (e == 0 && a->status == 200 &&
        bulk_response_parse(a->body, a->body_len, k->n, on_item_result, k)) {
        b->retry_after_ms = k->busy ? a->retry_after_ms : 0;
        return k->busy ? SINK_SEND_STOP : SINK_SEND_DONE;
    }
    if (e == 0 && a->status == 413 && n > 1) {
        for (size_t i = from; i < from + n; i++) {
            /* reset the outcome; the smaller requests set it again */
            b->v[i].outcome = SINK_WRITTEN;
        }
        return SINK_SEND_TOO_LARGE;
    }
    const char *code, *message;
    if (e != 0) {
        code = sluice_error_name(e);
        message = sink_format_message(b, "%s", a->error);
    } else {
        code = sink_format_message(b, "%d", a->status);
        k->message = "";
        bulk_error_parse(a->body, a->body_len, on_request_error, k);
        message = a->status == 200
                      ? "the store's answer is none to _bulk: is this the address of OpenSearch?"
                      : sink_format_message(b, "the store answers %d%s%s", a->status,
                                            k->message[0] != '\0' ? ": " : "", k->message);
    }
    bool permanent = a->status == 413;
    for (size_t i = 0; i < k->n; i++) {
        sink_set_outcome(b, k->sent[i], 1, permanent ? SINK_REFUSED : SINK_RETRY, code, message);
        set_failure_detail(k, &b->v[k->sent[i]]);
    }
    b->retry_after_ms = a->retry_after_ms;
    return permanent ? SINK_SEND_DONE : SINK_SEND_STOP;
}

static enum sink_send_result send_records(void *sink, struct sink_batch *b, size_t from, size_t n)
{
    struct opensearch *s = sink;
    struct bulk_request k = {.s = s, .b = b, .sent = xcalloc(n, sizeof(size_t))};
    enum sink_send_result sent = SINK_SEND_DONE;
    for (size_t i = from; i < from + n; i++) {
        add_record(&k, i);
    }
    if (k.n > 0) {
        static const struct remote_header type = {"Content-Type", "application/x-ndjson"};
        const struct remote_request q = {.method = "POST",
                                         .path = "/_bulk",
                                         .query =
                                             "filter_path=items.*.status,items.*.error.type,items.*"
                                             ".error.reason,items.*.error.caused_by.reason,error",
                                         .headers = &type,
                                         .n_headers = 1,
                                         .body = k.body,
                                         .body_len = k.len,
                                         .response_max = RESPONSE_MAX,
                                         .cancel = b->cancel};
        struct remote_response a;
        int e = remote_call(s->remote, &q, &a);
        sent = evaluate_response(&k, e, &a, from, n);
        remote_response_free(&a);
    }
    free(k.body);
    free(k.sent);
    return sent;
}

static void opensearch_write(void *sink, struct sink_batch *b)
{
    static const struct sink_chunking chunking = {
        .max = BODY_MAX, .more = ID_SIZE + INDEX_SIZE, .thirds = 3, .send = send_records};
    sink_send_in_chunks(&chunking, sink, b);
}

const struct sink sink_opensearch = {.kind = SLUICE__CONNECTION__KIND__OPENSEARCH,
                                     .open = opensearch_open,
                                     .write = opensearch_write,
                                     .close = opensearch_close,
                                     .failure = "AmazonOpenSearchService-failed"};
