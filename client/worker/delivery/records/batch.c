#include "client/worker/delivery/records/batch.h"

#include <jansson.h>
#include <stdlib.h>

#include "client/common/extras_json.h"
#include "client/common/json_values.h"
#include "client/worker/functions/event.h"
#include "proto/base.h"
#include "proto/seqno.h"
#include "proto/util/array.h"

enum { BLOCK_MIN = 4 << 10, BLOCK_MAX = 1 << 20, LINES_MIN = 1 << 20 };

struct batch_block {
    struct batch_block *next;
    size_t used, size;
    _Alignas(16) uint8_t data[];
};

static void *arena_alloc(struct batch *b, size_t bytes)
{
    bytes = ALIGN_UP(max_u64(bytes, 1), 16);
    struct batch_block *top = b->blocks;
    if (top == NULL || top->size - top->used < bytes) {
        size_t size = top == NULL ? BLOCK_MIN : min_u64(top->size * 2, BLOCK_MAX);
        size = max_u64(size, bytes);
        top = xmalloc(sizeof *top + size);
        *top = (struct batch_block){.next = b->blocks, .size = size};
        b->blocks = top;
    }
    void *p = top->data + top->used;
    top->used += bytes;
    return p;
}

void *batch_alloc(struct batch *b, size_t bytes)
{
    b->more += bytes;
    return arena_alloc(b, bytes);
}

char *batch_strdup(struct batch *b, const char *text)
{
    size_t n = strlen(text) + 1;
    return memcpy(batch_alloc(b, n), text, n);
}

struct batch_mark batch_mark(const struct batch *b)
{
    return (struct batch_mark){b->blocks, b->blocks != NULL ? b->blocks->used : 0, b->more};
}

void batch_release(struct batch *b, struct batch_mark m)
{
    while (b->blocks != m.top) {
        struct batch_block *next = b->blocks->next;
        free(b->blocks);
        b->blocks = next;
    }
    if (m.top != NULL) {
        m.top->used = m.used;
    }
    b->more = m.more;
}

void batch_add(struct batch *b, const struct sluice_consumer_record *r)
{
    ARRAY_GROW(b->v, b->n, b->cap, 64);
    uint8_t *data = arena_alloc(b, r->data_len + r->key_len + extras_copy_size(r->extras));
    if (r->data_len > 0) {
        memcpy(data, r->data, r->data_len);
    }
    if (r->key_len > 0) {
        memcpy(data + r->data_len, r->key, r->key_len);
    }
    const struct batch_extras *extras = extras_copy(r->extras, data + r->data_len + r->key_len);
    b->v[b->n++] = (struct sink_record){.data = data,
                                        .len = r->data_len,
                                        .key = data + r->data_len,
                                        .key_len = r->key_len,
                                        .offset = r->offset,
                                        .sub = r->sub,
                                        .time_ms = r->time_ms,
                                        .extras = extras};
    b->first = b->taken++ == 0 ? *r : b->first;
    b->last = *r;
    /* only the positions of `first` and `last` are used */
    b->last.data = b->last.key = b->first.data = b->first.key = NULL;
    b->last.extras = b->first.extras = NULL;
    b->bytes += r->data_len;
}

void batch_fail(struct batch *b, const struct failed_record *f)
{
    ARRAY_GROW(b->failed, b->n_failed, b->failed_cap, 16);
    b->failed[b->n_failed] = *f;
    struct sink_record *r = &b->failed[b->n_failed++].record;
    if (r->decoding != NULL) {
        r->data = r->decoding->source_data;
        r->len = r->decoding->source_len;
        r->key = r->decoding->source_key;
        r->key_len = r->decoding->source_key_len;
    }
}

void batch_clear(struct batch *b)
{
    for (struct batch_block *k = b->blocks, *next; k != NULL; k = next) {
        next = k->next;
        free(k);
    }
    free(b->v);
    free(b->failed);
    *b = (struct batch){0};
}

/* ---- failed records ---- */

static struct sink_record failure_line(struct batch *b, const struct failed_record *f,
                                       const struct sink_batch *batch)
{
    const struct sink_record *r = &f->record;
    char sequence[SEQNO_TEXT_MAX];
    seqno_format(&(struct seqno){.shard_created_s = batch->created_s,
                                 .shard = batch->shard,
                                 .offset = r->offset,
                                 .time_s = r->time_ms / 1000},
                 sequence);
    json_t *o = json_pack("{s:I, s:I, s:o, s:o, s:I, s:o, s:s, s:I}", "attemptsMade",
                          (json_int_t)f->attempts, "arrivalTimestamp", (json_int_t)r->time_ms,
                          "errorCode", json_utf8_or_ascii(r->code), "errorMessage",
                          json_utf8_or_ascii(r->message), "attemptEndingTimestamp",
                          (json_int_t)f->ended_ms, "rawData", json_base64(r->data, r->len),
                          "sequenceNumber", sequence, "subSequenceNumber", (json_int_t)r->sub);
    if (f->function != NULL) {
        json_object_set_new(o, "lambdaArn", json_utf8_or_ascii(f->function));
    }
    char *line = json_dumps(o, JSON_COMPACT);
    json_decref(o);
    line = line != NULL ? line : memory_exhausted(NULL, r->len);
    struct strbuf text = {0};
    strbuf_add(&text, line, strlen(line) - 1);
    free(line);
    strbuf_putc(&text, ',');
    event_format_key(&text, r->key, r->key_len); /* a delete record has nothing else */
    extras_json_add_member(&text, r->extras);
    strbuf_printf(&text, "%s%s}\n", r->detail != NULL ? "," : "",
                  r->detail != NULL ? r->detail : "");
    struct sink_record out = *r;
    out.data = memcpy(batch_alloc(b, text.len), text.data, text.len);
    out.len = text.len;
    strbuf_free(&text);
    out.outcome = SINK_WRITTEN;
    return out;
}

/* Error lines are larger than their records. Each call therefore formats only as many as fit,
 * together with their copy in the object, into the memory that was reserved for the batch's own
 * object. The split depends only on the batch, so a retry after a crash creates the same
 * objects. */
size_t batch_failure_lines(struct batch *b, struct sink_batch *out)
{
    size_t bytes = 0, max = max_u64(LINES_MIN, (b->bytes + b->taken * sizeof *b->v) / 2);
    for (size_t i = 0; i < b->n_failed && bytes < max; i++) {
        if (strcmp(b->failed[i].failure, out->failure) == 0) {
            out->v[out->n] = failure_line(b, &b->failed[i], out);
            bytes += out->v[out->n++].len;
        }
    }
    return bytes;
}
