/* work_decode.c: decodes a page of records for the console, so that no node parses them. */
#include <stdlib.h>

#include "client/formats/key_decoder.h"
#include "client/worker/work_impl.h"
#include "proto/utf8.h"

enum { ERROR_BYTES_MAX = 400, DECODED_BYTES_MAX = 2 << 20 };

struct page_decoding {
    struct work_task *task;
    struct format_decoder *decoder;
    struct key_decoder keys;
    size_t bytes_left;
    bool outage; /* a schema was unavailable, so waiting for more would exceed the deadline */
};

static enum schema_result get_page_schema(void *arg, uint32_t id, Sluice__Schema **out,
                                          char err[ERR_MAX])
{
    struct page_decoding *p = arg;
    enum schema_result result = work_get_schema(p->task, id, !p->outage, out, err);
    p->outage |= result == SCHEMA_UNAVAILABLE;
    return result;
}

static char *copy_start(struct text_span text, size_t max)
{
    size_t n = utf8_cut(text.p, text.n, max);
    char *copy = xmalloc(n + 1);
    memcpy(copy, text.p, n);
    copy[n] = '\0';
    return copy;
}

static void set_decoded(struct page_decoding *p, struct text_span json, char **out, int *truncated)
{
    if (json.p != NULL) {
        size_t max = min_u64(p->task->m->decode->shown_bytes, p->bytes_left);
        *out = copy_start(json, max);
        *truncated |= json.n > max;
        p->bytes_left -= min_u64(json.n, max);
    }
}

static struct text_span span_of(ProtobufCBinaryData bytes, bool is_null)
{
    return (struct text_span){is_null ? NULL : bytes.len > 0 ? (char *)bytes.data : "", bytes.len};
}

static void set_error(Sluice__RecordsDecodeReply__Record *out, const char *reason, bool invalid)
{
    out->error = copy_start((struct text_span){reason, strlen(reason)}, ERROR_BYTES_MAX);
    out->invalid = invalid;
}

/* A record without a value has the converted form of its key in place of one, for searches. */
static void decode_key(struct page_decoding *p, struct text_span key,
                       Sluice__RecordsDecodeReply__Record *out)
{
    const struct format_schema_source source = {get_page_schema, p};
    struct key_decoding decoded;
    char err[ERR_MAX];
    bool has_schemas = key_decoder_decode(&p->keys, &source, key, &decoded, err);
    if (!has_schemas ||
        (decoded.reason != NULL && p->keys.displayed != NULL && decoded.displayed.p == NULL)) {
        set_error(out, decoded.reason, has_schemas);
    }
    set_decoded(p, decoded.displayed, &out->key, &out->truncated);
    set_decoded(p, decoded.converted, &out->value, &out->truncated);
}

static void decode_record(struct page_decoding *p, const Sluice__RecordsDecode__Record *in,
                          Sluice__RecordsDecodeReply__Record *out)
{
    const struct format_schema_source source = {get_page_schema, p};
    const struct format_record record = {span_of(in->key, in->null_key),
                                         span_of(in->value, in->null_value)};
    const Sluice__RecordFormats *formats = p->task->m->decode->formats;
    struct format_result result;
    char err[ERR_MAX];
    enum format_outcome outcome = format_decode_from(p->decoder, &source, &record, &result, err);
    if (outcome != FORMAT_ROW && outcome != FORMAT_DELETE) {
        set_error(out, result.reason, outcome != FORMAT_NEEDS_SCHEMA);
        return;
    }
    if (formats->keys != SLUICE__RECORD_FORMATS__ENCODING__PLAIN) {
        set_decoded(p, result.key, &out->key, &out->truncated);
    }
    if (formats->values != SLUICE__RECORD_FORMATS__ENCODING__PLAIN) {
        set_decoded(p, result.value, &out->value, &out->truncated);
    }
}

void work_decode_run(struct work_task *t)
{
    const Sluice__RecordsDecode *m = t->m->decode;
    const struct format_spec spec = format_spec_for_display(m->formats);
    char err[ERR_MAX];
    struct page_decoding page = {
        .task = t, .decoder = format_decoder_open(&spec, err), .bytes_left = DECODED_BYTES_MAX};
    if (page.decoder == NULL || !key_decoder_open(&page.keys, m->formats, err)) {
        work_set_error(t, SLUICE_E_INVALID, "%s", err);
        key_decoder_close(&page.keys);
        format_decoder_close(page.decoder);
        return;
    }
    Sluice__RecordsDecodeReply *reply = xmalloc(sizeof *reply);
    sluice__records_decode_reply__init(reply);
    reply->records = xcalloc(m->n_records + 1, sizeof *reply->records);
    for (size_t i = 0; i < m->n_records && !work_is_cancelled(t); i++) {
        reply->records[i] = xmalloc(sizeof *reply->records[i]);
        sluice__records_decode_reply__record__init(reply->records[i]);
        reply->n_records++;
        const Sluice__RecordsDecode__Record *r = m->records[i];
        if (r->null_value) {
            decode_key(&page, span_of(r->key, r->null_key), reply->records[i]);
        } else {
            decode_record(&page, r, reply->records[i]);
        }
    }
    Sluice__WorkDone result = SLUICE__WORK_DONE__INIT;
    result.decode = reply;
    work_set_large_result(t, &result);
    sluice__records_decode_reply__free_unpacked(reply, NULL);
    key_decoder_close(&page.keys);
    format_decoder_close(page.decoder);
}
