/* records_filter.c: applies the "key" and "text" of /api/records to fetched records.
 *
 * Both also apply to decoded keys and values, because those are what users see. Nodes do not parse
 * records, so a worker decodes them first, in one task at a time. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/common/extras_json.h"
#include "client/lib/aggregate.h"
#include "server/console/records_scan.h"
#include "server/work/work.h"

enum { TASK_RECORDS = 1000, TASK_BYTES = 256 << 10 };

/* ---- visiting ---- */

static bool visit_stored_record(struct shard_scan *s, struct scanned_record r,
                                struct aggregate_reader *a, scan_visitor *visit, void *arg)
{
    if (!aggregate_open(a, r.record.data, r.record.data_len)) {
        return visit(s, &r, arg);
    }
    const uint64_t offset = r.record.offset;
    bool more = true;
    r.extras = NULL;
    for (r.subs = a->n; aggregate_next(a, &r.record); r.sub++) {
        r.record.offset = offset;
        more = visit(s, &r, arg);
    }
    return more;
}

uint64_t scan_visit_records(struct shard_scan *s, const struct sluice_fetched *f, uint64_t until,
                            scan_visitor *visit, void *arg)
{
    struct aggregate_reader aggregate = {0};
    void *scratch = NULL;
    size_t size = 0;
    uint64_t next = min_u64(max_u64(s->offset, f->next_offset), until);
    bool more = true;
    for (size_t at = 0; at + BATCH_HEADER_SIZE <= f->len && more;) {
        struct batch_reader b;
        size_t n = get_u32(f->data + at + 4);
        if (batch_reader_open_verified(&b, f->data + at, n, &scratch, &size, NULL) != 0) {
            scan_fail(s, SLUICE_E_CORRUPT, "a batch cannot be read");
            break;
        }
        struct scanned_record r = {.time_ms = b.header.time_ms,
                                   .shard_created_s = f->shard_created_s};
        struct batch_extras_reader extras;
        struct batch_extras x;
        batch_extras_open(&extras, &b.header, f->data + at);
        while (more && batch_reader_next(&b, &r.record) > 0 && batch_extras_next(&extras, &x)) {
            r.extras = extras_or_null(&x);
            more = r.record.offset < until;
            if (more && r.record.offset >= s->offset &&
                !visit_stored_record(s, r, &aggregate, visit, arg)) {
                more = false;
                next = r.record.offset + 1;
            }
        }
        at += n;
    }
    aggregate_reader_deinit(&aggregate);
    free(scratch);
    return next;
}

/* ---- matching ---- */

void scan_filter_open(struct record_scan *l)
{
    const char *key = console_text(l->call, "key");
    const Sluice__RecordFormats *formats = records_decoding_get_formats(l->decoding);
    l->filter.text = console_text(l->call, "text");
    if (l->key_search != NULL) {
        key_query_init_exact(&l->filter.key, l->key_search->key);
    } else if (json_is_string(json_object_get(l->call->input, "key"))) {
        key_query_init(&l->filter.key, key,
                       json_is_true(json_object_get(l->call->input, "integer_keys")));
    }
    l->filter.decodes_keys = l->filter.key.n > 0 && record_keys_are_decoded(formats);
    l->filter.decodes_values = l->filter.text[0] != '\0' && formats != NULL &&
                               formats->values != SLUICE__RECORD_FORMATS__ENCODING__PLAIN;
}

void scan_filter_close(struct record_scan *l)
{
    key_query_free(&l->filter.key);
    records_decoding_close(l->filter.task);
    for (struct shard_scan *s = l->shards; s < l->shards + l->n; s++) {
        free(s->fetched.data);
    }
}

bool scan_filter_is_set(const struct record_scan *l)
{
    return l->filter.key.n > 0 || l->filter.text[0] != '\0';
}

bool scan_filter_needs_worker(const struct record_scan *l)
{
    return l->filter.decodes_keys || l->filter.decodes_values;
}

/* Returns the worker's next result, or an empty one if that part is not decoded. */
static const Sluice__RecordsDecodeReply__Record *take_decoded(struct record_scan *l, bool exists)
{
    static const Sluice__RecordsDecodeReply__Record none =
        SLUICE__RECORDS_DECODE_REPLY__RECORD__INIT;
    return exists ? l->filter.page->records[l->filter.next++] : &none;
}

static struct text_span span_unless_empty(const char *text)
{
    return (struct text_span){text[0] != '\0' ? text : NULL, strlen(text)};
}

bool scan_filter_matches(struct record_scan *l, const struct scanned_record *r)
{
    const Sluice__RecordsDecodeReply__Record *decoded = take_decoded(l, l->filter.decodes_keys);
    const struct record_key key = {&r->record, r->extras, span_unless_empty(decoded->key),
                                   span_unless_empty(decoded->value)};
    const char *value = take_decoded(l, l->filter.decodes_values)->value, *text = l->filter.text;
    return (l->filter.key.n == 0 || key_query_matches(&l->filter.key, &key)) &&
           (strstr(value, text) != NULL ||
            memmem(r->record.data, r->record.data_len, text, strlen(text)) != NULL);
}

/* ---- decoding ---- */

static void add_part(struct shard_scan *s, const struct batch_record *r,
                     const struct batch_extras *x)
{
    json_t *offset = json_pack("{s:I}", "offset", (json_int_t)r->offset);
    if (!records_decoding_add(s->scan->filter.task, offset, r, x)) {
        scan_fail(s, SLUICE_E_TOO_LARGE, "a record is too large to decode; use 'sluice get'");
    }
    json_decref(offset);
}

/* The key and the value are decoded separately, because only a key alone gets all of its forms. */
static bool add_to_task(struct shard_scan *s, const struct scanned_record *r, void *arg)
{
    (void)arg;
    struct record_scan *l = s->scan;
    struct batch_record key = r->record, value = r->record;
    key.data_len = 0;
    value.key = (const uint8_t *)BATCH_NO_KEY;
    value.key_len = strlen(BATCH_NO_KEY);
    if (l->filter.decodes_keys) {
        add_part(s, &key, r->extras);
    }
    if (l->filter.decodes_values) {
        add_part(s, &value, NULL);
    }
    return l->code == 0 && !records_decoding_exceeds(l->filter.task, TASK_RECORDS, TASK_BYTES);
}

/* Returns the offset before which the reply has all records in full. An invalid record has no
 * decoded form that could match, but any other error would hide matches. */
static uint64_t check_page(struct shard_scan *s, const Sluice__RecordsDecodeReply *page,
                           const json_t *objects)
{
    char err[ERR_MAX];
    for (size_t i = 0; i < json_array_size(objects); i++) {
        const Sluice__RecordsDecodeReply__Record *r = i < page->n_records ? page->records[i] : NULL;
        uint64_t offset =
            console_number_of(json_object_get(json_array_get(objects, i), "offset"), 0);
        bool is_cut = r == NULL || r->truncated;
        if (is_cut && offset > s->offset) {
            return offset;
        }
        if (is_cut || (r->error[0] != '\0' && !r->invalid)) {
            err_set(err, "cannot decode the record at offset %" PRIu64 " for the search: %s",
                    offset, is_cut ? "it is too large; use 'sluice get'" : r->error);
            scan_fail(s, SLUICE_E_REFUSED, err);
            break;
        }
    }
    return s->scan->filter.task_end;
}

static void start_next_task(struct record_scan *l);

/* Ends the current task. `more` is false if the shard has enough matches. */
static void finish_task(struct record_scan *l, bool more)
{
    struct shard_scan *s = l->filter.shard;
    l->filter.shard = NULL;
    records_decoding_close(l->filter.task);
    l->filter.task = NULL;
    if (!more || l->code != 0 || s->offset >= min_u64(s->fetched.next_offset, s->until)) {
        free(s->fetched.data);
        s->fetched.data = NULL;
        s->waits = false;
        scan_finish_fetch(s, &s->fetched);
    }
}

static void on_page_decoded(void *arg, const struct work_result *r, const json_t *objects)
{
    struct record_scan *l = arg;
    struct shard_scan *s = l->filter.shard;
    char err[ERR_MAX];
    bool more = false;
    if (l->call->http == NULL || l->responding) {
        return;
    }
    if (r->code != 0) {
        err_set(err, "cannot decode the records for the search: %s", r->err);
        scan_fail(s, r->code, err);
    } else {
        l->filter.page = (const Sluice__RecordsDecodeReply *)r->reply;
        l->filter.next = 0;
        uint64_t until = check_page(s, l->filter.page, objects);
        more = l->code == 0 && scan_read_batches(s, &s->fetched, until);
        l->filter.page = NULL;
    }
    struct console_call *k = l->call;
    console_hold(k);
    finish_task(l, more);
    start_next_task(l);
    console_release(k);
}

/* The caller holds the call. */
static void start_next_task(struct record_scan *l)
{
    for (struct shard_scan *s = l->shards; s < l->shards + l->n; s++) {
        if (!s->waits || l->filter.shard != NULL || l->call->http == NULL || l->responding) {
            continue;
        }
        l->filter.shard = s;
        l->filter.task = records_decoding_open_like(l->decoding, UINT32_MAX);
        l->filter.task_end = scan_visit_records(s, &s->fetched, s->until, add_to_task, NULL);
        if (l->code != 0 || !records_decoding_submit(l->filter.task, on_page_decoded, l)) {
            s->offset = l->filter.task_end;
            finish_task(l, false);
        }
    }
}

void scan_filter_decode(struct shard_scan *s, struct sluice_fetched *f)
{
    struct console_call *k = s->scan->call;
    s->fetched = *f;
    s->fetched.data = sluice_fetched_take(f);
    s->waits = true;
    console_hold(k);
    start_next_task(s->scan);
    console_release(k);
}
