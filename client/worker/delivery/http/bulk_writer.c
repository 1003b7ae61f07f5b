/* bulk_writer.c: see bulk_writer.h. */
#include "client/worker/delivery/http/bulk_writer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/worker/delivery/http/bulk_conflicts.h"
#include "client/worker/delivery/http/bulk_response.h"
#include "client/worker/delivery/records/document.h"
#include "client/worker/delivery/sink_outcome.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/seqno.h"
#include "proto/sigv4.h"
#include "proto/utf8.h"
#include "proto/util/json_escape.h"

enum {
    BODY_MAX = 8 << 20,    /* request size limit; small clusters accept only 10 MB */
    DOCUMENTS_MAX = 10000, /* per request, so that an error for each fits in the response */
    RESPONSE_MAX = 64 << 20,
    INDEX_SIZE = BULK_INDEX_MAX + 16,
    ID_SIZE = 256, /* buffer size for a generated document id */
    /* maximum bytes of a user's document id; a longer one makes the server reject the whole
     * request */
    USER_ID_MAX = 512,
    /* A last attempt takes this many consecutive requests that fail as a whole for an outage. */
    OUTAGE_REQUESTS = 3
};

/* A position in the batch: the next document to send. */
struct bulk_cursor {
    size_t record;
    size_t number, count; /* documents of that record already passed, and all; 0: not validated */
    struct document_iterator documents;
};

/* A document in the current request. */
struct bulk_action {
    size_t record, number, count; /* `number` starts at 1 */
    bool has_user_id, creates, deletes, updates;
    struct json_slice document;
};

struct bulk_writer {
    const struct bulk_target *target;
    struct sink_batch *b;
    char *written; /* as in bulk_write() */
    struct bulk_cursor at;
    struct strbuf body, id;
    struct bulk_action *actions;
    size_t n_actions;
    json_t *data_streams;  /* set of the index names that turned out to be data streams */
    json_t *last_replaced; /* by key, the last record that is not partial; NULL until needed */
    bool resend;           /* the current request revealed one of those */
    struct bulk_conflicts conflicts;      /* of the current request */
    const char *stop_code, *stop_message; /* why no further request is sent; NULL: continue */
    unsigned failed_requests; /* consecutive requests without a result for each document */
    /* the record whose documents are getting their results */
    struct strbuf failed_numbers;
    size_t n_failed;
};

/* ---- names ---- */

static void format_index_name(const struct bulk_target *s, const struct sink_record *r,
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
        n += snprintf(out + n, ID_SIZE - (size_t)n, ".%u", r->sub);
    }
    if (r->part > 0) {
        snprintf(out + n, ID_SIZE - (size_t)n, "_%u", r->part);
    }
}

static bool has_user_ids(const struct bulk_target *target)
{
    return target->key_as_id || target->id_path[0] != '\0';
}

/* Returns the value of a decoded key that has just one field, or else an empty slice. */
static struct json_slice find_single_key_field(const struct sink_record *r)
{
    struct json_slice name, value = {0}, other;
    if (r->decoding == NULL || !r->decoding->has_decoded_key) {
        return value;
    }
    struct document_iterator it = document_enter(document_get_key_object(r));
    bool single = document_next_member(&it, &name, &value) && !document_next(&it, &other);
    return single ? value : (struct json_slice){0};
}

/* Sets w->id to the document's own id, or to "" if it has none. That is the record's partition key,
 * a string or the text of a number. */
static void read_user_id(struct bulk_writer *w, const struct sink_record *r,
                         struct json_slice document)
{
    bool ambiguous = false; /* the server refuses such a document */
    struct json_slice id = w->target->id_path[0] != '\0'
                               ? document_find(document, w->target->id_path, &ambiguous)
                               : (struct json_slice){0};
    id = w->target->key_as_id ? find_single_key_field(r) : id;
    strbuf_truncate(&w->id, 0);
    if (id.text != NULL && id.text[0] == '"') {
        document_decode_string(id, &w->id);
    } else if (id.text != NULL && strchr("-0123456789", id.text[0]) != NULL) {
        strbuf_add(&w->id, id.text, id.len);
    }
    if (w->target->key_as_id && w->id.len == 0) {
        strbuf_add(&w->id, r->key, r->key_len);
    }
}

/* ---- outcomes ---- */

/* Sets the extra members of a failed record's error line: document id and index name, as Firehose
 * does, and the comma-separated `failed_numbers` unless that is NULL. */
static void set_failure_detail(struct bulk_writer *w, struct sink_record *r,
                               const char *failed_numbers)
{
    char index[INDEX_SIZE], id[ID_SIZE];
    struct strbuf detail = {0};
    format_index_name(w->target, r, index);
    format_document_id(w->b, r, id);
    strbuf_printf(&detail, "\"esDocumentId\":\"%s\",\"esIndexName\":\"%s\",\"esTypeName\":\"\"",
                  has_user_ids(w->target) ? "" : id, index);
    if (failed_numbers != NULL) {
        strbuf_printf(&detail, ",\"failedDocuments\":[%s]", failed_numbers);
    }
    r->detail = memcpy(w->b->alloc_memory(w->b, detail.len + 1), detail.data, detail.len + 1);
    strbuf_free(&detail);
}

static void fail_record(struct bulk_writer *w, size_t i, enum sink_outcome outcome,
                        const char *code, const char *message)
{
    sink_set_outcome(w->b, i, 1, outcome, code, message);
    set_failure_detail(w, &w->b->v[i], NULL);
}

/* A record takes the outcome of its document with the highest rank. */
static int rank_outcome(enum sink_outcome outcome)
{
    static const int ranks[] = {[SINK_WRITTEN] = 0,
                                [SINK_DROPPED] = 1,
                                [SINK_DUPLICATE] = 2,
                                [SINK_REFUSED] = 3,
                                [SINK_RETRY] = 4};
    return ranks[outcome];
}

/* Adds a document's result to its record. Documents must get their results in order. */
static void set_result(struct bulk_writer *w, const struct bulk_action *a,
                       enum sink_outcome outcome, const char *code, const char *message)
{
    struct sink_record *r = &w->b->v[a->record];
    if (rank_outcome(outcome) > rank_outcome(r->outcome)) {
        sink_set_outcome(w->b, a->record, 1, outcome, code, message);
    }
    if (outcome == SINK_REFUSED || outcome == SINK_RETRY) {
        strbuf_printf(&w->failed_numbers, "%s%zu", w->n_failed++ > 0 ? "," : "", a->number);
    }
    if (outcome == SINK_RETRY && w->stop_code == NULL) {
        w->stop_code = code;
        w->stop_message = message;
    }
    if (a->number < a->count || w->n_failed == 0) {
        return;
    }
    bool partial = w->n_failed < a->count;
    if (partial) {
        r->message = sink_format_message(
            w->b, "%zu of %zu documents are indexed, so replay only the failedDocuments: %s",
            a->count - w->n_failed, a->count, r->message);
    }
    set_failure_detail(w, r, partial ? w->failed_numbers.data : NULL);
    strbuf_truncate(&w->failed_numbers, 0);
    w->n_failed = 0;
}

/* ---- building a request ---- */

static bool is_partial(const struct sink_record *r)
{
    return r->len > 0 && r->decoding != NULL && r->decoding->n_unavailable > 0;
}

/* Returns why the record's key cannot be its document's id, or NULL. */
static const char *validate_key(struct bulk_writer *w, const struct sink_record *r)
{
    if (r->key_len == 0 || !utf8_valid(r->key, r->key_len)) {
        return "--key-as-id needs a partition key in UTF-8";
    }
    read_user_id(w, r, (struct json_slice){0});
    return w->id.len > USER_ID_MAX ? "the record's key exceeds 512 bytes" : NULL;
}

/* Returns the number of the record's actions, or 0 after refusing or dropping the record. */
static size_t validate_record(struct bulk_writer *w, size_t i)
{
    const struct sink_record *r = &w->b->v[i];
    char err[ERR_MAX];
    if (sink_is_truncate(r)) {
        fail_record(w, i, SINK_REFUSED, "Truncate",
                    "the source table was truncated; empty the index and take a new snapshot");
        return 0;
    }
    const char *problem = w->target->key_as_id ? validate_key(w, r) : NULL;
    if ((problem != NULL || !w->target->key_as_id) && sink_drop_tombstone(w->b, i)) {
        return 0;
    }
    if (problem != NULL) {
        fail_record(w, i, SINK_REFUSED, "InvalidKey", problem);
        return 0;
    }
    if (r->len == 0 && !w->target->key_as_id) {
        fail_record(w, i, SINK_REFUSED, "NoDocument",
                    "the record is empty; to delete the document of its partition key, use a "
                    "delivery with --key-as-id");
        return 0;
    }
    size_t count = r->len > 0 ? document_count(r, err) : 1;
    if (count == 0) {
        fail_record(w, i, SINK_REFUSED, "NoDocument", sink_format_message(w->b, "%s", err));
        return 0;
    }
    struct document_iterator it = document_iterate(r->data, r->len);
    for (struct json_slice d; w->target->id_path[0] != '\0' && document_next(&it, &d);) {
        read_user_id(w, r, d);
        if (w->id.len > USER_ID_MAX) {
            fail_record(w, i, SINK_REFUSED, "IdTooLong", "the record's id exceeds 512 bytes");
            return 0;
        }
    }
    return count;
}

/* Advances the cursor past the next document. A delete record has one that is empty. Returns
 * false at the end of the batch. */
static bool next_document(struct bulk_writer *w, struct json_slice *document)
{
    struct bulk_cursor *at = &w->at;
    while (at->number == at->count) {
        *at = (struct bulk_cursor){.record = at->record + (at->count > 0)};
        if (at->record == w->b->n) {
            return false;
        }
        const struct sink_record *r = &w->b->v[at->record];
        /* A request that is built again passes the records that it has already refused. */
        at->count = r->outcome == SINK_WRITTEN ? validate_record(w, at->record) : 0;
        at->documents = document_iterate(r->data, r->len);
        at->record += at->count == 0;
    }
    at->number++;
    *document = (struct json_slice){0};
    document_next(&at->documents, document);
    return true;
}

static void add_action(struct bulk_writer *w, struct json_slice document)
{
    const struct sink_record *r = &w->b->v[w->at.record];
    char index[INDEX_SIZE], id[ID_SIZE];
    format_index_name(w->target, r, index);
    read_user_id(w, r, document);
    const struct bulk_action a = {w->at.record,
                                  w->at.number,
                                  w->at.count,
                                  .has_user_id = w->id.len > 0,
                                  .document = document,
                                  .deletes = r->len == 0,
                                  .updates = w->target->key_as_id && is_partial(r),
                                  .creates = w->id.len == 0 ||
                                             json_object_get(w->data_streams, index) != NULL};
    if (!a.has_user_id) {
        format_document_id(w->b, r, id);
        strbuf_puts(&w->id, id);
        if (a.number > 1) {
            strbuf_printf(&w->id, "-%zu", a.number);
        }
    }
    strbuf_printf(&w->body, "{\"%s\":{\"_index\":\"%s\",\"_id\":",
                  a.deletes   ? "delete"
                  : a.updates ? "update"
                  : a.creates ? "create"
                              : "index",
                  index);
    json_add_string(&w->body, w->id.data, w->id.len);
    strbuf_puts(&w->body, "}}\n");
    if (!a.deletes) {
        strbuf_puts(&w->body, a.updates ? "{\"detect_noop\":false,\"doc\":" : "");
        char *line = strbuf_reserve(&w->body, document.len);
        strbuf_commit(&w->body, document_copy(line, document.text, document.len));
        strbuf_puts(&w->body, a.updates ? "}\n" : "\n");
    }
    w->actions[w->n_actions++] = a;
}

/* Builds a request of up to `max_documents`. Returns false at the end of the batch. */
static bool build_request(struct bulk_writer *w, size_t max_documents)
{
    struct bulk_cursor before = w->at;
    strbuf_truncate(&w->body, 0);
    w->n_actions = 0;
    for (struct json_slice d; w->n_actions < max_documents && next_document(w, &d);) {
        if (w->n_actions > 0 && w->body.len + d.len > BODY_MAX) {
            w->at = before;
            break;
        }
        add_action(w, d);
        before = w->at;
    }
    return w->n_actions > 0;
}

/* ---- the response ---- */

static const char *format_item_error(struct sink_batch *b, const struct bulk_item *item)
{
    return sink_format_message(b, "%s%s%s", item->reason, item->cause[0] != '\0' ? ": " : "",
                               item->cause);
}

/* Notes the data streams that a result reveals, and the conflicts that need a comparison. */
static void examine_item(void *user, size_t i, const struct bulk_item *item)
{
    struct bulk_writer *w = user;
    const struct bulk_action *a = &w->actions[i];
    enum bulk_result result = bulk_item_classify(item);
    char index[INDEX_SIZE];
    if (!a->creates && result == BULK_NEEDS_CREATE) {
        format_index_name(w->target, &w->b->v[a->record], index);
        json_object_set_new_nocheck(w->data_streams, index, json_true());
        w->resend = true;
    } else if (a->creates && a->has_user_id && result == BULK_CONFLICT) {
        read_user_id(w, &w->b->v[a->record], a->document);
        bulk_conflicts_add(&w->conflicts, item->index, &w->id);
    }
}

static void set_conflict_result(struct bulk_writer *w, const struct bulk_action *a)
{
    enum bulk_comparison comparison = bulk_conflicts_compare(&w->conflicts, a->document);
    if (comparison == BULK_EQUAL) {
        set_result(w, a, SINK_DUPLICATE, "Duplicate", "the data stream has a document with the id");
    } else if (comparison == BULK_DIFFERENT) {
        set_result(w, a, SINK_REFUSED, "DuplicateId",
                   "the data stream has a different document with the same id, and cannot replace "
                   "it; to keep both, remove the delivery's --id");
    } else {
        set_result(w, a, SINK_RETRY, "DuplicateId",
                   sink_format_message(w->b, "%s", w->conflicts.error));
    }
}

/* Returns true if a later record replaces or deletes the document of record i. An earlier attempt
 * at the batch may then have deleted it already. */
static bool is_superseded(struct bulk_writer *w, size_t i)
{
    const struct sink_batch *b = w->b;
    if (w->last_replaced == NULL) {
        w->last_replaced = json_object();
        for (size_t k = 0; k < b->n; k++) {
            if (!is_partial(&b->v[k])) {
                json_object_setn_new_nocheck(w->last_replaced, b->v[k].key, b->v[k].key_len,
                                             json_integer((json_int_t)k));
            }
        }
    }
    const json_t *last = json_object_getn(w->last_replaced, b->v[i].key, b->v[i].key_len);
    return (size_t)json_integer_value(last) > i;
}

static void on_item_result(void *user, size_t i, const struct bulk_item *item)
{
    struct bulk_writer *w = user;
    const struct bulk_action *a = &w->actions[i];
    enum bulk_result result = bulk_item_classify(item);
    bool exists = result == BULK_CONFLICT && a->creates;
    bool missing = a->updates && item->status == 404;
    if (item->number >= 0) {
        snprintf(w->written, BULK_NAME_SIZE, "%s", item->numbered_index);
    }
    if (result == BULK_STORED || (exists && !a->has_user_id) ||
        (a->deletes && bulk_item_is_absent(item)) || (missing && is_superseded(w, a->record))) {
        set_result(w, a, SINK_WRITTEN, NULL, NULL);
    } else if (missing) {
        set_result(w, a, SINK_REFUSED, "UnavailableValue", DECODING_UNAVAILABLE_PROBLEM);
    } else if (exists) {
        set_conflict_result(w, a);
    } else if (result == BULK_DROPPED) {
        set_result(w, a, SINK_DROPPED, "Dropped", "an ingest pipeline dropped the document");
    } else {
        const char *type = item->type[0] != '\0' ? item->type : "HTTP";
        char *reason = (char *)(uintptr_t)format_item_error(w->b, item);
        remote_mask_secrets(w->target->remote, NULL, reason, strlen(reason));
        set_result(w, a, result == BULK_BAD_DOCUMENT ? SINK_REFUSED : SINK_RETRY,
                   sink_format_message(w->b, "%d %.63s", item->status, type),
                   item->reason[0] != '\0' ? reason : "the server did not confirm the document");
    }
}

/* The error that rejected a whole request. */
struct bulk_rejection {
    struct sink_batch *b;
    const char *message;
    bool blames_document;
};

static void on_request_error(void *user, size_t i, const struct bulk_item *item)
{
    struct bulk_rejection *r = user;
    (void)i;
    r->message = format_item_error(r->b, item);
    r->blames_document = bulk_error_blames_id(item);
}

/* Handles a request that has no result for each document. Returns false if it must be split. */
static bool reject_request(struct bulk_writer *w, int error, const struct remote_response *a)
{
    struct sink_batch *b = w->b;
    struct bulk_rejection r = {.b = b, .message = ""};
    const char *code, *message;
    if (error != 0) {
        code = sluice_error_name(error);
        message = sink_format_message(b, "%s%s", a->error,
                                      a->received ? "; the documents may be indexed" : "");
    } else {
        bulk_error_parse(a->body, a->body_len, on_request_error, &r);
        code = sink_format_message(b, "%d", a->status);
        message = a->status == 200
                      ? "the response does not have a result for every document, so they may or "
                        "may not be indexed; check that this is the address of OpenSearch"
                      : sink_format_message(b, "the server responded with status %d%s%s", a->status,
                                            r.message[0] != '\0' ? ": " : "", r.message);
    }
    bool permanent = error == 0 && (a->status == 413 || (a->status == 400 && r.blames_document));
    if (permanent && w->n_actions > 1) {
        return false;
    }
    for (size_t i = 0; i < w->n_actions; i++) {
        set_result(w, &w->actions[i], permanent ? SINK_REFUSED : SINK_RETRY, code, message);
    }
    return true;
}

int bulk_send(const struct bulk_target *target, const struct strbuf *body,
              const atomic_bool *cancel, struct remote_response *a)
{
    static const struct remote_header type = {"Content-Type", "application/x-ndjson"};
    /* a signature needs the query in its canonical encoding */
    char query[sizeof "filter_path=" + 3 * sizeof BULK_RESPONSE_FIELDS] = "filter_path=";
    sigv4_encode(query + strlen(query), BULK_RESPONSE_FIELDS, strlen(BULK_RESPONSE_FIELDS), false);
    const struct remote_request q = {.method = "POST",
                                     .path = "/_bulk",
                                     .query = query,
                                     .headers = &type,
                                     .n_headers = 1,
                                     .body = body->data,
                                     .body_len = body->len,
                                     .response_max = RESPONSE_MAX,
                                     .cancel = cancel};
    return remote_call(target->remote, &q, a);
}

enum bulk_send_result { BULK_SENT, BULK_SEND_AGAIN, BULK_SEND_FEWER };

static enum bulk_send_result send_request(struct bulk_writer *w)
{
    struct remote_response a;
    int error = bulk_send(w->target, &w->body, w->b->cancel, &a);
    bool ok = error == 0 && a.status == 200;
    enum bulk_send_result result = BULK_SENT;
    w->resend = false;
    if (ok && w->target->id_path[0] != '\0') {
        bulk_response_parse(a.body, a.body_len, w->n_actions, examine_item, w);
    }
    if (!w->resend) {
        bulk_conflicts_fetch(&w->conflicts, w->target->remote, w->b->cancel);
    }
    if (w->resend) {
        result = BULK_SEND_AGAIN;
    } else if (!ok || !bulk_response_parse(a.body, a.body_len, w->n_actions, on_item_result, w)) {
        result = reject_request(w, error, &a) ? BULK_SENT : BULK_SEND_FEWER;
        w->failed_requests += w->stop_code != NULL;
    } else {
        w->failed_requests = 0;
    }
    w->b->retry_after_ms = w->stop_code != NULL ? a.retry_after_ms : 0;
    bulk_conflicts_clear(&w->conflicts);
    remote_response_free(&a);
    return result;
}

/* ---- a batch ---- */

/* Returns true if another request follows one that left records for a retry. After the last attempt
 * those records fail, so the later ones get their own chance unless the server seems to be down. */
static bool continues_after_failure(const struct bulk_writer *w)
{
    return w->b->last_attempt && w->failed_requests < OUTAGE_REQUESTS &&
           (w->b->cancel == NULL || !atomic_load(w->b->cancel));
}

/* Marks everything after the cursor for a retry. */
static void postpone_rest(struct bulk_writer *w)
{
    const char *message = sink_format_message(
        w->b, "not sent, because a request with earlier records failed: %s", w->stop_message);
    struct bulk_action a = {.record = w->at.record, .number = w->at.number, .count = w->at.count};
    while (a.number++ < a.count) {
        set_result(w, &a, SINK_RETRY, w->stop_code, message);
    }
    for (size_t i = a.record + (a.count > 0); i < w->b->n; i++) {
        if (w->b->v[i].outcome == SINK_WRITTEN) {
            fail_record(w, i, SINK_RETRY, w->stop_code, message);
            w->b->v[i].unsent++;
        }
    }
    snprintf(w->b->error, sizeof w->b->error, "%s", w->stop_message);
}

/* Returns true if one of a record's own ids is in `ids`. Adds them all if `add` is set. */
static bool match_ids(struct bulk_writer *w, const struct sink_record *r, json_t *ids, bool add)
{
    bool found = false;
    struct document_iterator it = document_iterate(r->data, r->len);
    struct json_slice d = {0};
    for (bool more = document_next(&it, &d) || r->len == 0; more; more = document_next(&it, &d)) {
        read_user_id(w, r, d);
        if (w->id.len > 0) {
            found = found || json_object_getn(ids, w->id.data, w->id.len) != NULL;
            if (add) {
                json_object_setn_new_nocheck(ids, w->id.data, w->id.len, json_true());
            }
        }
    }
    return found;
}

/* A record that is retried would replace later ones with the same id, so retries those too. */
static void keep_order_of_ids(struct bulk_writer *w, size_t sent)
{
    json_t *retried = json_object();
    const char *message = NULL;
    char err[ERR_MAX];
    for (size_t i = 0; i < sent; i++) {
        struct sink_record *r = &w->b->v[i];
        bool again =
            r->outcome == SINK_RETRY || (r->outcome == SINK_REFUSED && w->b->retries_refused);
        if ((!again && message == NULL) || (r->outcome == SINK_DROPPED && r->len == 0) ||
            (r->outcome != SINK_WRITTEN && !w->target->key_as_id && document_count(r, err) == 0)) {
            continue;
        }
        if (!again && match_ids(w, r, retried, false)) {
            fail_record(w, i, SINK_RETRY, "EarlierRecordFailed", message);
            again = true;
        }
        if (again) {
            message = message != NULL ? message : r->message;
            match_ids(w, r, retried, true);
        }
    }
    json_decref(retried);
}

void bulk_write(const struct bulk_target *target, struct sink_batch *b,
                char written[BULK_NAME_SIZE])
{
    struct bulk_writer w = {.target = target,
                            .b = b,
                            .written = written,
                            .actions = xcalloc(DOCUMENTS_MAX, sizeof *w.actions),
                            .data_streams = json_object()};
    size_t max_documents = DOCUMENTS_MAX;
    for (struct bulk_cursor start = w.at; w.stop_code == NULL && build_request(&w, max_documents);
         start = w.at) {
        enum bulk_send_result result = send_request(&w);
        if (result == BULK_SENT) {
            max_documents = min_u64(2 * max_documents, DOCUMENTS_MAX);
        } else {
            max_documents = result == BULK_SEND_FEWER ? w.n_actions / 2 : max_documents;
            w.at = start;
        }
        if (continues_after_failure(&w)) {
            w.stop_code = NULL;
        }
    }
    if (w.stop_code != NULL) {
        postpone_rest(&w);
    }
    if (has_user_ids(target) && json_object_size(w.data_streams) == 0) {
        keep_order_of_ids(&w, min_u64(w.at.record + 1, b->n));
    }
    json_decref(w.data_streams);
    json_decref(w.last_replaced);
    free(w.actions);
    strbuf_free(&w.body);
    strbuf_free(&w.id);
    strbuf_free(&w.failed_numbers);
}
