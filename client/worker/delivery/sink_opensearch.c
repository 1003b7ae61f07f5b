/* sink_opensearch.c: documents in OpenSearch, Elasticsearch, and what else knows _bulk.
 *
 * A record must be a JSON object. Its document is created with the id "STREAM:SEQUENCE NUMBER", so a
 * record that comes again finds its own document (409), which is fine. With id_path the record's own field
 * is the id, and the last record with an id is the one that stays.
 *
 * Indexes are named as Firehose names them, by the arrival of each record in UTC: logs-2026-12-23-02. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/worker/delivery/bulk_answer.h"
#include "client/worker/delivery/document.h"
#include "client/worker/delivery/fate.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/seqno.h"
#include "proto/util/err.h"

enum {
    BODY_MAX = 8 << 20, /* small clusters take 10 MB */
    ANSWER_MAX = 64 << 20,
    INDEX_MAX = 240, /* 255 bytes with the date */
    INDEX = INDEX_MAX + 16,
    ID = 256,         /* of a name of ours */
    OWN_ID_MAX = 512, /* bytes; a longer id makes the store reject the whole request */
    ACTION_MAX = 4096 /* {"create":{...}} with names of ours; those of users are measured */
};

struct opensearch {
    struct remote *remote;
    char *index, *id_path; /* id_path "": ids are ours */
    Sluice__DeliveryIndex__Rotation rotation;
};

/* ---- opening ------------------------------------------------------------------------------------ */

static void opensearch_close(void *sink)
{
    struct opensearch *s = sink;
    remote_close(s->remote);
    free(s->index);
    free(s->id_path);
    free(s);
}

/* By the rules of OpenSearch. */
static const char *what_is_wrong(const char *index)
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

static void *opensearch_open(const struct sink_options *o, char why[ERR_MAX])
{
    const Sluice__Connection *c = sink_connection(o, o->delivery->connection);
    const Sluice__DeliveryIndex *settings = o->delivery->index;
    const char *wrong = what_is_wrong(settings != NULL ? settings->name : "");
    if (c == NULL || wrong != NULL) {
        err_set(why, "%s%s", c == NULL ? "there is no connection " : "",
                c == NULL ? o->delivery->connection : wrong);
        return NULL;
    }
    const struct remote_options options = fate_remote(c);
    struct opensearch *s = xcalloc(1, sizeof *s);
    s->index = xstrdup(settings->name);
    s->id_path = xstrdup(settings->id_path);
    s->rotation = settings->rotation;
    if (remote_open(&options, &s->remote, &wrong) != 0) {
        err_set(why, "connection '%s': %s", c->name, wrong);
        opensearch_close(s);
        return NULL;
    }
    return s;
}

/* ---- names -------------------------------------------------------------------------------------- */

static void name_index(const struct opensearch *s, const struct sink_record *r, char out[INDEX])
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
    if (week) { /* from Sunday on; it belongs to the year of its Saturday */
        t += (6 - tm.tm_wday) * 86400;
        gmtime_r(&t, &tm);
    }
    date[strftime(date, sizeof date,
                  (unsigned)s->rotation < ARRAY_LEN(formats) ? formats[s->rotation] : "", &tm)] =
        '\0';
    int n = snprintf(out, INDEX, "%s%s", s->index, date);
    if (week) {
        snprintf(out + n, INDEX - (size_t)n, "%02d", tm.tm_yday / 7 + 1);
    }
}

/* The same for the same record at any time. */
static void name_document(const struct sink_batch *b, const struct sink_record *r, char out[ID])
{
    char number[SEQNO_TEXT_MAX];
    seqno_format(&(struct seqno){b->created_s, b->shard, r->offset, r->time_ms / 1000}, number);
    int n = snprintf(out, ID, "%.*s:%s", 128, b->stream, number);
    if (r->sub > 0) {
        snprintf(out + n, ID - (size_t)n, ".%u", r->sub);
    }
}

/* Returns a user's id, a string or a number, as JSON. Returns NULL if `field` is neither. */
static char *own_id(const json_t *field)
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

/* ---- a request ---------------------------------------------------------------------------------- */

struct bulk {
    struct opensearch *s;
    struct sink_batch *b;
    char *body;
    size_t len, room;
    size_t *sent; /* which records are in it */
    size_t n;
    bool busy; /* it does not take some of them now */
    int status;
    const char *message; /* of a refusal of all */
};

/* What a record that fails gets beside its data, as Firehose has it. */
static void describe(struct bulk *k, struct sink_record *r)
{
    char index[INDEX], id[ID];
    name_index(k->s, r, index);
    name_document(k->b, r, id);
    r->detail =
        fate_text(k->b, "\"esDocumentId\":\"%s\",\"esIndexName\":\"%s\",\"esTypeName\":\"\"",
                  k->s->id_path[0] == '\0' ? id : "", index);
}

static void add_record(struct bulk *k, size_t at)
{
    struct sink_record *r = &k->b->v[at];
    const char *text;
    size_t len;
    json_t *document = document_read(r, &text, &len);
    if (document == NULL) {
        fate_tell(k->b, at, 1, SINK_REFUSED, "NoDocument", "the record is no JSON object");
        describe(k, r);
        return;
    }
    json_t *field = k->s->id_path[0] != '\0' ? document_field(document, k->s->id_path) : NULL;
    if (json_string_length(field) > OWN_ID_MAX) {
        fate_tell(k->b, at, 1, SINK_REFUSED, "IdTooLong", "the record's id exceeds 512 bytes");
        describe(k, r);
        json_decref(document);
        return;
    }
    char index[INDEX], id[ID], *own = own_id(field);
    name_index(k->s, r, index);
    name_document(k->b, r, id);
    size_t needed = k->len + len + (own != NULL ? strlen(own) : 0) + ACTION_MAX;
    if (k->body == NULL || needed > k->room) {
        k->room = 2 * needed;
        k->body = xrealloc(k->body, k->room);
    }
    k->len += (size_t)snprintf(k->body + k->len, k->room - k->len,
                               own != NULL ? "{\"index\":{\"_index\":\"%s\",\"_id\":%s}}\n"
                                           : "{\"create\":{\"_index\":\"%s\",\"_id\":\"%s\"}}\n",
                               index, own != NULL ? own : id);
    k->len += document_copy(k->body + k->len, text, len);
    k->body[k->len++] = '\n';
    k->sent[k->n++] = at;
    free(own);
    json_decref(document);
}

static const char *words(struct sink_batch *b, const struct bulk_item *item)
{
    return fate_text(b, "%s%s%s", item->reason, item->cause[0] != '\0' ? ": " : "", item->cause);
}

/* 409: it is there already. Of the others, only those that no repetition can change are refused. */
static void take_item(void *user, size_t i, const struct bulk_item *item)
{
    struct bulk *k = user;
    size_t at = k->sent[i];
    if ((item->status >= 200 && item->status < 300) || item->status == 409) {
        return;
    }
    bool never = item->status == 400 || item->status == 413;
    char type[64];
    snprintf(type, sizeof type, "%s", item->type[0] != '\0' ? item->type : "HTTP");
    fate_tell(k->b, at, 1, never ? SINK_REFUSED : SINK_AGAIN,
              fate_text(k->b, "%d %s", item->status, type), words(k->b, item));
    describe(k, &k->b->v[at]);
    k->busy = k->busy || !never;
}

static void take_refusal(void *user, size_t i, const struct bulk_item *item)
{
    struct bulk *k = user;
    (void)i;
    k->message = words(k->b, item);
}

static enum fate_sent judge(struct bulk *k, int e, const struct remote_answer *a, size_t from,
                            size_t n)
{
    struct sink_batch *b = k->b;
    if (e == 0 && a->status == 200 && bulk_answer_read(a->body, a->body_len, k->n, take_item, k)) {
        b->retry_after_ms = k->busy ? a->retry_after_ms : 0;
        return k->busy ? FATE_STOP : FATE_SENT;
    }
    if (e == 0 && a->status == 413 && n > 1) {
        for (size_t i = from; i < from + n; i++) {
            b->v[i].fate = SINK_WRITTEN; /* they are looked at anew */
        }
        return FATE_TOO_LARGE;
    }
    const char *code, *message;
    if (e != 0) {
        code = sluice_error_name(e);
        message = fate_text(b, "%s", a->error);
    } else {
        code = fate_text(b, "%d", a->status);
        k->message = "";
        bulk_refusal_read(a->body, a->body_len, take_refusal, k);
        message = a->status == 200
                      ? "the store's answer is none to _bulk: is this the address of OpenSearch?"
                      : fate_text(b, "the store answers %d%s%s", a->status,
                                  k->message[0] != '\0' ? ": " : "", k->message);
    }
    bool never = a->status == 413;
    for (size_t i = 0; i < k->n; i++) {
        fate_tell(b, k->sent[i], 1, never ? SINK_REFUSED : SINK_AGAIN, code, message);
        describe(k, &b->v[k->sent[i]]);
    }
    b->retry_after_ms = a->retry_after_ms;
    return never ? FATE_SENT : FATE_STOP;
}

static enum fate_sent send_records(void *sink, struct sink_batch *b, size_t from, size_t n)
{
    struct opensearch *s = sink;
    struct bulk k = {.s = s, .b = b, .sent = xcalloc(n, sizeof(size_t))};
    enum fate_sent sent = FATE_SENT;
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
                                         .answer_max = ANSWER_MAX,
                                         .cancel = b->cancel};
        struct remote_answer a;
        int e = remote_call(s->remote, &q, &a);
        sent = judge(&k, e, &a, from, n);
        remote_answer_free(&a);
    }
    free(k.body);
    free(k.sent);
    return sent;
}

static void opensearch_write(void *sink, struct sink_batch *b)
{
    static const struct fate_pieces pieces = {
        .max = BODY_MAX, .more = ID + INDEX, .thirds = 3, .send = send_records};
    fate_in_pieces(&pieces, sink, b);
}

const struct sink sink_opensearch = {.kind = SLUICE__CONNECTION__KIND__OPENSEARCH,
                                     .open = opensearch_open,
                                     .write = opensearch_write,
                                     .close = opensearch_close,
                                     .failure = "AmazonOpenSearchService-failed"};
